"""`restore` with trusted keys, against the development server."""

import shlex
from pathlib import Path

import pytest
import yaml
from tests.cli.commands.restore.world import NEW, OLD, RestoreWorld
from tests.cli.conftest import Command
from tests.cli.world import World

from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.adapters.keys.ed25519 import generate_key


class SignedWorld(RestoreWorld):
    """The document names a signing key; the backup of the old data is signed."""

    def __init__(self, world: World, server: DevelopmentServer, command: Command) -> None:
        pair = generate_key()
        self.private_key = world.folder / "secrets" / "signing" / "signing.key"
        self.private_key.parent.mkdir(parents=True)
        self.private_key.write_bytes(pair.private)
        self.public_key = world.folder / "signing.pub"
        self.public_key.write_bytes(pair.public)
        super().__init__(world, server, command)

    def login(self, user: str) -> None:
        """Configure the document to log in as this user, and to sign backups."""
        super().login(user)
        self._set("signing", {"secretRef": {"name": "signing"}})

    def trust(self, public_key: Path) -> None:
        """Configure the document to trust only this key."""
        key = "".join(public_key.read_text().splitlines()[1:-1])
        self._set("trustedKeys", [{"publicKey": key}])

    def _set(self, name: str, value: object) -> None:
        document = yaml.safe_load(self.world.config.read_text())
        document["spec"]["backup"][name] = value
        self.world.configure(document)


@pytest.fixture
def site(world: World, server: DevelopmentServer, command: Command) -> SignedWorld:
    """A server with new data, and a folder with a signed backup of its old data."""
    return SignedWorld(world, server, command)


@pytest.fixture
def other_key(tmp_path: Path) -> Path:
    """A public key that has signed nothing."""
    file = tmp_path / "other.pub"
    file.write_bytes(generate_key().public)
    return file


@pytest.mark.parametrize("by", ["the document", "an option"])
@pytest.mark.parametrize("which", ["--latest", "--key"])
def test_with_trusted_keys_restore_exits_6_unless_one_of_them_signed_the_backup(
    site: SignedWorld, other_key: Path, by: str, which: str
) -> None:
    """The keys come from the document or from --trusted-key."""
    options = [which, *([site.key] if which == "--key" else []), "--yes"]
    for key, code in ((other_key, 6), (site.public_key, 0)):
        if by == "the document":
            site.trust(key)
            answer = site.command("restore", *options)
        else:
            answer = site.command("restore", *options, "--trusted-key", str(key))
        assert answer.code == code, answer.err
        assert ("BackupNotTrusted" in answer.err) is (code == 6)
        assert site.data == ({"x": NEW, "y": NEW} if code else {"x": OLD})


@pytest.mark.parametrize("signed", [True, False])
def test_the_undo_command_works_with_trusted_keys_even_if_the_safety_backup_is_unsigned(
    site: SignedWorld, signed: bool
) -> None:
    """Without the private key on this machine, the undo downloads the safety backup and restores the file."""
    site.trust(site.public_key)
    if not signed:
        site.private_key.unlink()
    answer = site.command("restore", "--latest", "--yes")
    assert answer.code == 0, answer.err
    *before, back, _ = answer.out.splitlines()
    if not signed:
        fetch = shlex.split(before[-1].partition("signed it: ")[2])
        assert site.command(*fetch[1:], config=None).code == 0
    answer = site.command(
        *shlex.split(back.removeprefix("To undo this restore, run: "))[1:], "--yes", config=None
    )
    assert answer.code == 0, answer.err
    assert site.data == {"x": NEW, "y": NEW}


def test_without_a_document_restore_exits_6_unless_the_trusted_key_signed_the_backup(
    site: SignedWorld, other_key: Path
) -> None:
    where = ["--target", f"file://{site.world.target}", "--to", site.server.address]
    login = ["--token-file", str(site.token())]
    for key, code in ((other_key, 6), (site.public_key, 0)):
        trusted = ["--trusted-key", str(key)]
        answer = site.command("restore", "--latest", *where, *login, *trusted, "--yes", config=None)
        assert answer.code == code, answer.err
    assert site.data == {"x": OLD}


def test_restore_from_a_file_with_trusted_key_exits_1_because_a_file_has_no_signature(
    site: SignedWorld,
) -> None:
    options = ["--from", str(site.file()), "--trusted-key", str(site.public_key)]
    answer = site.command("restore", *options, "--yes")
    assert (answer.code, "a file has no signature" in answer.error_line) == (1, True)
