"""HTTP requests of our own, beside the storage library: options, errors and retries.

They go to identity services, and to stores for what the library cannot do. Start with `request`.
"""
