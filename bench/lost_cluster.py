"""Measures `restore --init` into three empty nodes, against the same steps done manually."""

import shutil
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from tests.harness.errors import HarnessError
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.node import SEALED, RaftNode
from tests.harness.openbao.server_program import program
from tests.harness.process import wait_until

from bench.backup.filled import KEPT, filled, product_of
from bench.comparison import alone, timed
from bench.contenders import ours, ours_on, own_command
from bench.plan import Load, Plan
from bench.report import Row, Section, size_in_words
from bench.stage import KEY, Stage, staged
from bench.usage.figures import Pair, Usage

MAX_SECONDS = 60
#: The servers' default `performance_multiplier`. It sets the length of elections, which take most of the
#: time.
RAFT_MULTIPLIER = 5
NODES = 3
#: The timeout of each step, in seconds.
TIMEOUT = 300
MEANING = """\
Three empty nodes run with TLS, `retry_join`, a Shamir seal and Raft's default timeouts. `restore --init`
verifies a backup in S3, restores it and unseals all nodes. The peer takes the same steps by plain API calls
and `operator raft snapshot restore`, from a local file that it does not verify. The time ends when the last
step is done, and each node has caught up with the leader and returns an old secret. Rounds: {runs}."""


@dataclass(frozen=True)
class LostCluster:
    """The unseal key and root token of a lost cluster, whose backup is in the stage's bucket."""

    unseal_key: str
    root_token: str
    #: A copy of the backup, for the peer.
    snapshot: Path


def lost_cluster(stage: Stage, plan: Plan) -> Section:
    """Measure the recovery of a lost cluster of each product."""
    rows: list[Row] = []
    for load in plan.lost_clusters:
        with staged(stage.folder / "load", stage.say) as own:
            pairs = _rounds(own, load, plan)
        what = f"{product_of(load)}, {size_in_words(load.size)}"
        slowest = max(pair.ours.wall for pair in pairs)
        rows += [timed(what, pairs), alone(f"{what}: slowest round", [slowest], MAX_SECONDS)]
    return Section("A lost cluster", MEANING.format(runs=plan.runs), rows)


def _rounds(stage: Stage, load: Load, plan: Plan) -> list[Pair]:
    with filled(stage, load) as (server, source):
        stage.run(ours(source, stage.target, KEY))
        lost = LostCluster(server.unseal_key, server.root_token, stage.folder / "backup.snap")
    stage.run(ours_on(stage.target, "download", "--quiet", "latest", lost.snapshot))

    def measure(recover: Callable[[Stage, RaftCluster, LostCluster], None]) -> Usage:
        cluster = RaftCluster(
            stage.folder / "new",
            program(load.server),
            count=NODES,
            authority=stage.authority,
            raft_multiplier=1 if plan.hasty else RAFT_MULTIPLIER,
        )
        try:
            for node in cluster.nodes:
                node.start()
            begun = time.monotonic_ns()
            recover(stage, cluster, lost)
            _wait_for_old_data(cluster, lost)
            return Usage(begun, (time.monotonic_ns() - begun) / 1e9, processor=0, peak=0)
        finally:
            cluster.rest()
            shutil.rmtree(cluster.folder)

    return plan.pairs(partial(measure, _by_one_command), partial(measure, _by_hand))


def _by_one_command(stage: Stage, cluster: RaftCluster, lost: LostCluster) -> None:
    stage.say("restore --init")
    keys = cluster.folder / "keys"
    keys.touch(0o600)
    keys.write_text(lost.unseal_key, encoding="ascii")
    addresses = [word for address in cluster.addresses for word in ("--to", address)]
    options = ("--ca-file", stage.authority.ca_file, "--init", "--unseal-keys", keys, "--yes")
    stage.run(ours_on(stage.target, "restore", "--latest", *addresses, *options))


def _by_hand(stage: Stage, cluster: RaftCluster, lost: LostCluster) -> None:
    stage.say("the same by hand")
    first, *others = cluster.nodes
    throw_away = first.call_api("PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
    cluster.root_token, [cluster.unseal_key] = throw_away["root_token"], throw_away["keys_base64"]
    cluster.unseal(first)
    cluster.wait_for_leader(TIMEOUT)
    stage.run(own_command(cluster, "restore", lost.snapshot, "-force"))
    _wait_until_sealed(first)
    cluster.unseal_key = lost.unseal_key
    cluster.unseal(first)
    cluster.wait_for_leader(TIMEOUT)
    for node in others:
        # A node accepts an unseal key only after its `retry_join` has reached the leader.
        _wait_until_sealed(node)
        node.call_api("PUT", "sys/unseal", {"key": lost.unseal_key})


def _wait_until_sealed(node: RaftNode) -> None:
    wait_until("a sealed node", lambda: node.health() == SEALED, seconds=TIMEOUT, log=node.process.log)


def _wait_for_old_data(cluster: RaftCluster, lost: LostCluster) -> None:
    # A standby may forward the read, so only its applied index shows that it has the data itself.
    index = cluster.wait_for_leader(TIMEOUT).applied_index()

    def serves(node: RaftNode) -> bool:
        with suppress(HarnessError):  # the node is loading the snapshot
            return node.applied_index() >= index and _reads_secret(node, lost.root_token)
        return False

    for node in cluster.nodes:
        wait_until("the old data", partial(serves, node), seconds=TIMEOUT, log=node.process.log)


def _reads_secret(node: RaftNode, token: str) -> bool:
    return node.request("GET", f"secret/{KEPT}", token=token).status == 200
