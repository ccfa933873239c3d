"""Measures verifying a stored backup, against only downloading and hashing it."""

from bench.archives import Shape
from bench.comparison import most_memory, timed
from bench.contenders import ours, ours_on, rclone_to_sum
from bench.plan import Plan
from bench.report import Section, size_in_words
from bench.stage import KEY, Stage

MEANING = """\
`verify` checks every checksum of a backup in S3. The peer is `rclone cat | sha256sum`. Rounds: {runs}."""


def verify(stage: Stage, plan: Plan) -> Section:
    """Measure `verify` against `rclone cat | sha256sum`, on a backup in MinIO."""
    with stage.replay(stage.archive(Shape(plan.verify))) as server:
        stage.run(ours(stage.source(server), stage.target, KEY))
    mine = ours_on(stage.target, "verify", "--quiet", KEY.rpartition("/")[2])
    peer = rclone_to_sum(stage.target, KEY, stage.rclone)
    pairs = plan.pairs(lambda: stage.run(mine), lambda: stage.run(peer))
    rows = [timed(size_in_words(plan.verify), pairs), most_memory("peak memory", (p.ours for p in pairs))]
    return Section("Verifying", MEANING.format(runs=len(pairs)), rows)
