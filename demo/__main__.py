"""Back up a real local OpenBao, lose some secrets and then the whole server, and restore both."""

import argparse
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

from tests.harness import build
from tests.harness.errors import HarnessError
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import allow_snapshots, create_token
from tests.harness.openbao.node import NOT_INITIALISED
from tests.harness.openbao.server_program import OPENBAO, ServerProgram, program

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.core.documents.status import BackupStatus
from demo.manager import KEPT, Manager
from demo.terminal import Terminal

OFTEN = "@every 5s"
BILLING = {"billing/db": {"password": "correct-horse"}, "billing/smtp": {"password": "battery-staple"}}
#: The secrets after step 2, which adds one.
ALL_SECRETS = BILLING | {"shop/db": {"password": "brand-new"}}
ALERT = "BackupFailing"
NEXT_PAGE = "docs/start/first-backup.md"


def main() -> None:
    """Run the demonstration in a temporary folder."""
    parser = argparse.ArgumentParser(prog="demo", description=__doc__)
    parser.add_argument("--keep", action="store_true", help="keep the folder with the backups")
    parser.add_argument("--pause", action="store_true", help="wait for Enter while the status page is served")
    options = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="bao-backup-demo-"))
    try:
        terminal = Terminal(folder)
        if openbao := download_openbao(terminal):
            run_on_openbao(terminal, openbao, pause=options.pause)
        else:
            run_offline(terminal, pause=options.pause)
    except KeyboardInterrupt:
        raise SystemExit(130) from None
    finally:
        if not options.keep:
            shutil.rmtree(folder)
    if options.keep:
        terminal.say(f"\nThe backups and the configuration stay in {folder}")
    else:
        terminal.say("\nThe demo has removed its files (.venv/bin/python -m demo --keep keeps them).")
    terminal.say(f"Next, make a backup yourself: {NEXT_PAGE}", "bold cyan")


def download_openbao(terminal: Terminal) -> ServerProgram | None:
    """Return OpenBao, downloading it unless it is cached. Return None if the download fails."""
    if not build.ready(build.OPENBAO):
        terminal.say("Downloading OpenBao (75 MB, once; its hash is pinned).")
    try:
        return program(OPENBAO)
    except HarnessError as error:
        terminal.say(str(error), "red")
        return None


def run_on_openbao(terminal: Terminal, openbao: ServerProgram, *, pause: bool) -> None:
    """Run all four steps."""
    folder = terminal.folder
    terminal.say(f"Starting OpenBao {openbao.version} with TLS and Raft storage, in {folder}")
    terminal.install("bao", openbao.binary)
    with RaftCluster(folder / "server", openbao) as cluster:
        for name, data in BILLING.items():
            cluster.write_secret(name, data)
        (folder / "keys.txt").write_text(cluster.unseal_key)
        (folder / ".vault-token").write_text(cluster.root_token)  # as `bao login` would
        shutil.copyfile(cluster.ca_file, folder / "ca.crt")
        terminal.export(BAO_ADDR=cluster.addresses[0], BAO_CACERT="ca.crt")
        connection = {"addresses": cluster.addresses, "caFile": str(folder / "ca.crt")}
        token = create_token(cluster, [allow_snapshots(cluster)], period="720h")
        manager = Manager(terminal, connection, token)
        with scheduled_backups(terminal, manager, pause=pause):
            restore_folder(terminal, manager, cluster)
            lose_server(terminal, manager, cluster)
        restore_server(terminal, cluster)


def run_offline(terminal: Terminal, *, pause: bool) -> None:
    """Run the first step and a rollback against the development server."""
    terminal.say("OpenBao cannot be downloaded here, so the development server stands in.")
    terminal.say("Three steps are left out: restoring a folder, losing the server, and restore --init.")
    cluster = DevelopmentCluster(padding=256 << 10)
    for name, data in BILLING.items():
        cluster.write(name, data)
    with DevelopmentServer(cluster) as server:
        manager = Manager(terminal, {"addresses": [server.address]}, cluster.root_token)
        with scheduled_backups(terminal, manager, pause=pause):
            roll_back(terminal, cluster)


