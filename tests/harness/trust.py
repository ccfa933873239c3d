"""Tests trust no public CA: their servers are on this machine, and loading those costs 60 ms."""

from pathlib import Path

#: A certificate whose key was never kept. Some libraries refuse to work without any.
_UNUSED = Path(__file__).with_name("unused_ca") / "ca.crt"
OF_TESTS = {"SSL_CERT_FILE": str(_UNUSED), "SSL_CERT_DIR": str(_UNUSED.parent)}
