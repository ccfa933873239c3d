"""The private keys of a PKI engine."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.kind import Part, StoredEngine
from bao_backup.adapters.openbao.secrets.kinds.pki_authority import (
    DEFAULT_ISSUER,
    ISSUER,
    KEY,
    KEY_STAGE,
    Authority,
)
from bao_backup.adapters.openbao.secrets.kinds.pki_revocations import Revocations
from bao_backup.adapters.openbao.secrets.write_errors import Reason
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.kv import read_data
from bao_backup.core.secrets.plan import Found, Presence, Right


class Keys(Part):
    """Private keys, from their records. The server joins each to its issuers."""

    blocks = False
    reasons = (
        Reason("key name already in use", "another key already has this name"),
        Reason("different type", "the server has the same key in a KMS or HSM"),
    )

    def __init__(self, authority: Authority, revocations: Revocations) -> None:
        super().__init__(authority.session, authority.engine, KEY)
        self._authority, self._live, self._revocations = authority, authority.live, revocations

    def names(self) -> Iterator[str]:
        """Those that the backup lacks."""
        return (name for each, name in self._live.names(KEY).items() if each not in self._authority.matched)

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """The default one comes first: an engine takes its first key for that."""
        yield from (replace(item, stage=KEY_STAGE) for item in self._authority.unknown(backup, KEY, name))
        default = (read_data(backup.record("config/keys") or b"") or {}).get("default")
        for each, fields in self._authority.select(backup, KEY, name).items():
            own, settings = fields["key_name"] or each, {"id": each, "mark": fields["subject_key_id"]}
            if "pem_bundle" in fields:
                data = {"pem_bundle": fields["pem_bundle"]}
                item = Item(own, data, settings, stage=KEY_STAGE + (each != default))
                yield replace(item, needs=self._needs(backup, each), plan_warning=self._authority.valid_again)
            else:
                yield Item(own, absent="this key is in a KMS or HSM: reconnect it", left_out=True)

    def _needs(self, backup: StoredEngine, key: str) -> tuple[str, ...]:
        """What must be there before the key signs: its issuers' usages and revocations, and their URLs.

        So must the default issuer, or the import would make one of this key's issuers the default.
        """
        authority = self._authority
        issuers = {
            issuer for issuer, fields in authority.select(backup, ISSUER).items() if fields["key_id"] == key
        }
        unknown = (
            item.name for item in authority.unknown(backup, ISSUER, None) if item.settings["key_id"] == key
        )
        return (
            *(authority.path(backup, ISSUER, issuer) for issuer in (*sorted(issuers), *unknown)),
            self._engine + "config/urls",
            self._engine + DEFAULT_ISSUER,
            *(
                self._revocations.path(serial)
                for serial, listing in self._revocations.summary(backup).items()
                if issuers.intersection(listing.signers)
            ),
        )

    def load_beside(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterator[Item]:
        """The keys of issuers."""
        issuers = self._authority.select(backup, ISSUER, name) if prefix == ISSUER else {}
        for key in sorted({fields["key_id"] for fields in issuers.values()} - {""}):
            # An issuer that is named alone may have another name at the server, by --into.
            for item in self.load(backup, key):
                yield replace(item, needs=(*item.needs, self._engine + ISSUER)) if name else item

    def look(self, item: Item) -> Found:
        """By its public half."""
        names = self._live.names(KEY)
        if found := self._live.find(KEY, item.settings["mark"]):
            self._authority.matched.add(found)
            renamed = names[found] not in (item.name, found)
            return Found(Presence.SAME, note=f"named {names[found]} on the server" if renamed else "")
        taken = item.name in names.values()
        warning = "another key already has this name, so it is restored without a name" if taken else ""
        named = not taken and item.name != item.settings["id"]
        return Found(Presence.MISSING, {"named": named}, warning=warning, guarded=True)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """A new key's id is not known yet, so the backup's stands for it."""
        return [Right(f"{self._engine}keys/import", "update"), Right(self.path(item.settings["id"]), "read")]

    def write(self, item: Item, found: Found) -> str:
        """An import replaces nothing. The server's answer is not quoted."""
        with self._live.changing():
            name = {"key_name": item.name} if found.state["named"] else {}
            refusal = self._session.post(f"{self._engine}keys/import", item.data | name, reasons=self.reasons)
            stored = self._live.find(KEY, item.settings["mark"])
            return refusal or ("" if stored else "the server did not store it")
