"""Which certificates are trusted."""

from __future__ import annotations

import ssl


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
