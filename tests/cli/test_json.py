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
#: These commands run until they are stopped, are interactive, or print a configuration file.
WITHOUT_RESULT = {"serve", "operator", "dev-server", "init", "convert", "schema", "crds", "completion"}
#: `browse` passes on the output of another program.
WITHOUT_RESULT |= {"browse"}


def leaves(command, path=""):
    """Yield each command that is not a group, with its path."""
    if not isinstance(command, click.Group):
        yield path.strip(), command
        return
    for name in command.list_commands(None):
        yield from leaves(command.get_command(None, name), f"{path} {name}")


def test_every_command_with_a_result_has_the_output_option():
    lacking = {
        path for path, each in leaves(program) if not any("--output" in one.opts for one in each.params)
    }
    assert lacking == WITHOUT_RESULT


def test_download_json_has_a_digest_only_if_the_download_was_verified(command, world):
    key = world.add(0)
    body = (world.target / key).read_bytes()
    stored = {"key": key, "file": "a", "size": len(body)}
    sha256 = hashlib.sha256(body).hexdigest()
    assert command("download", "latest", "a", *JSON).json == stored | {"sha256": sha256, "verified": True}
    unverified = command("download", "latest", "a", "--overwrite", "--unverified", *JSON).json
    assert unverified == stored | {"sha256": None, "verified": False}


def test_pin_and_unpin_json_have_the_same_pinned_until_field_as_list(command, world):
    key = world.add(0)
    pinned = command("pin", "latest", "--until", "2099-01-01", *JSON).json
    assert pinned == {"key": key, "pinnedUntil": command("list", *JSON).json["backups"][0]["pinnedUntil"]}
    assert command("unpin", "latest", *JSON).json == {"key": key, "pinnedUntil": None, "remainingTargets": []}


def test_accept_json_names_the_backups_that_are_still_marked_as_shrunk(command, world):
    """Of two marked backups, one is accepted and the other is named.

    This matters because retention keeps waiting until the other is accepted too.
    """
    keys = [world.add(0), world.add(1)]
    for key in keys:
        (world.target / attestation_key(key, AttestationKind.SHRUNK, FIRST + DAY)).write_text("{}")
    assert command("accept", keys[1], *JSON).json == {
        "key": keys[1],
        "targets": ["primary"],
        "stillShrunk": keys[:1],
        "stillForked": [],
    }


def test_key_generate_json_has_only_the_key_id_and_the_public_key(command):
    """The public key is the second line of the `.pub` file, which users need for `trustedKeys`."""
    answer = command("key", "generate", "signing", *JSON, config=None)
    assert answer.json.keys() == {"keyId", "publicKey"}
    assert answer.json["publicKey"] == Path("signing.pub").read_text().splitlines()[1]


def test_reseal_json_works_as_an_unseal_keys_file_for_the_new_copy(command, world):
    unpack("071aebba", world)
    keys = ("--unseal-keys", str(RELEASES / "071aebba" / "unseal-keys.txt"))
    scheme = ("--shares", "3", "--threshold", "2")
    answer = command("reseal", listed("071aebba")[-1]["key"], *keys, *scheme, "--file", "copy", *JSON)
    assert (answer.json["copy"], len(answer.json["unseal_keys_b64"])) == ("copy", 3)
    Path("keys.json").write_text(json.dumps(answer.json))
    assert command("prove", "copy", "--unseal-keys", "keys.json", config=None).code == 0
