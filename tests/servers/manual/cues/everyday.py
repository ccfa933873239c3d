"""Cues for the commands that manage backups.

Each sets up the situation that the command's comment describes.
"""

import shutil
from contextlib import contextmanager

import yaml
from tests.servers.manual.actions import follow
from tests.servers.manual.cues.cue import cue
from tests.servers.manual.document import login_secret
from tests.servers.manual.route import how_to

#: The warning that a backup must print after a mount with most of the secrets was deleted.
SHRUNK = "warning: ... shrunk"


@contextmanager
def in_folder(reader, name):
    """Run the step in a new folder, because its command would write a file that the site already has."""
    folder = reader.site.home / name
    shutil.copytree(reader.site.folder / "secrets/bao-backup-notify", folder / "secrets/bao-backup-notify")
    reader.run(f"cd {folder}")
    yield
    reader.run(f"cd {reader.site.folder}")


@cue("bao-backup convert", "snapshots.yaml")
def a_snapshot_agent(reader):
    """Write the configuration of a snapshot agent that uses the same server and login, and a local folder."""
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
    """Generate the key in another folder, so that the site keeps its first signing key."""
    with in_folder(reader, "second-key"):
        yield


@cue(how_to("everyday"), "bao-backup trigger")
def the_triggered_backup(reader):
    """Wait until the triggered backup has been copied, since the command itself does not wait."""
    with reader.site.awaiting_a_copy():
        yield


def shrink(reader):
    """Delete a mount with many secrets between two backups, so that the second is marked as shrunk."""
    cluster = reader.site.cluster
    cluster.call_api("PUT", "sys/mounts/old", {"type": "kv"})
    for number in range(20):
        cluster.call_api("PUT", f"old/{number}", {"value": "unused"})
    reader.back_up()
    cluster.call_api("DELETE", "sys/mounts/old")
    printed = reader.run("bao-backup backup --config clusters.yaml", SHRUNK)
    assert "bao-backup accept" in printed
    follow(reader, printed.replace("bao-backup accept", ""))  # the page's own step accepts it
    # Both backups may be from the same second, so their keys do not give the order.
    (marked,) = set(reader.site.backups()) & set(printed.splitlines())
    reader.choose(marked)


@cue(how_to("everyday"), "bao-backup accept")
def data_has_shrunk(reader):
    """Get the newest backup marked as shrunk."""
    shrink(reader)
    yield


@cue("When the cluster forks")
def a_backup_is_marked(reader):
    """Use a "shrunk" mark in place of a fork, which needs a second cluster. The commands treat both alike."""
    shrink(reader)
    yield


@cue("bao-backup discard")
def a_safety_backup_is_not_needed(reader):
    """Choose a safety backup, which can be discarded without --good even though it is not damaged."""
    reader.choose(reader.site.backups(kind="pre-restore-")[-1])
    yield


@cue(how_to("everyday"), "bao-backup download")
def no_downloaded_file(reader):
    """Delete the `vault.snap` that an earlier page downloaded."""
    (reader.site.folder / "vault.snap").unlink()
    yield


@cue(how_to("drills"), "restoreTest:")
def secrets_for_scheduled_drills(reader):
    """Write the Secrets for drills: the unseal keys, and the identities that the encryption page adds."""
    site = reader.site
    site.write("secrets/vault-unseal/unseal-keys", "\n".join(site.unseal_keys))
    site.write("secrets/backup-identity/identity.txt", (site.folder / "identities.txt").read_text())
    site.examples[r"restoreTest:\n"] = "restoreTest:\n      identitySecretRef: {name: backup-identity}\n"
    site.cluster.call_api("PUT", "secret/data/canary", {"data": {"sings": "yes"}})
    yield
