"""The store adapter for Azure Blob Storage.

Never uses credentials of this machine that the target does not allow. Start with `open`.
"""
