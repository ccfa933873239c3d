"""The audit report: which backups were taken and checked in a period, with the measured RPO and RTO.

Nothing here reads a store: `flows.report` collects the data. Start with `report`. `formatting` has the text.
"""
