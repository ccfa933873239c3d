"""`prove` opens the backup with the keys, or explains why it cannot, and never prints a key."""

import json
from base64 import b64decode
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World, finish, plain_environment, start
from tests.core.snapshot.archives import GENUINE, records_of

from bao_backup.core.snapshot.writer import build_archive

KEY = json.loads(GENUINE.with_name("snapshot.json").read_text())["unseal_key"]
OTHER_KEY = "A" * 43 + "="


@pytest.fixture
def keys(tmp_path: Path) -> Path:
    """A file with the unseal key of the genuine snapshot."""
    file = tmp_path / "keys"
    file.write_text(f"{KEY}\n")
    return file


def test_prove_decrypts_the_records_of_a_file_without_printing_the_key_or_a_value(
    command: Command, keys: Path
) -> None:
    answer = command("prove", str(GENUINE), "--unseal-keys", str(keys), config=None)
    assert answer.code == 0
    rows = dict(line.split("  ", 1) for line in answer.out.splitlines())
    assert rows["records opened"].strip() == "91"
    assert rows["verdict"].strip() == "these keys open it"
    assert KEY not in answer.out + answer.err
    assert "fixture-7" not in answer.out + answer.err


def test_prove_finds_the_unseal_key_in_the_raw_output_of_operator_init(command: Command, keys: Path) -> None:
    """Users keep that output unedited."""
    keys.write_text(
        f"Unseal Key 1: {KEY}\n\nInitial Root Token: s.x\n\nVault initialized with 1 key share.\n"
    )
    assert command("prove", str(GENUINE), "--unseal-keys", str(keys), config=None).code == 0


def test_prove_stores_an_attestation_that_list_shows_and_prune_deletes_with_the_backup(
    command: Command, world: World, keys: Path
) -> None:
    key = world.add(0, body=GENUINE.read_bytes())
    world.add(1)
    opened = command("prove", key, "--unseal-keys", str(keys), "--output", "json").json
    (beside,) = (name for name in world.files() if ".opened-" in name)
    payload = json.loads(b64decode(json.loads((world.target / beside).read_text())["payload"]))
    assert payload["predicate"] == opened
    assert payload["subject"] == [{"name": key, "digest": {"sha256": opened["sha256"]}}]
    listed = command("list", "--output", "json").json["backups"]
    assert [len(backup.get("opened", ())) for backup in listed] == [0, 1]
    assert command("prune", "--max-count", "1").code == 0
    assert not [name for name in world.files() if key in name]


def test_prove_reads_unseal_keys_from_stdin() -> None:
    """This allows a pipe from a password manager."""
    process = start("prove", str(GENUINE), "--unseal-keys", "-", environment=plain_environment(), stdin=-1)
    assert process.stdin is not None
    process.stdin.write(KEY)
    answer = finish(process)
    assert answer.code == 0


@pytest.mark.parametrize(
    ("content", "code", "why"),
    [
        (OTHER_KEY, 6, "KeysRefused"),
        ("mistyped", 1, "share 1 is not 32 or 33 bytes"),
        ("", 1, "contains no keys"),
        ('{"recovery_keys_b64": ["' + OTHER_KEY + '"]}', 1, "labelled as recovery keys"),
        (
            f"Recovery Key 1: {OTHER_KEY}\n\nInitial Root Token: s.x\n",
            1,
            "labelled as recovery keys",
        ),
        ("{", 1, "neither the JSON output of operator init"),
        (f"{KEY[:-1]}", 1, "share 1 is not"),
    ],
)
def test_prove_rejects_wrong_malformed_or_recovery_keys_without_echoing_the_file(
    command: Command, keys: Path, content: str, code: int, why: str
) -> None:
    """The error gives the reason, without a traceback even with --verbose."""
    keys.write_text(content)
    answer = command("prove", str(GENUINE), "--unseal-keys", str(keys), "--verbose", config=None)
    assert (answer.code, answer.out) == (code, "")
    assert why in answer.err
    assert "Traceback" not in answer.err
    assert not content or content == "{" or content not in answer.err
    assert OTHER_KEY not in answer.err


def test_a_static_key_for_a_shamir_backup_fails_with_a_hint_to_use_unseal_keys(
    command: Command, keys: Path
) -> None:
    """`prove --static-key` is run on a snapshot of a cluster that uses unseal keys."""
    answer = command("prove", str(GENUINE), "--static-key", str(keys), config=None)
    assert "the backup's seal is of type shamir, but --static-key is for static" in answer.error_line
    assert "use --unseal-keys" in answer.error_line


def test_prove_requires_exactly_one_source_of_keys(command: Command, keys: Path) -> None:
    assert "--unseal-keys" in command("prove", str(GENUINE), config=None).error_line
    both = ("--unseal-keys", "-", "--static-key", str(keys))
    assert command("prove", str(GENUINE), *both, config=None).code == 1


def test_a_forged_snapshot_with_valid_checksums_passes_inspect_but_fails_prove(
    command: Command, tmp_path: Path, keys: Path
) -> None:
    """An attacker can delete a record and compute new checksums, but cannot seal them."""
    records = records_of(GENUINE.read_bytes())
    del records[next(path for path in records if path.startswith(b"sys/policy/"))]
    forged = tmp_path / "forged.snap"
    forged.write_bytes(b"".join(build_archive(list(records.items()))))
    assert command("inspect", str(forged), config=None).code == 0
    answer = command("prove", str(forged), "--unseal-keys", str(keys), config=None)
    assert (answer.code, answer.out) == (6, "")
    assert "ArchiveForged" in answer.error_line


def test_after_prove_list_shows_which_backups_the_keys_cover_and_which_were_rekeyed(
    command: Command, world: World, keys: Path
) -> None:
    for day in range(2):
        world.add(day, body=GENUINE.read_bytes())
    records = records_of(GENUINE.read_bytes())
    records[b"core/hsm/barrier-unseal-keys"] = b"\x0a\x05other"
    world.add(2, body=b"".join(build_archive(list(records.items()))))
    assert [row["keys"] for row in command("list", "--keys", "--output", "json").json] == [None] * 3
    first = min(name for name in world.files() if name.endswith(".snap"))
    assert command("prove", first, "--unseal-keys", str(keys)).code == 0
    states = [row["keys"]["state"] for row in command("list", "--keys", "--output", "json").json]
    assert states == ["Rekeyed", "Covered", "Covered"]
    assert "differ from those that opened" in command("list", "--keys").out
    assert "differ from those that opened" in command("show", "latest").out


@pytest.mark.parametrize("beside_ours", [True, False])
def test_a_snapshot_without_a_receipt_is_recorded_as_opened_only_beside_our_backups(
    command, world, keys, beside_ours
):
    """The OpenBao operator's retention would count the attestation."""
    key = world.add(0, proven=False, body=GENUINE.read_bytes())
    world.add(1, proven=beside_ours)
    before = world.files()
    answer = command("prove", key, "--unseal-keys", str(keys))
    assert (answer.code, len(world.files() - before), "warning" in answer.err) == (0, beside_ours, False)
