"""Detects plain HTTP, which anyone on the network path can read and alter.

Credentials and backups are sent over it only to loopback, or if a document sets `allowInsecure`.
"""

from ipaddress import ip_address
from urllib.parse import urlsplit

#: The validation message for a plain HTTP URL in a document or an option.
EXPECTED_HTTPS = (
    "expected https: over plain HTTP, anyone on the network can read credentials and alter backups; "
    "to accept that risk, set allowInsecure: true next to it"
)
#: The message for a target's URL. The OpenBao operator's CRD drops the field `allowInsecure`.
EXPECTED_HTTPS_TARGET = (
    f"{EXPECTED_HTTPS} (&allowInsecure=true in a target URL), or on Kubernetes list the host in the chart's "
    "allowed.plainHttp"
)


def is_remote_plain_http(url: str) -> bool:
    """Whether requests to this URL cross a network in plain HTTP. The URL must be valid."""
    parts = urlsplit(url.strip())
    return parts.scheme == "http" and not _is_loopback(parts.hostname or "")


def _is_loopback(host: str) -> bool:
    if host == "localhost" or host.endswith(".localhost"):  # RFC 6761, 6.3
        return True
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return False
