"""Helpers for reading from a store, shared by the other flows.

Nothing here writes or deletes an object. Start with `read`.
"""
