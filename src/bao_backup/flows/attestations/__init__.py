"""Writes, signs and reads attestations, and saves copies of them in the history.

Nothing here overwrites or deletes an object. Start with `statements`. `core.attestations` has the formats.
"""
