"""`secrets diff` between two backups of a real server."""

import json
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.features import wait_for
from tests.servers.barrier.filled import wait_for_kv

from bao_backup.cli.main import main

pytestmark = pytest.mark.servers


def test_diff_shows_whether_a_secret_was_deleted_destroyed_or_rewritten(
    openbao: RaftCluster, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    """Deleting a secret keeps its version number, so the version alone would not reveal a lost secret."""
    openbao.call_api("PUT", "sys/mounts/compared", {"type": "kv", "options": {"version": "2"}})
    wait_for_kv(openbao, "compared/data/deleted", {"a": 1})
    for name in ("destroyed", "written"):
        openbao.call_api("PUT", f"compared/data/{name}", {"data": {"a": 1}})
    old, new, keys = tmp_path / "old.snap", tmp_path / "new.snap", tmp_path / "keys"
    openbao.command("operator", "raft", "snapshot", "save", str(old))
    openbao.command("kv", "delete", "compared/deleted")
    openbao.command("kv", "destroy", "-versions=1", "compared/destroyed")
    openbao.call_api("PUT", "compared/data/written", {"data": {"a": 2}})
    openbao.command("operator", "raft", "snapshot", "save", str(new))
    openbao.call_api("DELETE", "sys/mounts/compared")
    keys.write_text(openbao.unseal_key)
    capfd.readouterr()
    assert main(["secrets", "diff", str(old), str(new), "--unseal-keys", str(keys), "--output", "json"]) == 0
    found = {row["path"].removeprefix("compared/"): row for row in json.loads(capfd.readouterr().out)}
    states = {name: (row["newVersion"], row["newState"]) for name, row in found.items()}
    assert states == {"deleted": (1, "deleted"), "destroyed": (1, "destroyed"), "written": (2, "there")}


def test_diff_reports_a_remounted_engine_and_its_secrets_as_moved(
    openbao: RaftCluster, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    """A remount keeps the records in place but changes every path.

    Filtering by the old path or by the new path gives the same rows.
    """
    openbao.call_api("PUT", "sys/mounts/here/kv", {"type": "kv"})
    openbao.call_api("PUT", "sys/mounts/here/totp", {"type": "totp"})
    for name in ("same", "written"):
        openbao.call_api("PUT", f"here/kv/{name}", {"a": 1})
    old, new, keys = tmp_path / "old.snap", tmp_path / "new.snap", tmp_path / "keys"
    openbao.command("operator", "raft", "snapshot", "save", str(old))
    for name in ("kv", "totp"):
        openbao.call_api("PUT", "sys/remount", {"from": f"here/{name}", "to": f"there/{name}"})
        wait_for(openbao, "GET", f"sys/mounts/there/{name}")
    wait_for(openbao, "GET", "there/kv/same")
    openbao.call_api("PUT", "there/kv/written", {"a": 2})
    openbao.command("operator", "raft", "snapshot", "save", str(new))
    for name in ("kv", "totp"):
        openbao.call_api("DELETE", f"sys/mounts/there/{name}")
    keys.write_text(openbao.unseal_key)
    for path in ("", "here", "there"):
        capfd.readouterr()
        assert (
            main(["secrets", "diff", str(old), str(new), path, "--unseal-keys", str(keys), "-o", "json"]) == 0
        )
        captured = capfd.readouterr()
        assert [(row["change"], row["oldPath"], row["path"]) for row in json.loads(captured.out)] == [
            ("moved", "here/kv/same", "there/kv/same"),
            ("changed", "here/kv/written", "there/kv/written"),
            ("moved", "here/kv/", "there/kv/"),
            ("moved", "here/totp/", "there/totp/"),
        ]
