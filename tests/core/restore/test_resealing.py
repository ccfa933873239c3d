"""Which restores may install a retired version of the seal's key, and which have."""

from types import SimpleNamespace

import pytest

from bao_backup.core.restore.resealing import find_retired_key, has_untested_seal_key
from bao_backup.core.snapshot.contents import UNKNOWN_SEAL, Seal


def contents(root_key, checksum_key, *, seal="transit", generation="backup"):
    inventory = SimpleNamespace(
        seal=Seal(type=seal, shares=1, threshold=1) if seal else None,
        seal_keys=tuple(root_key.split()),
        key_generation=generation,
    )
    return SimpleNamespace(inventory=inventory, checksum_keys=tuple(checksum_key.split()))


def proposal(backup, *, server="transit", force=False):
    return SimpleNamespace(
        contents=backup, seal=Seal(type=server, shares=1, threshold=1), force=force, namespace="a", name="b"
    )


@pytest.mark.parametrize(
    ("backup", "server", "force", "untested"),
    [
        (contents("v1", "v1"), "transit", False, False),
        (contents("v1", "v2"), "transit", False, True),
        (contents("v1", "v1"), "transit", True, True),
        (contents("v1", "v1"), UNKNOWN_SEAL, True, True),
        (contents("v1", "v2"), "awskms", True, False),
        (contents("", "", seal="shamir"), "shamir", True, False),
        (contents("", "", seal=""), "transit", True, False),
    ],
)
def test_the_key_is_untested_with_force_or_if_the_backup_names_two(backup, server, force, untested):
    assert has_untested_seal_key(proposal(backup, server=server, force=force)) == untested


@pytest.mark.parametrize(
    ("restored", "retired"),
    [
        (contents("v1", "v2"), True),
        (contents("v2", "v2", generation="resealed"), False),
        (contents("v2", "v3", generation="resealed"), False),
        (contents("v1", "v1"), False),
        (contents("v1", ""), False),
        (contents("", "v2"), False),
        (contents("v1 other", "other"), False),
    ],
)
def test_the_key_is_retired_if_the_leader_has_a_newer_one_but_did_not_reseal(restored, retired):
    error = find_retired_key(proposal(contents("v1", "v1")), restored, "")
    assert (error and error.exit_code) == (10 if retired else None)
