"""One run of an executor: its request, its settings, and its result.

An executor refuses settings of another format. Results are stored, so every later release must read them.
Nothing in this package executes a run. Start with `settings` and `outcome`.
"""
