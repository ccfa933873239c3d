"""What the parts of a PKI engine share: its issuers and keys (https://openbao.org/api-docs/secret/pki/).

An import gives each a new id. So an issuer is known by its certificate, and a key by its public half.

Which CA has issued a certificate. Like the servers, this goes by the signature, never by a name alone.
"""

from __future__ import annotations

import shlex
import threading
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.kind import StoredEngine
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.secrets.fields import UnknownFieldsError, unknown_form
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import read_data
from bao_backup.core.secrets.pki import issuer_fields

ISSUER, KEY, DEFAULT_ISSUER = "issuer/", "key/", "config/issuers"
#: Keys come after usages and revocations: until then, a lost engine signs no certificate, CRL or OCSP answer.
KEY_STAGE = Stage.BASIS + 10
REVOCATION_STAGE = Stage.BASIS + 5
#: The field that identifies each.
_MARKS = {ISSUER: "certificate", KEY: "subject_key_id"}


class Index:
    """The issuers and keys at the server, as the API returns them."""

    def __init__(self, session: Session, engine: str) -> None:
        self._session, self._engine = session, engine
        self._read: dict[str, dict[str, dict[str, Any]]] = {}
        self._signers: Signers | None = None
        self._lock = threading.RLock()

    def all(self, folder: str) -> dict[str, dict[str, Any]]:
        """All issuers or keys, by their ids."""
        with self._lock:
            if folder not in self._read:
                path = self._engine + folder
                found = {
                    each: self._session.read(path + each) for each in self._session.list(f"{path[:-1]}s")
                }
                self._read[folder] = {each: fields for each, fields in found.items() if fields}
            return self._read[folder]

    def forget(self) -> None:
        """Read them again at the next use."""
        with self._lock:
            self._read, self._signers = {}, None

    @contextmanager
    def changing(self) -> Iterator[None]:
        """Surrounds a write of an issuer or key. They are read anew for it and after it, also if it fails."""
        with self._lock:
            self.forget()
            try:
                yield
            finally:
                self.forget()

    def signers(self) -> Signers:
        """The issuers, to match with certificates."""
        with self._lock:
            self._signers = self._signers or Signers(self.all(ISSUER))
            return self._signers

    def names(self, folder: str) -> dict[str, str]:
        """Id -> the name, or the id of one that has none."""
        return {each: fields.get(f"{folder[:-1]}_name") or each for each, fields in self.all(folder).items()}

    def find(self, folder: str, mark: str) -> str:
        """The id of the one with this mark. Empty if there is none."""
        found = self.all(folder)
        return next((each for each in found if str(found[each].get(_MARKS[folder])).strip() == mark), "")


def _issuer_fields(text: bytes) -> dict[str, Any] | None:
    fields = issuer_fields(text)
    try:
        return fields if fields and x509.load_pem_x509_certificate(fields["certificate"].encode()) else None
    except ValueError:
        return None


def _key_fields(text: bytes) -> dict[str, Any] | None:
    """A key's record. That of a key in a KMS or HSM has no `pem_bundle`."""
    record = read_data(text) or {}
    fields = {"key_name": record.get("name", "")}
    if record.get("external_key_ref") or record.get("private_key_type") == "ManagedPrivateKey":
        return fields | {"subject_key_id": "external"}
    try:
        # Only the public half is used, and the server checks the key. Testing its primes takes seconds.
        pem = str(record.get("private_key")).encode()
        public = load_pem_private_key(pem, None, unsafe_skip_rsa_key_validation=True).public_key()
    except (ValueError, TypeError, UnsupportedAlgorithm):
        return None
    mark = x509.SubjectKeyIdentifier.from_public_key(public).digest.hex(":")  # type: ignore[arg-type]
    return fields | {"subject_key_id": mark, "pem_bundle": record["private_key"]}


