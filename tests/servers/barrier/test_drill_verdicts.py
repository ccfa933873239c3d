"""The three verdicts of a drill on real servers, and what each one records in the store."""

import json
import os
import sys
from base64 import b64decode
from collections.abc import Callable
from pathlib import Path

import pytest
from tests.flows.drill.backups import stored_backup
from tests.harness.openbao.lived_in import THRESHOLD, PopulatedSnapshot
from tests.harness.openbao.server_program import OPENBAO, VAULT, program

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.api import BaoBackupError, Keys, open_catalogue
from bao_backup.cli.main import main
from bao_backup.core.barrier.seal_key import LocalSealKey
from bao_backup.core.barrier.shamir import combine
from bao_backup.executor.tasks.drill import generate_seal
from bao_backup.flows.barrier.reseal import reseal
from bao_backup.flows.barrier.unseal import unseal

pytestmark = pytest.mark.servers

KEY = "default/prod/2020-11-22T02-00-00Z-00000002.snap"


class Target:
    """A folder with one good backup."""

    def __init__(self, folder: Path, capfd: pytest.CaptureFixture[str]) -> None:
        self._folder, self._capfd = folder, capfd
        folder.mkdir()
        self.catalogue = open_catalogue(folder.as_uri(), "default/prod")

    def store(self, body: bytes) -> None:
        """Store the snapshot, and have `verify` write its receipt."""
        (self._folder / KEY).parent.mkdir(parents=True)
        (self._folder / KEY).write_bytes(body)
        assert self.run("verify", "--adopt", KEY)[0] == 0

    def run(self, *words: str) -> tuple[int, dict, str]:
        """Run a command, and return its exit code, JSON output and stderr."""
        code = main([*words, "--target", f"file://{self._folder}", "--output", "json"])
        shown = self._capfd.readouterr()
        return code, json.loads(shown.out or "{}"), shown.err

    def verdicts(self) -> tuple[bool, list[dict]]:
        """Return whether the report counts the backup as good, and the attestations of its drills."""
        _, report, _ = self.run("report", "--since", "2020-01-01T00:00:00Z")
        drills = [each["drill"] for each in report["backups"][0]["findings"] if each["kind"] == "drilled"]
        return report["totals"]["good"] == 1, drills


@pytest.fixture
def target(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> Target:
    """Return an empty target."""
    return Target(tmp_path / "store", capfd)


def test_the_drill_of_a_populated_cluster_passes_and_is_recorded_in_the_store(
    populated_snapshot: PopulatedSnapshot, target: Target, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The drill picks the backup's product from the PATH, which has wrapper scripts for both.

    All the given keys are checked, so an extra wrong one causes a warning.
    """
    launchers = tmp_path / "bin"
    launchers.mkdir()
    (launchers / "bao").write_text('#!/bin/sh\nexec "$WHERE_BAO_IS" "$@"\n')
    child = f"subprocess.call([{str(program(VAULT).binary)!r}, *sys.argv[1:]])"
    python = tmp_path / "python"  # a shebang cannot quote a path that contains a space
    python.symlink_to(sys.executable)
    (launchers / "vault").write_text(f"#!{python}\nimport subprocess, sys\nsys.exit({child})\n")
    for launcher in launchers.iterdir():
        launcher.chmod(0o755)
    monkeypatch.setenv("PATH", f"{launchers}:{os.environ['PATH']}")
    monkeypatch.setenv("WHERE_BAO_IS", str(program(OPENBAO).binary))
    target.store(populated_snapshot.snapshot.read_bytes())
    canaries = [
        *populated_snapshot.secrets,
        *(["team/secret/app", "tenant/secret/app"] * (populated_snapshot.server == OPENBAO)),
    ]
    wanted = [f"--canary={path}" for path in canaries]
    (tmp_path / "wrong").write_text(os.urandom(33).hex())
    keys = (
        *populated_snapshot.options,
        f"--unseal-keys={tmp_path / 'wrong'}",
        *populated_snapshot.namespace_options,
    )
    code, result, messages = target.run("drill", *keys, *wanted)
    assert code == 0, messages
    product = "OpenBao" if populated_snapshot.server == OPENBAO else "Vault"
    assert (result["level"], result["product"], result["backupProduct"]) == ("Answered", product, product)
    assert result["mounts"] == result["mountsAnswered"] > 10
    assert any("quota" in each for each in result["notChecked"])
    assert not any("namespace" in each for each in result["notChecked"])
    assert ["key 6" in each for each in result["warnings"]] == [True]
    good, (attestation,) = target.verdicts()
    assert (good, attestation["passed"], attestation["canaries"]) == (True, True, canaries)
    same = ("product", "records", "recordsHeld", "mounts", "mountsAnswered", "notChecked")
    assert {name: attestation[name] for name in same} == {name: result[name] for name in same}
    assert not [
        key
        for key in (*populated_snapshot.keys, populated_snapshot.root_token)
        if key in f"{result}{messages}"
    ]


def test_drilling_a_vault_backup_on_openbao_exits_1_and_names_the_unsupported_mounts(
    populated_snapshot_of: Callable[[str], PopulatedSnapshot], target: Target
) -> None:
    """The drill runs through the Python API, whose error has the exit code.

    This is a check before a migration, so the backup stays good and no drill is recorded.
    """
    vault = populated_snapshot_of(VAULT)
    target.store(vault.snapshot.read_bytes())
    keys = Keys(unseal_keys=Path(vault.options[1]))
    with pytest.raises(BaoBackupError) as raised:
        target.catalogue.drill(keys=keys, server_binary=program(OPENBAO).binary)
    assert (raised.value.exit_code, raised.value.reason) == (1, "MountsNotServed"), raised.value.message
    assert "ldap/ (ldap), auth/ldap/ (ldap)" in raised.value.why
    assert "(kv)" not in raised.value.why
    assert target.verdicts() == (True, [])


def test_a_backup_with_a_corrupt_mount_table_fails_the_drill_and_is_recorded_as_bad(
    populated_snapshot_of: Callable[[str], PopulatedSnapshot], target: Target, tmp_path: Path
) -> None:
    """All checksums and authentication tags are valid, but one entry of the mount table is not JSON.

    The drill exits 6, and `discard` then accepts the backup as damaged.
    """
    cluster, aes, seal = populated_snapshot_of(OPENBAO), load_aes_gcm(), generate_seal()
    source = stored_backup(cluster.snapshot.read_bytes())
    key = combine([b64decode(share) for share in cluster.keys[:THRESHOLD]])
    opened = unseal(source, lambda _barrier: LocalSealKey([key], aes), aes)
    broken = opened.keyrings.root.encrypt(b"core/mounts/broken", os.urandom(12), b"{broken")
    target.store(b"".join(reseal(source, opened, seal, {b"core/mounts/broken": broken}).chunks))
    (tmp_path / "keys").write_text(seal.shares[0].hex())
    options = ("--unseal-keys", str(tmp_path / "keys"), "--server-binary", str(program(OPENBAO).binary))
    code, _, messages = target.run("drill", *options)
    assert (code, "as a control" in messages, "do not rely" in messages) == (6, True, True), messages
    good, (attestation,) = target.verdicts()
    assert (good, attestation["passed"], attestation["reason"], attestation["level"]) == (
        False,
        False,
        "DrillFailed",
        "Loaded",
    )
    assert "mount table" in attestation["message"]
    code, discarded, messages = target.run("discard", KEY, "--yes", *options)
    assert (code, discarded.get("damage")) == (0, "DrillFailed"), messages
