"""Reads small objects from a store, for all other flows."""
