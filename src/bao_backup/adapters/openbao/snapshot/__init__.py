"""Reads snapshots from a server. Start at `checked`, which drops those that lack the leader's data.

Nothing is kept here but the first chunk, until its `meta.json` is checked.
"""
