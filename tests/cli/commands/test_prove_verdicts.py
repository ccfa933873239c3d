"""Verdicts of `prove` and `reseal`: a backup is marked as damaged only if its authentication fails."""

import os
import re
from base64 import b64decode
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World
from tests.core.barrier.altered import (
    Changes,
    altered,
    encrypted,
    flipped,
    seal_blob,
    seal_wrapped,
    write_keys,
)
from tests.core.barrier.test_genuine import AES, KEY, RECORDS, sealed
from tests.core.snapshot.archives import GENUINE
from tests.flows.drill.backups import stored_backup

from bao_backup.core.barrier.seal_key import LocalSealKey
from bao_backup.core.errors.storage import ReadingsDifferError
from bao_backup.flows.barrier.entries import confirm_damage

POLICY, KEYRING, BLOB = b"sys/policy/default", b"core/keyring", b"core/hsm/barrier-unseal-keys"
GONE = b"namespaces/0b5e7a52-1111-4222-8333-444455556666"
ENGINE = b"logical/0b5e7a52-1111-4222-8333-444455556666"
STATIC = b'{"type": "static", "secret_shares": 1, "secret_threshold": 1}'
HALF_DELETED = {
    GONE + b"/core/seal-config": encrypted(GONE + b"/core/seal-config", b"{}"),
    GONE + b"/sys/x": RECORDS[POLICY],
}
ONE_KEY = ("--shares", "1", "--threshold", "1")

#: Changes to the records, the exit codes of `prove` and `reseal`, and the text expected on stderr.
CASES: dict[str, tuple[Changes, int, int, str]] = {
    "plain by design": ({b"autopilot/non-voters": b"{}", b"raftchunking/7/0": b"{}"}, 0, 0, ""),
    "unknown": ({b"core/new": b"{}"}, 0, 0, "warning: not checked: 1 record of unknown form: core/new"),
    "empty": ({b"core/new": b""}, 0, 0, "not checked: 1 record"),
    "a newer barrier": ({POLICY: b"\0\0\0\1\3" + os.urandom(40)}, 0, 0, "unknown form: sys/policy"),
    "names of secrets": ({ENGINE + b"/a": b"1", ENGINE + b"/b": b"2"}, 0, 0, f"{ENGINE.decode()} (2)\n"),
    "a namespace without its keyring": (HALF_DELETED, 0, 0, GONE.decode()),
    "a seal-wrapped record": ({POLICY: seal_wrapped(RECORDS[POLICY])}, 0, 1, "seal"),
    "a seal-wrapped keyring": (
        {KEYRING: seal_wrapped(RECORDS[KEYRING])},
        1,
        1,
        "seal wrap, which is not supported",
    ),
    "an unknown keyring": ({KEYRING: b"{}"}, 1, 1, "unknown format"),
    "no stored root key": ({BLOB: None}, 1, 1, "before Vault 1.3"),
    "a wrong bit": ({POLICY: flipped(RECORDS[POLICY])}, 6, 6, "RecordsUnreadable"),
    "a cut record": ({POLICY: RECORDS[POLICY][:12]}, 6, 6, "RecordsUnreadable"),
    "an unknown term": ({POLICY: b"\0\0\0\x09" + RECORDS[POLICY][4:]}, 6, 6, "RecordsUnreadable"),
    "a wrong bit in the keyring": ({KEYRING: flipped(RECORDS[KEYRING])}, 6, 6, "the keyring fails"),
}


@pytest.fixture
def keys(tmp_path: Path) -> tuple[str, str]:
    """The --unseal-keys option, with a file that holds the correct key."""
    return "--unseal-keys", write_keys(tmp_path / "keys", KEY)


def is_recorded(world: World) -> bool:
    """Return whether any backup is recorded as damaged."""
    return any(".damaged-" in name for name in world.files())


@pytest.mark.parametrize("name", ["prove", "reseal"])
@pytest.mark.parametrize("case", CASES)
def test_prove_and_reseal_mark_corrupt_records_as_damage_but_not_unknown_formats(
    command: Command, world: World, keys: tuple[str, str], name: str, case: str
) -> None:
    """Only exit code 6 records damage and advises another backup. Retention then keeps the previous one."""
    changes, of_prove, of_reseal, expected_text = CASES[case]
    older = world.add(0, body=GENUINE.read_bytes())
    key = world.add(1, body=altered(changes))
    answer = command(name, key, *keys, "--quiet", *((*ONE_KEY, "--file", "copy") if name == "reseal" else ()))
    assert answer.code == (of_prove if name == "prove" else of_reseal), answer.err
    assert expected_text in answer.err
    assert ("warning" in answer.err) == (answer.code == 0 and expected_text != "")
    assert ("take another backup" in answer.err) == (answer.code == 6)
    assert is_recorded(world) == (answer.code == 6)
    assert command("prune", "--max-count", "1").code == 0
    assert (older in world.files()) == (answer.code == 6)


