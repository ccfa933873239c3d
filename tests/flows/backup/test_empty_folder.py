"""An empty folder in which there were backups: a run does not write there, and a check does not pass."""

from __future__ import annotations

import pytest
from tests.flows.site import EARLIER, KEY, PREFIX, Site

from bao_backup.core.check.report import LineState
from bao_backup.core.check.storage_checks import StoreExpectations
from bao_backup.core.errors.storage import BackupsMissingError
from bao_backup.flows.check.run import CheckFlow, CheckRequest


def test_a_run_writes_nothing_where_all_backups_are_missing() -> None:
    """A disk that is not mounted leaves an empty folder, on the disk of the system."""
    site = Site(earlier=False)
    with pytest.raises(BackupsMissingError, match=EARLIER):
        site.flow(known_backup=EARLIER).take()
    assert site.visible() == []


def test_a_run_goes_on_where_backups_are() -> None:
    """Even if the last one is missing: a person may have removed it."""
    site = Site()
    assert site.flow(known_backup=f"{PREFIX}/2020-11-22T01-30-00Z-00000009.snap").take().receipt.key == KEY


@pytest.mark.parametrize("earlier", [True, False])
def test_a_check_fails_where_all_backups_are_missing(earlier: bool) -> None:
    """Its line `list` reports it; with the backups it passes."""
    site = Site(earlier=earlier)
    order = CheckRequest(
        namespace="default",
        name="prod",
        expected=StoreExpectations(prefix=PREFIX, known_backup=EARLIER),
        probe_id=7,
    )
    flow = CheckFlow(order, connect=None, open_store=lambda: site.store, context=site.context)
    (line,) = (line for line in flow.run().lines if line.name == "list")
    assert (line.state, line.reason) == (
        (LineState.PASSED, "") if earlier else (LineState.FAILED, "BackupsMissing")
    )
