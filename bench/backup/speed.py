"""Backups of real servers into a folder and into S3, beside their peers and the floor."""

from __future__ import annotations

import re
import statistics
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from bench.backup.filled import filled, product_of
from bench.backup.rounds import Round, one_round
from bench.comparison import at_least, most_memory, timed
from bench.plan import KIB, Load, Plan
from bench.report import Row, Section, seconds, size_in_words
from bench.stage import Stage, staged
from bench.usage.figures import Pair, idle, median, others, processor, wall
from tests.harness.openbao.server_program import OPENBAO

#: OpenSSL (also AWS-LC) and Go compute SHA-256 without the processor's instructions for it.
WITHOUT_SHA = {"OPENSSL_ia32cap": ":~0x20000000", "GODEBUG": "cpu.sha=off"}

MEANING = """\
A real server sends a snapshot over TLS. Ours logs in, verifies every checksum, and writes a receipt. The
peers are `curl -o /dev/null`, `operator raft snapshot save` with `sync`, and `curl | rclone rcat` with our
part size and concurrency. S3 is MinIO over TLS. The floor is the CPU time of the unavoidable steps.
The least CPU time adds an empty backup, which is mostly the start. So does the least wall time, after it
has spread over all processors the floor, the servers' CPU time, and the time that both contenders leave idle,
as while the server prepares the snapshot. Vault compresses snapshots, which sets the pace. In seconds:"""
HEADINGS = ("server, size, entries", "SHA", "rounds", "curl", "save", "ours, folder", "rclone", "ours, S3")
CPU = ("its CPU", "floor", "empty", "servers")


def is_headline(load: Load) -> bool:
    """Whether the server is fast, so that the client sets the pace."""
    return load.server == OPENBAO and load.entry > KIB


@dataclass(frozen=True)
class Measured:
    """The rounds of one load, with or without SHA extensions."""

    load: Load
    sha: bool
    rounds: Sequence[Round]

    @property
    def name(self) -> str:
        """For rows."""
        return f"{product_of(self.load)}, {size_in_words(self.load.entry)}, {'' if self.sha else 'no '}SHA"

    def cells(self) -> tuple[str, ...]:
        """Its line below HEADINGS, and below CPU."""
        walls = zip(*((r.curl, r.save, r.folder, r.rclone, r.bucket) for r in self.rounds), strict=True)
        cpus = zip(*((r.bucket, r.floor, r.empty) for r in self.rounds), strict=True)
        times = (*(median(each, wall) for each in walls), *(median(each, processor) for each in cpus))
        times += (median((r.bucket for r in self.rounds), others),)
        load = f"{product_of(self.load)}, {size_in_words(self.load.size)}, {size_in_words(self.load.entry)}"
        return (load, "yes" if self.sha else "no", str(len(self.rounds)), *(f"{each:.1f}" for each in times))

    def rows(self) -> Iterator[Row]:
        """The comparisons that have a target."""
        to_rclone = [Pair(each.bucket, each.rclone) for each in self.rounds]
        if is_headline(self.load):
            yield at_least(
                timed(f"{self.name}: S3 against rclone", to_rclone, 0.75 if self.sha else 1.1),
                (r.least_wall / r.rclone.wall for r in self.rounds),
            )
            to_save = [Pair(each.folder, each.save) for each in self.rounds]
            yield timed(f"{self.name}: folder against save", to_save, 1.1)
            to_floor = [Pair(each.bucket, each.floor) for each in self.rounds]
            yield at_least(
                timed(f"{self.name}: CPU against floor", to_floor, 1.25, processor),
                (1 + r.empty.processor / r.floor.processor for r in self.rounds),
            )
        elif self.load.server != OPENBAO and self.load.entry == KIB:
            yield timed(f"{self.name}: S3 against rclone", to_rclone, 1.1)


def backup(stage: Stage, plan: Plan) -> Section:
    """Each load, with SHA extensions where the processor has them, and without."""
    found = [each for load in plan.backups for each in _measure(stage, load, plan)]
    rows = [row for each in found for row in each.rows()]
    rows.append(most_memory("peak memory", (r.bucket for each in found for r in each.rounds)))
    headline = [each for each in found if is_headline(each.load)]
    to_rclone, to_save, _ = headline[0].rows()
    return Section(
        "Backups",
        MEANING,
        rows,
        notes=list(_notes(headline)),
        grid=[(*HEADINGS, *CPU), *(each.cells() for each in found)],
        summary=(
            f"A backup of {size_in_words(headline[0].load.size)} from OpenBao into S3 takes "
            f"{to_rclone.ours}: {to_rclone.value:.2f} times as long as `curl | rclone`. Into a folder it "
            f"takes {to_save.value:.2f} times as long as `snapshot save`."
        ),
    )


def has_sha_extensions() -> bool:
    """Whether the processor has those that WITHOUT_SHA switches off."""
    return bool(re.search(r"\bsha_ni\b", Path("/proc/cpuinfo").read_text(encoding="utf-8")))


def _measure(outer: Stage, load: Load, plan: Plan) -> Iterator[Measured]:
    with staged(outer.folder / "load", outer.say) as home, filled(home, load) as (server, source):
        for sha in (True, False) if has_sha_extensions() else (False,):
            variables = WITHOUT_SHA if not sha and has_sha_extensions() else {}
            if variables:
                server.rest()
                server.nodes[0].process.variables |= variables
                server.heal()
            outer.say(f"rounds {'with' if sha else 'without'} SHA extensions")
            with staged(outer.folder / "rounds", outer.say, variables) as stage:
                rounds = plan.rounds(partial(one_round, stage, server, source, load.size), load.seconds)
            yield Measured(load, sha, rounds)


def _notes(headline: Sequence[Measured]) -> Iterator[str]:
    """The steps of the floor, which show what the switch does to SHA-256, and where the time goes."""
    if has_sha_extensions():
        switch = " and ".join(f"`{name}={value}`" for name, value in WITHOUT_SHA.items())
        yield f'"No SHA": {switch} switch the SHA extensions off in all programs and servers.'
    else:
        yield "This processor has no SHA extensions of x86."
    steps = (
        f"{name} {' / '.join(seconds(statistics.median(r.steps[name] for r in m.rounds)) for m in headline)}"
        for name in headline[0].rounds[0].steps
    )
    yield f"The first floor{', with / without them' if len(headline) > 1 else ''}: {', '.join(steps)}."
    for each in headline:
        ours, peers = [r.bucket for r in each.rounds], [r.rclone for r in each.rounds]
        parts = (
            f"{name} {median(ours, figure):.1f} / {median(peers, figure):.1f}"
            for name, figure in (("client", processor), ("servers", others), ("idle", idle))
        )
        yield f"CPU seconds {'with' if each.sha else 'without'} SHA, ours / rclone: {', '.join(parts)}."
