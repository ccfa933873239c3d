"""A production site with versioned buckets moves to a new bucket, and removes a leaked secret."""

import json
from datetime import UTC, datetime

import pytest
from tests.servers.manual import grants
from tests.servers.manual.actions import edit_document, follow, update_the_safe
from tests.servers.manual.pages import YAML, steps_of
from tests.servers.manual.route import how_to, production_steps
from tests.servers.manual.site import BUCKET, SECOND_BUCKET
from tests.servers.manual.walk import walk

pytestmark = pytest.mark.servers

NEW_BUCKET = "new-bucket"


@pytest.fixture
def site(reader):
    """The production set-up with a secondary target, and without a running service."""
    site = reader.site
    walk(reader, production_steps())
    reader.interrupt("serve")
    site.minio.install_client(site.home / "bin")
    reader.run(f"mc mb store/{NEW_BUCKET}")
    for bucket in (BUCKET, SECOND_BUCKET, NEW_BUCKET):
        reader.run(f"mc version enable store/{bucket}")
    reader.export(BAO_BACKUP_CONFIG=site.document, SSL_CERT_FILE=site.minio.ca_file)
    second_target = next(step for step in steps_of(how_to("targets")) if step.language == YAML)
    edit_document(reader, site.fill_in(second_target.text), "")
    update_the_safe(reader)
    (first,) = site.backups()
    site.examples["backups/default/vault"] = f"{BUCKET}/{first.rpartition('/')[0]}"
    site.examples["new-bucket/default/vault"] = f"{NEW_BUCKET}/{first.rpartition('/')[0]}"
    return site


def commands_under(heading, site):
    """Return the commands of a section, with the site's values."""
    return [site.fill_in(step.text) for step in steps_of(how_to("retention")) if step.heading == heading]


def read_report(reader):
    """Return the parts of the primary target's report that a move must not change."""
    reader.run("bao-backup report --target-name primary --output json > report.json")
    report = json.loads((reader.site.folder / "report.json").read_text())
    return {part: report[part] for part in ("backups", "deleted", "holds", "releases")}


def a_moment_between_backups(reader):
    """Return a time that is later than every backup so far, and earlier than the next one."""
    reader.run("sleep 1")
    now = datetime.now(UTC)
    reader.run("sleep 1")
    return f"{now:%FT%TZ}"


@pytest.mark.timeout(600)
def test_a_move_to_a_new_bucket_keeps_backups_pins_and_the_history(reader, site):
    discarded = reader.back_up()
    reader.back_up()
    reader.run(f"bao-backup discard --good {discarded}")
    reader.run("bao-backup pin latest --until 90d")
    before = read_report(reader)
    assert all(before.values())
    mirror, *checks = commands_under("Move to a new bucket", site)

    reader.run(mirror)
    site.document.write_text(site.document.read_text().replace(f"bucket: {BUCKET}", f"bucket: {NEW_BUCKET}"))
    for role in ("backup", "prune"):
        grants.follow_policy(reader, f"bao-backup policy store --for {role}")
    update_the_safe(reader)

    assert read_report(reader) == before
    for command in checks:
        reader.run(command, "-> make sure that a lifecycle rule removes old versions...")
    assert reader.back_up() in site.backups(NEW_BUCKET)
    assert not reader.faults, "\n".join(reader.faults)


@pytest.mark.timeout(600)
def test_no_version_of_a_backup_with_a_leaked_secret_stays_in_any_target(reader, site):
    """The period has an ordinary backup, a pinned one and a safety backup."""
    site.examples["2026-11-20T09:00:00Z"] = a_moment_between_backups(reader)
    (earlier,) = site.backups()
    site.set_password("leaked", "known-to-all")
    reader.back_up()
    reader.back_up()
    site.write("restore.token", grants.restore_token(reader))
    identity = site.safe / "identity.txt"
    reader.run(f"bao-backup restore latest --yes --token-file restore.token --identity {identity}")
    reader.run("bao-backup copy")
    assert site.backups(SECOND_BUCKET, "pre-restore-")
    site.cluster.call_api("DELETE", "secret/metadata/app/leaked")
    site.examples["2026-11-22T16:00:00Z"] = a_moment_between_backups(reader)
    *commands, erase = commands_under("Remove a leaked secret", site)

    follow(reader, "".join(map(reader.run, commands)))
    reader.faults.clear()  # `discard` refuses the pinned backup
    for command in (*commands[3:], erase, erase.replace(BUCKET, SECOND_BUCKET)):
        reader.run(command)

    assert not reader.faults, "\n".join(reader.faults)
    for bucket in (BUCKET, SECOND_BUCKET):
        listed = reader.run(f"mc ls --recursive --versions store/{bucket}").splitlines()
        snapshots = {line.split()[-1] for line in listed if " PUT " in line and line.endswith(".snap.age")}
        assert snapshots - {earlier} == {site.backups()[-1]}
