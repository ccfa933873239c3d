"""Executes one run, from its settings to its result.

Always writes a result, even if the run fails. Never loads a manager. Start with `backup`; backups,
restores and `tasks` share `runner`.
"""
