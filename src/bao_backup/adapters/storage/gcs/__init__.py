"""The store adapter for Google Cloud Storage.

Never uses credentials of this machine that the target does not allow. Start with `open`.
"""
