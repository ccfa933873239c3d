"""Which CA has issued a certificate. Like the servers, this goes by the signature, never by a name alone."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm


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
