"""All cues, by subject."""

from tests.servers.manual.cues import everyday, production, protection, recovery, start
from tests.servers.manual.cues.cue import Cue

CUES = [
    each
    for module in (production, start, protection, everyday, recovery)
    for each in vars(module).values()
    if isinstance(each, Cue)
]
