"""Creates TLS contexts, and reads the validity periods of certificates."""

import re
import ssl
import warnings
from base64 import b64decode
from contextlib import suppress
from datetime import UTC, datetime
from typing import NamedTuple

_PEM_PATTERN = re.compile(r"-----BEGIN (TRUSTED )?CERTIFICATE-----([^-]*)-----END")


class Validity(NamedTuple):
    """The validity period of a certificate, including both ends."""

    start: datetime
    end: datetime


def create_tls_context(ca_certificates: str = "", *, unverified: bool = False) -> ssl.SSLContext:
    """Create a TLS context that trusts `ca_certificates`, and the system's CAs or those in SSL_CERT_FILE.

    This takes about 20 ms.
    """
    context = apply_tls_policy(ssl.create_default_context(), unverified=unverified)
    if ca_certificates:
        context.load_verify_locations(cadata=ca_certificates)
    return context


def create_kubernetes_tls_context(ca_file: str | None, *, unverified: bool = False) -> ssl.SSLContext:
    """Create a TLS context that, like kubectl, trusts only `ca_file`, or without one the system's CAs."""
    return apply_tls_policy(ssl.create_default_context(cafile=ca_file), unverified=unverified)


def apply_tls_policy(context: ssl.SSLContext, *, unverified: bool = False) -> ssl.SSLContext:
    """Configure and return a context, so that it verifies like obstore.

    The context requires TLS 1.2 or later. It accepts an intermediate CA as a trust anchor, and a private CA
    without the extensions that RFC 5280 requires. `unverified` disables certificate verification.
    """
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    context.verify_flags &= ~ssl.VerifyFlags.VERIFY_X509_STRICT
    if unverified:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context


def only_certificates(pem: str) -> str:
    """Return the certificates in PEM text, without anything else that it holds, such as a private key."""
    return "".join(
        f"-----BEGIN {trusted}CERTIFICATE-----\n{encoded.strip()}\n-----END {trusted}CERTIFICATE-----\n"
        for trusted, encoded in _PEM_PATTERN.findall(pem)
    )


def parse_validity_periods(pem: str) -> tuple[Validity, ...]:
    """Return the validity periods of the certificates in PEM text, in order, skipping malformed ones."""
    periods = []
    for trusted_label, encoded in _PEM_PATTERN.findall(pem):
        from cryptography import x509  # noqa: PLC0415 - only for a file of certificates

        # cryptography warns about things that OpenSSL accepts, such as a negative serial number.
        with suppress(ValueError, x509.InvalidVersion), warnings.catch_warnings(action="ignore"):
            der = b64decode(encoded)
            if trusted_label:
                # OpenSSL's TRUSTED CERTIFICATE format appends trust settings. Cut them off.
                der = der[: 4 + int.from_bytes(der[2:4])]
            certificate = x509.load_der_x509_certificate(der)
            periods.append(Validity(certificate.not_valid_before_utc, certificate.not_valid_after_utc))
    return tuple(periods)


def chain_validity_periods(connection: ssl.SSLSocket) -> tuple[Validity, ...]:
    """Return the validity periods of the peer's verified chain, which OpenSSL has already parsed."""
    # SSLSocket's own method returns only DER, and parsing that would load cryptography into every run.
    chain = connection._sslobj.get_verified_chain() or ()  # type: ignore[attr-defined]  # noqa: SLF001
    infos = (certificate.get_info() for certificate in chain)
    return tuple(
        Validity(_parse_certificate_time(info["notBefore"]), _parse_certificate_time(info["notAfter"]))
        for info in infos
    )


def _parse_certificate_time(text: str) -> datetime:
    return datetime.fromtimestamp(ssl.cert_time_to_seconds(text), UTC)
