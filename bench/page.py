"""How fast `serve` answers for the status page of many clusters."""

from __future__ import annotations

import json
import statistics
import subprocess
import sys
import time
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

from demo.fleet import cluster
from msgspec.structs import replace
from tests.harness import client
from tests.harness.ports import free_ports
from tests.harness.process import wait_until

from bao_backup.adapters.local.clusters import Clusters
from bao_backup.adapters.local.database import DATABASE, Access, Database
from bench.report import Row, Section, seconds
from bench.usage.figures import ContenderError

#: In milliseconds.
TARGET = 300
REQUESTS = 15
MEANING = "`serve` has {count:,} clusters, each with 30 slots. The first request computes all findings."


def status_page(folder: Path, count: int) -> Section:
    """Measure the fleet, a filter and one cluster."""
    _prepare(folder, count)
    (port,) = free_ports(1)
    url, log = f"http://127.0.0.1:{port}/", folder / "log"
    command = [sys.executable, "-m", "bao_backup", "serve", "--config", "config", "--state", "state"]
    with log.open("wb") as output:
        manager = subprocess.Popen([*command, "--listen", f"127.0.0.1:{port}"], cwd=folder, stderr=output)
    try:
        wait_until("the manager", lambda: "managing" in log.read_text(), seconds=600, log=log)
        wait_until("every status", lambda: _at_rest(folder), seconds=600, every=1, log=log)
        first = _time(url, f"All <b>{count}</b>")
        rows = [Row("first request", seconds(first), "", first, unit=" s")]
        for what, query, expected in (
            ("all clusters", "", f"{count // 10} of {count} clusters are critical"),
            ("filtered by name", "?q=vault-77", ">default/vault-77</a>"),
            ("one cluster", "cluster?namespace=default&name=vault-77", "28 done"),
        ):
            took = [_time(url + query, expected) for _ in range(REQUESTS)]
            rows.append(Row(what, seconds(*took), "", statistics.median(took) * 1000, TARGET, " ms"))
    finally:
        manager.terminate()
        manager.wait()
    return Section("The status page", MEANING.format(count=count), rows)


def _prepare(folder: Path, count: int) -> None:
    """Write documents and state. The next slot is half a day away, so no run starts."""
    for each in ("config", "state", "store"):
        (folder / each).mkdir(parents=True, mode=0o700)
    schedule = f"0 {(datetime.now(UTC).hour + 12) % 24} * * *"
    backup = {
        "schedule": schedule,
        "tokenSecretRef": {"name": "token"},
        "target": {"provider": "file", "path": str(folder / "store")},
    }
    spec = {"connection": {"addresses": ["http://127.0.0.1:1"]}, "backup": backup}
    statuses = [
        replace(
            cluster("default/vault", schedule, failures).status, last_attempt_scheduled_time=datetime.now(UTC)
        )
        for failures in (0, 3)
    ]
    names = [f"vault-{number}" for number in range(count)]
    head = {"apiVersion": "openbao.org/v1alpha1", "kind": "OpenBaoCluster"}
    for start in range(0, count, 100):
        documents = (head | {"metadata": {"name": name}, "spec": spec} for name in names[start : start + 100])
        (folder / "config" / f"{start}.yaml").write_text("\n---\n".join(map(json.dumps, documents)))
    with closing(Database(folder / "state" / DATABASE)) as database:
        clusters = Clusters(database)
        for number, name in enumerate(names):
            uid = f"default/{name}"
            clusters.put_document(uid, "default", name, "{}")
            clusters.save(uid, clusters.get(uid).version, statuses[number % 10 == 0], None)


def _at_rest(folder: Path) -> bool:
    with closing(Database(folder / "state" / DATABASE, Access.READ)) as database:
        return all(row.status.observed_generation == row.generation for row in Clusters(database).present())


def _time(url: str, expected: str) -> float:
    begun = time.perf_counter()
    answer = client.request("GET", url, timeout=120)
    took = time.perf_counter() - begun
    if answer.status != 200 or expected.encode() not in answer.body:
        raise ContenderError(f"{url} answers {answer.status}, without {expected!r}")
    return took
