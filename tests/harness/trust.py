"""Tests trust no public CA: their servers are on this machine, and loading those costs 60 ms."""

import json
import os
from pathlib import Path

from tests.harness import isolation

#: A certificate whose key was never kept. Some libraries refuse to work without any.
_UNUSED = Path(__file__).with_name("unused_ca") / "ca.crt"
OF_TESTS = {"SSL_CERT_FILE": str(_UNUSED), "SSL_CERT_DIR": str(_UNUSED.parent)}
#: Every S3 store would read and check this file when it is opened.
_DROPPED = "AWS_CA_BUNDLE"
#: Passes the machine's own values on to pytest's workers.
_SAVED = "TESTS_TRUST_OF_MACHINE"


def distrust_public_authorities() -> None:
    """For this process, and those that it starts."""
    own = {name: os.environ[name] for name in (*OF_TESTS, _DROPPED) if name in os.environ}
    os.environ.setdefault(_SAVED, json.dumps(own))
    os.environ.update(OF_TESTS)
    os.environ.pop(_DROPPED, None)


def trust_as_the_machine() -> None:
    """Undo that, for a store that a person names."""
    isolation.use_cloud_logins()
    own = for_downloads()
    for name in os.environ.keys() - own.keys():
        del os.environ[name]
    os.environ.update(own)


def for_downloads() -> dict[str, str]:
    """The environment with the machine's own CAs, and its home."""
    if _SAVED not in os.environ:
        return dict(os.environ)
    others = {name: value for name, value in os.environ.items() if name not in (*OF_TESTS, _SAVED)}
    return isolation.with_home_of_machine(others | json.loads(os.environ[_SAVED]))
