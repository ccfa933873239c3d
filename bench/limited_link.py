"""Measures reading and storing a large backup over a link that limits each connection, as clouds do."""

import os
from pathlib import Path

from bench.archives import Shape
from bench.comparison import most_memory, timed
from bench.contenders import Contender, Source, curl_to_rclone, ours, ours_on
from bench.link import LATENCY, behind_link
from bench.places import Bucket
from bench.plan import MIB, Plan
from bench.report import Section, size_in_words
from bench.stage import KEY, Stage
from bench.usage.figures import ContenderError, Pair, Usage
from bench.verifying import verify_rounds

#: The bytes per second of each connection.
RATE = 30 * MIB
#: The limit of the peak memory of a read, in MiB: that of a single stream, and 48 MiB for its ranges.
READ_PEAK_LIMIT = 110
MEANING = """\
A backup of {size} is in S3, behind a link where each request takes {latency:.0f} ms, and each connection
carries {rate} a second in either direction. The peers are `rclone cat | sha256sum` for `verify`,
`rclone copy` for `download`, and `curl | rclone rcat` for `backup`, whose snapshot is replayed. rclone has
its defaults: it copies a file of more than 256 MiB in four streams, and uploads four parts of 5 MiB at a
time. Rounds: {runs}."""


def limited_link(stage: Stage, plan: Plan) -> Section:
    """Measure `backup`, `verify` and `download` against rclone with its defaults."""
    archive = stage.archive(Shape(plan.verify))
    with stage.replay(archive) as server, behind_link(stage.target, RATE) as distant:
        source = stage.source(server)
        stage.say("storing")
        stored = _backup_rounds(stage, plan, source, distant, archive.size)
        stage.run(ours(source, stage.target, KEY))
        stage.say("verifying")
        verified = verify_rounds(stage, plan, distant)
        stage.say("downloading")
        downloaded = _download_rounds(stage, plan, distant, archive.size)
    rows = [
        timed("verify", verified, 0.3),
        timed("download", downloaded, 1.05),
        timed("backup", stored),
        most_memory(
            "peak memory of verify and download",
            (pair.ours for pair in (*verified, *downloaded)),
            READ_PEAK_LIMIT,
        ),
        most_memory("peak memory of backup", (pair.ours for pair in stored)),
    ]
    meaning = MEANING.format(
        size=size_in_words(plan.verify), latency=LATENCY * 1000, rate=size_in_words(RATE), runs=plan.runs
    )
    return Section("A limited link", meaning, rows)


def _backup_rounds(stage: Stage, plan: Plan, source: Source, bucket: Bucket, size: int) -> list[Pair]:
    no_header = Path(os.devnull)  # a replay needs no token
    pipe = curl_to_rclone(source, no_header, bucket, KEY, stage.rclone, same_parts=False)
    return plan.pairs(lambda: stage.back_up(source, size, bucket), lambda: stage.store(pipe, size, bucket))


def _download_rounds(stage: Stage, plan: Plan, bucket: Bucket, size: int) -> list[Pair]:
    file = stage.folder / Path(KEY).name
    mine = ours_on(bucket, "download", "--quiet", file.name, file)
    peer = Contender(((stage.rclone, "copy", bucket.path(KEY), file.parent),), bucket.variables)

    def download(contender: Contender) -> Usage:
        usage = stage.run(contender)
        if (there := file.stat().st_size) != size:
            raise ContenderError(f"{contender.name} downloaded {there} bytes, not {size}")
        file.unlink()
        return usage

    return plan.pairs(lambda: download(mine), lambda: download(peer))
