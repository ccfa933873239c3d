"""Which certificates are trusted, and for how long."""

from __future__ import annotations

import re
import ssl
import warnings
from base64 import b64decode
from contextlib import suppress
from datetime import UTC, datetime
from typing import NamedTuple

_PEM = re.compile(r"-----BEGIN (TRUSTED )?CERTIFICATE-----([^-]*)-----END")


class Validity(NamedTuple):
    """The first and the last moment at which a certificate is valid."""

    start: datetime
    end: datetime


def trusting(authorities: str = "", *, unverified: bool = False) -> ssl.SSLContext:
    """A TLS context that trusts these CAs, and the system's or those in SSL_CERT_FILE. It takes 20 ms."""
    context = with_our_rules(ssl.create_default_context(), unverified=unverified)
    if authorities:
        context.load_verify_locations(cadata=authorities)
    return context


def with_our_rules(context: ssl.SSLContext, *, unverified: bool = False) -> ssl.SSLContext:
    """Give a context the same rules with every version of Python, and those of the storage library.

    An intermediate CA may be trusted, and a private CA may lack extensions that RFC 5280 requires.
    """
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    context.verify_flags &= ~ssl.VerifyFlags.VERIFY_X509_STRICT
    if unverified:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def validities(pem: str) -> tuple[Validity, ...]:
    """The periods of the certificates in a text, in their order. Malformed ones are left out."""
    found = []
    for trusted, text in _PEM.findall(pem):
        from cryptography import x509  # noqa: PLC0415 - only for a file of certificates

        # It warns of what OpenSSL accepts, such as a negative serial number.
        with suppress(ValueError, x509.InvalidVersion), warnings.catch_warnings(action="ignore"):
            der = b64decode(text)
            # In OpenSSL's own form, its settings follow the certificate.
            certificate = x509.load_der_x509_certificate(
                der[: 4 + int.from_bytes(der[2:4])] if trusted else der
            )
            found.append(Validity(certificate.not_valid_before_utc, certificate.not_valid_after_utc))
    return tuple(found)


def validities_of_chain(connection: ssl.SSLSocket) -> tuple[Validity, ...]:
    """The periods of the peer's certificate and of its CAs, which OpenSSL has read already."""
    # SSLSocket offers the chain only from Python 3.13 on; the object below it since 3.10.
    chain = connection._sslobj.get_verified_chain() or ()  # type: ignore[attr-defined]  # noqa: SLF001
    infos = (certificate.get_info() for certificate in chain)
    return tuple(Validity(_time(info["notBefore"]), _time(info["notAfter"])) for info in infos)


def _time(text: str) -> datetime:
    return datetime.fromtimestamp(ssl.cert_time_to_seconds(text), UTC)
