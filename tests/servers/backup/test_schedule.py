"""Scheduled backups of a real three-node cluster to a bucket and a folder, and their restore."""

import json
import signal
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
from tests.harness import client
from tests.harness.certificates import Authority
from tests.harness.errors import RequestError
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.ports import free_ports
from tests.harness.process import children_of, wait_until
from tests.servers.places import Place
from tests.servers.program import Running, Site

pytestmark = pytest.mark.servers

EVERY = "@every 3s"


class Manager:
    """A running `bao-backup serve`, with access to its status, log and metrics."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._state = str(site.folder / "state")
        self._port = free_ports(1)[0]
        options = ["--config", str(site.documents), "--secrets", str(site.secrets), "--state", self._state]
        self.running: Running = site.begin(
            "serve", *options, "--listen", f"127.0.0.1:{self._port}", "--log-format", "json"
        )

    def status(self) -> Mapping[str, Any]:
        """Return each cluster's backup status from `status --output json`, by cluster name."""
        ended = self._site.begin("status", "--state", self._state, "--output", "json").wait()
        if ended.code != 0:
            raise RequestError(f"status exited with {ended.code}: {ended.err}")
        return {each["name"]: each["status"]["backup"] for each in ended.json["clusters"]}

    def has_failed(self, reason: str) -> bool:
        """Return whether the log shows a run that failed for this reason.

        The status cannot be used: after a slow run, it shows missed slots instead.
        """
        lines = map(json.loads, self.running.stderr.split("\n")[:-1])
        failures = (line["message"] for line in lines if line.get("reason") == "BackupFailed")
        return any(message.startswith(f"{reason}: ") for message in failures)

    def metrics(self) -> str:
        """Return the Prometheus metrics."""
        text = client.request("GET", f"http://127.0.0.1:{self._port}/metrics").body.decode()
        self._site.leak_checker.saw("the metrics", text)
        return text

    def watch_runs(self) -> int:
        """Give the command lines of the active runs to the leak checker, and return the number of runs."""
        found = 0
        for child in children_of(self.running.pid):
            try:
                line = Path(f"/proc/{child}/cmdline").read_bytes()
            except OSError:  # the child has just exited
                continue
            found += b"backup" in line
            self._site.leak_checker.saw("command line of a run", line)
        return found


def proven(place: Place) -> list[str]:
    """Return the keys of the target's snapshots that have a receipt, oldest first."""
    keys = set(place.visible())
    return sorted(key for key in keys if key.endswith(".snap") and f"{key}.json" in keys)


@pytest.mark.smoke
def test_serve_backs_up_on_schedule_and_the_latest_backups_restore_a_secret(
    full_cluster: RaftCluster, authority: Authority, site: Site, places: dict[str, Place], tmp_path: Path
) -> None:
    """Retention keeps two backups in each target.

    The latest backup of each is downloaded, and restored into a fresh cluster by the server's own CLI.
    """
    full_cluster.write_secret("precious", {"value": "worth keeping"})
    auth = site.token(full_cluster)
    for name, place in places.items():
        target = place.target(site)
        kept = {"maxCount": 2}
        site.describe(name, full_cluster, target, auth=auth, schedule=EVERY, retention=kept)
    manager = Manager(site)
    seen: set[str] = set()
    runs = 0

    def third_is_there() -> bool:
        nonlocal runs
        runs += manager.watch_runs()
        seen.update(key for place in places.values() for key in proven(place))
        return all(sum(f"/{name}/" in key for key in seen) >= 3 for name in places)

    wait_until("three backups of each", third_is_there, seconds=60)
    manager.running.signal(signal.SIGTERM)
    ended = manager.running.wait(30)
    assert ended.code == 0, ended.err
    assert runs > 0
    lines = [json.loads(line) for line in ended.err.splitlines()]
    assert "BackupCompleted" in {line.get("reason") for line in lines}
    for name, place in places.items():
        assert len(proven(place)) == 2
        assert list(place.leftovers()) == []
        last = manager.status()[name]["lastSuccessfulBackup"]
        assert last["key"] in seen | {*proven(place)}
        listed = site.run("list", name, "--output", "json").json["backups"]
        assert [each["key"] for each in listed] == proven(place)[::-1]

    folder = tmp_path / "fetched"
    folder.mkdir()
    for name in places:
        done = site.run("download", name, "latest", str(folder / f"{name}.snap"))
        assert done.code == 0, done.err
    with RaftCluster(tmp_path / "fresh", full_cluster.binary, authority=authority) as fresh:
        for name in places:
            fresh.restore(folder / f"{name}.snap", full_cluster)
            assert fresh.read_secret("precious") == {"value": "worth keeping"}
            # Overwrite the secret, so that the second restore has to restore it again.
            fresh.write_secret("precious", {"value": "spoiled"})


def test_serve_waits_while_there_is_no_leader_and_backs_up_again_afterwards(
    openbao_cluster: RaftCluster, site: Site, places: dict[str, Place]
) -> None:
    """All nodes are killed, and the status shows that the manager waits for a leader.

    After the recovery, status and metrics show no consecutive failures.
    """
    auth = site.token(openbao_cluster)
    name, place = "to-folder", places["to-folder"]
    # The interval is long enough for a busy machine to finish a run between two slots.
    when = {"schedule": "@every 10s", "activeDeadlineSeconds": 40}
    site.describe(name, openbao_cluster, place.target(site), auth=auth, **when)
    manager = Manager(site)
    wait_until("a first backup", lambda: bool(proven(place)), seconds=30)
    for node in openbao_cluster.nodes:
        openbao_cluster.kill(node)
    # A run in progress may still fail. After that, the manager's preflight check waits for a leader.
    wait_until(
        "it waits for a leader",
        lambda: (manager.status()[name].get("waiting") or {}).get("reason"),
        equals="NoLeader",
        seconds=60,
        every=1,
    )
    before = proven(place)
    openbao_cluster.heal()
    wait_until("another backup", lambda: len(proven(place)) > len(before), seconds=30)
    wait_until(
        "it says so", lambda: manager.status()[name].get("consecutiveFailures", 0), equals=0, seconds=30
    )
    no_failure = f'openbao_backup_consecutive_failures{{name="{name}",namespace="default"}} 0.0'
    wait_until("the metrics say so", lambda: no_failure in manager.metrics(), seconds=30)
    manager.running.signal(signal.SIGTERM)
    assert manager.running.wait(30).code == 0
