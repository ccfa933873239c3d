"""Finds backups in one target: by name or as "latest", and those that no run manages any more.

Nothing here writes to a store or reads a snapshot. Start with `find`. `latest_checks` detects when "latest"
may be the wrong backup. `flows.targets` searches several targets.
"""
