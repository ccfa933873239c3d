"""Applies retention to a store: plans and executes prunes, and sets and releases holds.

The rules are in `core.retention`. Only `prune` and `discard` delete backups, and a prune never deletes one
because of names and times alone. Start with `plan`, then `prune`. `pins` and `continuity` create holds,
`holds` reads them, and `release` clears them. `missing_pins` finds what an accepted fork leaves unprotected.
`exemptions` shields pinned backups from lifecycle rules.
"""
