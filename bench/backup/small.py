"""Measures a small backup of a real server into S3, where the start of a run outweighs the transfer."""

from collections.abc import Sequence

from bench.backup.filled import filled
from bench.backup.rounds import store_whole, token_header
from bench.comparison import timed
from bench.contenders import curl_to_rclone, ours
from bench.plan import MIB, Load, Plan
from bench.report import Section, size_in_words
from bench.stage import KEY, Stage
from bench.usage.figures import Pair, processor
from tests.harness.openbao.server_program import OPENBAO

LOAD = Load(OPENBAO, 5 * MIB)
MEANING = """\
The same backup from OpenBao into S3, of {size}. The peer is `curl | rclone rcat`. Rounds: {runs}."""


def small_backup(stage: Stage, plan: Plan) -> Section:
    """Measure a backup into S3 against `curl | rclone`."""
    with filled(stage, LOAD) as (server, source):
        bucket = stage.target
        mine = ours(source, bucket, KEY)
        pipe = curl_to_rclone(source, token_header(stage, server), bucket, KEY, stage.rclone)
        pairs = plan.pairs(
            lambda: store_whole(stage, mine, bucket, LOAD.size),
            lambda: store_whole(stage, pipe, bucket, LOAD.size),
        )
    size = size_in_words(LOAD.size)
    row = timed(f"{size} into S3", pairs)
    rows = [row, timed(f"{size} into S3, CPU time", pairs, figure=processor)]
    summary = f"A backup of {size} into S3 takes {row.ours}, and `curl | rclone` {row.peer}."
    if is_clearly_slower(pairs):
        summary += " At this size, the start of a run makes bao-backup slower."
    return Section("A small backup", MEANING.format(size=size, runs=plan.runs), rows, summary=summary)


def is_clearly_slower(pairs: Sequence[Pair]) -> bool:
    """Return whether bao-backup's fastest run took longer than the peer's slowest."""
    return min(pair.ours.wall for pair in pairs) > max(pair.peer.wall for pair in pairs)
