"""The tests trust no public CAs: their servers are local, and loading those CAs takes 60 ms."""

from pathlib import Path

#: A CA certificate whose key was discarded. Some libraries refuse to work with an empty trust store.
_UNUSED = Path(__file__).with_name("unused_ca") / "ca.crt"
OF_TESTS = {"SSL_CERT_FILE": str(_UNUSED), "SSL_CERT_DIR": str(_UNUSED.parent)}
