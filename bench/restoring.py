"""Restoring into a real server, beside the server's own command line."""

from __future__ import annotations

from dataclasses import dataclass, replace

from tests.harness.openbao.cluster import RaftCluster

from bao_backup.core.restore.settings import BackupChoice
from bench.backup.filled import Observer, filled, product_of
from bench.backup.rounds import receive
from bench.comparison import at_least, most_memory, timed
from bench.contenders import Contender, ours, ours_on, ours_restoring, own_command
from bench.plan import Load, Plan
from bench.report import Row, Section, size_in_words
from bench.stage import KEY, Stage, staged
from bench.usage.figures import Pair, Usage
from bench.usage.messages import Told

MEANING = """\
Ours verifies a backup in S3, sends it to one node, and confirms the restore: it
[compares a new snapshot](../decisions/0017-evidence-of-a-restore.md) with the backup, while the server
already serves clients. The peer, `operator raft snapshot restore`, only sends a file. Times count from the
start of the sending. The least time to confirm adds that in which `curl` receives a snapshot.
Rounds: {runs}."""


@dataclass(frozen=True)
class Restored:
    """One restore of ours, each time from the start of the sending."""

    accepted: Usage
    back: Usage
    confirmed: Usage
    #: `curl -o /dev/null`, after it.
    snapshot: Usage


def restore(stage: Stage, plan: Plan) -> Section:
    """Into each server, against its own command."""
    rows: list[Row] = []
    usages: list[Usage] = []
    for load in plan.restores:
        with staged(stage.folder / "load", stage.say) as own:
            rounds = _rounds(own, load, plan)
        what = f"{product_of(load)}, {size_in_words(load.size)}"
        to_back = [Pair(mine.confirmed, mine.back) for mine, _ in rounds]
        rows += [
            timed(f"{what}: accepted", [Pair(mine.accepted, peer) for mine, peer in rounds], 1.1),
            at_least(
                timed(f"{what}: confirmed, against data back", to_back, 1.5),
                (1 + mine.snapshot.wall / mine.back.wall for mine, _ in rounds),
            ),
        ]
        usages += [mine.confirmed for mine, _ in rounds]
    first = plan.restores[0]
    summary = (
        f"A restore of {size_in_words(first.size)} into {product_of(first)} has the data back after "
        f"{rows[1].peer} of sending and loading, and is confirmed after {rows[1].ours}."
    )
    rows.append(most_memory("peak memory", usages))
    return Section("Restores", MEANING.format(runs=len(rounds)), rows, summary=summary)


def _rounds(stage: Stage, load: Load, plan: Plan) -> list[tuple[Restored, Usage]]:
    with filled(stage, load) as (server, source):
        stage.run(ours(source, stage.target, KEY))
        file = stage.folder / "backup.snap"
        stage.run(ours_on(stage.target, "download", "--quiet", KEY.rpartition("/")[2], file))

        def one() -> tuple[Restored, Usage]:
            stage.say("restoring")
            with Observer(server):
                peer = stage.run(own_command(server, "restore", file))
            times = _ours(stage, server, ours_restoring(source, BackupChoice(key=KEY), stage.target))
            return Restored(*times, receive(stage, server, source, load.size)), peer

        return plan.rounds(one, load.seconds)


def _ours(stage: Stage, server: RaftCluster, contender: Contender) -> list[Usage]:
    with Observer(server) as observer, Told(stage.folder / "told", stage.log) as told:
        usage = stage.run(contender, told.pipe)
    begun = told.when("sending ", " to ")
    moments = told.when("the server accepted"), observer.gone, usage.begun + usage.wall * 1e9
    return [replace(usage, wall=(moment - begun) / 1e9) for moment in moments]
