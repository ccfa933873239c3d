"""`--output json` of the commands whose result is a line or two."""

import hashlib
import json
from pathlib import Path

import click
from tests.cli.world import DAY, FIRST
from tests.upgrades.releases import RELEASES, listed, unpack

from bao_backup.cli.program import program
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import attestation_key

JSON = ("--output", "json")
#: They run until they are stopped, ask questions, or print a file of configuration.
WITHOUT_RESULT = {"serve", "operator", "dev-server", "init", "convert", "schema", "crds", "completion"}
#: Its output is that of another program.
WITHOUT_RESULT |= {"browse"}


def leaves(command, path=""):
    """Each command that does something, by its path."""
    if not isinstance(command, click.Group):
        yield path.strip(), command
        return
    for name in command.list_commands(None):
        yield from leaves(command.get_command(None, name), f"{path} {name}")


def test_every_command_with_a_result_takes_it():
    """A new command, too."""
    lacking = {
        path for path, each in leaves(program) if not any("--output" in one.opts for one in each.params)
    }
    assert lacking == WITHOUT_RESULT


def test_download(command, world):
    """A digest is given only where the bytes were verified."""
    key = world.add(0)
    body = (world.target / key).read_bytes()
    stored = {"key": key, "file": "a", "size": len(body)}
    sha256 = hashlib.sha256(body).hexdigest()
    assert command("download", "latest", "a", *JSON).json == stored | {"sha256": sha256, "verified": True}
    unverified = command("download", "latest", "a", "--overwrite", "--unverified", *JSON).json
    assert unverified == stored | {"sha256": None, "verified": False}


def test_pin_and_unpin(command, world):
    """With the field that `list` has."""
    key = world.add(0)
    pinned = command("pin", "latest", "--until", "2099-01-01", *JSON).json
    assert pinned == {"key": key, "pinnedUntil": command("list", *JSON).json["backups"][0]["pinnedUntil"]}
    assert command("unpin", "latest", *JSON).json == {"key": key, "pinnedUntil": None}


def test_accept(command, world):
    """It names the backups that retention still waits for."""
    keys = [world.add(0), world.add(1)]
    for key in keys:
        (world.target / attestation_key(key, AttestationKind.SHRUNK, FIRST + DAY)).write_text("{}")
    assert command("accept", keys[1], *JSON).json == {
        "key": keys[1],
        "targets": ["primary"],
        "stillShrunk": keys[:1],
        "stillForked": [],
    }


def test_key_generate(command):
    """The line for `trustedKeys`, and never the private key."""
    answer = command("key", "generate", "signing", *JSON, config=None)
    assert answer.json.keys() == {"keyId", "publicKey"}
    assert answer.json["publicKey"] == Path("signing.pub").read_text().splitlines()[1]


def test_reseal(command, world):
    """What it prints is a file for --unseal-keys."""
    unpack("071aebba", world)
    keys = ("--unseal-keys", str(RELEASES / "071aebba" / "unseal-keys.txt"))
    scheme = ("--shares", "3", "--threshold", "2")
    answer = command("reseal", listed("071aebba")[-1]["key"], *keys, *scheme, "--file", "copy", *JSON)
    assert (answer.json["copy"], len(answer.json["unseal_keys_b64"])) == ("copy", 3)
    Path("keys.json").write_text(json.dumps(answer.json))
    assert command("prove", "copy", "--unseal-keys", "keys.json", config=None).code == 0
