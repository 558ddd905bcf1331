# Each target installs what it needs into .venv and .cache. Only Debian's packages (a browser, and Python's venv module if
# it is missing) are installed system-wide, which needs root.

SHELL := /bin/bash
# The Python of a Linux distribution is built with optimizations. The tests take a fifth longer with one from pyenv.
IS_SUPPORTED := import ensurepip, sys; sys.exit(not (3, 10) <= sys.version_info < (3, 14))
PYTHON ?= $(shell /usr/bin/python3 -c '$(IS_SUPPORTED)' 2>/dev/null && echo /usr/bin/python3 || echo python3)
BIN := .venv/bin
STAMPS := .cache/stamps

# Python compiles the modules that are used, and keeps the result. pip would compile all of them, which takes a minute.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: pytest help demo test coverage check format bench docs screenshots clean

help: ## Lists the targets.
	@grep -hE '^[a-z]+:.*##' $(MAKEFILE_LIST) | sed -E 's/^([a-z]+):.*## (.*)/  make \1\t\2/' | expand -t 22

demo: $(STAMPS)/package ## Runs an example that asks a question.
	@echo "Running examples/human_in_the_loop.py: open the link that it prints, and answer."
	@FLYTE_HITL_KEEP_PORT=false $(BIN)/python examples/human_in_the_loop.py

test: ## Runs all checks and tests.
	@$(MAKE) --no-print-directory --jobs=5 check pytest

pytest: $(STAMPS)/azurite $(STAMPS)/tools $(STAMPS)/bytecode
	@echo "Running all tests: unit, integration (real stores and servers), acceptance (whole processes, a browser)."
	@scripts/run-tests

coverage: $(STAMPS)/azurite $(STAMPS)/tools ## Measures the branch coverage of the unit and integration tests.
	@rm -f .coverage .coverage.*
	@$(BIN)/coverage run -m pytest tests/unit tests/integration
	@$(BIN)/coverage combine --quiet
	@$(BIN)/coverage report

check: $(STAMPS)/test ## Checks formatting, lint, types and layers.
	@echo "Checking format, lint and types."
	@$(BIN)/ruff format --check .
	@$(BIN)/ruff check .
	@$(BIN)/mypy
	@$(BIN)/lint-imports
	@$(BIN)/python scripts/copy_examples.py --check

format: $(STAMPS)/test ## Formats the code, and updates the examples in the documentation.
	@$(BIN)/ruff format .
	@$(BIN)/ruff check --fix .
	@$(BIN)/python scripts/copy_examples.py

bench: $(STAMPS)/tools $(STAMPS)/earlier ## Measures speed next to the earlier plugin, for docs/reference/speed.md.
	@echo "This takes about four minutes. Don't use the machine while it runs."
	@$(BIN)/python scripts/benchmark.py

docs: $(STAMPS)/docs ## Builds the documentation into site/.
	@scripts/build-docs site
	@echo "Open site/index.html. Its search needs a server: $(BIN)/python -m http.server --directory site"

screenshots: $(STAMPS)/test $(STAMPS)/tools ## Updates the screenshots in the README and the gallery.
	@$(BIN)/python scripts/screenshots.py
	@$(BIN)/python scripts/gallery.py
	@$(BIN)/python scripts/terminal.py

clean: ## Deletes everything that was installed or built.
	rm -rf .venv .cache .artifacts .mypy_cache .ruff_cache .pytest_cache .hypothesis site .coverage .coverage.*

$(BIN)/python:
	@echo "Setting up .venv."
	@$(PYTHON) -m venv .venv 2>/dev/null || { scripts/install-debian python3-venv && $(PYTHON) -m venv .venv; }

$(STAMPS)/package: $(BIN)/python pyproject.toml
	@echo "Installing the package into .venv."
	@$(BIN)/python -m pip install --quiet --editable .
	@mkdir -p $(STAMPS) && touch $@

$(STAMPS)/test: $(BIN)/python pyproject.toml
	@echo "Installing the package and what tests, checks and documentation need into .venv."
	@scripts/install-python --editable . --group test --group check --group docs
	@mkdir -p $(STAMPS) && touch $(STAMPS)/package $(STAMPS)/docs $@

# Otherwise, all test processes would compile the same modules at once. They report any errors.
$(STAMPS)/bytecode: $(STAMPS)/test
	@$(BIN)/python -m pytest --collect-only >/dev/null || true
	@touch $@

$(STAMPS)/docs: $(STAMPS)/package
	@echo "Installing what the documentation needs into .venv."
	@scripts/install-python --group docs
	@touch $@

$(STAMPS)/azurite: package.json
	@echo "Installing the Azure emulator into .cache/azurite."
	@mkdir -p .cache/azurite $(STAMPS) && cp package.json .cache/azurite/
	@npm install --prefix .cache/azurite --no-audit --no-fund --no-package-lock --loglevel=error
	@touch $@

# After .venv, which may also need apt.
$(STAMPS)/debian: | $(BIN)/python
	@scripts/install-browser debian
	@mkdir -p $(STAMPS) && touch $@

$(STAMPS)/tools: $(STAMPS)/test $(STAMPS)/debian
	@scripts/install-browser playwright
	@$(BIN)/python scripts/install_stores.py
	@touch $@

$(STAMPS)/earlier: $(STAMPS)/package
	@echo "Installing the earlier plugin into .cache/earlier."
	@$(BIN)/python -m venv .cache/earlier
	@.cache/earlier/bin/python -m pip install --quiet flyteplugins-hitl==2.12.1 fastapi uvicorn python-multipart \
		&& touch $@ || { rm -rf .cache/earlier; echo "Could not install it. Its column will be empty."; }
