"""Terminal input and output: tables, errors, warnings, progress, prompts, and foreground child processes.

This package never prints a secret, and makes no decisions. Start with `output`.
"""
