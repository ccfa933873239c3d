"""The issuers of a PKI engine, and their chains."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from cryptography import x509
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.engine_parts import EnginePart, ObjectPart, StoredEngine
from bao_backup.adapters.openbao.secrets.kinds.pki_authority import (
    DEFAULT_ISSUER,
    ISSUER,
    KEY,
    REVOCATION_STAGE,
    Authority,
)
from bao_backup.adapters.openbao.secrets.kinds.pki_revocations import Revocations, format_serial
from bao_backup.adapters.openbao.secrets.write_errors import KnownError
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.plan import CONFLICT_REASON, Comparison, PathCapability, Presence

_CHAIN = "manual_chain"
#: The issuer fields that the API returns, but does not accept.
_READ_ONLY_FIELDS = ("issuer_id", "key_id", "ca_chain", "revocation_time", "revocation_time_rfc3339")


class Issuers(ObjectPart):
    """CA certificates with their settings. A restore never replaces one, and never undoes its revocation."""

    stage: int = Stage.DEPENDENCY
    blocks = False
    known_errors = (
        KnownError(
            "Unknown value for field `leaf_not_after_behavior`",
            "the server does not support its leaf_not_after_behavior value",
        ),
        KnownError(
            "Unknown signature algorithm", "the server does not support its revocation_signature_algorithm"
        ),
        KnownError("empty PublicKey", "the server does not support its key type"),
    )

    def __init__(self, authority: Authority, revocations: Revocations) -> None:
        super().__init__(authority.session, authority.engine, ISSUER)
        self._authority = authority
        self._live = authority.live
        self._revocations = revocations

    def names(self) -> Iterator[str]:
        """Return the names of the server's issuers that are not in the backup."""
        return (
            name
            for server_id, name in self._live.names(ISSUER).items()
            if server_id not in self._authority.matched_ids
        )

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Load the issuers. Each item has the issuer's name, or its ID if it has none."""
        yield from self._authority.unreadable_items(backup, ISSUER, name)
        for stored_id, fields in self._authority.select(backup, ISSUER, name).items():
            data = {
                field: value for field, value in fields.items() if field not in (*_READ_ONLY_FIELDS, _CHAIN)
            }
            settings = {
                "id": stored_id,
                "certificate": data.pop("certificate"),
                "revoked": data.pop("revoked"),
                "listed": self._is_revoked_by_parent(backup, stored_id),
            }
            yield Item(
                data["issuer_name"] or stored_id, data, settings, stage=self._write_stage(backup, stored_id)
            )

    def _is_revoked_by_parent(self, backup: StoredEngine, issuer: str) -> bool:
        """Return whether the issuer's parent lists it as a revoked certificate."""
        certificate = self._authority.signers(backup).certificates[issuer]
        return format_serial(certificate) in self._revocations.summary(backup)

    def _write_stage(self, backup: StoredEngine, issuer: str) -> int:
        """Return the stage in which an issuer is imported.

        A revoked issuer is imported after its parents, because revoking its certificate requires a parent.
        Each revoked level of the chain adds one stage.

        A superseded issuer (see `Signers.is_superseded`) is imported after all revocations. A server records
        a revocation under any one of the equivalent issuers that it has at that moment. If that issuer may
        not sign CRLs or OCSP responses, clients never learn of the revocation.
        """
        signers = self._authority.signers(backup)
        if signers.is_superseded(issuer):
            return REVOCATION_STAGE + 1
        stage = self.stage
        generation = {issuer}
        while stage < REVOCATION_STAGE - 1:
            revoked = {child for child in generation if self._is_revoked_by_parent(backup, child)}
            generation = {
                parent for child in revoked for parent in signers.issuers_of(signers.certificates[child])
            }
            if not generation:
                break
            stage += 1
        return stage

    def compare(self, item: Item) -> Comparison:
        """Compare an issuer. One that was imported but not yet configured still counts as missing."""
        item = self._with_target_name(item)
        server_id = self._live.find_id(ISSUER, item.settings["certificate"])
        self._authority.matched_ids.add(server_id)
        if any(
            name == item.name and other_id != server_id for other_id, name in self._live.names(ISSUER).items()
        ):
            why = (
                "the server has a different CA with this name, and a restore never replaces a CA: rename it, "
                "or use --into"
            )
            return Comparison(Presence.KEPT, note=why, displaced=not server_id)
        if not server_id:
            config = self._session.read(self._engine + DEFAULT_ISSUER) or {}
            follows_latest = bool(config.get("default_follows_latest_issuer"))
            warning = "it gets a new id, so URLs and policies that use the old id stop working"
            if self._live.by_id(ISSUER) and not config.get("default"):
                warning += "; the server has no default issuer, so this one may become the default"
            missing = Comparison(Presence.MISSING, {"follows": follows_latest}, warning=warning, guarded=True)
            return replace(missing, plan_warning=self._authority.lost_revocations_warning)
        fields = self._live.by_id(ISSUER)[server_id]
        if fields["revoked"] and not item.settings["revoked"]:
            return Comparison(Presence.KEPT, note="revoked on the server, which a restore cannot undo")
        changed = self.changed_fields(item, fields)
        if item.settings["revoked"] != fields["revoked"]:
            changed.append("revoked")
        if not changed:
            return Comparison(Presence.SAME)
        note = f"different {', '.join(changed)} on the server"
        state = {"fields": _writable_fields(fields)}
        if changed == ["revoked"] or _is_unconfigured(fields, item):
            return Comparison(Presence.MISSING, state, note, guarded=True)
        return Comparison(
            Presence.DIFFERENT, state, note, guarded=True, loss="the server's settings are replaced"
        )

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:
        """Return the capabilities to import, configure and, if necessary, revoke an issuer.

        A new issuer's ID is not known yet, so the backup's ID is used in its place.
        """
        issuer_path = self.path(
            self._live.find_id(ISSUER, item.settings["certificate"]) or item.settings["id"]
        )
        paths = [issuer_path]
        if item.settings["revoked"]:
            paths.append(f"{issuer_path}/revoke")
        if "follows" in comparison.state:  # only set if the issuer has to be imported
            paths.append(f"{self._engine}issuers/import/cert")
            if item.settings["listed"]:
                paths.append(f"{self._engine}revoke")
        if comparison.state.get("follows"):
            paths.append(self._engine + DEFAULT_ISSUER)
        return [PathCapability(issuer_path, "read"), *(PathCapability(path, "update") for path in paths)]

    def write(self, item: Item, comparison: Comparison) -> str:
        """Import the issuer if it is missing, write its settings, and restore its revocation, if any."""
        live = self._live
        certificate = item.settings["certificate"]
        with live.modifying():
            if server_id := live.find_id(ISSUER, certificate):
                if _writable_fields(live.by_id(ISSUER)[server_id]) != comparison.state.get("fields"):
                    return CONFLICT_REASON
            elif rejection := self._revoke_certificate(item) or self._import(certificate):
                return rejection
            server_id = live.find_id(ISSUER, certificate)
            if not server_id:
                return "the server did not store its certificate"
            item = self._with_target_name(item)
            chain = {_CHAIN: live.by_id(ISSUER)[server_id][_CHAIN]}  # a write without it would remove it
            rejection = super().write(replace(item, name=server_id, data=item.data | chain), comparison)
            if rejection or not item.settings["revoked"]:
                return rejection
            rejection = self._session.post(f"{self.path(server_id)}/revoke", {}, secrets=())
            revoked = (self.read(server_id) or {}).get("revoked")
            return rejection or ("" if revoked else "the server did not store its revocation")

    def _revoke_certificate(self, item: Item) -> str:
        """Revoke an issuer's certificate if its parent had revoked it. Return why that failed, or "".

        This must happen before the import, because a server refuses to revoke the certificate of one of its
        own issuers. Marking the issuer as revoked afterwards is not enough: OCSP only knows revoked
        certificates.
        """
        certificate = x509.load_pem_x509_certificate(item.settings["certificate"].encode())
        if item.settings["listed"] and self._live.signers().issuers_of(certificate):
            return self._revocations.revoke(item.settings["certificate"])
        return ""

    def request_body(self, item: Item, comparison: Comparison) -> dict[str, Any]:
        """Return the body of the write request without empty strings: servers reject an empty name."""
        return {name: value for name, value in super().request_body(item, comparison).items() if value != ""}

    def _import(self, certificate: str) -> str:
        """Import a CA certificate without changing the default issuer. Return why that failed, or "".

        With `default_follows_latest_issuer`, an import changes the default, so the previous one is set again.
        """
        path = self._engine + DEFAULT_ISSUER
        previous_config = self._session.read(path) or {}
        rejection = self._session.post(
            f"{self._engine}issuers/import/cert",
            {"pem_bundle": certificate},
            secrets=(),
            known_errors=self.known_errors,
        )
        self._live.invalidate()
        if not rejection and previous_config.get("default") and self._session.read(path) != previous_config:
            return self._session.post(path, previous_config, secrets=())
        return rejection

    def _with_target_name(self, item: Item) -> Item:
        """Return the item with `issuer_name` set to the item's name, which --into may have changed."""
        name = item.data["issuer_name"] if item.name == item.settings["id"] else item.name
        return replace(item, data=item.data | {"issuer_name": name})


