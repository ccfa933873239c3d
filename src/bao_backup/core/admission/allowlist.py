"""The installer's allowlist: what documents may name beyond their own backups.

A pattern is a text in which `*` stands for any characters. Nothing else in it is special.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import cache
from typing import Annotated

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
