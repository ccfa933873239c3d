"""What befalls the production site after its page: scheduled backups, a lost server, and a recovery."""

import shutil
import time

import yaml
from tests.harness.openbao.node import NOT_INITIALISED
from tests.harness.process import wait_until
from tests.servers.manual import grants
from tests.servers.manual.actions import paste_command
from tests.servers.manual.document import with_fragment

#: Seconds for the manager to read a new schedule before its slot, and until a missed slot is replaced.
_NOTICE, _TIMEOUT = 4, 60


def await_scheduled_backup(reader):
    """Move the schedule's next slot close, and wait until the manager has filled it in both targets.

    The slots stay hours apart, so a busy machine makes no backup overdue.
    """
    site = reader.site
    before, slot = site.backups(), 0
    log = site.home / "serve.log"

    def is_filled():
        nonlocal slot
        if (newest := site.backups()[-1]) not in before:
            return "CopyCompleted" in log.read_text().partition(f"BackupCompleted: {newest}")[2]
        if time.time() > slot + _TIMEOUT:
            slot = int(time.time()) + _NOTICE
            interval = min(range(7200, 86400), key=lambda seconds: -slot % seconds)  # counts from the epoch
            grants.install(reader, with_fragment(site.read_document(), {"schedule": f"@every {interval}s"}))
        return False

    wait_until("a scheduled backup and its copy", is_filled, seconds=3 * _TIMEOUT, every=0.2, log=log)


def lose_the_servers(site):
    """Kill them, and empty their disks."""
    site.cluster.rest()
    for node in site.cluster.nodes:
        shutil.rmtree(node.folder / "data")
        (node.folder / "data").mkdir()


def start_empty_servers(site):
    """They have the old configuration."""
    nodes = site.cluster.nodes
    for node in nodes:
        node.start()
    wait_until(
        "empty servers",
        lambda: all(node.health() == NOT_INITIALISED for node in nodes),
        seconds=30,
        log=nodes[0].process.log,
    )


def lose_the_host(reader):
    """Only the safe is left, and the reader has a new shell in it."""
    site = reader.site
    reader.open_new_shell(site.safe)
    for folder in (site.folder, site.home / "state"):
        shutil.rmtree(folder)
    (site.home / ".vault-token").unlink(missing_ok=True)


def back_up_an_empty_cluster(reader):
    """Somebody initialises a new cluster, and backs it up into production's targets. Returns the output."""
    site = reader.site
    former_token = site.cluster.root_token
    site.cluster.start()
    site.write("secrets/new-token/token", site.cluster.root_token)
    site.cluster.root_token = former_token
    login = {"auth": {"method": "token", "secretRef": {"name": "new-token"}}}
    document = site.write("rebuilt.yaml", yaml.safe_dump(with_fragment(site.read_document(), login)))
    return reader.run(f"bao-backup backup --config {document}")


def recover(reader, key):
    """Restore this backup into an empty server, with the contents of the safe."""
    start_empty_servers(reader.site)
    keys = '--unseal-keys - --identity "$HOME/safe/identity.txt"'
    paste_command(reader, f"bao-backup restore --key {key} --init --yes {keys}")
