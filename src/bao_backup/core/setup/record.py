"""The host's record of what its safe has, and the changes that outdate the safe.

The record holds a public key, and digests of settings that are not secret.
"""

import re
from collections.abc import Iterator, Mapping
from hashlib import sha256
from typing import Literal, NamedTuple

import msgspec
from msgspec.structs import replace

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.secondary_targets import PRIMARY, describe_target
from bao_backup.core.documents.target import Target
from bao_backup.core.server.connection import parse_address
from bao_backup.core.values import Value

_CERTIFICATE = re.compile(r"CERTIFICATE-----([^-]*)-----END")


class RecoverySettings(NamedTuple):
    """What a recovery depends on, as the host has it or as the safe does."""

    #: NAMESPACE/NAME
    cluster: str
    connection: ConnectionSpec
    #: In PEM. None: the system's CAs.
    server_ca: str | None
    #: Has the fallbacks, the recipients and the trusted keys.
    backup: BackupSpec
    #: Each target, and its store's private CA in PEM, by the target's name.
    targets: Mapping[str, Target]
    store_cas: Mapping[str, str]


class SafeRecord(Value, frozen=True, kw_only=True):
    """What a safe had when it was last on this host."""

    safe: Literal[1]
    #: The public key of its first identity.
    recipient: str
    cluster: str
    #: One digest for each address, certificate and target, and one for all the trusted keys.
    settings: tuple[str, ...]

    def is_of(self, cluster: str) -> bool:
        """Whether the safe has this NAMESPACE/NAME."""
        return self.cluster == _digest(cluster)


def build_record(safe: RecoverySettings, recipient: str) -> SafeRecord:
    """Return the record of a safe with these settings and this public key."""
    digests = sorted({digest for digest, _ in _describe_settings(safe)})
    return SafeRecord(safe=1, recipient=recipient, cluster=_digest(safe.cluster), settings=tuple(digests))


def find_changes(record: SafeRecord, host: RecoverySettings) -> list[str]:
    """Return the names of the host's settings that the safe lacks. What only the safe has does no harm."""
    changes = [name for digest, name in _describe_settings(host) if digest not in record.settings]
    if not record.is_of(host.cluster):
        changes.append("the cluster's name")
    if record.recipient not in host.backup.target.recipients:
        changes.append("the recipients")
    return list(dict.fromkeys(changes))


def _describe_settings(settings: RecoverySettings) -> Iterator[tuple[str, str]]:
    """Yield the digest of each setting, and its name for messages. Stored records depend on these digests."""
    yield from _describe_servers(settings.connection, settings.server_ca)
    for name, target in settings.targets.items():
        is_primary = name == PRIMARY
        title = describe_target(name)
        yield _digest("target", is_primary, target.canonical_place, target.region), title
        store = replace(target, bucket="", path_prefix="").canonical_place
        for certificate in _certificates(settings.store_cas[name]):
            yield _digest("store CA", is_primary, store, certificate), f"the CA of {title}"
    for name in settings.backup.fallback_names:
        yield _digest("fallback", settings.backup.for_target(name).target.canonical_place), "the fallbacks"
    # One digest, since a safe that still trusts a removed key would accept a forged backup.
    keys = {
        _digest(key.public_key, [time and time.timestamp() for time in (key.not_before, key.not_after)])
        for key in settings.backup.trusted_keys
    }
    yield _digest("trusted keys", sorted(keys)), "the trusted keys"


def _describe_servers(connection: ConnectionSpec, ca: str | None) -> Iterator[tuple[str, str]]:
    for endpoint in map(parse_address, connection.addresses):
        yield _digest("address", endpoint.tls, endpoint.canonical), "the servers' addresses"
    if connection.server_name:
        yield _digest("server name", connection.server_name), "the servers' name"
    # A private CA replaces the system's, so going back to those is a change, too.
    for certificate in ["system"] if ca is None else _certificates(ca):
        yield _digest("server CA", certificate), "the servers' CA"


def _certificates(pem: str) -> list[str]:
    """Return the base64 of each certificate, without line breaks."""
    return ["".join(encoded.split()) for encoded in _CERTIFICATE.findall(pem)]


def _digest(*parts: object) -> str:
    return sha256(msgspec.json.encode(parts)).hexdigest()