@contextmanager
def scheduled_backups(terminal: Terminal, manager: Manager, *, pause: bool) -> Iterator[None]:
    """Start the manager, and wait until retention has deleted a backup. Stop it when the block exits."""
    terminal.step("Scheduled backups, and retention")
    terminal.say(f'clusters.yaml says: back up "{OFTEN}" into a folder, and keep the newest {KEPT}.')
    manager.schedule(OFTEN)
    with manager.running():
        terminal.say(f"Its status page: {manager.page} (.venv/bin/python -m demo --pause waits for you)")
        manager.watch_until("retention is due", lambda status: status.successful_backups > KEPT)
        made = switch_to_daily(terminal, manager).successful_backups
        terminal.run("bao-backup list")
        stored = len(list(manager.target.rglob("*.snap")))
        terminal.check(f"{made} backups were made, and {KEPT} are kept.", found=stored, expected=KEPT)
        if pause:
            input(f"Open {manager.page}, then press Enter. ")
        yield


def switch_to_daily(terminal: Terminal, manager: Manager) -> BackupStatus:
    """Schedule the next backup half a day ahead, so that retention keeps those that the next step needs."""
    daily = f"0 {(datetime.now(UTC).hour + 12) % 24} * * *"
    terminal.say(f'We change the schedule to once a day, "{daily}". That needs no restart.')
    manager.schedule(daily)

    def is_idle(status: BackupStatus) -> bool:
        is_running = status.attempt is not None and status.attempt.under_way
        return status.schedule.expression == daily and not is_running

    return manager.watch_until("the new schedule applies", is_idle)


def restore_folder(terminal: Terminal, manager: Manager, cluster: RaftCluster) -> None:
    """Delete a folder, and restore it without losing a newer secret. Then back up all secrets."""
    terminal.step("A folder of secrets is deleted, and comes back alone")
    for name in BILLING:
        terminal.run(f"bao kv delete secret/{name}")
    terminal.say("Meanwhile, another team adds a secret. Rolling the whole server back would lose it.")
    terminal.run("bao kv put secret/shop/db password=brand-new")
    terminal.run("bao-backup secrets restore latest secret/billing/ --recursive --unseal-keys keys.txt --yes")
    check_secrets(terminal, cluster, "The folder is back, and the newer secret is still there.")
    terminal.run("bao-backup trigger --wait")
    # A busy machine may have missed a slot in step 1. This backup resolves that alert.
    manager.watch_until("backups are healthy", lambda _: ALERT not in manager.alerts)


def lose_server(terminal: Terminal, manager: Manager, cluster: RaftCluster) -> None:
    """Destroy the server, and wait for the alert."""
    terminal.step("The server is lost, and one alert arrives")
    terminal.say("We kill the server, delete its data, and ask for the next backup right away.")
    [node] = cluster.nodes
    cluster.kill(node)
    shutil.rmtree(node.folder / "data")
    terminal.run("bao-backup trigger")
    manager.watch_until("an alert arrives", lambda _: ALERT in manager.alerts)
    terminal.check("The webhook has one open alert.", found=manager.alerts, expected={ALERT})


def restore_server(terminal: Terminal, cluster: RaftCluster) -> None:
    """Restore the newest backup into an empty server."""
    terminal.step("restore --init brings it back on an empty server")
    [node] = cluster.nodes
    (node.folder / "data").mkdir()
    node.start()
    terminal.say("We have stopped serve for the recovery, and started a new server at the old address.")
    terminal.check("The new server is not initialised.", found=node.health(), expected=NOT_INITIALISED)
    terminal.run("bao-backup restore latest --init --unseal-keys keys.txt --yes")
    terminal.run("bao kv get -field=password secret/billing/db")
    check_secrets(terminal, cluster, "Every secret is back, and the old token reads them.")


def check_secrets(terminal: Terminal, cluster: RaftCluster, claim: str) -> None:
    """Check that the server has the expected value of each secret."""
    found = {name: cluster.read_secret(name) for name in ALL_SECRETS}
    terminal.check(claim, found=found, expected=ALL_SECRETS)


def roll_back(terminal: Terminal, cluster: DevelopmentCluster) -> None:
    """Overwrite a secret, and restore the whole server."""
    terminal.step("A secret is overwritten, and the server is rolled back")
    cluster.write("billing/db", {"password": "oops"})
    terminal.say(f"By mistake, billing/db is now {cluster.secrets['billing/db'].data}.")
    terminal.run("bao-backup restore latest --yes")
    found = {name: cluster.secrets[name].data for name in BILLING}
    terminal.check(f"billing/db is {BILLING['billing/db']} again.", found=found, expected=BILLING)


if __name__ == "__main__":
    main()
