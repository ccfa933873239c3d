"""The commands that show stored backups: list, show, inspect and diff.

They need no manager and no unseal keys, and none of them takes or deletes a backup. Start with `list`.
"""
