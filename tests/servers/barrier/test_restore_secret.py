"""`secrets restore` into an engine that was disabled and enabled again after the backup."""

import json
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.servers.barrier.filled import wait_for_kv

from bao_backup.cli.main import main

pytestmark = pytest.mark.servers


@pytest.mark.smoke
def test_a_kv_v2_secret_is_restored_under_its_own_name_into_a_recreated_v1_engine(
    openbao: RaftCluster, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    """While the original engine exists, the preview shows the secret's version on the server.

    If the new engine at that path is not KV, the restore exits 1.
    """
    openbao.call_api("PUT", "sys/mounts/lost", {"type": "kv", "options": {"version": "2"}})
    wait_for_kv(openbao, "lost/data/app", {"password": "old"})
    snapshot, keys, token = tmp_path / "backup.snap", tmp_path / "keys", tmp_path / "token"
    openbao.command("operator", "raft", "snapshot", "save", str(snapshot))
    keys.write_text(openbao.unseal_key)
    token.write_text(openbao.root_token)

    def restore() -> int:
        server = ("--to", openbao.leader().url, "--ca-file", str(openbao.ca_file), "--token-file", str(token))
        what = ("secrets", "restore", str(snapshot), "lost/app", "--unseal-keys", str(keys))
        return main([*what, *server, "--yes", "--quiet", "--output", "json"])

    openbao.call_api("DELETE", "lost/data/app")
    for preview in ("version 1, which is deleted", "version 2, which will be kept"):
        assert restore() == 0
        assert f"on the server: {preview}" in capfd.readouterr().err

    openbao.call_api("DELETE", "sys/mounts/lost")
    openbao.call_api("PUT", "sys/mounts/lost", {"type": "kv"})
    capfd.readouterr()
    assert restore() == 0
    result = json.loads(capfd.readouterr().out)
    assert "must use lost/PATH instead of lost/data/PATH" in result.pop("note")
    assert result == {"path": "lost/app", "server": openbao.leader().url, "existed": False}
    assert openbao.call_api("LIST", "lost/")["data"]["keys"] == ["app"]
    assert openbao.call_api("GET", "lost/app")["data"] == {"password": "old"}

    openbao.call_api("DELETE", "sys/mounts/lost")
    openbao.call_api("PUT", "sys/mounts/lost", {"type": "transit"})
    capfd.readouterr()
    assert restore() == 1
    assert "there is no KV engine at lost/" in capfd.readouterr().err
    openbao.call_api("DELETE", "sys/mounts/lost")
