"""The installer's allowlist: what documents may name beyond their own backups.

A pattern is a text in which `*` stands for any characters. Nothing else in it is special.

Decides which hosts a run may connect to: those outside the Kubernetes cluster, and allowed ones.

A host is judged by its name. A name outside may still resolve to an address inside: only the network can
prevent that.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import cache, lru_cache
from ipaddress import ip_address
from typing import Annotated, Any
from urllib.parse import urlsplit

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.providers import Provider
from bao_backup.core.values import Value

#: The chart renders patterns into expressions: no quotes, no backslashes, nothing special but `*`.
Pattern = Annotated[str, Meta(min_length=1, max_length=253, pattern=r"^[A-Za-z0-9._:/@*-]+$")]
#: Secrets that hold the keys of a whole cluster, in the existing operator's names. Never allowed.
KEYS_OF_CLUSTERS = ("*-root-token", "*-unseal-key", "*-tls-*")
#: Environment variables: proxies, and the identities of the clouds.
_VARIABLES = tuple(
    sorted(
        [
            *("*_PROXY", "*_proxy", "BAO_BACKUP_VERBOSE", "SSL_CERT_FILE", "TZ"),
            *(pattern for provider in Provider for pattern in provider.facts.variables),
        ]
    )
)

#: Resolvers read a host with such a last part as an IPv4 address: "10.0.0.1", "127.1", "0x7f000001".
_NUMBER = re.compile(r"0x[0-9a-f]*|[0-9]+")
_PLAIN_ADDRESS = re.compile(r"[0-9]{1,3}(?:\.[0-9]{1,3}){3}")
#: Parts of the names of Services and Pods, whatever the cluster's domain.
_OF_CLUSTERS = {"svc", "pod"}
_METADATA = "metadata.google.internal"
#: Metadata services that are not link-local: Amazon's, Azure's, Alibaba's.
_METADATA_ADDRESSES = {"fd00:ec2::254", "fd00:ec2::23", "168.63.129.16", "100.100.100.200"}


class Allowlist(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The values that documents may use. The defaults are enough for backups to a public endpoint."""

    #: Images of runs, beside the manager's own.
    images: tuple[Pattern, ...] = ()
    #: ServiceAccounts that `jobTemplate` may name.
    service_accounts: tuple[Pattern, ...] = ()
    #: Kinds of volumes, as fields of a pod's volume.
    volumes: tuple[Pattern, ...] = (
        "configMap",
        "downwardAPI",
        "emptyDir",
        "persistentVolumeClaim",
        "projected",
        "secret",
    )
    variables: tuple[Pattern, ...] = _VARIABLES
    priority_classes: tuple[Pattern, ...] = ()
    #: Audiences of tokens, beside the manager's default one.
    audiences: tuple[Pattern, ...] = ()
    #: The API server's own audiences, which the manager finds out. Never allowed, whatever `audiences` says.
    api_audiences: tuple[str, ...] = ()
    #: Hosts inside the cluster, and IP addresses, that runs may call.
    endpoints: tuple[Pattern, ...] = ()
    #: Hosts that a `target` may ask over plain HTTP without `allowInsecure`, which other CRDs drop.
    plain_http: tuple[Pattern, ...] = ()
    #: Secrets that no document may name, beside `KEYS_OF_CLUSTERS`.
    refused_secrets: tuple[Pattern, ...] = ()
    #: Whether `spec.network.egressRules` opens the NetworkPolicy of runs.
    egress_rules: bool = False

    def including(self, *, image: str, audience: str, api_audiences: tuple[str, ...] = ()) -> Allowlist:
        """The list with the manager's own image and audience, which documents may name, too."""
        return replace(
            self,
            images=(*self.images, image),
            audiences=(*self.audiences, audience),
            api_audiences=api_audiences,
        )

    def allows_audience(self, audience: str) -> bool:
        """Whether a pod may have a token for this audience."""
        return matches(audience, self.audiences) and audience not in self.api_audiences

    def allows_secret(self, name: str) -> bool:
        """Whether a document may name this Secret."""
        return not matches(name, (*KEYS_OF_CLUSTERS, *self.refused_secrets))


def parse_allowlist(text: str) -> Allowlist:
    """Read an allowlist from JSON; fields that are absent have their defaults.

    Raises:
        ConfigurationError: it is not JSON, or a field is unknown or wrong.
    """
    try:
        return msgspec.json.decode(text, type=Allowlist)
    except (msgspec.MsgspecError, RecursionError) as error:
        hint = 'use a JSON object such as {"endpoints": ["minio.storage.svc"]}'
        raise ConfigurationError("read the allowlist", str(error), hint=hint) from error


def matches(text: str, patterns: Iterable[str]) -> bool:
    """Whether the whole text matches one of the patterns."""
    return _compiled(tuple(patterns)).fullmatch(text) is not None


@cache
def _compiled(patterns: tuple[str, ...]) -> re.Pattern[str]:
    each = (".*".join(map(re.escape, pattern.split("*"))) for pattern in patterns)
    return re.compile("|".join(each) if patterns else "(?!)", re.DOTALL)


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