class Authority:
    """What the parts of one engine share.

    Attributes:
        live: the server's issuers and keys.
        matched: the server's ids of those that the backup has, too.
    """

    def __init__(self, session: Session, engine: str) -> None:
        self.session, self.engine, self.live = session, engine, Index(session, engine)
        self.matched: set[str] = set()
        #: The warning for a plan that brings back an issuer, a key, a revocation or a CRL.
        self.valid_again = (
            f"certificates and issuers of {engine} that were revoked after the backup are valid again, "
            "unless the engine still has those revocations. Find them in the audit log or the last CRL, and "
            f"revoke each one again: bao write {shlex.quote(engine + 'revoke')} certificate=@FILE"
        )
        self._records: dict[str, dict[str, dict[str, Any]]] = {}
        self._unknown: dict[str, list[Item]] = {}
        self._signers: Signers | None = None

    def _decoded(self, backup: StoredEngine, folder: str) -> dict[str, dict[str, Any]]:
        if folder not in self._records:
            decode = _issuer_fields if folder == ISSUER else _key_fields
            decoded, unknown = {}, []
            for record, text in backup.records(f"config/{folder}"):
                try:
                    fields, error = decode(text), None
                except UnknownFieldsError as raised:
                    fields, error = None, raised
                if fields:
                    decoded[record] = fields
                else:
                    key = (read_data(text) or {}).get("key_id")
                    unknown.append(replace(unknown_form(record, error), settings={"key_id": key}))
            self._records[folder], self._unknown[folder] = decoded, unknown
        return self._records[folder]

    def signers(self, backup: StoredEngine) -> Signers:
        """The backup's issuers, to match with certificates."""
        self._signers = self._signers or Signers(self.select(backup, ISSUER))
        return self._signers

    def path(self, backup: StoredEngine, folder: str, stored_id: str) -> str:
        """The path that a plan has for one of the backup's issuers or keys."""
        fields = self._decoded(backup, folder).get(stored_id, {})
        return self.engine + folder + (fields.get(f"{folder[:-1]}_name") or stored_id)

    def select(self, backup: StoredEngine, folder: str, name: str | None = None) -> dict[str, dict[str, Any]]:
        """The backup's issuer or key of this name or id, or all for None, by their ids."""
        found, field = self._decoded(backup, folder).items(), f"{folder[:-1]}_name"
        return {each: fields for each, fields in found if name in (None, each, fields[field])}

    def unknown(self, backup: StoredEngine, folder: str, name: str | None) -> list[Item]:
        """The issuers or keys of an unknown form. Each may be the one of this name, unless another is."""
        found = self.select(backup, folder, name)
        return [] if name is not None and found else self._unknown[folder]

    def references(self, backup: StoredEngine, folder: str, values: Iterable[Any]) -> dict[str, str]:
        """The marks of those of the backup's ids that are among these values, or in their lists."""
        texts = [each for value in values for each in (value if isinstance(value, list) else [value])]
        found = self.select(backup, folder).items()
        return {each: fields[_MARKS[folder]] for each, fields in found if each in texts}

    def translate(self, item: Item, folder: str = ISSUER) -> Item:
        """The item with the server's ids in place of its `references`, as far as the server has them."""
        ids = {each: self.live.find(folder, mark) for each, mark in item.settings["references"].items()}

        def new(value: Any) -> Any:
            if isinstance(value, list):
                return [new(each) for each in value]
            return (ids.get(value) or value) if isinstance(value, str) else value

        return replace(item, data={name: new(value) for name, value in item.data.items()})


class Signers:
    """The issuers of one engine, from their API fields by id. Raises ValueError for a bad certificate."""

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

    def find(self, certificate: x509.Certificate) -> str:
        """The id of the issuer that has exactly this certificate. Empty if there is none."""
        return next((issuer for issuer, own in self.certificates.items() if own == certificate), "")

    def of(self, certificate: x509.Certificate) -> list[str]:
        """The other issuers that verify it. Those that may sign CRLs and OCSP responses come first."""
        signers = (
            issuer
            for issuer, own in self.certificates.items()
            if own != certificate and _has_signed(own, certificate)
        )
        return sorted(signers, key=self._ranks.__getitem__, reverse=True)

    def equivalents(self, issuer: str) -> list[str]:
        """It and its reissued or cross-signed forms, ordered as by `of`. They share one CRL."""
        if issuer not in self._equivalents:
            own = self.certificates[issuer]
            found = (
                other
                for other, certificate in self.certificates.items()
                if other == issuer or (certificate.subject == own.subject and _same_key(certificate, own))
            )
            self._equivalents[issuer] = sorted(found, key=self._ranks.__getitem__, reverse=True)
        return self._equivalents[issuer]

    def is_superseded(self, issuer: str) -> bool:
        """Whether an equivalent issuer may sign CRLs or OCSP responses, and this one may not."""
        return self._ranks[issuer] < self._ranks[self.equivalents(issuer)[0]]


def _has_signed(issuer: x509.Certificate, certificate: x509.Certificate) -> bool:
    if certificate.issuer != issuer.subject:
        return False
    try:
        certificate.verify_directly_issued_by(issuer)
    except InvalidSignature:
        return False
    except (UnsupportedAlgorithm, TypeError, ValueError):  # another type of key, or an unknown algorithm
        key_id = _key_id(issuer, x509.SubjectKeyIdentifier)
        return key_id is not None and key_id == _key_id(certificate, x509.AuthorityKeyIdentifier)
    return True


def _same_key(one: x509.Certificate, other: x509.Certificate) -> bool:
    try:
        return one.public_key() == other.public_key()
    except (UnsupportedAlgorithm, ValueError):
        key_id = _key_id(one, x509.SubjectKeyIdentifier)
        return key_id is not None and key_id == _key_id(other, x509.SubjectKeyIdentifier)


def _key_id(
    certificate: x509.Certificate, extension: type[x509.SubjectKeyIdentifier | x509.AuthorityKeyIdentifier]
) -> bytes | None:
    try:
        return certificate.extensions.get_extension_for_class(extension).value.key_identifier
    except (x509.ExtensionNotFound, ValueError):
        return None
