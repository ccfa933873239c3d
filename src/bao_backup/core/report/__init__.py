"""The audit report: which backups were taken, checked and restored in a period, and the verdict on them.

Nothing here reads a store: `flows.report` collects the data. `report` covers one target, and `audit` all of
them. `formatting` has the text.
"""
