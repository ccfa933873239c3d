"""`key generate`, and backups that are signed with it."""

from __future__ import annotations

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
    """A new key. Runs have the private key in a Secret, and the document has the public one."""
    secret = world.folder / "secrets" / "signing"
    secret.mkdir()
    answer = command("key", "generate", str(secret / "signing"), config=None)
    assert answer.code == 0
    return answer.out.strip()


def test_the_private_key_is_for_its_owner(public: str, world: World) -> None:
    """Only the owner may read its file, and it is never printed."""
    file = world.folder / "secrets" / "signing" / "signing.key"
    assert file.stat().st_mode & 0o777 == 0o600
    assert public in file.with_suffix(".pub").read_text()


def test_existing_files_stay(command: Command, tmp_path: Path) -> None:
    """A lost private key could not sign any more."""
    (tmp_path / "mine.key").write_text("precious")
    answer = command("key", "generate", str(tmp_path / "mine"), config=None)
    assert (answer.code, (tmp_path / "mine.key").read_text()) == (1, "precious")
    assert "file exists" in answer.error_line


@pytest.mark.usefixtures("server")
def test_latest_is_the_newest_signed_backup(command: Command, world: World, public: str) -> None:
    """Newer unsigned backups are skipped with a warning, and `show` names the signer."""
    signed: dict[str, Any] = {
        "signing": {"secretRef": {"name": "signing"}},
        "trustedKeys": [{"publicKey": public}],
    }
    world.configure(world.document(**signed))
    key = command("backup").out.splitlines()[0]
    world.configure()
    time.sleep(1)  # keys have whole seconds
    unsigned = command("backup").out.splitlines()[0]
    world.configure(world.document(**signed))
    answer = command("show", "latest")
    assert f"key             {key}" in answer.out
    assert "signed by       the trusted key " in answer.out
    assert f"warning: skipped the backup {unsigned}: the backup is not signed" in answer.err


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize("replaced", [True, False])
def test_no_run_makes_backups_that_do_not_count(
    command: Command, world: World, public: str, replaced: bool
) -> None:
    """Only the private key was replaced, or its time is over: a restore would refuse each new backup."""
    trusted = {"publicKey": public, "notAfter": "2020-01-01T00:00:00Z"}
    if replaced:
        trusted = {"publicKey": "".join(generate_key().public.decode().splitlines()[1:-1])}
    world.configure(world.document(signing={"secretRef": {"name": "signing"}}, trustedKeys=[trusted]))
    why = "is not among spec.backup.trustedKeys" if replaced else "is not trusted at this time"
    for name in ("backup", "check"):
        answer = command(name)
        assert (answer.code, why in answer.error_line) == (1, True), answer.err
    assert not [name for name in world.files() if name.endswith(".snap")]


def test_without_a_signature_nothing_is_latest(command: Command, world: World, public: str) -> None:
    """Also with the key on the command line alone."""
    world.add(0)
    pem = world.folder / "secrets" / "signing" / "signing.pub"
    assert public in pem.read_text()
    answer = command("show", "latest", "--trusted-key", str(pem))
    assert (answer.code, answer.out) == (5, "")
    assert command("show", "latest").code == 0


@pytest.mark.usefixtures("server", "public")
def test_a_check_that_cannot_sign_warns_where_backups_are_signed(command, world, tmp_path):
    """With --target, no trusted key tells it that its result will not count."""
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
