"""Derives the outcome of a run from its Job, its Pods and their Events.

Pure functions over JSON, which never send a request or read a clock. Start with `outcome`.
"""
