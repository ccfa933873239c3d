"""Measures backups of real servers into a folder and into S3, against their peers and the floor."""

import re
import statistics
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from bench.backup.filled import filled, product_of
from bench.backup.rounds import Round, one_round
from bench.comparison import at_least, most_memory, timed
from bench.plan import KIB, Load, Plan
from bench.report import Row, Section, seconds, size_in_words
from bench.stage import Stage, staged
from bench.usage.figures import Pair, idle, median, others, processor
from tests.harness.openbao.server_program import OPENBAO

#: These make OpenSSL, AWS-LC and Go compute SHA-256 without the processor's SHA extensions.
WITHOUT_SHA = {"OPENSSL_ia32cap": ":~0x20000000", "GODEBUG": "cpu.sha=off"}

BACKUP = """\
OpenBao sends a snapshot of {size} over TLS. bao-backup logs in, verifies every checksum, and writes a
receipt. The peers are `operator raft snapshot save` with `sync` for the folder, and `curl | rclone rcat` with
the same part size and concurrency for S3, which is MinIO over TLS. Rounds: {runs}."""
SERVERS = """\
The same backup into S3, by server, size and entry size. Vault compresses snapshots, which sets the pace.
"No SHA" switches the processor's SHA extensions off in all programs. Rounds: {runs}."""
FLOOR = """\
The floor is the CPU time of the unavoidable steps. The least CPU time adds an empty backup. So does the least
wall time, after it has spread over all processors the floor, the servers' CPU time, and the time that both
contenders leave idle."""


@dataclass(frozen=True)
class Measured:
    """The rounds of one load, with or without SHA extensions."""

    load: Load
    sha: bool
    rounds: Sequence[Round]

    @property
    def name(self) -> str:
        """The label of this load in table rows."""
        sizes = f"{size_in_words(self.load.size)}, {size_in_words(self.load.entry)}"
        return f"{product_of(self.load)}, {sizes}{'' if self.sha else ', no SHA'}"

    @property
    def to_rclone(self) -> list[Pair]:
        """The backups into S3, each paired with `curl | rclone`."""
        return [Pair(each.bucket, each.rclone) for each in self.rounds]

    @property
    def to_save(self) -> list[Pair]:
        """The backups into a folder, each paired with `snapshot save`."""
        return [Pair(each.folder, each.save) for each in self.rounds]

    def into_s3(self, what: str, target: float | None) -> Row:
        """Return the row that compares the wall time of backups into S3."""
        least = (each.least_wall / each.rclone.wall for each in self.rounds)
        return at_least(timed(what, self.to_rclone, target), least)

    def against_floor(self, target: float | None) -> Row:
        """Return the row that compares the CPU time of backups into S3 with the floor."""
        to_floor = [Pair(each.bucket, each.floor) for each in self.rounds]
        row = replace(timed(f"{self.name}: CPU against floor", to_floor, target, processor), for_users=False)
        return at_least(row, (1 + each.empty.processor / each.floor.processor for each in self.rounds))

    def note(self) -> str:
        """Return a note that breaks down the CPU time."""
        steps = (
            f"{name} {seconds(statistics.median(each.steps[name] for each in self.rounds))}"
            for name in self.rounds[0].steps
        )
        ours, peers = [each.bucket for each in self.rounds], [each.rclone for each in self.rounds]
        parts = (
            f"{name} {median(ours, figure):.1f} / {median(peers, figure):.1f}"
            for name, figure in (("client", processor), ("servers", others), ("idle", idle))
        )
        return f"{self.name}. Floor: {', '.join(steps)}. CPU seconds, ours / rclone: {', '.join(parts)}."


def backup(stage: Stage, plan: Plan) -> Section:
    """Measure the first load with the processor's defaults.

    Its server is fast, so the client sets the pace.
    """
    (found,) = _measure(stage, plan.backups[0], plan.runs, [has_sha_extensions()])
    folder, s3 = timed("into a folder", found.to_save, 1.1), found.into_s3("into S3", None)
    rows = [
        folder,
        timed("into a folder, CPU time", found.to_save, figure=processor),
        s3,
        timed("into S3, CPU time", found.to_rclone, figure=processor),
        found.against_floor(1.25),
        most_memory("peak memory", (each.bucket for each in found.rounds)),
    ]
    size = size_in_words(found.load.size)
    summary = (
        f"A backup of {size} from OpenBao into S3 takes {s3.ours}, and `curl | rclone` {s3.peer}. "
        f"Into a folder it takes {folder.ours}, and `snapshot save` {folder.peer}. "
        "Where the ranges overlap, neither is clearly faster."
    )
    return Section("Backups", BACKUP.format(size=size, runs=plan.runs), rows, [FLOOR, found.note()], summary)


def other_servers(stage: Stage, plan: Plan) -> Section:
    """Measure the first load without SHA extensions, and the other loads with and without them."""
    first, *rest = plan.backups
    found = list(_measure(stage, first, plan.long_runs, [False]))
    modes = [True, False] if has_sha_extensions() else [False]
    found += [each for load in rest for each in _measure(stage, load, plan.long_runs, modes)]
    rows = []
    for each in found:
        is_first = each.load == first
        bound = is_first or (each.load.server != OPENBAO and each.load.entry == KIB)
        folder = timed(f"{each.name}: folder", each.to_save, 1.1 if is_first else None)
        rows += [each.into_s3(each.name, 1.1 if bound else None), replace(folder, for_users=False)]
    rows.append(found[0].against_floor(1.25))
    notes = [FLOOR, *(each.note() for each in found)]
    return Section("Other servers and processors", SERVERS.format(runs=plan.long_runs), rows, notes)


def has_sha_extensions() -> bool:
    """Return whether the processor has the extensions that WITHOUT_SHA switches off."""
    return bool(re.search(r"\bsha_ni\b", Path("/proc/cpuinfo").read_text(encoding="utf-8")))


def _measure(outer: Stage, load: Load, runs: int, modes: Sequence[bool]) -> Iterator[Measured]:
    with staged(outer.folder / "load", outer.say) as home, filled(home, load) as (server, source):
        for sha in modes:
            variables = WITHOUT_SHA if not sha and has_sha_extensions() else {}
            if variables:
                server.rest()
                server.nodes[0].process.variables |= variables
                server.heal()
            outer.say(f"rounds {'with' if sha else 'without'} SHA extensions")
            with staged(outer.folder / "rounds", outer.say, variables) as stage:
                rounds = [one_round(stage, server, source, load.size, number) for number in range(runs)]
            yield Measured(load, sha, rounds)
