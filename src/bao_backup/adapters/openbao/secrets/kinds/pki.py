"""Restores a PKI engine, in this order: configuration, issuers, revocations, keys, CRLs and roles.

Everything is read from storage records. The API cannot import a certificate that is not revoked.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import timedelta
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.engine_parts import EngineKind, EnginePart, ObjectPart, StoredEngine
from bao_backup.adapters.openbao.secrets.kinds.pki_authority import (
    DEFAULT_ISSUER,
    ISSUER,
    KEY,
    KEY_STAGE,
    REVOCATION_STAGE,
    Authority,
)
from bao_backup.adapters.openbao.secrets.kinds.pki_issuers import Chains, Issuers
from bao_backup.adapters.openbao.secrets.kinds.pki_keys import Keys
from bao_backup.adapters.openbao.secrets.kinds.pki_revocations import Crls, Revocations
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.temporary_settings import TemporaryFlag
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.secrets.fields import UnknownFieldsError, unknown_format_item
from bao_backup.core.secrets.item import Item, Stage, same_value
from bao_backup.core.secrets.pki import (
    CEL_ROLE_SCHEMA,
    CONFIG_SCHEMAS,
    DEFAULT_REFERENCE_SCHEMA,
    ROLE_DEFAULTS,
    decode_role,
)
from bao_backup.core.secrets.plan import CONFLICT_REASON, Comparison, Presence
from bao_backup.ports import Detail

_Decoder = Callable[[bytes], dict[str, Any] | None]
_CEL_ROLES = "cel/roles/"
_GRACE_PERIOD_FIELD = "auto_rebuild_grace_period"
_PAUSE_FIELD = "pause_duration"
_ACME = "config/acme"
_CLUSTER = "config/cluster"


class IssuerReferencingPart(ObjectPart):
    """Objects that may refer to an issuer by ID, such as roles. `record` is their storage path."""

    #: Vault takes it, and only its Enterprise edition returns it.
    ignored = frozenset({"no_store_metadata"})
    defaults: Mapping[str, Any] = ROLE_DEFAULTS
    blocks = False

    def __init__(self, authority: Authority, path: str, record: str, decode: _Decoder) -> None:
        super().__init__(authority.session, authority.engine, path)
        self._authority = authority
        self._record = record
        self._decode = decode

    def names(self) -> Iterator[str]:
        """Return the names on the server. The path of CEL roles is optional, since only OpenBao has it."""
        if self.prefix == _CEL_ROLES:
            return iter(self._session.list(self.path(""), optional=True))
        return super().names()

    def read(self, name: str) -> dict[str, Any] | None:
        """Read an object. The path of CEL roles is optional, since only OpenBao has it."""
        return self._session.read(self.path(name), optional=self.prefix == _CEL_ROLES)

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Load the objects, each with the issuers that it refers to as dependencies."""
        return (
            self._decode_item(backup, record_name, text)
            for record_name, text in backup.records(self._record)
            if name in (None, record_name)
        )

    def load_related(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """Load the objects that refer to one of the selected issuers by ID."""
        issuers = self._authority.select(backup, ISSUER, name) if prefix == ISSUER else {}
        items = self.load(backup, None) if issuers else ()
        return (item for item in items if issuers.keys() & {*item.settings.get("references", ())})

    def compare(self, item: Item) -> Comparison:
        """Compare an object with the server's, after translating its issuer IDs to the server's IDs.

        If the server's object still refers to the old ID of a deleted issuer, and is otherwise unchanged, it
        counts as missing. It is then updated to the restored issuer's new ID without `--overwrite`.
        """
        live = self._authority.live
        comparison = super().compare(self._authority.with_server_ids(item))
        has_lost_issuer = any(
            issuer_id not in live.by_id(ISSUER) for issuer_id in item.settings["references"]
        )
        if has_lost_issuer and super().compare(item).presence is Presence.SAME:
            comparison = Comparison(Presence.MISSING, comparison.state, "updated to the new id of its issuer")
        return replace(comparison, guarded=True)

    def write(self, item: Item, comparison: Comparison) -> str:
        """Write the object with the server's issuer IDs, unless it has changed since the plan.

        The IDs are translated here, because a restored issuer gets its new ID only when it is imported.
        """
        if super().compare(item).state != comparison.state:
            return CONFLICT_REASON
        return super().write(self._authority.with_server_ids(item), comparison)

    def changed_fields(self, item: Item, fields: Mapping[str, Any]) -> list[str]:
        """Return the changed fields, treating `signature_bits` 0 and 256 as equal.

        Vault stores a role's default as either, depending on the issuer that it finds at that time.
        """
        bits_match = {item.data.get("signature_bits"), fields.get("signature_bits")} == {0, 256}
        return [
            name
            for name in super().changed_fields(item, fields)
            if not (bits_match and name == "signature_bits")
        ]

    def _decode_item(self, backup: StoredEngine, name: str, plaintext: bytes) -> Item:
        try:
            fields = self._decode(plaintext)
        except UnknownFieldsError as error:
            return unknown_format_item(name, error)
        if fields is None:
            return unknown_format_item(name)
        references = self._authority.find_references(backup, ISSUER, fields.values())
        needs = [self._authority.path(backup, ISSUER, issuer) for issuer in references]
        needs += (self._engine + path for path in self._dependencies(fields))
        return Item(name, fields, {"references": references}, needs=tuple(needs))

    def _dependencies(self, fields: Mapping[str, Any]) -> list[str]:  # noqa: ARG002 - for subclasses
        """Return the paths in the engine that an object depends on, other than issuers."""
        return []


class PkiConfig(IssuerReferencingPart):
    """One path of the configuration. While it has the values of a new engine, it counts as missing."""

    def __init__(self, authority: Authority, path: str, stage: int, record: str = "") -> None:
        super().__init__(authority, path, record or path, CONFIG_SCHEMAS[path].decode)
        self.stage = stage
        self.included_with_enable = stage < Stage.DEPENDENCY
        self.defaults = CONFIG_SCHEMAS[path].defaults
        # Only ACME lets clients get certificates.
        self.all_or_nothing = path == _ACME

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:  # noqa: ARG002 - a single path
        """Load the configuration from its record. Yield no item if it was never written."""
        if (text := backup.record(self._record)) is not None:
            yield self._decode_item(backup, "", text)

    def compare(self, item: Item) -> Comparison:
        """Compare the configuration. It counts as missing if the server has only default values."""
        comparison = super().compare(item)
        defaults = self.defaults
        if comparison.presence is Presence.DIFFERENT:
            fields = self.read("") or {}
            if all(same_value(fields.get(name), defaults.get(name)) for name in comparison.state["set"]):
                return replace(
                    comparison, presence=Presence.MISSING, note=self.unsupported_reason(item), loss=""
                )
        return comparison

    def request_body(self, item: Item, comparison: Comparison) -> dict[str, Any]:
        """Return the body of the write request, with empty strings only where they reset a field.

        Servers reject an empty URL in `config/cluster`.
        """
        fields = super().request_body(item, comparison)
        set_on_server = comparison.state.get("set", ())
        if _PAUSE_FIELD in fields:
            fields[_PAUSE_FIELD] = f"{fields[_PAUSE_FIELD]}ns"
        return {name: value for name, value in fields.items() if value != "" or name in set_on_server}

    def changed_fields(self, item: Item, fields: Mapping[str, Any]) -> list[str]:
        """Return the changed fields. `pause_duration` is stored in nanoseconds, but returned as text."""
        pause = timedelta(microseconds=item.data.get(_PAUSE_FIELD, 0) // 1000)
        pause_matches = parse_duration(fields.get(_PAUSE_FIELD) or "0s") == pause
        return [
            name
            for name in super().changed_fields(item, fields)
            if not (pause_matches and name == _PAUSE_FIELD)
        ]

    def _dependencies(self, fields: Mapping[str, Any]) -> list[str]:
        """Return `config/cluster` for ACME and for templated URLs, and the roles that ACME refers to."""
        if self.prefix != _ACME:
            return [_CLUSTER] if fields.get("enable_templating") else []
        policy_type, _, default_role = fields.get("default_directory_policy", "").partition(":")
        roles = [*fields.get("allowed_roles", ())]
        if policy_type == "role":
            roles.append(default_role)
        return [_CLUSTER, *(f"roles/{role}" for role in roles)]


class CrlConfig(TemporaryFlag, PkiConfig):
    """`config/crl`. Without `auto_rebuild`, a server reads all revocations again after each one."""

    flag = "auto_rebuild"
    covered_folder = "cert/"
    first_stage = REVOCATION_STAGE
    risk_without_flag = "the server rebuilds its CRL after each revocation, which is slow for many"

    def companion_fields(self, fields: Mapping[str, Any]) -> dict[str, Any]:
        """Return the grace period to set together with `auto_rebuild`, or {} if the current one works.

        Servers reject `auto_rebuild` unless the grace period is shorter than the CRL's lifetime (`expiry`).
        If it is not, it is temporarily set to zero.
        """
        try:
            fits = parse_duration(str(fields.get(_GRACE_PERIOD_FIELD))) < parse_duration(
                str(fields.get("expiry"))
            )
        except ConfigurationError:  # servers accept more duration formats
            fits = False
        return {} if fits else {_GRACE_PERIOD_FIELD: "0s"}


class DefaultReference(ObjectPart):
    """The setting that selects the default issuer or key. It counts as missing if the server has none."""

    blocks = False

    def __init__(self, authority: Authority, folder: str, path: str, stage: int) -> None:
        super().__init__(authority.session, authority.engine, path)
        self._authority = authority
        self._target_folder = folder
        self.stage = stage

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:  # noqa: ARG002 - a single path
        """Yield the item that sets the default issuer or key to the backup's.

        If the backup has issuers or keys but no default, the item only explains that this cannot be restored:
        the first import sets a default, and no API unsets it.
        """
        text = backup.record(self.prefix)
        try:
            fields = {} if text is None else DEFAULT_REFERENCE_SCHEMA.decode(text)
        except UnknownFieldsError as error:
            yield unknown_format_item("", error)
            return
        unreadable = [
            item.name for item in self._authority.unreadable_items(backup, self._target_folder, None)
        ]
        if fields is None:
            yield unknown_format_item("")
        elif fields.get("default") in unreadable:
            yield Item(
                "", absent_reason=f"the default {self._target_folder[:-1]} is unreadable", left_out=True
            )
        elif references := self._authority.find_references(
            backup, self._target_folder, [fields.get("default")]
        ):
            # The setting depends on the default key, but not on the default issuer. An issuer whose settings
            # were rejected can still be the default, so the keys that wait for this setting need not be held
            # back.
            needs = (
                (self._authority.path(backup, KEY, fields["default"]),) if self._target_folder == KEY else ()
            )
            yield Item("", fields, {"references": references}, needs=needs)
        elif self._authority.select(backup, self._target_folder):
            yield Item(
                "",
                absent_reason="the backup has no default; a server without a default uses the first import",
            )

    def load_related(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """Load the setting only if the backup's default is among the selected issuers or keys."""
        selected = self._authority.select(backup, prefix, name) if prefix == self._target_folder else {}
        items = self.load(backup, None) if selected else ()
        return (item for item in items if item.data.get("default") in selected)

    def compare(self, item: Item) -> Comparison:
        """Compare the default issuer or key, after translating the backup's ID to the server's.

        If the server has no default, the setting counts as missing.
        """
        comparison = replace(
            super().compare(self._authority.with_server_ids(item, self._target_folder)), guarded=True
        )
        if comparison.presence is Presence.DIFFERENT and "default" not in comparison.state["set"]:
            return Comparison(Presence.MISSING, guarded=True)
        return comparison

    def write(self, item: Item, comparison: Comparison) -> str:
        """Set the default, replacing the one that an import of this restore has set."""
        return super().write(self._authority.with_server_ids(item, self._target_folder), comparison)


def _create_parts(session: Session, engine: str) -> Sequence[EnginePart]:
    authority = Authority(session, engine)
    revocations = Revocations(authority)
    return (
        Issuers(authority, revocations),
        Keys(authority, revocations),
        Chains(authority),
        IssuerReferencingPart(authority, "roles/", "role/", decode_role),
        IssuerReferencingPart(authority, _CEL_ROLES, "cel/role/", CEL_ROLE_SCHEMA.decode),
        revocations,
        Crls(authority, revocations),
        PkiConfig(authority, _CLUSTER, Stage.RESTRICTION),
        PkiConfig(authority, "config/urls", Stage.RESTRICTION + 1, record="urls"),
        CrlConfig(authority, "config/crl", Stage.RESTRICTION + 1),
        DefaultReference(authority, ISSUER, DEFAULT_ISSUER, REVOCATION_STAGE + 2),
        DefaultReference(authority, KEY, "config/keys", KEY_STAGE + 2),
        PkiConfig(authority, "config/auto-tidy", Stage.ITEM),
        # It names roles, and lets clients order certificates without a token.
        PkiConfig(authority, _ACME, Stage.ITEM + 1),
    )


_RESTORED_RECORDS = (
    "config/issuer",
    "config/key",
    "config/cluster",
    "config/crl",
    "config/auto-tidy",
    "config/acme",
    "role/",
    "cel/role/",
    "revoked/",
    "urls",
)
#: Records that the server derives, and legacy records from before engines had several issuers.
_DERIVED_RECORDS = ("crl", "unified-crls/", "delta-wal/", "config/legacyMigration", "config/ca_bundle", "ca")

PKI = EngineKind(
    _create_parts,
    dict.fromkeys((*_RESTORED_RECORDS, *_DERIVED_RECORDS), "")
    | {
        "certs/": Detail(
            "unrevoked certificates stay valid, but a new engine cannot list them or revoke them by serial "
            "number; revoke them with the certificate itself"
        ),
        "acme/": "clients must register with the new engine, using new external account bindings",
    },
    {ISSUER: DEFAULT_ISSUER, KEY: "config/keys"},
)
