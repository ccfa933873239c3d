"""The rules for every outgoing request: proxy, trusted CAs, timeouts and response size limits.

Adapters build on this package. It never follows a redirect, and no error includes a URL or a proxy's
password. Start with `client`, then `proxy`.
"""
