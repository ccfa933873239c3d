"""Measures `secrets diff --revoked` on two snapshots of a real OpenBao with many tokens."""

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, program

from bao_backup.flows.storage.read import CONCURRENCY
from bench.comparison import alone, most_memory
from bench.contenders import PROGRAM
from bench.plan import Plan
from bench.report import Section
from bench.usage.figures import ContenderError, measure

SECONDS_LIMIT = 15
PEAK_LIMIT = 100
#: One token in this many is revoked.
SHARE = 20
MEANING = f"""\
`secrets diff --revoked` compares two snapshot files of OpenBao. Each token has a parent and a lease, and one
in {SHARE} was revoked between the snapshots."""


def revoked(folder: Path, plan: Plan, say: Callable[[str], None]) -> Section:
    """Measure one run, and check that it lists exactly the revoked tokens."""
    old, new, keys, output = (folder / name for name in ("old.snap", "new.snap", "keys", "rows.json"))
    say(f"creating {plan.tokens:,} tokens")
    with RaftCluster(folder / "server", program(OPENBAO)) as cluster:
        keys.write_text(cluster.unseal_key)
        accessors = _create_tokens(cluster, plan.tokens)[::SHARE]
        cluster.command("operator", "raft", "snapshot", "save", str(old))
        for accessor in accessors:
            cluster.call_api("PUT", "auth/token/revoke-accessor", {"accessor": accessor})
        cluster.command("operator", "raft", "snapshot", "save", str(new))
    options = ("--revoked", "--unseal-keys", keys, "--output", "json", "--quiet")
    command = ("sh", "-c", 'exec "$@" > "$0"', output, PROGRAM, "secrets", "diff", old, new, *options)
    usage = measure([command], {}, folder / "log")
    if {row["accessor"] for row in json.loads(output.read_bytes())} != set(accessors):
        raise ContenderError("secrets diff did not list exactly the revoked tokens")
    rows = [
        alone(f"{plan.tokens:,} tokens", [usage.wall], SECONDS_LIMIT),
        alone("CPU time", [usage.processor]),
        most_memory("peak memory", [usage], PEAK_LIMIT),
    ]
    return Section("Listing revoked logins", MEANING, rows)


def _create_tokens(cluster: RaftCluster, count: int) -> list[str]:
    """Create children of the root token, and return their accessors."""
    node = cluster.leader()

    def create(number: int) -> str:
        fields = {"policies": ["default"], "ttl": "24h", "display_name": f"app-{number}"}
        return node.call_api("PUT", "auth/token/create", fields, token=cluster.root_token)["auth"]["accessor"]

    with ThreadPoolExecutor(CONCURRENCY) as pool:
        return list(pool.map(create, range(count)))
