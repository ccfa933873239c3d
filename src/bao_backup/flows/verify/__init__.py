"""Reads stored backups, verifies them against their checksums and receipts, and records damage.

It never deletes or changes a snapshot, though `verify` may add a missing receipt. Start with `source` and
`reader`. `verify` and `scrub` implement the commands, and `damage` writes and clears `damaged` marks.
"""
