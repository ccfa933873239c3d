"""The tasks other than backup and restore: check, copy, drill, prune, scrub and verify.

Both the command line and `bao_backup.api` use them, so they never print. Start with `table`; `runner` runs
any of its tasks as a process.
"""
