"""A folder as a store: on a local disk or a mounted volume.

A file never becomes visible before it is complete and synced. Start with `open`.
"""
