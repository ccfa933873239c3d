"""Reads NO_PROXY, for stores and for servers.

Libraries and shell tools read it in different ways. This module supports all of their forms: `*`, names
with or without `.` or `*.` before them, addresses, networks, and each of them with a port.
"""

from __future__ import annotations

from ipaddress import ip_address, ip_network


def is_excluded(host: str, port: int, excluded: str) -> bool:
    """Whether NO_PROXY, a list with commas or spaces, names this host and port."""
    return any(_fits(entry, host.lower(), port) for entry in excluded.lower().replace(",", " ").split())


def _fits(entry: str, host: str, port: int) -> bool:
    if entry == "*":
        return True
    name, colon, number = entry.rpartition(":")
    if colon and number.isdecimal() and (":" not in name or name.endswith("]")):
        if int(number) != port:
            return False
        entry = name
    entry = entry.strip("[]")
    try:
        return ip_address(host) in ip_network(entry, strict=False)
    except ValueError:
        name = entry.removeprefix("*").strip(".")
        return bool(name) and (host.rstrip(".") == name or host.rstrip(".").endswith(f".{name}"))
