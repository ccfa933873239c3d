"""Evaluates the results of a configuration check into a report: its lines, their states, the exit code.

Never contacts a server or a store: observations are passed in. Start with `report`, then `server_checks` and
`storage_checks`.
"""
