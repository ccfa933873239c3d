"""Whoever follows the manual gets no warning, no refusal and no dead hint."""

import json

import pytest
from tests.harness import build
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.receivers import Hook
from tests.harness.storage.minio import Minio
from tests.servers.manual import disaster
from tests.servers.manual.actions import edit_document, follow, paste_command
from tests.servers.manual.document import store_secrets
from tests.servers.manual.pages import YAML, steps_of
from tests.servers.manual.reader import Reader
from tests.servers.manual.route import PRODUCTION, how_to, is_left_out, steps_in_order
from tests.servers.manual.site import BUCKET, PASSWORD, SECOND_BUCKET, ManualSite
from tests.servers.manual.walk import walk

pytestmark = pytest.mark.servers


@pytest.fixture
def reader(tmp_path, server_binary, authority, witness):
    """A reader in an empty folder, before a new OpenBao and a new MinIO."""
    with (
        RaftCluster(tmp_path / "server", server_binary, authority=authority, without_token=True) as cluster,
        Minio(tmp_path / "minio", build.binary("minio"), authority) as minio,
        Hook() as hook,
        Hook() as pings,
        Reader(ManualSite(tmp_path, cluster, minio, hook, pings), witness) as reader,
    ):
        yield reader


@pytest.mark.timeout(1800)  # some 20 restores and drills, on a machine that may be busy
def test_the_manual_is_quiet(reader, witness):
    """Every step succeeds and prints what its page shows, and the site ends healthy and still protected."""
    site = reader.site
    for key in site.unseal_keys:
        witness.secret("an unseal key", key)

    walk(reader, [step for step in steps_in_order() if not is_left_out(step)])
    report = look_at_the_end(reader)

    assert not reader.faults, "\n".join(reader.faults)
    totals, good = report["totals"], tuple(each["key"] for each in report["backups"] if each["good"])
    assert totals["failed"] == 0
    assert min(totals["verified"], totals["opened"], totals["drilled"]) > 0
    assert [each for each in report["rejected"] if each["key"].startswith(good)] == []

    newest = site.backups()[-1]
    assert newest.endswith(".snap.age")
    assert newest in good
    assert newest in site.backups(SECOND_BUCKET)
    backups_keys = site.administrator.users[store_secrets(site.read_document())[""]]
    assert backups_keys.request("DELETE", f"/{BUCKET}/{newest}").status == 403


@pytest.mark.timeout(900)
def test_production_recovers_and_keeps_every_wanted_backup(reader):
    """The main job. For a while the newest backup is of a dead cluster, and all advice is pasted."""
    site = reader.site
    walk(reader, [step for step in steps_of(PRODUCTION) if not is_left_out(step)])
    second_target = next(step for step in steps_of(how_to("targets")) if step.language == YAML)
    edit_document(reader, site.fill_in(second_target.text), "")
    paste_command(reader, "bao-backup serve")
    disaster.await_scheduled_backup(reader)
    reader.interrupt("serve")
    assert not reader.faults, "\n".join(reader.faults)
    wanted = site.backups()  # fewer than `minKeep`, even with the one to come
    assert (len(wanted), site.backups(SECOND_BUCKET)) == (3, wanted)

    reader.go_to("the disaster")
    disaster.lose_the_server(site)
    advice = disaster.back_up_an_empty_cluster(reader)
    disaster.lose_the_server(site)
    disaster.recover(reader, wanted[-1])
    assert site.password("db") == PASSWORD
    follow(reader, advice)
    paste_command(reader, "bao-backup serve")
    disaster.await_scheduled_backup(reader)
    wanted.append(site.backups()[-1])
    follow(reader, reader.interrupt("serve"))
    for command in ("check", "prune"):
        paste_command(reader, f"bao-backup {command}")

    for bucket in (BUCKET, SECOND_BUCKET):
        assert set(wanted) <= set(site.backups(bucket))
    assert {"pin", "discard"} <= {command.split()[1] for command in reader.followed}
    # A disaster brings warnings, but no command may fail, and the site must end well.
    assert [fault for fault in reader.faults if "failed with" in fault] == []
    reader.faults.clear()
    for command in ("verify --all", "health --config clusters.yaml"):
        paste_command(reader, f"bao-backup {command}")
    assert not reader.faults, "\n".join(reader.faults)


def look_at_the_end(reader):
    """Have the manager make a backup, and look as monitoring and an auditor do. Returns the report."""
    reader.go_to("after the last page")
    reader.run("unset BAO_BACKUP_IDENTITY AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY")
    with reader.site.awaiting_a_copy():
        paste_command(reader, "bao-backup trigger vault --wait")
    paste_command(reader, "bao-backup health")
    for command in ("check", "health", "report"):
        paste_command(reader, f"bao-backup {command} --config clusters.yaml")
    reader.run("bao-backup report --config clusters.yaml --target-name primary --output json > report.json")
    reader.interrupt("serve")
    reader.read_notifications()
    return json.loads((reader.site.folder / "report.json").read_text())
