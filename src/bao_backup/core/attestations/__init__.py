"""Formats of attestations: the statements beside a backup, and their history after it is deleted."""
