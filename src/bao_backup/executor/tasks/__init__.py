"""The tasks beside backups and restores, for the command line and `bao_backup.api`.

Never prints. Start with `table`; `frame` runs any of its rows as a process.
"""
