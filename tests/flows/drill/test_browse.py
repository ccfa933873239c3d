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
def test_a_server_error_at_any_step_of_loading_for_browse_is_inconclusive(step):
    """`browse` runs no control restore, so it must not blame the backup."""

    def refuse():
        raise DrillFailedError("ask the server", "it refuses")

    with pytest.raises(DrillInconclusiveError, match="it refuses"):
        load(stored_backup(), {step: refuse})


@pytest.mark.parametrize("step", STEPS)
def test_a_signal_at_any_step_of_loading_for_browse_interrupts_the_run(step):
    """Otherwise the user's command would still run after Ctrl-C."""
    source = stored_backup()
    with pytest.raises(InterruptedRunError):
        load(source, {step: lambda: source.context.cancellation.cancel("ended by SIGINT")})
