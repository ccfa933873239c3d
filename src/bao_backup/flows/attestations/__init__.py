"""Writes, signs and reads attestations."""
