"""One run of an executor: its request, its settings, and its result.

Settings and results are wire formats between managers and executors of different releases: both must be able
to read every change. Nothing in this package executes a run. Start with `settings` and `outcome`.
"""
