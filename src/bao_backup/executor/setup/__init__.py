"""The work of `init --production`: looks at cluster, store, host and safe, and then sets them up.

Only `run.apply` changes anything. Start with `run`.
"""
