"""Implements the ports `Runtime` and `RestoreRuntime`: runs are Jobs, documents are custom resources.

Also has the watches and leader election. Never decides when to back up or restore. Start with `runtime`, then
`restore_runtime`.
"""
