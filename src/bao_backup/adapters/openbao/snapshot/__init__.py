"""Reads snapshots from a server. Start with `freshness`, which drops those without the leader's data.

Nothing is buffered here except the first chunk, until its `meta.json` is checked.
"""
