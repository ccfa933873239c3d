"""The snapshot archive format: verifies an archive, takes its inventory, and compares its records.

Processes a stream in bounded memory. Never does I/O and never decrypts; an inventory contains no storage key
and no value. Start with `reader`; `contents` defines its results, and `writer` builds archives.
"""
