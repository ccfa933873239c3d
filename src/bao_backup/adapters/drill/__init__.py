"""Runs a real server in its own network namespace, which only has a loopback interface.

There are three processes: the drill (`isolated_server`), its `supervisor`, which outlives it to clean up, and
the server itself, which `confined` starts inside the namespace. The server sees no route, file or environment
variable of this machine. Start with `isolated_server`.
"""
