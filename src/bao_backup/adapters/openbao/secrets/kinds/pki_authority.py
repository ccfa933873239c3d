"""The issuers and keys that all parts of a PKI engine share (https://openbao.org/api-docs/secret/pki/).

An import assigns a new ID, so backup and server are matched by fingerprint: the certificate of an issuer, or
the subject key ID of a key. `Signers` finds the CA that issued a certificate. Like the servers, it checks the
signature, and never relies on the name alone.
"""

import threading
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.engine_parts import StoredEngine
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core import shell
from bao_backup.core.secrets.fields import UnknownFieldsError, unknown_format_item
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.pki import decode_issuer

ISSUER = "issuer/"
KEY = "key/"
DEFAULT_ISSUER = "config/issuers"
#: Keys are written after usages and revocations. Until then, a recreated engine signs no certificate, CRL or
#: OCSP response.
KEY_STAGE = Stage.DEPENDENCY + 10
REVOCATION_STAGE = Stage.DEPENDENCY + 5
#: The field that identifies an issuer or a key regardless of its ID.
_FINGERPRINT_FIELDS = {ISSUER: "certificate", KEY: "subject_key_id"}


class ServerIndex:
    """A thread-safe cache of the issuers and keys on the server, as the API returns them."""

    def __init__(self, session: Session, engine: str) -> None:
        self._session = session
        self._engine = engine
        self._cache: dict[str, dict[str, dict[str, Any]]] = {}
        self._signers: Signers | None = None
        self._lock = threading.RLock()

    def by_id(self, folder: str) -> dict[str, dict[str, Any]]:
        """Return all issuers or all keys, depending on `folder`, by ID."""
        with self._lock:
            if folder not in self._cache:
                path = self._engine + folder
                responses = {
                    server_id: self._session.read(path + server_id)
                    for server_id in self._session.list(f"{path[:-1]}s")
                }
                self._cache[folder] = {server_id: fields for server_id, fields in responses.items() if fields}
            return self._cache[folder]

    def invalidate(self) -> None:
        """Clear the cache, so that the next use reads from the server."""
        with self._lock:
            self._cache = {}
            self._signers = None

    @contextmanager
    def modifying(self) -> Iterator[None]:
        """Lock the cache for a write of an issuer or key. Clear it before and after, even on failure."""
        with self._lock:
            self.invalidate()
            try:
                yield
            finally:
                self.invalidate()

    def signers(self) -> Signers:
        """Return the server's issuers as `Signers`."""
        with self._lock:
            self._signers = self._signers or Signers(self.by_id(ISSUER))
            return self._signers

    def names(self, folder: str) -> dict[str, str]:
        """Map the ID of each issuer or key to its name, or to the ID itself if it has none."""
        return {
            server_id: fields.get(f"{folder[:-1]}_name") or server_id
            for server_id, fields in self.by_id(folder).items()
        }

    def find_id(self, folder: str, fingerprint: str) -> str:
        """Return the ID of the issuer or key with this fingerprint, or "" if there is none."""
        for server_id, fields in self.by_id(folder).items():
            if str(fields.get(_FINGERPRINT_FIELDS[folder])).strip() == fingerprint:
                return server_id
        return ""


def _decode_valid_issuer(plaintext: bytes) -> dict[str, Any] | None:
    """Decode an issuer's record. Return None if it or its certificate cannot be parsed."""
    fields = decode_issuer(plaintext)
    try:
        return fields if fields and x509.load_pem_x509_certificate(fields["certificate"].encode()) else None
    except ValueError:
        return None


def _decode_key(plaintext: bytes) -> dict[str, Any] | None:
    """Decode a key's record, or return None. A key in a KMS or HSM has no `pem_bundle`."""
    record = parse_json_object(plaintext) or {}
    fields = {"key_name": record.get("name", "")}
    if record.get("external_key_ref") or record.get("private_key_type") == "ManagedPrivateKey":
        return fields | {"subject_key_id": "external"}
    try:
        # Only the public half is used, and the server checks the key. Testing its primes takes seconds.
        pem = str(record.get("private_key")).encode()
        public_key = load_pem_private_key(pem, None, unsafe_skip_rsa_key_validation=True).public_key()
    except ValueError, TypeError, UnsupportedAlgorithm:
        return None
    subject_key_id = x509.SubjectKeyIdentifier.from_public_key(public_key).digest.hex(":")  # type: ignore[arg-type]
    return fields | {"subject_key_id": subject_key_id, "pem_bundle": record["private_key"]}


