"""The commands that read whole backups: verify, scrub and download.

They need no unseal keys, and never delete a backup. Start with `verify`.
"""
