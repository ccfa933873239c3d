"""Measures restores into a real server, against the server's own CLI."""

from dataclasses import dataclass, replace

from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO

from bao_backup.core.restore.settings import BackupChoice
from bench.backup.filled import Observer, filled, product_of
from bench.backup.rounds import receive
from bench.comparison import alone, at_least, most_memory, timed
from bench.contenders import Contender, ours, ours_on, ours_restoring, own_command
from bench.plan import Load, Plan, in_turn
from bench.report import Row, Section, size_in_words
from bench.stage import KEY, Stage, staged
from bench.usage.figures import Pair, Usage
from bench.usage.messages import TimedLines

MEANING = """\
bao-backup verifies a backup in S3, sends it to one node, and
[confirms the restore](../decisions/0017-evidence-of-a-restore.md) while the server already serves clients.
The peer, `operator raft snapshot restore`, only sends a file. Times count from the start of the sending.
Rounds: {runs}."""
LEAST = "The least time to confirm adds that in which `curl` receives a snapshot."


@dataclass(frozen=True)
class Restored:
    """The times of one restore by bao-backup, each counted from when it starts sending the snapshot."""

    accepted: Usage
    back: Usage
    confirmed: Usage
    #: A snapshot download with `curl -o /dev/null` after the restore.
    snapshot: Usage


def restore(stage: Stage, plan: Plan) -> Section:
    """Measure restores into each server, against its `operator raft snapshot restore`."""
    rows: list[Row] = []
    usages: list[Usage] = []
    for load in plan.restores:
        with staged(stage.folder / "load", stage.say) as own:
            rounds = _rounds(own, load, plan)
        what = f"{product_of(load)}, {size_in_words(load.size)}"
        to_back = [Pair(mine.confirmed, mine.back) for mine, _ in rounds]
        confirming = timed(f"{what}: confirmed / data back", to_back, 1.5 if load.server == OPENBAO else None)
        least = (1 + mine.snapshot.wall / mine.back.wall for mine, _ in rounds)
        rows += [
            timed(f"{what}: accepted", [Pair(mine.accepted, peer) for mine, peer in rounds], 1.1),
            alone(f"{what}: data back", [mine.back.wall for mine, _ in rounds]),
            alone(f"{what}: confirmed", [mine.confirmed.wall for mine, _ in rounds]),
            replace(at_least(confirming, least), for_users=False),
        ]
        usages += [mine.confirmed for mine, _ in rounds]
    rows.append(most_memory("peak memory", usages))
    return Section("Restores", MEANING.format(runs=plan.long_runs), rows, [LEAST])


def _rounds(stage: Stage, load: Load, plan: Plan) -> list[tuple[Restored, Usage]]:
    with filled(stage, load) as (server, source):
        stage.run(ours(source, stage.target, KEY))
        file = stage.folder / "backup.snap"
        stage.run(ours_on(stage.target, "download", "--quiet", KEY.rpartition("/")[2], file))

        def mine() -> Restored:
            stage.say("restoring")
            times = _ours(stage, server, ours_restoring(source, BackupChoice(key=KEY), stage.target))
            return Restored(*times, receive(stage, server, source, load.size))

        def peer() -> Usage:
            with Observer(server):
                return stage.run(own_command(server, "restore", file))

        return [tuple(in_turn(number, mine, peer)) for number in range(plan.long_runs)]


def _ours(stage: Stage, server: RaftCluster, contender: Contender) -> list[Usage]:
    with Observer(server) as observer, TimedLines(stage.folder / "told", stage.log) as stderr:
        usage = stage.run(contender, stderr.pipe)
    begun = stderr.when("sending ", " to ")
    moments = stderr.when("the server accepted"), observer.gone, usage.begun + usage.wall * 1e9
    return [replace(usage, wall=(moment - begun) / 1e9) for moment in moments]
