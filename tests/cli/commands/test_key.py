"""`key generate`, and backups that are signed with the generated key."""

import time
from pathlib import Path
from typing import Any

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World
from tests.core.barrier.altered import write_keys
from tests.core.barrier.test_genuine import KEY
from tests.core.snapshot.archives import GENUINE

from bao_backup.adapters.keys.ed25519 import generate_key


@pytest.fixture
def public(command: Command, world: World) -> str:
    """The public key of a new signing key pair, whose private key is in the Secret `signing`."""
    secret = world.folder / "secrets" / "signing"
    answer = command("key", "generate", str(secret / "signing"), config=None)
    assert answer.code == 0
    return answer.out.strip()


def test_key_generate_writes_an_owner_only_private_key_and_prints_the_public_key(
    public: str, world: World
) -> None:
    file = world.folder / "secrets" / "signing" / "signing.key"
    assert file.stat().st_mode & 0o777 == 0o600
    assert public in file.with_suffix(".pub").read_text()


@pytest.mark.parametrize("output", ["table", "json"])
def test_key_generate_does_not_print_the_private_key(command: Command, tmp_path: Path, output: str) -> None:
    answer = command("key", "generate", "mine", "--verbose", "--output", output, config=None)
    private = (tmp_path / "mine.key").read_text().splitlines()[1]
    assert (answer.code, private in answer.out + answer.err) == (0, False)


@pytest.mark.parametrize("name", ["mine.key", "mine.pub"])
def test_key_generate_exits_1_and_writes_nothing_if_one_of_its_files_exists(command, tmp_path, name):
    """An overwritten private key could never sign again."""
    (tmp_path / name).write_text("precious")
    answer = command("key", "generate", str(tmp_path / "mine"), config=None)
    files = {file.name: file.read_text() for file in tmp_path.glob("mine.*")}
    assert (answer.code, files) == (1, {name: "precious"})
    assert "already exists" in answer.error_line


@pytest.mark.usefixtures("server")
def test_with_trusted_keys_latest_skips_a_newer_unsigned_backup_with_a_warning(
    command: Command, world: World, public: str
) -> None:
    signed: dict[str, Any] = {
        "signing": {"secretRef": {"name": "signing"}},
        "trustedKeys": [{"publicKey": public}],
    }
    world.configure(world.document(**signed))
    key = command("backup").out.splitlines()[0]
    world.configure()
    time.sleep(1)  # backup names have a resolution of one second
    unsigned = command("backup").out.splitlines()[0]
    world.configure(world.document(**signed))
    answer = command("show", "latest")
    assert f"key             {key}" in answer.out
    assert "signed by       the trusted key " in answer.out
    assert f"warning: {unsigned} is newer, but was skipped: the backup is not signed" in answer.err


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize("replaced", [True, False])
def test_backup_and_check_exit_1_if_the_signing_key_is_untrusted_or_expired(
    command: Command, world: World, public: str, replaced: bool
) -> None:
    """A restore would refuse every backup that such a key signed."""
    trusted = {"publicKey": public, "notAfter": "2020-01-01T00:00:00Z"}
    if replaced:
        trusted = {"publicKey": "".join(generate_key().public.decode().splitlines()[1:-1])}
    world.configure(world.document(signing={"secretRef": {"name": "signing"}}, trustedKeys=[trusted]))
    why = "is not among spec.backup.trustedKeys" if replaced else "is not trusted at this time"
    for name in ("backup", "check"):
        answer = command(name)
        assert (answer.code, why in answer.error_line) == (1, True), answer.err
    assert not [name for name in world.files() if name.endswith(".snap")]


def test_with_the_trusted_key_option_an_unsigned_backup_is_not_latest(
    command: Command, world: World, public: str
) -> None:
    world.add(0)
    pem = world.folder / "secrets" / "signing" / "signing.pub"
    assert public in pem.read_text()
    answer = command("show", "latest", "--trusted-key", str(pem))
    assert (answer.code, answer.out) == (6, "")
    assert command("show", "latest").code == 0


@pytest.mark.usefixtures("server", "public")
def test_prove_without_a_signing_key_warns_if_the_target_has_signed_backups(command, world, tmp_path):
    """`prove` runs with --target and no document, so only the signed backups show that signing is in use.

    The warning matters because an unsigned result does not count where trusted keys are configured.
    """
    keys = ("--unseal-keys", write_keys(tmp_path / "keys", KEY))

    def warns(day, *options, **config):
        answer = command("prove", world.add(day, body=GENUINE.read_bytes()), *keys, *options, **config)
        assert answer.code == 0, answer.err
        return "not signed" in answer.err

    alone = ("--target", world.target.as_uri())
    assert not warns(0, *alone, config=None)
    world.configure(world.document(signing={"secretRef": {"name": "signing"}}))
    assert command("backup").code == 0
    assert (warns(1), warns(2, *alone, config=None)) == (False, True)
