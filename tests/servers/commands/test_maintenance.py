"""The commands for stored backups on a real store: their exit codes, JSON output and effects."""

import json
import os
import pty
import re
from pathlib import Path
from typing import Any

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.proxies.tcp_proxy import TcpProxy
from tests.servers.places import BucketPlace, assert_backup
from tests.servers.program import Ended, Site

pytestmark = pytest.mark.servers

#: The slots of the backups, newest first.
SLOTS = ("2020-11-22T02-00-00Z-00000003", "2020-11-21T02-00-00Z-00000002", "2020-11-20T02-00-00Z-00000001")


class Kept:
    """Three backups of one cluster in a bucket, with methods that run commands on them."""

    def __init__(self, site: Site, place: BucketPlace) -> None:
        self.site = site
        self.place = place
        self.keys = [f"default/kept/{slot}.snap" for slot in SLOTS]

    def run(self, command: str, *arguments: str) -> Ended:
        """Run a command for the cluster."""
        return self.site.run(command, "kept", *arguments)

    def json(self, command: str, *arguments: str, code: int = 0) -> Any:
        """Run a command, assert its exit code, and return its JSON output."""
        ended = self.run(command, *arguments, "--output", "json")
        assert ended.code == code, ended.err
        return ended.json

    def replace(self, key: str, body: bytes) -> None:
        """Overwrite or create an object."""
        self.place.minio.root.put(self.place.bucket, key, body)

    def remove(self, key: str) -> None:
        """Delete an object."""
        self.place.minio.root.call_api("DELETE", f"/{self.place.bucket}/{key}")


@pytest.fixture
def kept(openbao: RaftCluster, site: Site, in_bucket: BucketPlace) -> Kept:
    """Three backups: the newest is made by a run, and the older two are copies with their own receipts."""
    kept = Kept(site, in_bucket)
    site.describe("kept", openbao, in_bucket.target(site), schedule="@daily", retention={"maxCount": 2})
    ended = site.begin_job(site.job("kept", key=kept.keys[0])).wait()
    assert_backup(in_bucket, ended)
    body, receipt = in_bucket.read(kept.keys[0]), in_bucket.read(f"{kept.keys[0]}.json")
    for key in kept.keys[1:]:
        kept.replace(key, body)
        kept.replace(f"{key}.json", json.dumps(json.loads(receipt) | {"key": key}).encode())
    return kept


@pytest.mark.smoke
def test_list_shows_the_backups_newest_first_as_json_and_as_a_table(kept: Kept) -> None:
    listed = kept.json("list")
    assert listed["location"] == f"s3://{kept.place.bucket}"
    assert [(each["key"], each["proven"]) for each in listed["backups"]] == [(key, True) for key in kept.keys]
    table = kept.run("list")
    assert [line.split()[-1] for line in table.out.splitlines()[1:]] == kept.keys
    assert "3 backups" in table.err


