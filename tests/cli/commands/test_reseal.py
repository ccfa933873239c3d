"""`reseal`: makes a copy that new unseal keys open, as a file or in another target."""

import json
import re
import subprocess
from pathlib import Path

import pyrage
import pytest
from tests.cli.conftest import Command
from tests.cli.world import Answer, World
from tests.core.snapshot.archives import GENUINE

from bao_backup.cli.selection.backups import BACKUP_CLASSES

KEY = json.loads(GENUINE.with_name("snapshot.json").read_text())["unseal_key"]
AGE, OTHER_AGE = (str(pyrage.x25519.Identity.generate().to_public()) for _ in range(2))
THREE = ("--shares", "3", "--threshold", "2")


@pytest.fixture
def keys(tmp_path: Path) -> Path:
    """A file with the unseal key of the genuine snapshot."""
    file = tmp_path / "keys"
    file.write_text(KEY)
    return file


def printed(answer: Answer) -> list[str]:
    """Return the new unseal keys that the command printed."""
    return re.findall(r"^Unseal Key \d: (\S+)$", answer.out, re.MULTILINE)


def test_any_two_of_three_new_shares_open_the_resealed_file_and_the_old_key_does_not(
    command: Command, tmp_path: Path, keys: Path
) -> None:
    copy = tmp_path / "copy.snap"
    arguments = ("reseal", str(GENUINE), "--unseal-keys", str(keys), *THREE, "--file", str(copy))
    new = printed(command(*arguments, config=None))
    assert len(set(new)) == 3
    for pair in ((0, 1), (2, 0), (1, 2)):
        keys.write_text("\n".join(new[each] for each in pair))
        assert command("prove", str(copy), "--unseal-keys", str(keys), config=None).code == 0
    keys.write_text(f"{KEY}\n{KEY}")
    assert command("prove", str(copy), "--unseal-keys", str(keys), config=None).code == 1
    assert copy.stat().st_mode & 0o777 == 0o600


def test_reseal_into_a_target_stores_one_break_glass_backup_that_is_not_latest(
    command: Command, world: World, tmp_path: Path, keys: Path
) -> None:
    """A second reseal of the same backup is refused."""
    world.add(0, body=GENUINE.read_bytes())
    other = tmp_path / "other"
    other.mkdir()
    arguments = ("reseal", "latest", "--unseal-keys", str(keys), *THREE, "--into", f"file://{other}")
    assert len(printed(command(*arguments))) == 3
    (backup,) = command("list", "--target", f"file://{other}", "--output", "json", config=None).json[
        "backups"
    ]
    assert (backup["kind"], backup["proven"]) == ("break-glass", True)
    assert "break-glass" in BACKUP_CLASSES
    assert command("show", "--target", f"file://{other}", "latest", config=None).code == 5
    again = command(*arguments)
    assert (again.code, again.out) == (5, "")
    assert "already been resealed" in again.error_line


@pytest.mark.system
def test_a_new_unseal_key_encrypted_to_a_pgp_recipient_decrypts_and_opens_the_copy(
    command: Command, tmp_path: Path, keys: Path, request
) -> None:
    """`reseal --recipient` prints the encrypted key. It refuses a recipient file that contains two keys."""
    home = tmp_path / "gnupg"
    home.mkdir(mode=0o700)
    request.addfinalizer(lambda: subprocess.run(["gpgconf", "--homedir", home, "--kill", "all"], check=True))
    gpg = [
        "gpg",
        "--batch",
        "--quiet",
        "--homedir",
        str(home),
        "--pinentry-mode",
        "loopback",
        "--passphrase",
        "",
    ]
    subprocess.run([*gpg, "--quick-generate-key", "somebody@example", "rsa2048", "encr"], check=True)
    public = tmp_path / "public"
    public.write_bytes(subprocess.run([*gpg, "--export"], check=True, capture_output=True).stdout)
    copy = tmp_path / "copy.snap"
    one = ("--shares", "1", "--threshold", "1", "--file", str(copy), "--recipient", str(public))
    (encrypted,) = printed(command("reseal", str(GENUINE), "--unseal-keys", str(keys), *one, config=None))
    message = subprocess.run(
        ["base64", "-d"], input=encrypted.encode(), check=True, capture_output=True
    ).stdout
    new = subprocess.run([*gpg, "--decrypt"], input=message, check=True, capture_output=True).stdout
    keys.write_bytes(new)
    assert command("prove", str(copy), "--unseal-keys", str(keys), config=None).code == 0
    subprocess.run([*gpg, "--quick-generate-key", "other@example", "future-default"], check=True)
    public.write_bytes(subprocess.run([*gpg, "--export"], check=True, capture_output=True).stdout)
    two = command("reseal", str(GENUINE), "--unseal-keys", str(keys), *one, config=None)
    assert "contains 2 keys" in two.error_line


@pytest.mark.parametrize(
    ("options", "why"),
    [
        (
            ("--shares", "3", "--threshold", "1", "--file", "x"),
            "servers do not accept a threshold of 1 for 3 keys",
        ),
        (("--shares", "2", "--threshold", "3", "--file", "x"), "a threshold of 3 for 2 keys"),
        (THREE, "exactly one of --file and --into is required"),
        ((*THREE, "--file", "keys"), "the file already exists"),
        ((*THREE, "--file", "x", "--recipient", "nobody"), "there are 1 recipients for 3 keys"),
        (
            (*THREE, "--file", "x", *("--recipient", "./nobody.asc") * 3),
            "the file ./nobody.asc does not exist",
        ),
        ((*THREE, "--file", "x", "--encrypt-to", AGE), "--file writes an unencrypted snapshot"),
        (
            (*THREE, "--file", "x", *("--recipient", f"{AGE},{OTHER_AGE}") * 3),
            "one --recipient contains 2 keys",
        ),
        ((*THREE, "--into", "file:///tmp"), "--into needs a stored backup"),
    ],
)
def test_invalid_reseal_options_exit_1_with_the_reason_and_write_no_file(
    command: Command, keys: Path, options: tuple[str, ...], why: str
) -> None:
    answer = command("reseal", str(GENUINE), "--unseal-keys", str(keys), *options, config=None)
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line
    assert not Path("x").exists()