class Authority:
    """The issuers and keys of one engine, in the backup and on the server.

    Attributes:
        live: the server's issuers and keys.
        matched_ids: the server's IDs of the issuers and keys that are also in the backup.
    """

    def __init__(self, session: Session, engine: str) -> None:
        self.session = session
        self.engine = engine
        self.live = ServerIndex(session, engine)
        self.matched_ids: set[str] = set()
        #: The warning for a plan that restores an issuer, a key, a revocation or a CRL.
        self.lost_revocations_warning = (
            f"certificates and issuers of {engine} that were revoked after the backup are valid again, "
            "unless the engine still has those revocations. Find them in the audit log or the last CRL, and "
            f"revoke each one again: bao write {shell.operands(engine + 'revoke')} certificate=@FILE"
        )
        self._records: dict[str, dict[str, dict[str, Any]]] = {}
        self._unreadable: dict[str, list[Item]] = {}
        self._signers: Signers | None = None

    def _load_records(self, backup: StoredEngine, folder: str) -> dict[str, dict[str, Any]]:
        """Decode and cache the backup's issuers or keys by ID. Unreadable ones are kept separately."""
        if folder not in self._records:
            decode = _decode_valid_issuer if folder == ISSUER else _decode_key
            decoded = {}
            unreadable = []
            for stored_id, text in backup.records(f"config/{folder}"):
                try:
                    fields = decode(text)
                    error = None
                except UnknownFieldsError as raised:
                    fields = None
                    error = raised
                if fields:
                    decoded[stored_id] = fields
                else:
                    key_id = (parse_json_object(text) or {}).get("key_id")
                    unreadable.append(
                        replace(unknown_format_item(stored_id, error), settings={"key_id": key_id})
                    )
            self._records[folder] = decoded
            self._unreadable[folder] = unreadable
        return self._records[folder]

    def signers(self, backup: StoredEngine) -> Signers:
        """Return the backup's issuers as `Signers`."""
        self._signers = self._signers or Signers(self.select(backup, ISSUER))
        return self._signers

    def path(self, backup: StoredEngine, folder: str, stored_id: str) -> str:
        """Return the path in the plan of one of the backup's issuers or keys."""
        fields = self._load_records(backup, folder).get(stored_id, {})
        return self.engine + folder + (fields.get(f"{folder[:-1]}_name") or stored_id)

    def select(self, backup: StoredEngine, folder: str, name: str | None = None) -> dict[str, dict[str, Any]]:
        """Return the fields of the backup's issuers or keys, keyed by their IDs in the backup.

        `folder` is `ISSUER` or `KEY`. If `name` is given, return only the entry with that name or ID.
        """
        records = self._load_records(backup, folder).items()
        name_field = f"{folder[:-1]}_name"
        return {
            stored_id: fields
            for stored_id, fields in records
            if name in (None, stored_id, fields[name_field])
        }

    def unreadable_items(self, backup: StoredEngine, folder: str, name: str | None) -> list[Item]:
        """Return an item for each of the backup's issuers or keys whose record cannot be parsed.

        Their names are unknown, so any of them might be the requested `name`. The result is empty if a
        readable issuer or key has that name.
        """
        matches = self.select(backup, folder, name)
        return [] if name is not None and matches else self._unreadable[folder]

    def find_references(self, backup: StoredEngine, folder: str, values: Iterable[Any]) -> dict[str, str]:
        """Find the backup's issuers or keys that an object refers to, and map their IDs to fingerprints.

        `values` are the object's field values, each of which may be an ID or a list of IDs. `with_server_ids`
        later uses the fingerprints to find the same issuers or keys on the server.
        """
        flattened: list[Any] = []
        for value in values:
            flattened += value if isinstance(value, list) else [value]
        records = self.select(backup, folder).items()
        return {
            stored_id: fields[_FINGERPRINT_FIELDS[folder]]
            for stored_id, fields in records
            if stored_id in flattened
        }

    def with_server_ids(self, item: Item, folder: str = ISSUER) -> Item:
        """Return the item with the backup's issuer or key IDs replaced by the server's IDs.

        They are matched by the fingerprints in `item.settings["references"]`. An ID stays unchanged if the
        server does not have that issuer or key.
        """
        server_ids = {
            stored_id: self.live.find_id(folder, fingerprint)
            for stored_id, fingerprint in item.settings["references"].items()
        }

        def replace_ids(value: Any) -> Any:
            if isinstance(value, list):
                return [replace_ids(element) for element in value]
            return (server_ids.get(value) or value) if isinstance(value, str) else value

        return replace(item, data={name: replace_ids(value) for name, value in item.data.items()})


