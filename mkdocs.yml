# Built by `make docs` with Zensical. The pages load nothing from other hosts.
site_name: flyteplugins-hitl
site_description: Human-in-the-loop events for Flyte 2
docs_dir: docs
site_dir: site
# The pages also work without a server.
use_directory_urls: false

theme:
  name: material
  font: false
  icon:
    logo: material/account-question
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: deep purple
      toggle:
        icon: material/weather-night
        name: Dark
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: deep purple
      toggle:
        icon: material/weather-sunny
        name: Light
  features:
    - navigation.sections
    - navigation.footer
    - content.code.copy

extra_css:
  - site.css

markdown_extensions:
  - attr_list
  - tables
  - toc:
      permalink: true
  - pymdownx.highlight
  - pymdownx.superfences

plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          paths: [src]
          options:
            show_root_heading: true
            show_source: false
            show_symbol_type_heading: true
            docstring_style: google
            separate_signature: true
            show_signature_annotations: true
            members_order: source
            heading_level: 3
            show_root_full_path: false
            show_overloads: false
            # Labels such as "instance-attribute" don't help readers.
            show_labels: false

nav:
  - Start: index.md
  - Tutorial: tutorial.md
  - Gallery: gallery.md
  - On a cluster: cluster.md
  - Ask:
      - "Approve, choose, edit": how-to/approve-choose-edit.md
      - Answer types: how-to/answer-types.md
      - Tables: how-to/tables.md
      - Files: how-to/files.md
      - Attachments: how-to/attachments.md
      - Review many items: how-to/review-many-items.md
      - "Agents": how-to/agents.md
  - Wait:
      - Time limits: how-to/time-limits.md
      - Restarts: how-to/restarts.md
      - Validate answers: how-to/validate-answers.md
  - Answer:
      - Notifications: how-to/notifications.md
      - The inbox: how-to/inbox.md
      - In the terminal: how-to/answer-in-the-terminal.md
      - On the command line: how-to/answer-on-the-command-line.md
      - From a program: how-to/answer-from-a-program.md
      - In tests: how-to/test-your-workflow.md
  - Run:
      - Notebooks: how-to/notebooks.md
      - Run your own app: how-to/run-your-own-app.md
      - Choose a store: how-to/choose-a-store.md
      - Costs: costs.md
  - Reference:
      - Python: reference/api.md
      - Settings: reference/settings.md
      - Command line: reference/cli.md
      - HTTP: reference/http.md
      - Records: reference/records.md
      - Speed: reference/speed.md
  - Explanation:
      - Guarantees: explanation/guarantees.md
      - Security: explanation/security.md
      - Design: explanation/design.md
      - Storage: explanation/storage.md
      - Flyte: explanation/flyte.md
      - Libraries: explanation/libraries.md
  - Migrate:
      - Flyte conditions: conditions.md
      - Moving from conditions: moving-from-conditions.md
      - Moving from 2.x: moving-from-2x.md
