"""Chooses the HTTP proxy for a URL. The rules are the same for the library's requests and our own."""

from __future__ import annotations

from urllib.parse import urlsplit

from bao_backup.net import proxy as rules

#: What to do when no answer comes through a proxy.
PROXY_HINT = "check the proxy, or add the store to NO_PROXY to connect directly"


def proxy_for(url: str, configured: str = "") -> str:
    """The URL of the proxy. Empty for a direct connection.

    Args:
        url: the URL of the request.
        configured: the proxy in the target. Empty: use HTTPS_PROXY, HTTP_PROXY or ALL_PROXY.
    """
    proxy = rules.proxy_for(url, configured)
    return proxy.url if proxy else ""


def is_plain(proxy: str) -> bool:
    """Whether our own requests can take this route: they speak only plain HTTP to a proxy."""
    return not proxy or urlsplit(proxy).scheme == "http"


def shown_proxy(proxy: str) -> str:
    """A proxy's host and port, for errors. Its URL may contain a password."""
    parts = urlsplit(proxy)
    return f"{parts.hostname}:{parts.port}" if parts.port else parts.hostname or ""
