"""Moves a snapshot into a store: one thread reads and verifies, one hashes, one uploads.

Never decides what to store, and never completes an upload that was not verified. Start with `pipeline`.
"""
