"""`secrets restore latest` after an emptier cluster has replaced the one that held the secrets."""

import json
import shlex

import pytest

pytestmark = pytest.mark.servers


def test_latest_is_refused_for_an_emptier_successor_and_the_printed_command_restores(secrets_site, tmp_path):
    """One server plays both clusters: the first backup's receipt gets another cluster id, and more data."""
    site = secrets_site
    address = site.cluster.leader().url
    options = ["--target", (tmp_path / "store").as_uri(), "--cluster", "default/c"]
    options += ["--ca-file", str(site.cluster.ca_file), "--token-file", str(site.token)]
    (tmp_path / "store").mkdir()
    backup = ["backup", "--address", address, *options]
    site.put("db", {"v": 1})
    assert site.run(backup).code == 0
    (path,) = (tmp_path / "store").rglob("*.snap.json")
    site.lose("db")
    site.put("new", {"v": 1})
    assert site.run(backup).code == 0
    receipt = json.loads(path.read_text())
    receipt["cluster"]["id"] = "earlier"
    receipt["inventory"]["areas"].append({"name": "logical/gone", "entries": 10**6, "size": 10**6})
    path.write_text(json.dumps(receipt))

    options += ["--to", address, "--unseal-keys", str(site.keys), "--yes"]
    refused = site.run(["secrets", "restore", "latest", "two/", "-r", *options])
    assert (refused.code, "BackupUnexpected" in refused.err) == (6, True), refused.err
    assert site.run(["secrets", "restore", "latest", "two/new", *options]).code == 0
    assert site.run(shlex.split(refused.err.rpartition("run: bao-backup")[2])).code == 0
    assert site.secret("db")[0] == {"v": 1}
