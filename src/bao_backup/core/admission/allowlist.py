"""The installer's allowlist of the images, Secrets, hosts and other resources that documents may use.

In a pattern, `*` matches any characters; nothing else is special.

Runs may connect to hosts outside the Kubernetes cluster, and to allowed ones. Hosts are classified by name
only. An external name may still resolve to an internal address, which only the network can prevent.
"""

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
#: The OpenBao operator's names for Secrets that hold the keys to a whole cluster. Never allowed.
CLUSTER_KEY_SECRETS = ("*-root-token", "*-unseal-key", "*-tls-*")
#: The environment variables allowed by default, mainly for proxies and cloud identities.
_DEFAULT_VARIABLES = tuple(
    sorted(
        [
            "*_PROXY",
            "*_proxy",
            "BAO_BACKUP_VERBOSE",
            "SSL_CERT_FILE",
            "TZ",
            *(pattern for provider in Provider for pattern in provider.facts.variables),
        ]
    )
)

#: Resolvers treat a host whose last label is numeric as an IPv4 address: "10.0.0.1", "127.1", "0x7f000001".
_NUMERIC_LABEL_PATTERN = re.compile(r"0x[0-9a-f]*|[0-9]+")
_DOTTED_QUAD_PATTERN = re.compile(r"[0-9]{1,3}(?:\.[0-9]{1,3}){3}")
#: Labels in the DNS names of Services and Pods, whatever the cluster's domain.
_CLUSTER_DNS_LABELS = {"svc", "pod"}
_SERVICE_LABEL = r"[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?"
_SHORT_SERVICE_PATTERN = re.compile(rf"{_SERVICE_LABEL}(?:\.{_SERVICE_LABEL})?")
_GCP_METADATA_HOST = "metadata.google.internal"
#: Metadata services that are not link-local: Amazon's, Azure's, Alibaba's.
_METADATA_ADDRESSES = {"fd00:ec2::254", "fd00:ec2::23", "168.63.129.16", "100.100.100.200"}


