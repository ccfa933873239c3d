"""The rules for every outgoing request: which proxy, which CAs, how long, and how much of an answer.

Adapters build on it. It never follows a redirect, and no error repeats a URL or a proxy's password.
Start with `client`, then `proxy`.
"""
