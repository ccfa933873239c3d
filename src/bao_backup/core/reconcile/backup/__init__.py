"""The reconcile logic for a cluster: when to start backups and maintenance, and how to record results.

Never executes the actions it decides on. Start with `observed`, which defines the input and output, then
`decide`.
"""