class Allowlist(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The values that documents may use. The defaults are enough for backups to a public endpoint."""

    #: Images of runs, in addition to the manager's own.
    images: tuple[Pattern, ...] = ()
    #: ServiceAccounts that `jobTemplate` may name.
    service_accounts: tuple[Pattern, ...] = ()
    #: Volume types, named like the fields of a pod's volume.
    volumes: tuple[Pattern, ...] = (
        "configMap",
        "downwardAPI",
        "emptyDir",
        "persistentVolumeClaim",
        "projected",
        "secret",
    )
    variables: tuple[Pattern, ...] = _DEFAULT_VARIABLES
    priority_classes: tuple[Pattern, ...] = ()
    #: Token audiences, in addition to the manager's default one.
    audiences: tuple[Pattern, ...] = ()
    #: The API server's own audiences, which the manager discovers. Never allowed, whatever `audiences` says.
    api_audiences: tuple[str, ...] = ()
    #: Hosts inside the cluster, and IP addresses, that runs may call.
    endpoints: tuple[Pattern, ...] = ()
    #: Hosts that a `target` may reach over plain HTTP without `allowInsecure`, which other CRDs prune.
    plain_http: tuple[Pattern, ...] = ()
    #: Secrets that no document may reference, in addition to `CLUSTER_KEY_SECRETS`.
    refused_secrets: tuple[Pattern, ...] = ()
    #: Whether `spec.network.egressRules` opens the NetworkPolicy of runs.
    egress_rules: bool = False

    def with_manager_defaults(
        self, *, image: str, audience: str, api_audiences: tuple[str, ...] = ()
    ) -> Allowlist:
        """Return a copy that also allows the manager's own image and audience, and has `api_audiences`."""
        return replace(
            self,
            images=(*self.images, image),
            audiences=(*self.audiences, audience),
            api_audiences=api_audiences,
        )

    def allows_audience(self, audience: str) -> bool:
        """Return whether a pod may have a token for this audience."""
        return matches_any(audience, self.audiences) and audience not in self.api_audiences

    def allows_secret(self, name: str) -> bool:
        """Return whether a document may reference this Secret."""
        return not matches_any(name, (*CLUSTER_KEY_SECRETS, *self.refused_secrets))


def parse_allowlist(text: str) -> Allowlist:
    """Parse an allowlist from JSON. Missing fields get their defaults.

    Raises:
        ConfigurationError: it is not JSON, or a field is unknown or wrong.
    """
    try:
        return msgspec.json.decode(text, type=Allowlist)
    except (msgspec.MsgspecError, RecursionError) as error:
        hint = 'use a JSON object such as {"endpoints": ["minio.storage.svc"]}'
        raise ConfigurationError("read the allowlist", str(error), hint=hint) from error


def matches_any(text: str, patterns: Iterable[str]) -> bool:
    """Return whether the whole text matches one of the patterns."""
    return _compile_patterns(tuple(patterns)).fullmatch(text) is not None


@cache
def _compile_patterns(patterns: tuple[str, ...]) -> re.Pattern[str]:
    """Compile wildcard patterns into one regular expression, which never matches if there are none."""
    alternatives = (".*".join(map(re.escape, pattern.split("*"))) for pattern in patterns)
    return re.compile("|".join(alternatives) if patterns else "(?!)", re.DOTALL)


def allows_store(url: str, allowlist: Allowlist) -> bool:
    """Return whether a run may send backups to this URL, or request credentials from it.

    An empty URL means the provider's default. Hosts inside the cluster must be on the allowlist. Names with
    one or two labels count as inside, because pods first resolve "minio" and "minio.storage" as Services. So
    do IP addresses, because internal and external ones cannot be distinguished.
    """
    host = _parse_host(url)
    if not url or matches_any(host, allowlist.endpoints):
        return True
    labels = host.split(".")
    return not (
        _is_ip_address(host)
        or len(labels) <= 2
        or _is_localhost_or_metadata(host)
        or _CLUSTER_DNS_LABELS & set(labels)
    )


def allows_server(url: str, allowlist: Allowlist, namespace: str) -> bool:
    """Return whether a run may log in to the server at this URL.

    The node, its metadata service, and `.svc` or `.pod` names in other namespaces must be on the allowlist.
    """
    host = _parse_host(url)
    if matches_any(host, allowlist.endpoints):
        return True
    if _is_localhost_or_metadata(host) or (_is_ip_address(host) and not _is_routable(host)):
        return False
    labels = host.split(".")
    for index, label in enumerate(labels):
        if index > 0 and label in _CLUSTER_DNS_LABELS:
            return labels[index - 1] == namespace
    return True


def is_short_service_name(host: str) -> bool:
    """Return whether a pod first resolves this host as the Service `NAME` or `NAME.NAMESPACE`."""
    if _is_ip_address(host) or _is_localhost_or_metadata(host):
        return False
    return _SHORT_SERVICE_PATTERN.fullmatch(host) is not None


def with_plain_http(spec: Any, section: str, hosts: Sequence[str]) -> Any:
    """Return the raw `spec`, with `allowInsecure` set on its target if the endpoint matches `hosts`.

    The target is `spec[section]["target"]`, where `section` is "backup" or "source". An explicit
    `allowInsecure` is not overridden, and a malformed spec is returned unchanged.
    """
    with suppress(LookupError, TypeError, AttributeError, ValueError):  # document validation reports it
        target = spec[section]["target"]
        if matches_any(_parse_host(target["endpoint"]), hosts):
            return spec | {section: spec[section] | {"target": {"allowInsecure": True} | target}}
    return spec


@lru_cache(maxsize=128)
def _parse_host(url: str) -> str:
    return (urlsplit(url.strip()).hostname or "").removesuffix(".")


def _is_localhost_or_metadata(host: str) -> bool:
    """Return whether the host name refers to this machine or to a cloud's metadata service."""
    return host in {"localhost", _GCP_METADATA_HOST} or host.endswith(".localhost")


def _is_ip_address(host: str) -> bool:
    return ":" in host or _NUMERIC_LABEL_PATTERN.fullmatch(host.rpartition(".")[2]) is not None


def _is_routable(address: str) -> bool:
    """Return whether an IP address is in standard notation and may belong to another machine."""
    if ":" not in address and _DOTTED_QUAD_PATTERN.fullmatch(address) is None:
        return False
    try:
        parsed = ip_address(address.partition("%")[0])
    except ValueError:
        return False
    ip = getattr(parsed, "ipv4_mapped", None) or parsed
    if str(ip) in _METADATA_ADDRESSES:
        return False
    return not (ip.is_loopback or ip.is_link_local or ip.is_unspecified or ip.is_multicast)
