"""Restores a backup into an isolated server, to check its data or to browse it. Start with `run`."""
