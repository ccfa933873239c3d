"""Implements the `Store` port on top of the obstore library, for all cloud providers.

Never creates a bucket, and contains no code for one provider: the packages of the providers open the buckets.
Start with `store`.
"""
