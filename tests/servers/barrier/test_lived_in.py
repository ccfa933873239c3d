"""`prove`, `secrets` and `reseal` on a cluster of each product with every feature enabled."""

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
from tests.harness.openbao.lived_in import THRESHOLD, PopulatedSnapshot
from tests.harness.openbao.server_program import OPENBAO, program
from tests.servers.barrier.test_reseal import restore

from bao_backup.cli.main import main
from bao_backup.core.barrier.shamir import combine
from bao_backup.core.snapshot.writer import build_archive

pytestmark = pytest.mark.servers
Run = Callable[..., Answer]


@pytest.fixture
def run(capfd: pytest.CaptureFixture[str]) -> Run:
    """Return a function that runs a command with --quiet."""

    def run(*arguments: object) -> Answer:
        capfd.readouterr()
        code = main([*map(str, arguments), "--quiet"])
        return Answer(code, *capfd.readouterr())

    return run


def test_prove_finds_no_unreadable_or_unchecked_record_in_a_populated_cluster(
    populated_snapshot: PopulatedSnapshot, run: Run
) -> None:
    """Each record is decrypted, or is plaintext by design, like the unseal key backup and UI headers."""
    assert {b"core/unseal-keys-backup", b"sys/uiconfig_plaintext"} <= set(
        records_of(populated_snapshot.snapshot.read_bytes())
    )
    answer = run(
        "prove",
        populated_snapshot.snapshot,
        *populated_snapshot.options,
        *populated_snapshot.namespace_options,
        "--output",
        "json",
    )
    assert (answer.code, answer.err) == (0, "")
    records = answer.json["records"]
    assert (records["unreadable"], records["notChecked"], records["closed"]) == (0, 0, 0)
    assert answer.json["keys"][0]["right"] == [1, 2, 3, 4, 5]


def test_secrets_get_reads_the_secrets_of_local_moved_and_upgraded_engines(
    populated_snapshot: PopulatedSnapshot, run: Run
) -> None:
    """`secrets list` shows each state, including "no value" for a path that has only metadata."""
    for path, fields in populated_snapshot.secrets.items():
        answer = run(
            "secrets",
            "get",
            populated_snapshot.snapshot,
            path,
            *populated_snapshot.options,
            "--field",
            "password",
        )
        assert answer.out == fields["password"]
    listed = run(
        "secrets", "list", populated_snapshot.snapshot, "kv", *populated_snapshot.options, "--output", "json"
    ).json
    assert [row["state"] for row in listed] == ["there", "deleted", "destroyed", "no value"]


def test_secrets_list_diff_and_get_name_the_option_that_opens_a_sealed_namespace(
    populated_snapshot_of: Callable[[str], PopulatedSnapshot], run: Run
) -> None:
    """With --namespace-keys, `get` reads a path that starts with the namespace.

    `prove` exits 1 if that option names an unknown namespace.
    """
    populated_snapshot = populated_snapshot_of(OPENBAO)
    file = populated_snapshot.snapshot
    for arguments in (("list", file), ("diff", file, file), ("get", file, "tenant/secret/app")):
        answer = run("secrets", *arguments, *populated_snapshot.options)
        assert answer.code == (arguments[0] == "get")
        assert "--namespace-keys tenant=FILE" in answer.err
    every_key = (*populated_snapshot.options, *populated_snapshot.namespace_options)
    assert (
        run("secrets", "get", file, "tenant/secret/app", *every_key, "--field", "namespace").out == "tenant"
    )
    assert "tenant" not in run("secrets", "diff", file, file, *every_key).err
    assert run("prove", file, *populated_snapshot.options, "--namespace-keys", "tennant=-").code == 1


def test_a_fresh_server_restores_the_resealed_copy_of_a_populated_cluster(
    populated_snapshot: PopulatedSnapshot, run: Run, tmp_path: Path, authority: Authority
) -> None:
    """The original seal has five PGP keys, and the new one has three shares.

    Vault's snapshot also contains seal wraps that are not encrypted.
    """
    server, original, copy = (
        program(populated_snapshot.server),
        populated_snapshot.snapshot,
        tmp_path / "copy.snap",
    )
    if not server.is_openbao:
        original = with_seal_wraps(populated_snapshot, tmp_path / "wrapped.snap")
    answer = run(
        "reseal", original, *populated_snapshot.options, "--shares", 3, "--threshold", 2, "--file", copy
    )
    assert answer.code == 0, answer.err
    assert ("keep their own keys" in answer.err) == server.is_openbao
    assert b"core/unseal-keys-backup" not in records_of(copy.read_bytes())
    with RaftCluster(tmp_path / "fresh", server, authority=authority) as cluster:
        restore(cluster, copy, re.findall(r"Unseal Key \d: (\S+)", answer.out)[1:])
        cluster.root_token = populated_snapshot.root_token
        assert cluster.read_secret("app/db") == populated_snapshot.secrets["secret/app/db"]
        assert cluster.call_api("GET", "transit/keys/app")["data"]["latest_version"] == 2


def with_seal_wraps(populated_snapshot: PopulatedSnapshot, file: Path) -> Path:
    """Write the snapshot with its keyring and engine records in seal wraps, which every Vault can read."""
    records = [
        (
            path,
            seal_wrapped(value, encrypted=False)
            if path.startswith((b"core/keyring", b"logical/"))
            else value,
        )
        for path, value in records_of(populated_snapshot.snapshot.read_bytes()).items()
    ]
    key = combine([b64decode(share) for share in populated_snapshot.keys[:THRESHOLD]])
    file.write_bytes(b"".join(build_archive(records, index=10_000, sealed=lambda sums: seal_blob(sums, key))))
    return file
