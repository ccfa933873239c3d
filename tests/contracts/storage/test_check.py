"""The storage probes of `check` pass on every store, and leave nothing behind."""

from datetime import timedelta

import pytest
from tests.contracts.storage.operations import keys
from tests.contracts.storage.stores import Place

from bao_backup.adapters.system import SystemClock
from bao_backup.core.check.report import LineState
from bao_backup.core.check.storage_checks import StoreExpectations
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.storage.objects import PROBE_CONTENT, probe_keys
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.check.run import CheckFlow, CheckRequest
from bao_backup.flows.check.storage_checks import PROBE_LINE_NAMES
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Store

FOLDERS = ["default/prod", "team a/ünï/default/prod"]


class Silent:
    """A progress reporter that discards everything."""

    def report(self, message: str) -> None:
        """Discard the message."""

    def progress(self, size: int, total: int | None = None) -> None:
        """Discard the progress."""

    def waiting(self, peer: str) -> None:
        """Discard the notice."""


def flow(store: Store, prefix: str) -> CheckFlow:
    """Return a check that probes only the store, and no server."""
    wanted = StoreExpectations(prefix=prefix, retention=RetentionPolicy(max_age=timedelta(days=7)))
    return CheckFlow(
        CheckRequest(namespace="default", name="prod", expected=wanted, probe_id=0xFFFFFFFF),
        connect=None,
        open_store=lambda: store,
        context=RunContext(SystemClock(), Cancellation(SystemClock()), Silent()),
    )


@pytest.mark.parametrize("prefix", FOLDERS)
def test_a_check_of_a_healthy_store_passes_all_probes_and_leaves_no_objects(
    place: Place, prefix: str
) -> None:
    """This includes a prefix with spaces and non-ASCII letters."""
    report = flow(place.store, prefix).run()
    assert report.failed == ()
    states = {line.name: line.state for line in report.lines}
    for name in ("write", *PROBE_LINE_NAMES, "list", "delete", "storeClock"):
        assert states[name] is LineState.PASSED
    assert keys(place.store) == []
    assert list(place.hidden()) == []


def test_a_check_does_not_delete_the_probe_object_of_another_check(place: Place) -> None:
    """The other check may still be running."""
    other, _ = probe_keys("default/prod", 1)
    place.store.create(other, PROBE_CONTENT)
    assert flow(place.store, "default/prod").run().failed == ()
    assert keys(place.store) == [other]