def _writable_fields(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return an issuer's fields without the read-only ones, which other imports may change."""
    return {name: value for name, value in fields.items() if name not in _READ_ONLY_FIELDS}


def _is_unconfigured(fields: Mapping[str, Any], item: Item) -> bool:
    """Return whether the server's issuer (`fields`) still has the settings of a fresh import.

    If so, writing the settings of `item` overwrites nothing that a user has configured.
    """
    has_lists = any(isinstance(value, list) and value for value in _writable_fields(fields).values())
    is_customized = fields["issuer_name"] or has_lists
    allows_all_usages = {*item.data["usage"].split(",")} <= {*fields["usage"].split(",")}
    return not is_customized and allows_all_usages and fields["leaf_not_after_behavior"] == "err"


class Chains(EnginePart):
    """The `manual_chain` of each issuer that has one. Vault tests it with the key, so it is written late."""

    blocks = False

    def __init__(self, authority: Authority) -> None:
        super().__init__(authority.session, authority.engine, f"{_CHAIN}/")
        self._authority = authority
        self._live = authority.live

    def names(self) -> Iterator[str]:
        """Return no names: the API has no such folder."""
        return iter(())

    def load(self, backup: StoredEngine, name: str | None) -> Iterator[Item]:
        """Load the chains, each under the name of its issuer."""
        for stored_id, fields in self._authority.select(backup, ISSUER, name).items():
            if fields[_CHAIN]:
                references = self._authority.find_references(backup, ISSUER, [stored_id, fields[_CHAIN]])
                settings = {"references": references}
                needs = [self._authority.path(backup, ISSUER, issuer) for issuer in references]
                needs.append(self._authority.path(backup, KEY, fields["key_id"] or stored_id))
                data = {"of": stored_id, _CHAIN: fields[_CHAIN]}
                yield Item(fields["issuer_name"] or stored_id, data, settings, needs=tuple(needs))

    def load_related(self, backup: StoredEngine, prefix: str, name: str | None) -> Iterable[Item]:
        """Load the chains of the selected issuers."""
        return self.load(backup, name) if prefix == ISSUER else ()

    def compare(self, item: Item) -> Comparison:
        """Compare a chain. One that still has the IDs of deleted issuers counts as missing."""
        wanted = self._authority.with_server_ids(item).data
        chain = self._live.by_id(ISSUER).get(wanted["of"], {}).get(_CHAIN)
        all_issuers_exist = {*wanted[_CHAIN]} <= self._live.by_id(ISSUER).keys()
        if chain == wanted[_CHAIN] and all_issuers_exist:
            return Comparison(Presence.SAME)
        if not chain or chain == item.data[_CHAIN]:
            return Comparison(Presence.MISSING, guarded=True)
        return Comparison(Presence.DIFFERENT, guarded=True, loss="the server's chain is replaced")

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:  # noqa: ARG002 - required by the port
        """Return `update` on the chain's issuer."""
        return [
            PathCapability(self._engine + ISSUER + self._authority.with_server_ids(item).data["of"], "update")
        ]

    def write(self, item: Item, comparison: Comparison) -> str:  # noqa: ARG002 - required by the port
        """Write the chain together with the issuer's current settings, since omitted fields are reset."""
        with self._live.modifying():
            wanted = self._authority.with_server_ids(item).data
            issuers = self._live.by_id(ISSUER)
            if not {wanted["of"], *wanted[_CHAIN]} <= issuers.keys():
                return (
                    f"an issuer of this chain is missing on the server; restore {self._engine}{ISSUER} first"
                )
            body = {name: value for name, value in _writable_fields(issuers[wanted["of"]]).items() if value}
            path = self._engine + ISSUER + wanted["of"]
            rejection = self._session.post(path, body | {_CHAIN: wanted[_CHAIN]}, secrets=())
            stored = (self._session.read(path) or {}).get(_CHAIN) == wanted[_CHAIN]
            return rejection or ("" if stored else "the server stored a different chain")
