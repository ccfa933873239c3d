"""Restore decisions: which backup to use, whether it fits the server, and whether it was applied.

Never sends a snapshot, and never guesses: without enough evidence, the verdict is "unknown". Start with
`backup_choice`, `compatibility` and `data_origin`, the order in which a restore needs them.
"""
