"""Cues for the commands that manage backups: each gets the situation that its comment describes."""

import shutil
from contextlib import contextmanager

import yaml
from tests.servers.manual.actions import follow
from tests.servers.manual.cues.cue import cue
from tests.servers.manual.document import login_secret
from tests.servers.manual.route import how_to

#: What a backup must say after most of a mount was deleted.
SHRUNK = "warning: ... shrunk"


@contextmanager
def in_folder(reader, name):
    """For a command that would write a file that the site has already."""
    folder = reader.site.home / name
    shutil.copytree(reader.site.folder / "secrets/bao-backup-notify", folder / "secrets/bao-backup-notify")
    reader.run(f"cd {folder}")
    yield
    reader.run(f"cd {reader.site.folder}")


@cue("bao-backup convert", "snapshots.yaml")
def a_snapshot_agent(reader):
    """It used the same server and login, and a folder."""
    site = reader.site
    login = site.folder / "secrets" / login_secret(site.read_document())
    approle = {"role": (login / "role_id").read_text(), "secret": (login / "secret_id").read_text()}
    server = {"nodes": {"urls": site.cluster.addresses}, "auth": {"approle": approle}}
    (site.home / "snapshots").mkdir()
    snapshots = {"frequency": "24h", "retain": 7, "storages": {"local": {"path": f"{site.home}/snapshots"}}}
    site.write("snapshots.yaml", yaml.safe_dump({"vault": server, "snapshots": snapshots}))
    with in_folder(reader, "converted"):
        yield


@cue(how_to("everyday"), "bao-backup key generate")
def a_second_signing_key(reader):
    """The site keeps its first one."""
    with in_folder(reader, "second-key"):
        yield


@cue(how_to("everyday"), "bao-backup trigger")
def the_triggered_backup(reader):
    """The command does not wait, so the reader does: until the backup has its copy."""
    with reader.site.awaiting_a_copy():
        yield


def shrink(reader):
    """Delete a mount with many secrets on purpose, between two backups."""
    cluster = reader.site.cluster
    cluster.call_api("PUT", "sys/mounts/old", {"type": "kv"})
    for number in range(20):
        cluster.call_api("PUT", f"old/{number}", {"value": "unused"})
    reader.back_up()
    cluster.call_api("DELETE", "sys/mounts/old")
    printed = reader.run("bao-backup backup --config clusters.yaml", SHRUNK)
    assert "bao-backup accept" in printed
    follow(reader, printed.replace("bao-backup accept", ""))  # the page's command does that
    reader.choose(reader.site.backups()[-1])


@cue(how_to("everyday"), "bao-backup accept")
def data_has_shrunk(reader):
    """The newest backup is marked."""
    shrink(reader)
    yield


@cue("When the cluster forks")
def a_backup_is_marked(reader):
    """A fork needs a second cluster. These commands treat the mark of a loss in the same way."""
    shrink(reader)
    yield


@cue("bao-backup discard")
def a_safety_backup_is_not_needed(reader):
    """It is the one kind that can be discarded without an alarm before."""
    reader.choose(reader.site.backups(kind="pre-restore-")[-1])
    yield


@cue(how_to("everyday"), "bao-backup download")
def no_downloaded_file(reader):
    """An earlier page has left one of this name."""
    (reader.site.folder / "vault.snap").unlink()
    yield


@cue(how_to("drills"), "restoreTest:")
def secrets_for_scheduled_drills(reader):
    """The unseal keys, and the identities, which the page on encryption adds to drills."""
    site = reader.site
    site.write("secrets/vault-unseal/unseal-keys", "\n".join(site.unseal_keys))
    site.write("secrets/backup-identity/identity.txt", (site.folder / "identities.txt").read_text())
    site.examples[r"restoreTest:\n"] = "restoreTest:\n      identitySecretRef: {name: backup-identity}\n"
    site.cluster.call_api("PUT", "secret/data/canary", {"data": {"sings": "yes"}})
    yield
