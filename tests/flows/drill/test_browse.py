"""Loading a backup for `browse`, with a fault at each step."""

import io

import pytest
from tests.flows.drill.backups import drill_keys, stored_backup
from tests.flows.drill.memory_server import MemoryDrillServer

from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.drill import DrillFailedError, DrillInconclusiveError
from bao_backup.flows.drill.resealed_copy import prepare_copy
from bao_backup.flows.drill.scratch_server import ScratchServer, load_for_browsing

STEPS = ["start", "initialise", "load", "start again", "unseal", "log_in"]


def load(source, faults):
    """Load the backup into a server with these faults."""
    server, context = MemoryDrillServer(faults), source.context
    prepared = prepare_copy(source, drill_keys(source))
    load_for_browsing(ScratchServer(server, server, context), prepared, io.BytesIO(), context)


@pytest.mark.parametrize("step", STEPS)
def test_a_refusal_is_no_verdict(step):
    """Without a control, nothing may say that the backup is bad."""

    def refuse():
        raise DrillFailedError("ask the server", "it refuses")

    with pytest.raises(DrillInconclusiveError, match="it refuses"):
        load(stored_backup(), {step: refuse})


@pytest.mark.parametrize("step", STEPS)
def test_a_signal_is_never_lost(step):
    """Or the command would run after Ctrl-C."""
    source = stored_backup()
    with pytest.raises(InterruptedRunError):
        load(source, {step: lambda: source.context.cancellation.cancel("ended by SIGINT")})
