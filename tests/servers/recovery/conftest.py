"""The engines of a test of `secrets restore`, in a shared server."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from tests.servers.recovery.accident import Accident


@pytest.fixture
def accident(openbao, tmp_path, capfd) -> Iterator[Accident]:
    """Empty engines. They are removed afterwards, with the policies that the test wrote."""
    made = Accident(openbao, tmp_path, capfd)
    before = set(made.ask("LIST", "sys/policies/acl")["data"]["keys"])
    made.enable("two", 2)
    made.enable("one", 1)
    yield made
    for name in ("one", "two"):
        made.ask("DELETE", f"sys/mounts/{name}")
    for name in set(made.ask("LIST", "sys/policies/acl")["data"]["keys"]) - before:
        made.ask("DELETE", f"sys/policies/acl/{name}")
