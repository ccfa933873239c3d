"""The manager's decisions for an `OpenBaoRestore`: when to start its run, and what its result means.

Never executes what it decides, and never starts a restore twice. Start with `observed`, then `decide`.
"""
