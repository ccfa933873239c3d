"""HTTP requests of our own, beside the storage library: connections and retries.

Never sends a request to object storage itself; identity services and single calls are what it is for.
Start with `request`.
"""
