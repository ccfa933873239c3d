"""Collects the data for the audit report from receipts, attestations and the history.

Nothing here writes to a store or reads a snapshot. Start with `report`, which calls `examine` for each
backup.
"""
