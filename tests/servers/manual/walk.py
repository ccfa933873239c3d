"""Takes a reader through steps, with their cues."""

from contextlib import ExitStack
from itertools import groupby

from tests.harness.page import not_printed
from tests.servers.manual.actions import ACTIONS
from tests.servers.manual.cues import CUES


def walk(reader, steps):
    """Do the steps in order. The reader notes what a block did not print, and each notification."""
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
