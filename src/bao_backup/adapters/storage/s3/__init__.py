"""The store adapter for Amazon S3 and S3-compatible stores.

Never uses credentials of this machine that the target does not allow. Start with `open`.
"""
