"""Builds the output of `bao-backup policy`: least-privilege policies, as files and commands to paste.

Pure functions turn a `PolicyRequest` into a `PolicyBundle`. No secret passes through here, and no command is
executed. Start with `request` and `bundle`.
"""
