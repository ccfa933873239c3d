"""The command for secondary targets: `copy`.

It only resolves options and prints the result. `executor.tasks.copy` does the work.
"""
