"""Snapshots from other tools: packed in an extra layer, made by Consul, or stored under other names."""

import os
import random
import re
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.cli.commands.test_prove import KEY
from tests.cli.conftest import Command
from tests.cli.world import Answer, World
from tests.core.snapshot.archives import GENUINE
from tests.harness import debian
from tests.harness.process import SLOWER

from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.adapters.devserver.archive import take_snapshot
from bao_backup.core.snapshot.wrapping import HEAD_SIZE, Wrapping, find_wrapping
from bao_backup.core.snapshot.writer import build_archive

CONSUL = GENUINE.parents[1] / "consul-1.7.3/snapshot.snap"
GPG = "gpg --encrypt --recipient backups"
#: Scripts that turn `a.snap` into `packed`, and the number of unpacking steps that the user needs.
SCRIPTS = {
    "gzip -c a.snap > packed": 1,
    "gzip -c a.snap | gzip > packed": 1,
    "tar -cf packed a.snap": 1,
    "tar -czf packed a.snap": 1,
    "mkdir 'my dir' && echo x > 'my dir/a.hcl' && cp a.snap 'my dir/$b' && tar -czf packed my*/a.hcl my*": 1,
    **{
        f"d=$(printf %090d 0); mkdir $d; cp a.snap $d/$d; tar --format={each} -czf packed $d": 1
        for each in ("gnu", "pax", "ustar")
    },
    "gzip -dc < a.snap > packed": 1,
    "mkdir d && tar -xzf a.snap -C d && tar -czf packed d": 1,
    "mkdir d && tar -xzf a.snap -C d && cd d && tar -czf ../packed *": 1,
    "base64 a.snap > packed": 1,
    "base64 -w0 a.snap > packed": 1,
    r"tar -czf - a.snap | base64 | sed 's/$/\r/' > packed": 1,
    "zstd -q < a.snap > packed": 1,
    "tar -cf - a.snap | zstd -q > packed": 2,
    "xz < a.snap > packed": 1,
    "bzip2 < a.snap > packed": 1,
    "lz4 -q < a.snap > packed": 1,
    "mkdir d; cp a.snap d; echo x > d/a.sha256 && zip -q z d d/a.sha256 d/a.snap && mv z.zip packed": 1,
    f"{GPG} < a.snap > packed": 1,
    f"{GPG} --armor < a.snap > packed": 1,
    f"{GPG} < a.snap | base64 > packed": 1,
    f"tar -czf - a.snap | {GPG} > packed": 2,
    "gpg --symmetric < a.snap > packed": 1,
}


def shell(script: str) -> None:
    """Run a script in the current folder."""
    subprocess.run(["sh", "-c", script], check=True, capture_output=True, timeout=120 * SLOWER)


def advice(answer: Answer) -> tuple[str, str]:
    """Return the file that a SnapshotPacked error says to use, and the command that creates it."""
    assert (answer.code, answer.out) == (1, "")
    assert "do not" not in answer.err
    found = re.search(r"SnapshotPacked: .*; unpack it, then use (.*?): (.*)", answer.error_line)
    assert found, answer.error_line
    return found[1], found[2]


@pytest.fixture(scope="module")
def keyring() -> Iterator[str]:
    """A GnuPG home with one key. Its path must be short, because it holds the agent's socket."""
    debian.require_packages(["gnupg"])
    with tempfile.TemporaryDirectory() as home:
        Path(home, "gpg.conf").write_text("batch\npinentry-mode loopback\npassphrase x\ns2k-count 65536\n")
        Path(home, "gpg-agent.conf").write_text("s2k-count 65536\n")
        try:
            shell(f"gpg --homedir {home} --quick-generate-key backups future-default default")
            yield home
        finally:
            shell(f"gpgconf --homedir {home} --kill gpg-agent")


