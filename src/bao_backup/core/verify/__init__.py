"""The levels of verification, and the choice of the backups that a scrub verifies next.

Nothing here reads a backup: `flows.verify` does. Start with `scrub`.
"""
