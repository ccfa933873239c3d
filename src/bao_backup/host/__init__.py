"""Works with the machine that the process runs on: files, pipes, signals, hung calls, core dumps.

The modules know nothing of backups, and use only the standard library.
"""
