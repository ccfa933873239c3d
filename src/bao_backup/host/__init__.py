"""Works with the machine that the process runs on: files' owners and names, pipes, signals, hung calls.

The modules know nothing of backups, and use only the standard library.
"""
