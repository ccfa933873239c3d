"""Chooses the HTTP proxy for a URL. The rules are the same for the library's requests and our own."""

from __future__ import annotations

from urllib.parse import urlsplit
from urllib.request import getproxies

from bao_backup.core.server.no_proxy import is_excluded

#: What to do when no answer comes through a proxy.
PROXY_HINT = "check the proxy, or add the store to NO_PROXY to connect directly"
_PORTS = {"http": 80, "https": 443}


def proxy_for(url: str, configured: str = "") -> str:
    """The URL of the proxy. Empty for a direct connection.

    Args:
        url: the URL of the request.
        configured: the proxy in the target. Empty: use HTTPS_PROXY, HTTP_PROXY or ALL_PROXY.
    """
    given = getproxies()
    parts = urlsplit(url)
    proxy = configured or given.get(parts.scheme) or given.get("all") or ""
    if not proxy or is_excluded(
        parts.hostname or "", parts.port or _PORTS[parts.scheme], given.get("no", "")
    ):
        return ""
    return proxy if "://" in proxy else f"http://{proxy}"


def is_plain(proxy: str) -> bool:
    """Whether our own requests can take this route: they speak only plain HTTP to a proxy."""
    return not proxy or urlsplit(proxy).scheme == "http"


def shown_proxy(proxy: str) -> str:
    """A proxy's host and port, for errors. Its URL may contain a password."""
    parts = urlsplit(proxy)
    return f"{parts.hostname}:{parts.port}" if parts.port else parts.hostname or ""
