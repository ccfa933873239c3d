"""A local demo of the main workflow that takes under a minute. Run `python -m demo` or `make demo`."""
