"""A reader who follows the manual meets no unexpected warning, no failing command and no broken hint."""

import json

import pytest
from tests.servers.manual import disaster
from tests.servers.manual.actions import edit_document, follow, paste_command, update_the_safe
from tests.servers.manual.document import store_secrets
from tests.servers.manual.pages import YAML, steps_of
from tests.servers.manual.route import how_to, is_left_out, production_steps, steps_in_order
from tests.servers.manual.site import BUCKET, PASSWORD, SECOND_BUCKET
from tests.servers.manual.walk import walk

pytestmark = pytest.mark.servers


@pytest.mark.timeout(1800)  # some 20 restores and drills, on a machine that may be busy
def test_the_manuals_steps_succeed_without_unexpected_warnings_or_notifications(reader, leak_checker):
    """Each pasted step prints what its page shows, and the site is healthy at the end.

    The newest backup is then good, encrypted and in both targets, and the keys for backups cannot delete it.
    """
    site = reader.site
    for key in site.unseal_keys:
        leak_checker.secret("an unseal key", key)

    walk(reader, [step for step in steps_in_order() if not is_left_out(step)])
    report = look_at_the_end(reader)

    assert not reader.faults, "\n".join(reader.faults)
    assert 0 < len(reader.announced) <= len(report["restores"])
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
def test_a_site_set_up_by_the_manual_restores_a_lost_cluster_and_keeps_good_backups(reader):
    """A site that follows the production page recovers from a lost cluster, which is the product's main job.

    After the loss, somebody backs up an empty replacement cluster, so for a while the newest backup is of the
    wrong cluster. The reader restores the last real backup and pastes the suggested commands, including
    `discard`.
    """
    site = reader.site
    walk(reader, production_steps())
    reader.interrupt("serve")
    reader.export(BAO_BACKUP_CONFIG=site.document, SSL_CERT_FILE=site.minio.ca_file)
    reader.back_up()
    second_target = next(step for step in steps_of(how_to("targets")) if step.language == YAML)
    edit_document(reader, site.fill_in(second_target.text), "")
    update_the_safe(reader)
    paste_command(reader, "bao-backup serve")
    disaster.await_scheduled_backup(reader)
    reader.interrupt("serve")
    assert not reader.faults, "\n".join(reader.faults)
    wanted = site.backups()  # fewer than `minKeep`, even with the next backup
    assert (len(wanted), site.backups(SECOND_BUCKET)) == (3, wanted)

    reader.go_to("the disaster")
    disaster.lose_the_servers(site)
    advice = disaster.back_up_an_empty_cluster(reader)
    disaster.lose_the_servers(site)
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
    assert "discard" in {command.split()[1] for command in reader.followed}
    # Warnings are expected during a disaster, but no command may fail, and the site must be healthy
    # afterwards.
    assert [fault for fault in reader.faults if "failed with" in fault] == []
    reader.faults.clear()
    for command in ("verify --all", "health --config clusters.yaml"):
        paste_command(reader, f"bao-backup {command}")
    assert not reader.faults, "\n".join(reader.faults)


def look_at_the_end(reader):
    """Trigger a backup, run the checks of monitoring and of an auditor, and return the report."""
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
