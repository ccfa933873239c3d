"""Decisions about a cluster's targets: which copies each should have, and whether one lost its backups.

Nothing here reads or writes a store: `flows.targets` does. Start with `copies`. `emptied` detects the loss.
"""