@pytest.mark.system
@pytest.mark.parametrize("script", SCRIPTS)
def test_the_command_printed_for_a_packed_snapshot_unpacks_it(
    command: Command, script: str, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`inspect` prints the command for a snapshot that was compressed, archived, encoded or encrypted.

    Real programs pack and unpack the file. The cluster's unseal key then opens the result.
    """
    debian.require_packages(["bzip2", "lz4", "xz-utils", "zip", "zstd"])
    if "gpg" in script:
        monkeypatch.setenv("GNUPGHOME", request.getfixturevalue("keyring"))
    shutil.copy(GENUINE, "a.snap")
    shell(script)
    file = "it's packed"
    os.rename("packed", file)
    for _ in range(SCRIPTS[script]):
        file, unpack = advice(command("inspect", file, config=None))
        shell(unpack)
    Path("keys").write_text(KEY)
    assert command("prove", file, "--unseal-keys", "keys", config=None).code == 0


def test_the_printed_command_unpacks_a_large_base64_encoded_tarball_of_a_snapshot(command: Command) -> None:
    """`inspect` reads only the start of the file to detect its format, so each layer is truncated there."""
    body = b"".join(build_archive([(b"a", random.Random(1).randbytes(2 * HEAD_SIZE))], index=1, term=1))
    Path("a.snap").write_bytes(body)
    shell("tar -czf - a.snap | base64 > packed")
    file, unpack = advice(command("inspect", "packed", config=None))
    shell(unpack)
    assert Path(file).read_bytes() == body


@pytest.mark.system
def test_age_and_openssl_files_get_a_decrypt_command_for_the_user_to_add_a_key_to(command: Command) -> None:
    """`inspect` prints the commands.

    The one for OpenSSL is run with the key added, and yields the snapshot.
    """
    Path("a.age").write_bytes(b"age-encryption.org/v1\n-> X25519 ")  # the header from age's specification
    assert advice(command("inspect", "a.age", config=None))[1].startswith("age --decrypt -i KEY_FILE < a.age")
    shell(f"openssl enc -aes-256-cbc -pbkdf2 -k x < {shlex.quote(str(GENUINE))} > a.enc")
    file, unpack = advice(command("inspect", "a.enc", config=None))
    shell(f"{unpack} -k x")
    assert Path(file).read_bytes() == GENUINE.read_bytes()


@pytest.mark.parametrize("line", ["inspect F", "diff F F", "prove F --unseal-keys keys", "drill F"])
def test_commands_identify_a_packed_or_consul_snapshot_instead_of_calling_it_damaged(
    command: Command, line: str
) -> None:
    """This applies to `inspect`, `diff`, `prove` and `drill`, which exit 1.

    The packed file is gzipped twice.
    """
    Path("keys").write_text(KEY)
    shell(f"gzip < {shlex.quote(str(GENUINE))} > F")
    advice(command(*line.split(), config=None))
    shutil.copy(CONSUL, "F")
    answer = command(*line.split(), config=None)
    assert answer.code == 1
    assert (
        "NotASnapshot: cannot read F: this is a Consul snapshot; restore it with consul" in answer.error_line
    )


def test_a_flipped_bit_or_truncation_is_not_detected_as_an_extra_packing_layer() -> None:
    for body in (GENUINE.read_bytes(), b"".join(build_archive([(b"a", b"b")], index=1, term=1, level=0))):
        for place in range(0, 1700, 3):
            wrong = bytearray(body[:4000])
            wrong[place] ^= 1 << place % 8
            assert find_wrapping(bytes(wrong)) == find_wrapping(body[:place]) == Wrapping(), place


@pytest.fixture
def old(world: World) -> str:
    """The key of a cron script's snapshot at the top of the target, with the script's own notes beside it."""
    key = "vault_2026-01-02-0300.snapshot"
    shutil.copy(GENUINE, world.target / key)
    (world.target / f"{key}.json").write_text('{"host": "vault-0"}')
    (world.target / "notes.pdf").write_text("no snapshot")
    Path("keys").write_text(KEY)
    return key


def test_list_mentions_foreign_snapshots_but_lists_them_only_with_the_others_option(
    command: Command, world: World, old: str
) -> None:
    """Foreign snapshots have another tool's names. The message does not suggest that the prefix is wrong."""
    target = ("--target", f"file://{world.target}")
    for answer, code in (
        (command("list"), 0),
        (command("list", *target, config=None), 5),
        (command("list", *target, "--cluster", "a/b", config=None), 5),
        (command("list", *target, "--all-clusters", config=None), 0),
    ):
        assert (answer.code, old in answer.out) == (code, False)
        assert f"snapshots with other names, such as {old}" in answer.err
        assert "prefix" not in answer.err
    world.add(0)
    assert [each["key"] for each in command("list", "--others", "-o", "json").json["objects"]] == [old]
    assert old in command("list", "--others", *target, config=None).out
    assert command("list", "--others", "--latest").code == 1


@pytest.mark.parametrize(("by_target", "own_backups"), [(False, False), (True, False), (True, True)])
@pytest.mark.parametrize(
    "line",
    [
        "inspect K",
        "verify K",
        "download K a.snap",
        "diff K K",
        "prove K --unseal-keys keys",
        "secrets list K --unseal-keys keys",
        "reseal K --unseal-keys keys --file a.snap --shares 1 --threshold 1",
    ],
)
def test_reading_commands_accept_a_foreign_snapshots_key_and_write_nothing_beside_it(
    command: Command, world: World, old: str, line: str, by_target: bool, own_backups: bool
) -> None:
    """A foreign snapshot has another tool's name. A mistyped key still exits 5.

    The commands are `inspect`, `verify`, `download`, `diff`, `prove`, `secrets list` and `reseal`.
    """
    if own_backups:
        world.add(0)
    before = world.files()
    options = ("--target", f"file://{world.target}") if by_target else ()
    config = None if by_target else world.config
    assert command(*line.replace("K", "vault_2026").split(), *options, config=config).code == 5
    answer = command(*line.replace("K", old).split(), *options, config=config)
    assert (answer.code, "warning" in answer.err) == (0, False), answer.err
    assert world.files() == before


def test_prune_keeps_another_tools_snapshots_and_pin_does_not_find_them(
    command: Command, world: World, old: str
) -> None:
    """This holds even in the cluster's own folder, and after `verify` has read the snapshot."""
    newest = [world.add(day) for day in range(-60, -58)][-1]
    shutil.copy(GENUINE, world.target / "default/prod/old.snap")
    assert command("verify", "old.snap").code == 0
    assert command("pin", "old.snap").code == 5
    assert command("prune", "--max-count", "1", "--max-age", "1h").code == 0
    assert {name for name in world.files() if "snap" in name and "json" not in name} == {
        old,
        "default/prod/old.snap",
        newest,
    }


def test_a_packed_snapshot_in_the_store_gets_a_command_that_downloads_and_unpacks_it(
    command: Command, world: World
) -> None:
    """`download` of a gzipped snapshot exits 1 and prints the command, which yields the original snapshot."""
    (world.target / "old").mkdir()
    shell(f"gzip < {shlex.quote(str(GENUINE))} > target/old/a.snap.gz")
    file, line = advice(command("download", "old/a.snap.gz", "a.snap"))
    fetch, unpack = line.split(" && ")
    assert "not checked" in command(*shlex.split(fetch)[1:], config=None).out
    shell(unpack)
    assert Path(file).read_bytes() == GENUINE.read_bytes()


def test_restore_accepts_the_key_of_another_tools_snapshot(
    command: Command, world: World, server: DevelopmentServer
) -> None:
    """The target has no backup by bao-backup, and the tool's own .json is not mistaken for a receipt."""
    (world.target / "old.snapshot").write_bytes(b"".join(take_snapshot(server.cluster)))
    (world.target / "old.snapshot.json").write_text("{}")
    server.cluster.write("later", {"a": "b"})
    Path("token").write_text(server.cluster.root_token)
    line = f"restore --key old.snapshot --target file://{world.target} --to {server.address}"
    answer = command(*line.split(), "--token-file", "token", "--yes", config=None)
    assert (answer.code, "is damaged" in answer.err) == (0, False), answer.err
    assert "later" not in server.cluster.secrets
