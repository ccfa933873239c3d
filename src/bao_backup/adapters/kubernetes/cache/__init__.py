"""The informer cache of clusters, restores and Jobs, filled by lists and watch events.

`reader` and `discovery` read directly from the API server, for commands. Nothing here decides or writes.
Start with `object_cache`.
"""
