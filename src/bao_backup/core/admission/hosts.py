"""Decides which hosts a run may connect to: those outside the Kubernetes cluster, and allowed ones.

A host is judged by its name. A name outside may still resolve to an address inside: only the network can
prevent that.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from functools import lru_cache
from ipaddress import ip_address
from typing import Any
from urllib.parse import urlsplit

from bao_backup.core.admission.allowlist import Allowlist, matches

#: Resolvers read a host with such a last part as an IPv4 address: "10.0.0.1", "127.1", "0x7f000001".
_NUMBER = re.compile(r"0x[0-9a-f]*|[0-9]+")
_PLAIN_ADDRESS = re.compile(r"[0-9]{1,3}(?:\.[0-9]{1,3}){3}")
#: Parts of the names of Services and Pods, whatever the cluster's domain.
_OF_CLUSTERS = {"svc", "pod"}
_METADATA = "metadata.google.internal"
#: Metadata services that are not link-local: Amazon's, Azure's, Alibaba's.
_METADATA_ADDRESSES = {"fd00:ec2::254", "fd00:ec2::23", "168.63.129.16", "100.100.100.200"}


def allows_store(url: str, allowlist: Allowlist) -> bool:
    """Whether a run may send backups, or ask for an identity, there. An empty URL is the provider's own.

    Names of one or two parts count as inside: pods look up "minio" and "minio.storage" as Services first.
    So do addresses, since nothing tells one inside from one outside.
    """
    name = _host(url)
    if not url or matches(name, allowlist.endpoints):
        return True
    parts = name.split(".")
    return not (_is_address(name) or len(parts) <= 2 or _is_special(name) or _OF_CLUSTERS & set(parts))


def allows_server(url: str, allowlist: Allowlist, namespace: str) -> bool:
    """Whether a run may log in there: not at the node or its metadata service, nor in another namespace."""
    name = _host(url)
    if matches(name, allowlist.endpoints):
        return True
    if _is_special(name) or (_is_address(name) and not _is_routed(name)):
        return False
    parts = name.split(".")
    place = next((number for number, part in enumerate(parts) if number and part in _OF_CLUSTERS), 0)
    return place == 0 or parts[place - 1] == namespace


def with_plain_http(spec: Any, part: str, hosts: Sequence[str]) -> Any:
    """A decoded `spec`, with `allowInsecure` in the target of this part if its host is one of these.

    The spec may be invalid. A target that has the field keeps its own value.
    """
    with suppress(LookupError, TypeError, AttributeError, ValueError):  # the document's reader reports it
        target = spec[part]["target"]
        if matches(_host(target["endpoint"]), hosts):
            return spec | {part: spec[part] | {"target": {"allowInsecure": True} | target}}
    return spec


@lru_cache(maxsize=128)
def _host(url: str) -> str:
    return (urlsplit(url.strip()).hostname or "").removesuffix(".")


def _is_special(name: str) -> bool:
    """Whether it is this machine, or a cloud's metadata service."""
    return name in {"localhost", _METADATA} or name.endswith(".localhost")


def _is_address(name: str) -> bool:
    return ":" in name or _NUMBER.fullmatch(name.rpartition(".")[2]) is not None


def _is_routed(address: str) -> bool:
    """Whether an address, in its usual form, may be another machine's."""
    if ":" not in address and _PLAIN_ADDRESS.fullmatch(address) is None:
        return False
    try:
        found = ip_address(address.partition("%")[0])
    except ValueError:
        return False
    mapped = getattr(found, "ipv4_mapped", None) or found
    if str(mapped) in _METADATA_ADDRESSES:
        return False
    return not (mapped.is_loopback or mapped.is_link_local or mapped.is_unspecified or mapped.is_multicast)
