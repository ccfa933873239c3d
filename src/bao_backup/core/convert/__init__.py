"""Converts the configurations of other backup tools into documents.

Pure functions turn a decoded configuration into a `Conversion`. Nothing is dropped silently: a setting that a
document cannot express, or that no converter reads, produces a note. Secrets never enter a document. Start
with `conversion` and `formats`.
"""
