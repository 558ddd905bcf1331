"""What all other packages build on: public types, settings, and concurrency."""
