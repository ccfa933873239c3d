"""The private keys of a PKI engine."""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.engine_parts import EnginePart, StoredEngine
from bao_backup.adapters.openbao.secrets.kinds.pki_authority import (
    DEFAULT_ISSUER,
    ISSUER,
    KEY,
    KEY_STAGE,
    Authority,
)
from bao_backup.adapters.openbao.secrets.kinds.pki_revocations import Revocations
from bao_backup.adapters.openbao.secrets.write_errors import KnownError
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.plan import Comparison, PathCapability, Presence


class Keys(EnginePart):
    """Private keys, read from their records. The server links each key to its issuers."""

    blocks = False
    known_errors = (
        KnownError("key name already in use", "another key already has this name"),
        KnownError("different type", "the server has the same key in a KMS or HSM"),
    )

    def __init__(self, authority: Authority, revocations: Revocations) -> None:
        super().__init__(authority.session, authority.engine, KEY)
        self._authority = authority
        self._live = authority.live
        self._revocations = revocations

    def names(self) -> Iterator[str]:
        """Return the names of the server's keys that are not in the backup."""
        return (
            name
            for server_id, name in self._live.names(KEY).items()
            if server_id not in self._authority.matched_ids
        )

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Load the keys.

        The default key is written first, since an engine makes its first key the default.
        """
        yield from (
            replace(item, stage=KEY_STAGE) for item in self._authority.unreadable_items(backup, KEY, name)
        )
        default = (parse_json_object(backup.record("config/keys") or b"") or {}).get("default")
        for stored_id, fields in self._authority.select(backup, KEY, name).items():
            item_name = fields["key_name"] or stored_id
            settings = {"id": stored_id, "mark": fields["subject_key_id"]}
            if "pem_bundle" in fields:
                data = {"pem_bundle": fields["pem_bundle"]}
                stage = KEY_STAGE if stored_id == default else KEY_STAGE + 1
                item = Item(item_name, data, settings, stage=stage)
                yield replace(
                    item,
                    needs=self._dependencies(backup, stored_id),
                    plan_warning=self._authority.lost_revocations_warning,
                )
            else:
                yield Item(
                    item_name, absent_reason="this key is in a KMS or HSM: reconnect it", left_out=True
                )

    def _dependencies(self, backup: StoredEngine, key: str) -> tuple[str, ...]:
        """Return the paths that must be restored before a key is imported and can start signing.

        These are the key's issuers, their revocations, `config/urls`, and the setting for the default issuer.
        Without that setting, the import would make one of this key's issuers the default.
        """
        authority = self._authority
        issuers = {
            issuer for issuer, fields in authority.select(backup, ISSUER).items() if fields["key_id"] == key
        }
        unreadable = (
            item.name
            for item in authority.unreadable_items(backup, ISSUER, None)
            if item.settings["key_id"] == key
        )
        return (
            *(authority.path(backup, ISSUER, issuer) for issuer in (*sorted(issuers), *unreadable)),
            self._engine + "config/urls",
            self._engine + DEFAULT_ISSUER,
            *(
                self._revocations.path(serial)
                for serial, revocation in self._revocations.summary(backup).items()
                if issuers.intersection(revocation.signers)
            ),
        )

    def load_related(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """Load the keys of the selected issuers."""
        issuers = self._authority.select(backup, ISSUER, name) if prefix == ISSUER else {}
        for key in sorted({fields["key_id"] for fields in issuers.values()} - {""}):
            # --into may rename an issuer that is selected by name, so its key depends on the whole folder of
            # issuers.
            for item in self.load(backup, key):
                yield replace(item, needs=(*item.needs, self._engine + ISSUER)) if name else item

    def compare(self, item: Item) -> Comparison:
        """Look the key up on the server by its public key."""
        names = self._live.names(KEY)
        if server_id := self._live.find_id(KEY, item.settings["mark"]):
            self._authority.matched_ids.add(server_id)
            renamed = names[server_id] not in (item.name, server_id)
            return Comparison(
                Presence.SAME, note=f"named {names[server_id]} on the server" if renamed else ""
            )
        name_in_use = item.name in names.values()
        warning = "another key already has this name, so it is restored without a name" if name_in_use else ""
        keeps_name = not name_in_use and item.name != item.settings["id"]
        return Comparison(Presence.MISSING, {"named": keeps_name}, warning=warning, guarded=True)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:  # noqa: ARG002 - required by the port
        """Return the capabilities to import and read a key. The backup's ID stands in for the new one."""
        return [
            PathCapability(f"{self._engine}keys/import", "update"),
            PathCapability(self.path(item.settings["id"]), "read"),
        ]

    def write(self, item: Item, comparison: Comparison) -> str:
        """Import the key, which never replaces another. The server's response is never quoted."""
        with self._live.modifying():
            name = {"key_name": item.name} if comparison.state["named"] else {}
            rejection = self._session.post(
                f"{self._engine}keys/import", item.data | name, known_errors=self.known_errors
            )
            stored = self._live.find_id(KEY, item.settings["mark"])
            return rejection or ("" if stored else "the server did not store it")