class Signers:
    """Matches certificates with the issuers of one engine.

    It is built from the issuers' API fields by ID, and raises ValueError for an invalid certificate.
    """

    def __init__(self, issuers: Mapping[str, Mapping[str, Any]]) -> None:
        self.certificates = {
            issuer: x509.load_pem_x509_certificate(fields["certificate"].encode())
            for issuer, fields in issuers.items()
        }
        self._ranks = {
            issuer: ("crl-signing" in fields["usage"], "ocsp-signing" in fields["usage"])
            for issuer, fields in issuers.items()
        }
        self._equivalents: dict[str, list[str]] = {}

    def find_id(self, certificate: x509.Certificate) -> str:
        """Return the ID of the issuer with exactly this certificate, or "" if there is none."""
        return next((issuer for issuer, ca_cert in self.certificates.items() if ca_cert == certificate), "")

    def issuers_of(self, certificate: x509.Certificate) -> list[str]:
        """Return the IDs of the issuers that verify a certificate, excluding the certificate itself.

        Those that may sign CRLs and OCSP responses come first.
        """
        signers = (
            issuer
            for issuer, ca_cert in self.certificates.items()
            if ca_cert != certificate and _has_signed(ca_cert, certificate)
        )
        return sorted(signers, key=self._ranks.__getitem__, reverse=True)

    def equivalents(self, issuer: str) -> list[str]:
        """Return the IDs of an issuer and its reissued or cross-signed versions, which share one CRL.

        They are ordered as in `issuers_of`.
        """
        if issuer not in self._equivalents:
            ca_cert = self.certificates[issuer]
            matches = (
                other
                for other, certificate in self.certificates.items()
                if other == issuer
                or (certificate.subject == ca_cert.subject and _same_key(certificate, ca_cert))
            )
            self._equivalents[issuer] = sorted(matches, key=self._ranks.__getitem__, reverse=True)
        return self._equivalents[issuer]

    def is_superseded(self, issuer: str) -> bool:
        """Return whether an equivalent issuer may sign CRLs or OCSP responses, and this one may not."""
        return self._ranks[issuer] < self._ranks[self.equivalents(issuer)[0]]


def _has_signed(issuer: x509.Certificate, certificate: x509.Certificate) -> bool:
    """Return whether `issuer` signed `certificate`. For unsupported algorithms, compare key IDs."""
    if certificate.issuer != issuer.subject:
        return False
    try:
        certificate.verify_directly_issued_by(issuer)
    except InvalidSignature:
        return False
    except UnsupportedAlgorithm, TypeError, ValueError:  # another type of key, or an unknown algorithm
        key_id = _key_id(issuer, x509.SubjectKeyIdentifier)
        return key_id is not None and key_id == _key_id(certificate, x509.AuthorityKeyIdentifier)
    return True


def _same_key(first: x509.Certificate, second: x509.Certificate) -> bool:
    """Return whether two certificates have the same public key, falling back to their key IDs."""
    try:
        return first.public_key() == second.public_key()
    except UnsupportedAlgorithm, ValueError:
        key_id = _key_id(first, x509.SubjectKeyIdentifier)
        return key_id is not None and key_id == _key_id(second, x509.SubjectKeyIdentifier)


def _key_id(
    certificate: x509.Certificate, extension: type[x509.SubjectKeyIdentifier | x509.AuthorityKeyIdentifier]
) -> bytes | None:
    try:
        return certificate.extensions.get_extension_for_class(extension).value.key_identifier
    except x509.ExtensionNotFound, ValueError:
        return None
