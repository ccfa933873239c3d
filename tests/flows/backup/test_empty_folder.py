"""A folder that held backups is now empty: a run does not write to it, and a check fails."""

import pytest
from tests.flows.site import EARLIER, KEY, PREFIX, Site

from bao_backup.core.check.report import LineState
from bao_backup.core.check.storage_checks import StoreExpectations
from bao_backup.core.errors.storage import BackupsMissingError
from bao_backup.flows.check.run import CheckFlow, CheckRequest


def test_a_run_fails_without_writing_if_all_earlier_backups_are_missing() -> None:
    """An unmounted disk leaves an empty folder on the system disk."""
    site = Site(earlier=False)
    with pytest.raises(BackupsMissingError, match=EARLIER):
        site.flow(known_backup=EARLIER).take()
    assert site.visible() == []


def test_a_run_succeeds_if_the_last_known_backup_is_missing_but_another_exists() -> None:
    """A user may have deleted the last backup."""
    site = Site()
    assert site.flow(known_backup=f"{PREFIX}/2020-11-22T01-30-00Z-00000009.snap").take().receipt.key == KEY


@pytest.mark.parametrize("earlier", [True, False])
def test_the_list_line_passes_if_the_known_backup_exists_but_fails_on_an_empty_folder(earlier: bool) -> None:
    """`check` gives `BackupsMissing` as the reason for the failure."""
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
