"""`secrets restore --recursive` into a real OpenBao: time beside a loop of `bao kv put`, and memory."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.process import wait_until

from bench.comparison import most_memory
from bench.contenders import PROGRAM
from bench.many_secrets import PEAK_LIMIT, name_of, write_secrets
from bench.opening import Barrier
from bench.report import Row, Section, seconds
from bench.usage.figures import ContenderError, measure

RATIO_LIMIT = 0.1
#: The peer writes one secret for so many of ours.
SAMPLE = 100
MEANING = f"""\
`secrets restore` writes a whole KV engine into OpenBao. The peer is a loop of `bao kv put`, timed on one
secret in {SAMPLE}."""
_LOOP = 'for n in $(seq "$1"); do "$0" kv put "loop/key-$n" "password=$n" || exit; done'


def recovering(folder: Path, secrets: int, say: Callable[[str], None]) -> Section:
    """Restore so many secrets into an empty engine."""
    barrier, file, sample = Barrier(folder / "keys"), folder / "secrets.snap", max(1, secrets // SAMPLE)
    write_secrets(barrier, file, 2 * secrets)
    with RaftCluster(folder / "server", program(OPENBAO)) as cluster:
        for engine in ("timed", "loop"):
            cluster.ask("PUT", f"sys/mounts/{engine}", {"type": "kv", "options": {"version": "2"}})
        shell = {"BAO_ADDR": cluster.addresses[0], "BAO_CACERT": str(cluster.ca_file)}
        shell |= {"BAO_TOKEN": cluster.root_token, "XDG_STATE_HOME": str(folder), "HOME": str(folder)}
        # A new engine of version 2 refuses requests until it has upgraded its storage.
        wait_until(
            "the engines", lambda: all(_serves(cluster, each) for each in ("timed", "loop")), seconds=30
        )
        os.sync()
        say(f"restoring {secrets:,} secrets")
        options = ("--recursive", "--into", "timed", "--unseal-keys", barrier.keys, "--yes", "--quiet")
        command = (PROGRAM, "secrets", "restore", file, "secret/", *options)
        ours = measure([("sh", "-c", 'exec "$@" > "$0"', folder / "out", *command)], shell, folder / "log")
        _check(cluster, "timed", secrets, folder / "out")
        say(f"writing {sample:,} secrets with bao kv put")
        os.sync()
        loop = measure([("sh", "-c", _LOOP, cluster.binary, str(sample))], shell, folder / "log")
    peer = loop.wall * secrets / sample
    rows = [
        Row(f"{secrets:,} secrets", seconds(ours.wall), seconds(peer), ours.wall / peer, RATIO_LIMIT),
        most_memory("peak memory", [ours], PEAK_LIMIT),
    ]
    return Section("Restoring secrets", MEANING, rows)


def _serves(cluster: RaftCluster, engine: str) -> bool:
    return cluster.leader().request("GET", f"{engine}/config", token=cluster.root_token).status == 200


def _check(cluster: RaftCluster, engine: str, count: int, out: Path) -> None:
    """Raise ContenderError unless the command wrote all secrets, and the server has those of a sample."""
    if not out.read_text(encoding="utf-8").endswith(f"\n{count:,} restored\n"):
        raise ContenderError(f"secrets restore did not write {count:,} secrets")
    for number in (0, count // 2, count - 1):
        data = cluster.ask("GET", f"{engine}/data/{name_of(number)}")["data"]["data"]
        if int(data["password"]) != number:
            raise ContenderError(f"{name_of(number)} has another value than in the backup")