def test_list_of_an_empty_bucket_exits_0_with_no_backups(
    openbao: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    site.describe("none", openbao, in_bucket.target(site))
    ended = site.run("list", "none", "--output", "json")
    assert (ended.code, ended.json["backups"]) == (0, [])


def test_show_prints_a_backups_receipt_and_exits_5_for_a_missing_key(kept: Kept) -> None:
    shown = kept.json("show", "latest")
    assert shown == json.loads(kept.place.read(f"{kept.keys[0]}.json"))
    assert kept.json("show", kept.keys[2].rpartition("/")[2])["key"] == kept.keys[2]
    assert shown["sha256"] in kept.run("show", "latest").out
    missing = kept.run("show", "2020-01-01T00-00-00Z-00000000.snap")
    assert missing.code == 5
    assert "ObjectNotFound" in missing.err


@pytest.mark.smoke
def test_verify_all_reports_intact_backups_as_proven_and_exits_0(kept: Kept) -> None:
    verdicts = kept.json("verify", "--all")
    assert [(each["key"], each["verdict"]) for each in verdicts] == [(key, "Proven") for key in kept.keys]


@pytest.mark.smoke
def test_verify_exits_6_for_a_flipped_bit_and_still_passes_the_other_backups(kept: Kept) -> None:
    body = bytearray(kept.place.read(kept.keys[1]))
    body[len(body) // 2] ^= 1
    kept.replace(kept.keys[1], bytes(body))
    verdicts = kept.json("verify", "--all", code=6)
    assert [each["verdict"] for each in verdicts] == ["Proven", "Failed", "Proven"]
    assert (verdicts[1]["reason"], verdicts[1]["exitCode"]) == ("ArchiveCorrupt", 6)
    assert kept.run("verify", kept.keys[1]).code == 6


def test_verify_exits_6_for_a_snapshot_that_lacks_its_last_byte(kept: Kept) -> None:
    kept.replace(kept.keys[0], kept.place.read(kept.keys[0])[:-1])
    [verdict] = kept.json("verify", "latest", code=6)
    assert verdict["verdict"] == "Failed"


def test_verify_exits_6_for_a_valid_snapshot_that_does_not_match_its_receipt(
    kept: Kept, openbao: RaftCluster, site: Site
) -> None:
    openbao.write_secret("later", {"value": "1"})
    other = site.begin_job(site.job("kept", key=f"default/kept/{SLOTS[0][:-1]}9.snap", retention=None)).wait()
    kept.replace(kept.keys[1], kept.place.read(other.result["key"]))
    [verdict] = kept.json("verify", kept.keys[1], code=6)
    assert verdict["reason"] == "StoredDiffers"


def test_verify_adopts_an_intact_snapshot_without_a_receipt_by_writing_one(kept: Kept) -> None:
    """Until then, `list` shows the snapshot as unproven, and `show` exits 5."""
    kept.remove(f"{kept.keys[1]}.json")
    listed = kept.json("list")["backups"]
    assert [each["proven"] for each in listed] == [True, False, True]
    shown = kept.run("show", kept.keys[1])
    assert shown.code == 5
    assert "has no receipt" in shown.err
    [verdict] = kept.json("verify", "--unproven")
    assert (verdict["key"], verdict["verdict"]) == (kept.keys[1], "Adopted")
    assert kept.json("show", kept.keys[1])["sha256"] == verdict["sha256"]
    assert all(each["proven"] for each in kept.json("list")["backups"])


def test_verify_exits_6_and_writes_no_receipt_for_a_truncated_unproven_snapshot(kept: Kept) -> None:
    kept.remove(f"{kept.keys[1]}.json")
    kept.replace(kept.keys[1], kept.place.read(kept.keys[1])[:-100])
    [verdict] = kept.json("verify", "--unproven", code=6)
    assert verdict["verdict"] == "Failed"
    assert f"{kept.keys[1]}.json" not in kept.place.visible()


@pytest.mark.smoke
def test_prune_deletes_the_oldest_backup_and_receipt_but_a_dry_run_only_plans(kept: Kept) -> None:
    """A foreign object beside the backups is kept, and a second prune deletes nothing."""
    kept.replace("default/kept/somebody-elses.snap", b"kept")
    before = kept.place.visible()
    planned = kept.json("prune", "--dry-run")
    assert [(each["backup"]["key"], each["keep"]) for each in planned["plan"]] == [
        *((key, True) for key in kept.keys[:2]),
        (kept.keys[2], False),
    ]
    assert all(each["why"] for each in planned["plan"])
    assert kept.place.visible() == before
    assert kept.json("prune")["outcome"]["dropped"] == [kept.keys[2]]
    assert set(before) - set(kept.place.visible()) == {kept.keys[2], f"{kept.keys[2]}.json"}
    assert kept.json("prune")["outcome"].get("dropped", []) == []


def test_inspect_gives_the_same_inventory_for_a_stored_backup_and_its_download(
    kept: Kept, tmp_path: Path
) -> None:
    """Individual keys are listed only with `--keys`. A truncated file exits 6."""
    file = tmp_path / "fetched.snap"
    assert kept.run("download", "latest", str(file)).code == 0
    stored = kept.json("inspect", "latest")
    assert stored["contents"]["inventory"]["seal"]["shares"] == 1
    assert "keys" not in stored
    assert kept.json("inspect", str(file)) == stored
    keys = kept.json("inspect", str(file), "--keys")["keys"]
    assert len(keys) == stored["contents"]["inventory"]["entries"]
    assert "core/seal-config" in [each["key"] for each in keys]
    file.write_bytes(file.read_bytes()[:-10])
    assert kept.run("inspect", str(file)).code == 6


@pytest.mark.smoke
def test_download_writes_an_owner_only_file_and_needs_overwrite_to_replace_it(
    kept: Kept, tmp_path: Path
) -> None:
    file = tmp_path / "fetched.snap"
    assert kept.run("download", "latest", str(file)).code == 0
    assert file.read_bytes() == kept.place.read(kept.keys[0])
    assert file.stat().st_mode & 0o077 == 0
    assert kept.run("download", kept.keys[1], str(file)).code == 1
    assert kept.run("download", kept.keys[1], str(file), "--overwrite").code == 0


def test_download_of_a_truncated_backup_exits_6_and_leaves_no_file(kept: Kept, tmp_path: Path) -> None:
    kept.replace(kept.keys[0], kept.place.read(kept.keys[0])[:-1])
    folder = tmp_path / "fetched"
    folder.mkdir()
    assert kept.run("download", "latest", str(folder / "a.snap")).code == 6
    assert list(folder.iterdir()) == []


def test_a_backup_with_full_verification_is_read_back_and_its_receipt_records_that(
    openbao: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    site.describe("full", openbao, in_bucket.target(site), verify="Full")
    ended = site.begin_job(site.job("full")).wait()
    assert_backup(in_bucket, ended)
    assert "reading the backup back to verify it" in ended.err
    receipt = json.loads(in_bucket.read(f"{ended.result['key']}.json"))
    assert receipt["verification"]["level"] == ended.result["verification"] == "Full"


def test_quiet_backup_inspect_and_download_write_nothing_to_stderr(kept: Kept, tmp_path: Path) -> None:
    for command in (
        ["backup", "--quiet", "--output", "json"],
        ["inspect", "latest", "--quiet"],
        ["download", "latest", str(tmp_path / "quiet.snap"), "--quiet"],
    ):
        ended = kept.run(*command)
        assert (ended.code, ended.err) == (0, "")
    assert kept.run("backup", "--output", "json").err != ""


def test_backup_on_a_terminal_shows_the_bytes_and_rate_while_streaming(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    with TcpProxy(full_openbao.addresses[0]) as proxy:
        proxy.throttle(4 << 20)
        site.describe("seen", full_openbao, in_bucket.target(site), addresses=[proxy.url])
        master, slave = pty.openpty()
        run = site.begin(
            "backup", *site.source("seen"), variables={"TERM": "xterm", "COLUMNS": "120"}, terminal=slave
        )
        os.close(slave)
        shown = read_terminal(master)
        ended = run.wait()
    assert ended.code == 0, shown
    assert "streaming into s3://" in shown
    assert re.search(r"\d\.\d(/\?)? MiB", shown)
    assert re.search(r"\d\.\d [kM]i?B/s", shown)
    assert ended.out.splitlines()[0].endswith(".snap")


def read_terminal(master: int) -> str:
    """Read a terminal's output until no process has it open, and return it."""
    shown = b""
    with open(master, "rb", buffering=0) as terminal:
        while True:
            try:
                piece = terminal.read(4096)
            except OSError:  # Linux reports the end with EIO
                break
            if not piece:
                break
            shown += piece
    return shown.decode(errors="replace")
