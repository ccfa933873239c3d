"""How long a run takes to start."""

from __future__ import annotations

import statistics

from bench.archives import Shape
from bench.plan import MIB, Plan
from bench.report import Row, Section, seconds
from bench.stage import Stage

MEANING = "The start of a run is mostly imports."


def start(stage: Stage, plan: Plan) -> Section:
    """From exec to the first request."""
    archive = stage.archive(Shape(MIB))
    with stage.replay(archive) as server:
        source = stage.source(server)
        begun = [stage.back_up(source, archive.size, stage.target).begun for _ in range(plan.starts)]
        took = statistics.median(server.first_request_after(each) - each for each in begun) / 1e9
    return Section(
        "Start", MEANING, [Row("until the first request to the server", seconds(took), "", took, unit=" s")]
    )
