"""Health: what is wrong with the backups of a cluster, or with their manager.

Conditions, metrics, notifications, commands and pages show these findings, and have no rules of their own.
No function reads a clock. Start with `cluster`; `finding` lists the codes.
"""
