"""The sizes and round counts of the benchmarks, and the order in which contenders run."""

import os
from collections.abc import Callable

import msgspec
from tests.harness.openbao.server_program import OPENBAO, VAULT

from bench.usage.figures import Pair, Usage

KIB = 1 << 10
MIB = 1 << 20
GIB = 1 << 30


def in_turn[Result](number: int, *contenders: Callable[[], Result]) -> list[Result]:
    """Run one round, in reverse order if `number` is odd, and return the results in argument order.

    The disk is synced before each contender, which would otherwise wait for the previous one's deletions to
    reach the disk.
    """
    step, results = -1 if number % 2 else 1, []
    for contender in contenders[::step]:
        os.sync()
        results.append(contender())
    return results[::step]


class Load(msgspec.Struct, frozen=True):
    """A real server, the total size of its data, and the size of each entry, in bytes."""

    server: str
    size: int
    entry: int = 64 * KIB


class Scale(msgspec.Struct, frozen=True, kw_only=True):
    """How many clusters the operator manages, and how many of them are due at once.

    `rest` is how long the idle operator is observed, and `run` is how long each run takes, in seconds.
    """

    clusters: int
    due: int
    rest: float
    run: float
    restarts: int = 1

    @property
    def namespaces(self) -> int:
        """The number of namespaces: one for every hundred clusters, and at least three."""
        return max(self.clusters // 100, 3)


class Plan(msgspec.Struct, frozen=True, kw_only=True):
    """The sizes, in bytes, and the round counts of all cases."""

    runs: int
    #: The number of rounds for comparisons that take minutes.
    long_runs: int
    #: The first load is used for the page's headline.
    backups: tuple[Load, ...]
    restores: tuple[Load, ...]
    #: The backups that are restored into three empty nodes.
    lost_clusters: tuple[Load, ...]
    #: How many backups are listed and pruned, and how many the primary target keeps in the case `copies`.
    listed: int
    kept: tuple[int, ...]
    #: The size of a snapshot that fills a run's buffers, and of a much larger one.
    memory: tuple[int, int]
    starts: int
    #: The size of the snapshots that are verified, opened, and sent over a limited link.
    verify: int
    #: The number of backups that `secrets history` searches, and that the first `copy` copies.
    searched: int
    #: The number of backups of a few MiB that the first `copy` copies.
    copied: int
    operator: Scale
    #: The size of the fleet whose health is checked.
    clusters: int
    #: The number of secrets that are restored.
    recovered: int
    #: The number of tokens in the snapshots that `secrets diff` compares.
    tokens: int
    #: Whether a failing store and Raft get short timeouts in place of their default ones.
    hasty: bool = False

    def pairs(self, ours: Callable[[], Usage], peer: Callable[[], Usage]) -> list[Pair]:
        """Run `runs` rounds of the two contenders, in alternating order."""
        return [Pair(*in_turn(number, ours, peer)) for number in range(self.runs)]


#: Vault gets less data, because it compresses snapshots, which is slow.
FULL = Plan(
    runs=5,
    long_runs=3,
    backups=(
        Load(OPENBAO, 512 * MIB),
        Load(OPENBAO, 128 * MIB, KIB),
        Load(VAULT, 64 * MIB),
        Load(VAULT, 128 * MIB, KIB),
    ),
    restores=(Load(OPENBAO, GIB), Load(VAULT, 512 * MIB)),
    lost_clusters=(Load(OPENBAO, 100 * MIB), Load(VAULT, 100 * MIB)),
    listed=10_000,
    kept=(300, 3_000),
    memory=(256 * MIB, 4 * GIB),
    starts=15,
    verify=512 * MIB,
    searched=720,
    copied=80,
    operator=Scale(clusters=10_000, due=1_000, rest=30, run=30, restarts=3),
    clusters=10_000,
    recovered=10_000,
    tokens=20_000,
)
#: For the smoke test of the benchmarks. It takes seconds, and its figures mean little.
QUICK = Plan(
    hasty=True,
    runs=1,
    long_runs=1,
    backups=(Load(OPENBAO, 12 * MIB), Load(VAULT, 2 * MIB, KIB)),
    restores=(Load(OPENBAO, 4 * MIB),),
    lost_clusters=(Load(OPENBAO, 2 * MIB),),
    listed=120,
    kept=(4,),
    memory=(16 * MIB, 256 * MIB),
    starts=1,
    verify=4 * MIB,
    searched=24,
    copied=3,
    operator=Scale(clusters=60, due=20, rest=2, run=1),
    clusters=120,
    recovered=100,
    tokens=100,
)
