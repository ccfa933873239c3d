"""Chooses the HTTP proxy for a URL. The rules are the same for the library's requests and our own."""

from __future__ import annotations

from urllib.parse import urlsplit


def is_plain(proxy: str) -> bool:
    """Whether our own requests can take this route: they speak only plain HTTP to a proxy."""
    return not proxy or urlsplit(proxy).scheme == "http"


def shown_proxy(proxy: str) -> str:
    """A proxy's host and port, for errors. Its URL may contain a password."""
    parts = urlsplit(proxy)
    return f"{parts.hostname}:{parts.port}" if parts.port else parts.hostname or ""
