"""Decides which backups to keep, and which holds prevent a deletion.

Nothing here reads a store or deletes anything: `flows.retention` does. Start with `plan`, which applies a
`policy`. `holds` has pins, marks and their release, and `continuity` detects shrunk and forked backups.
`exemption` judges whether a store's lifecycle rules delete a pinned backup.
"""
