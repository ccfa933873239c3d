"""Connects a run or command to its targets: which one takes a backup, gets a copy, or supplies a restore.

Start with `selected`, the open target that commands and tasks work on. `backup` runs a backup across
targets, `copy_route` one copy, and `restore_source` finds a restore's backup. Nothing here parses a command
line.
"""
