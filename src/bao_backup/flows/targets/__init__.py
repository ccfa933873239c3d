"""Finds a backup among a cluster's targets, fails over between its copies, and copies backups.

Nothing here deletes a backup, and only the primary and fallback targets decide what "latest" is. Start with
`lookup`, which uses `listings` and `failover`. `copy` creates the copies, with `copy_upload` and `turns`.
"""
