"""How much is measured."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

import msgspec
from tests.harness.openbao.server_program import OPENBAO, VAULT

KIB = 1 << 10
MIB = 1 << 20
GIB = 1 << 30

Result = TypeVar("Result")


class Load(msgspec.Struct, frozen=True):
    """A real server, the bytes of its data, and the bytes of each entry."""

    server: str
    size: int
    entry: int = 64 * KIB
    #: How long the rounds of one comparison may take. The first round always runs.
    seconds: float = 0


class Scale(msgspec.Struct, frozen=True, kw_only=True):
    """How many clusters the manager on Kubernetes has, and how many are due at once.

    In seconds: how long rest is watched, and how long each run takes.
    """

    clusters: int
    due: int
    rest: float
    run: float
    restarts: int = 1

    @property
    def namespaces(self) -> int:
        """Each has a hundred clusters."""
        return max(self.clusters // 100, 3)


class Plan(msgspec.Struct, frozen=True, kw_only=True):
    """Sizes in bytes, and how often."""

    runs: int
    #: Long comparisons have up to so many rounds, as far as their time allows. 0: always `runs`.
    in_time: int = 0
    backups: tuple[Load, ...]
    restores: tuple[Load, ...]
    #: How many backups are listed and pruned, and how many a run's retention keeps.
    listed: int
    kept: int
    #: The snapshot that fills a run's buffers, and a much larger one.
    memory: tuple[int, int]
    starts: int
    #: The snapshot that is verified, and the one that is opened.
    verify: int
    operator: Scale
    #: How many clusters the status page shows.
    clusters: int
    #: The records of a backup whose secrets are read, and the backups of a history.
    records: int
    history: int
    #: The secrets that are restored.
    recovered: int

    def rounds(self, one: Callable[[], Result], seconds: float) -> list[Result]:
        """The results of `runs` rounds, or of as many as fit into so many seconds; at least one."""
        begun, results = time.monotonic(), [one()]
        while len(results) < (self.in_time or self.runs):
            if self.in_time and (time.monotonic() - begun) * (1 + 1 / len(results)) > seconds:
                break
            results.append(one())
        return results


#: About half an hour on two cores. Vault gets less data: it compresses, which is slow.
FULL = Plan(
    runs=3,
    in_time=5,
    backups=(
        Load(OPENBAO, 512 * MIB, seconds=260),
        Load(OPENBAO, 128 * MIB, KIB),
        Load(VAULT, 64 * MIB),
        Load(VAULT, 128 * MIB, KIB, seconds=175),
    ),
    restores=(Load(OPENBAO, GIB), Load(VAULT, 512 * MIB)),
    listed=10_000,
    kept=720,
    memory=(256 * MIB, 8 * GIB),
    starts=15,
    verify=512 * MIB,
    operator=Scale(clusters=10_000, due=1_000, rest=30, run=30, restarts=3),
    clusters=10_000,
    records=100_000,
    history=30,
    recovered=10_000,
)
#: For the test that the program runs: seconds, and figures that say little.
QUICK = Plan(
    runs=1,
    backups=(Load(OPENBAO, 12 * MIB), Load(VAULT, 2 * MIB, KIB)),
    restores=(Load(OPENBAO, 4 * MIB),),
    listed=120,
    kept=5,
    memory=(16 * MIB, 256 * MIB),
    starts=1,
    verify=4 * MIB,
    operator=Scale(clusters=60, due=20, rest=2, run=1),
    clusters=120,
    records=2_000,
    history=2,
    recovered=100,
)
