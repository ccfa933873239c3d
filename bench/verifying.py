"""Measures verifying a stored backup, against only downloading and hashing it."""

from bench.archives import Shape
from bench.comparison import most_memory, timed
from bench.contenders import ours, ours_on, rclone_to_sum
from bench.places import Bucket
from bench.plan import Plan
from bench.report import Section, size_in_words
from bench.stage import KEY, Stage
from bench.usage.figures import Pair

MEANING = """\
`verify` checks every checksum of a backup in S3. The peer is `rclone cat | sha256sum`. Rounds: {runs}."""


def verify(stage: Stage, plan: Plan) -> Section:
    """Measure `verify` against `rclone cat | sha256sum`, on a backup in MinIO."""
    with stage.replay(stage.archive(Shape(plan.verify))) as server:
        stage.run(ours(stage.source(server), stage.target, KEY))
    pairs = verify_rounds(stage, plan, stage.target)
    rows = [timed(size_in_words(plan.verify), pairs), most_memory("peak memory", (p.ours for p in pairs))]
    return Section("Verifying", MEANING.format(runs=len(pairs)), rows)


def verify_rounds(stage: Stage, plan: Plan, bucket: Bucket) -> list[Pair]:
    """Measure both contenders on the backup at `KEY`."""
    mine = ours_on(bucket, "verify", "--quiet", KEY.rpartition("/")[2])
    peer = rclone_to_sum(bucket, KEY, stage.rclone)
    return plan.pairs(lambda: stage.run(mine), lambda: stage.run(peer))
