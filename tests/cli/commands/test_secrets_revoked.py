"""`secrets diff --revoked` on a real server's snapshot, and a newer one with altered records."""

import pytest
from tests.core.barrier.altered import altered, encrypted, flipped, seal_wrapped, write_keys
from tests.core.barrier.test_genuine import KEY, RECORDS
from tests.core.snapshot.archives import GENUINE

CLUSTER = b"core/cluster/local/info"
TOKEN = next(path for path in RECORDS if path.startswith(b"sys/token/id/"))


@pytest.fixture
def revoked(command, world, tmp_path):
    """Compares the snapshot with a changed copy. The copy has no time, like a resealed one."""
    keys = write_keys(tmp_path / "keys", KEY)

    def run(changes, *arguments):
        new = world.add(0, body=altered(changes, index=1_000_000))
        return command("secrets", "diff", str(GENUINE), new, "--revoked", *arguments, "--unseal-keys", keys)

    return run


@pytest.mark.parametrize(
    ("value", "code", "actions"),
    [
        (RECORDS[TOKEN], 0, []),
        (None, 0, ["revoke"]),
        (flipped(RECORDS[TOKEN]), 6, ["review"]),
        (seal_wrapped(RECORDS[TOKEN]), 1, ["review"]),
        (encrypted(TOKEN, b'{"id": 1}'), 1, ["review"]),
    ],
    ids=["kept", "revoked", "damaged", "seal-wrapped", "unknown format"],
)
def test_an_unreadable_token_does_not_count_as_revoked(revoked, value, code, actions):
    """The command prints the rows before it fails."""
    answer = revoked({TOKEN: value}, "--output", "json")
    assert (answer.code, [row["action"] for row in answer.json]) == (code, actions)


@pytest.mark.parametrize(
    ("changes", "arguments", "code"),
    [
        ({CLUSTER: encrypted(CLUSTER, b'{"id": "other"}'), TOKEN: None}, [], 1),
        ({CLUSTER: flipped(RECORDS[CLUSTER])}, [], 6),
        ({}, ["--values"], 1),
        ({}, ["secret/"], 1),
    ],
    ids=["other cluster", "damaged cluster ID", "values", "path"],
)
def test_a_failure_prints_no_all_clear(revoked, changes, arguments, code):
    """Nor does it list another cluster's tokens."""
    answer = revoked(changes, *arguments)
    assert (answer.code, answer.out) == (code, "")
