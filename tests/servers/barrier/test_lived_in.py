"""`prove`, `secrets` and `reseal` on a cluster of each product that has every feature switched on."""

from __future__ import annotations

import re
from base64 import b64decode
from collections.abc import Callable
from pathlib import Path

import pytest
from tests.cli.world import Answer
from tests.core.barrier.altered import seal_blob, seal_wrapped
from tests.core.snapshot.archives import records_of
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.lived_in import THRESHOLD, LivedIn
from tests.harness.openbao.server_program import OPENBAO, program
from tests.servers.barrier.test_reseal import restore

from bao_backup.cli.main import main
from bao_backup.core.barrier.shamir import combine
from bao_backup.core.snapshot.writer import build_archive

pytestmark = pytest.mark.servers
Run = Callable[..., Answer]


@pytest.fixture
def run(capfd: pytest.CaptureFixture[str]) -> Run:
    """Runs a command line without progress messages."""

    def run(*arguments: object) -> Answer:
        capfd.readouterr()
        code = main([*map(str, arguments), "--quiet"])
        return Answer(code, *capfd.readouterr())

    return run


def test_every_record_is_known(lived_in: LivedIn, run: Run) -> None:
    """Each is decrypted, or plain by design: also the keys' backup and the header of the web UI."""
    assert {b"core/unseal-keys-backup", b"sys/uiconfig_plaintext"} <= set(
        records_of(lived_in.snapshot.read_bytes())
    )
    answer = run(
        "prove", lived_in.snapshot, *lived_in.options, *lived_in.namespace_options, "--output", "json"
    )
    assert (answer.code, answer.err) == (0, "")
    records = answer.json["records"]
    assert (records["unreadable"], records["notChecked"], records["closed"]) == (0, 0, 0)
    assert answer.json["keys"][0]["right"] == [1, 2, 3, 4, 5]


def test_every_secret_is_found(lived_in: LivedIn, run: Run) -> None:
    """In local, moved and upgraded engines. Metadata alone is no secret."""
    for path, fields in lived_in.secrets.items():
        answer = run("secrets", "get", lived_in.snapshot, path, *lived_in.options, "--field", "password")
        assert answer.out == fields["password"]
    listed = run("secrets", "list", lived_in.snapshot, "kv", *lived_in.options, "--output", "json").json
    assert [row["state"] for row in listed] == ["there", "deleted", "destroyed", "no value"]


def test_a_sealed_namespace_is_named(lived_in_of: Callable[[str], LivedIn], run: Run) -> None:
    """By every command that leaves it out. A path may begin with its namespace."""
    lived_in = lived_in_of(OPENBAO)
    file = lived_in.snapshot
    for arguments in (("list", file), ("diff", file, file), ("get", file, "tenant/secret/app")):
        answer = run("secrets", *arguments, *lived_in.options)
        assert answer.code == (arguments[0] == "get")
        assert "--namespace-keys tenant=FILE" in answer.err
    every_key = (*lived_in.options, *lived_in.namespace_options)
    assert (
        run("secrets", "get", file, "tenant/secret/app", *every_key, "--field", "namespace").out == "tenant"
    )
    assert "tenant" not in run("secrets", "diff", file, file, *every_key).err
    assert run("prove", file, *lived_in.options, "--namespace-keys", "tennant=-").code == 1


def test_a_fresh_server_takes_the_resealed_copy(
    lived_in: LivedIn, run: Run, tmp_path: Path, authority: Authority
) -> None:
    """The seal had five PGP keys, and has three shares now. Vault's has seal wraps that are not encrypted."""
    server, original, copy = program(lived_in.server), lived_in.snapshot, tmp_path / "copy.snap"
    if not server.is_openbao:
        original = with_seal_wraps(lived_in, tmp_path / "wrapped.snap")
    answer = run("reseal", original, *lived_in.options, "--shares", 3, "--threshold", 2, "--file", copy)
    assert answer.code == 0, answer.err
    assert ("keep their own keys" in answer.err) == server.is_openbao
    assert b"core/unseal-keys-backup" not in records_of(copy.read_bytes())
    with RaftCluster(tmp_path / "fresh", server, authority=authority) as cluster:
        restore(cluster, copy, re.findall(r"Unseal Key \d: (\S+)", answer.out)[1:])
        cluster.root_token = lived_in.root_token
        assert cluster.read_secret("app/db") == lived_in.secrets["secret/app/db"]
        assert cluster.ask("GET", "transit/keys/app")["data"]["latest_version"] == 2


def with_seal_wraps(lived_in: LivedIn, file: Path) -> Path:
    """The snapshot with its keyring and its engines' records in seal wraps, which every Vault reads."""
    records = [
        (
            path,
            seal_wrapped(value, encrypted=False)
            if path.startswith((b"core/keyring", b"logical/"))
            else value,
        )
        for path, value in records_of(lived_in.snapshot.read_bytes()).items()
    ]
    key = combine([b64decode(share) for share in lived_in.keys[:THRESHOLD]])
    file.write_bytes(b"".join(build_archive(records, index=10_000, sealed=lambda sums: seal_blob(sums, key))))
    return file
