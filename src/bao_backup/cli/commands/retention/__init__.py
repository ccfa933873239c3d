"""The commands that keep or delete backups: prune, pin, unpin, accept and discard.

They need no manager, and leave the retention rules to `core.retention`. Start with `prune`.
"""
