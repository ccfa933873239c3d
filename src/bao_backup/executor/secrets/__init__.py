"""Executes `secrets restore` and `secrets history`."""
