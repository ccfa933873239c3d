"""The manager's pure reconcile logic: maps observed state and time to a new status and actions.

Nothing here reads a clock or executes an action; both are passed as data. Start with `backup/decide`, then
`restore/decide`.
"""
