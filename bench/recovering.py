"""Measures time and memory of `secrets restore --recursive` into a real OpenBao, against `bao kv put`."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.process import wait_until

from bench.comparison import most_memory, timed
from bench.contenders import PROGRAM
from bench.kv_snapshot import name_of, write_secrets
from bench.opening import Barrier
from bench.plan import Plan, in_turn
from bench.report import Section
from bench.usage.figures import ContenderError, Pair, Usage, measure

#: The limit of the peak memory, in MiB.
PEAK_LIMIT = 150
RATIO_LIMIT = 0.1
ENGINE = "restored"
#: The peer writes only one in this many secrets, and its time is scaled up.
SAMPLE = 100
MEANING = """\
`secrets restore` writes a whole KV engine into OpenBao. The peer is a loop of `bao kv put`, timed on one
secret in {sample}, and scaled up. Rounds: {runs}."""
_LOOP = f'for n in $(seq "$1"); do "$0" kv put "{ENGINE}/key-$n" "password=$n" || exit; done'


def recovering(folder: Path, plan: Plan, say: Callable[[str], None]) -> Section:
    """Restore many secrets into an empty engine."""
    secrets = plan.recovered
    barrier, file, sample = Barrier(folder / "keys"), folder / "secrets.snap", max(1, secrets // SAMPLE)
    write_secrets(barrier, file, secrets)
    with RaftCluster(folder / "server", program(OPENBAO)) as cluster:
        shell = {"BAO_ADDR": cluster.addresses[0], "BAO_CACERT": str(cluster.ca_file)}
        shell |= {"BAO_TOKEN": cluster.root_token, "XDG_STATE_HOME": str(folder), "HOME": str(folder)}

        def restore() -> Usage:
            say(f"restoring {secrets:,} secrets")
            options = ("--recursive", "--into", ENGINE, "--unseal-keys", barrier.keys, "--yes", "--quiet")
            command = (PROGRAM, "secrets", "restore", file, "secret/", *options)
            out = folder / "out"
            with _empty_engine(cluster):
                usage = measure([("sh", "-c", 'exec "$@" > "$0"', out, *command)], shell, folder / "log")
                _check(cluster, secrets, out)
            return usage

        def put_in_a_loop() -> Usage:
            say(f"writing {sample:,} secrets with bao kv put")
            with _empty_engine(cluster):
                usage = measure([("sh", "-c", _LOOP, cluster.binary, str(sample))], shell, folder / "log")
            return replace(usage, wall=usage.wall * secrets / sample)

        pairs = [Pair(*in_turn(number, restore, put_in_a_loop)) for number in range(plan.long_runs)]
    rows = [
        timed(f"{secrets:,} secrets", pairs, RATIO_LIMIT),
        most_memory("peak memory", (pair.ours for pair in pairs), PEAK_LIMIT),
    ]
    return Section("Restoring secrets", MEANING.format(sample=SAMPLE, runs=len(pairs)), rows)


@contextmanager
def _empty_engine(cluster: RaftCluster) -> Iterator[None]:
    mount = f"sys/mounts/{ENGINE}"
    cluster.call_api("PUT", mount, {"type": "kv", "options": {"version": "2"}})
    # A new KV version 2 engine refuses requests until it has upgraded its storage.
    wait_until("the engine", lambda: _serves(cluster), seconds=30)
    yield
    # The server deletes each secret before it responds.
    leader = cluster.leader()
    leader.content(leader.request("DELETE", mount, token=cluster.root_token, timeout=600), mount)


def _serves(cluster: RaftCluster) -> bool:
    return cluster.leader().request("GET", f"{ENGINE}/config", token=cluster.root_token).status == 200


def _check(cluster: RaftCluster, count: int, out: Path) -> None:
    """Raise ContenderError unless the command reported all secrets, and a sample has the right values."""
    if not out.read_text(encoding="utf-8").endswith(f"\n{count:,} restored\n"):
        raise ContenderError(f"secrets restore did not write {count:,} secrets")
    for number in (0, count // 2, count - 1):
        data = cluster.call_api("GET", f"{ENGINE}/data/{name_of(number)}")["data"]["data"]
        if int(data["password"]) != number:
            raise ContenderError(f"{name_of(number)} has another value than in the backup")
