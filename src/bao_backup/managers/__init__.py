"""The two managers, embedded and operator, with their probes, metrics, logs and status page.

This package wires up loops, documents and signals. It makes no decisions, and never touches a snapshot. Start
with `embedded` and `operator`.
"""
