"""The seal's type in `sys/seal-status`, from responses that a real OpenBao 2.3.2 gave."""

import json
from pathlib import Path

import pytest

from bao_backup.adapters.openbao.seal_status import read_seal_type
from bao_backup.core.snapshot.contents import UNKNOWN_SEAL

RECORDED = json.loads((Path(__file__).parents[2] / "data/seal-status-2.3.2.json").read_text())


@pytest.mark.parametrize(
    ("seal", "state", "expected"),
    [
        ("automatic", "uninitialised", "awskms"),
        ("automatic", "unsealed", UNKNOWN_SEAL),
        ("shamir", "uninitialised", "shamir"),
        ("shamir", "unsealed", "shamir"),
    ],
)
def test_an_older_servers_automatic_seal_is_never_read_as_shamir(seal, state, expected):
    assert read_seal_type(RECORDED[seal][state]) == expected
