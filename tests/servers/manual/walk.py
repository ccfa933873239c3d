"""Takes a reader through a list of steps, and runs the cues that belong to them."""

from contextlib import ExitStack
from itertools import groupby

from tests.harness.page import not_printed
from tests.servers.manual.actions import ACTIONS
from tests.servers.manual.cues import CUES


def walk(reader, steps):
    """Run the steps in order. Notifications, and output that a page shows but a block lacks, are faults."""
    waiting = list(CUES)
    for _, block in groupby(steps, lambda step: (step.page, step.line)):
        printed = ""
        for step in block:
            due = [cue for cue in waiting if step.matches(cue.words)]
            waiting = [cue for cue in waiting if cue not in due]
            printed += _do(reader, step, due)
        reader.note(*(f"not printed: {line}" for line in not_printed(step.prints, printed)))


def _do(reader, step, cues):
    reader.go_to(str(step))
    with ExitStack() as stack:
        for cue in cues:
            stack.enter_context(cue.around(reader))
        return ACTIONS[step.language](reader, reader.site.fill_in(step.text), step.prints)
