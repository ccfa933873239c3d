"""Fetches a store's credentials on demand, caches them, and reloads them after a rotation.

Never writes a credential anywhere. Start with `cache`, then `reload`.
"""
