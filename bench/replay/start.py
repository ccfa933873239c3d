"""Measures how long a run takes to start."""

from bench.archives import Shape
from bench.comparison import alone
from bench.plan import MIB, Plan
from bench.report import Section
from bench.stage import Stage

MEANING = "The start of a run with static keys is mostly imports. Rounds: {runs}."


def start(stage: Stage, plan: Plan) -> Section:
    """Measure the time from exec to the first request to the server."""
    archive = stage.archive(Shape(MIB))
    with stage.replay(archive) as server:
        source = stage.source(server)
        begun = [stage.back_up(source, archive.size, stage.target).begun for _ in range(plan.starts)]
        took = [(server.first_request_after(each) - each) / 1e9 for each in begun]
    row = alone("until the first request to the server", took)
    summary = f"A run with static keys starts in {row.ours}."
    return Section("Start", MEANING.format(runs=plan.starts), [row], summary=summary)