def test_prove_counts_records_of_an_unknown_format_as_not_checked(
    command: Command, world: World, keys: tuple[str, str]
) -> None:
    world.add(0, body=altered({b"core/new": b"{}"}))
    records = command("prove", "latest", *keys, "--output", "json").json["records"]
    assert (records["opened"], records["unreadable"], records["notChecked"]) == (91, 0, 1)
    assert [area["name"] for area in records["notCheckedAreas"]] == ["core/new"]
    assert "these keys open it; 1 record not checked" in command("prove", "latest", *keys).out


def test_a_forged_backup_stays_marked_as_damaged_after_verify(
    command: Command, world: World, keys: tuple[str, str]
) -> None:
    """`prove` marks the forgery. Its plaintext checksums are correct, so `verify` cannot clear the mark."""
    key = world.add(0, body=altered({POLICY: None}, key=os.urandom(32)))
    assert "ArchiveForged" in command("prove", key, *keys).error_line
    command("verify", key)
    assert is_recorded(world)


def test_a_bad_record_that_differs_on_a_second_read_gives_a_readings_differ_error() -> None:
    """`confirm_damage` finds the stored record intact, so the fault lay in the first read."""
    error = confirm_damage(stored_backup(), {POLICY: flipped(RECORDS[POLICY])}, "a record fails")
    assert isinstance(error, ReadingsDifferError)


def test_a_successful_prove_clears_an_earlier_mark_for_unreadable_records(
    command: Command, world: World, keys: tuple[str, str]
) -> None:
    """The correct snapshot is put back with the old modification time, so that the mark still applies."""
    key = world.add(0, body=altered({POLICY: flipped(RECORDS[POLICY])}))
    assert command("prove", key, *keys).code == 6
    written = (world.target / key).stat().st_mtime_ns
    world.add(0, body=GENUINE.read_bytes())
    os.utime(world.target / key, ns=(written, written))
    assert is_recorded(world)
    assert command("prove", key, *keys).code == 0
    assert not is_recorded(world)


def test_prove_refuses_wrong_unseal_keys_without_marking_the_backup_as_damaged(
    command: Command, world: World, tmp_path: Path
) -> None:
    world.add(0, body=GENUINE.read_bytes())
    before = world.files()
    answer = command("prove", "latest", "--unseal-keys", write_keys(tmp_path / "keys", os.urandom(32)))
    assert "KeysRefused" in answer.error_line
    assert world.files() == before


def test_during_a_static_key_rotation_prove_fails_with_the_old_key_and_passes_with_both(
    command: Command, world: World, tmp_path: Path
) -> None:
    """The new key seals the checksums, while the root key is still encrypted with the old one."""
    old, new = os.urandom(32), os.urandom(32)
    root = seal_blob(LocalSealKey([KEY], AES).decrypt(sealed().blobs), old, "old")
    world.add(0, body=altered({b"core/seal-config": STATIC, BLOB: root}, new, "new"))
    former = ("--static-key", write_keys(tmp_path / "old", old))
    answer = command("prove", "latest", *former)
    assert (answer.code, is_recorded(world)) == (1, False)
    assert "sealed with the key new, which was not provided" in answer.error_line
    assert command("prove", "latest", "--static-key", write_keys(tmp_path / "new", new), *former).code == 0


def test_prove_reports_the_positions_of_wrong_shares_and_succeeds_with_the_others(
    command: Command, keys: tuple[str, str], tmp_path: Path
) -> None:
    """Positions are counted across all files, and a malformed share does not block the others."""
    new = command(
        "reseal", str(GENUINE), *keys, "--shares", "5", "--threshold", "3", "--file", "c", config=None
    )
    shares = [b64decode(key) for key in re.findall(r": (\S+)", new.out)]
    first = ("--unseal-keys", write_keys(tmp_path / "first", os.urandom(33), shares[4], "A" * 40))
    second = (
        "--unseal-keys",
        write_keys(tmp_path / "second", shares[0], flipped(shares[1][:-1]) + b"\2", shares[2]),
    )
    answer = command("prove", "c", *first, *second, "--output", "json", "--quiet", config=None)
    assert answer.code == 0
    assert [(each["right"], each["wrong"]) for each in answer.json["keys"]] == [([2, 4, 6], [1, 3, 5])]
    assert answer.err == "warning: for c, keys 1, 3 and 5 are wrong; the other keys open it\n"
    assert (
        "opened, but not with 3 of the given keys" in command("prove", "c", *first, *second, config=None).out
    )
    assert "share 3 is not 32 or 33 bytes" in command("prove", "c", *first, config=None).error_line
