"""Events at the production site after its set-up: scheduled backups, lost servers, and a recovery."""

import shutil
import time

import yaml
from tests.harness.openbao.node import NOT_INITIALISED
from tests.harness.process import wait_until
from tests.servers.manual import grants
from tests.servers.manual.actions import paste_command
from tests.servers.manual.document import with_fragment

#: In seconds: the time that the manager gets to read a new schedule before its slot, and the time after which
#: a missed slot is replaced with a new one.
_NOTICE, _TIMEOUT = 4, 60


def await_scheduled_backup(reader):
    """Schedule a slot a few seconds from now, and wait until its backup is in both targets.

    The slots stay hours apart, so that no backup becomes overdue on a busy machine.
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
    """Kill the servers, and wipe their data folders."""
    site.cluster.rest()
    for node in site.cluster.nodes:
        shutil.rmtree(node.folder / "data")
        (node.folder / "data").mkdir()


def start_empty_servers(site):
    """Start the wiped servers with their old configuration, and wait until they report "not initialised"."""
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
    """Delete the host's configuration, state and token, and open a new shell in the safe, which survives."""
    site = reader.site
    reader.open_new_shell(site.safe)
    for folder in (site.folder, site.home / "state"):
        shutil.rmtree(folder)
    (site.home / ".vault-token").unlink(missing_ok=True)


def back_up_an_empty_cluster(reader):
    """Initialise a new, empty cluster and back it up into production's targets. Return the output."""
    site = reader.site
    former_token = site.cluster.root_token
    site.cluster.start()
    site.write("secrets/new-token/token", site.cluster.root_token)
    site.cluster.root_token = former_token
    login = {"auth": {"method": "token", "secretRef": {"name": "new-token"}}}
    document = site.write("rebuilt.yaml", yaml.safe_dump(with_fragment(site.read_document(), login)))
    return reader.run(f"bao-backup backup --config {document}")


def recover(reader, key):
    """Restore this backup into empty servers, using the identity from the safe."""
    start_empty_servers(reader.site)
    keys = '--unseal-keys - --identity "$HOME/safe/identity.txt"'
    paste_command(reader, f"bao-backup restore --key {key} --init --yes {keys}")
