"""A warning that becomes critical is sent again at once."""

from datetime import UTC, datetime, timedelta

import pytest

from bao_backup.core.health.finding import Code, Severity, build_finding
from bao_backup.core.notify.ledger import (
    FindingKey,
    OpenFinding,
    mark_delivered,
    pending_notices,
    update_ledger,
)
from bao_backup.core.notify.message import NoticeState

START = datetime(2026, 11, 22, tzinfo=UTC)
KEY = FindingKey("ns/a", Code.CREDENTIAL_EXPIRING, "")


def step(ledger, now, *, critical):
    """Record the finding. Return the ledger, and the notices that are pending."""
    finding = build_finding(Code.CREDENTIAL_EXPIRING, START, "the token expires", critical=critical)
    current = {KEY: OpenFinding(finding)}
    ledger = update_ledger(ledger, current, ["ops"])
    return ledger, pending_notices(ledger, "ops", current, ["ops"], now)


@pytest.mark.parametrize("in_flight", [True, False], ids=["while it is sent", "after it was sent"])
@pytest.mark.parametrize("is_reminder", [False, True], ids=["first notice", "reminder"])
def test_a_warning_that_turns_critical_is_sent_again_without_waiting_for_the_reminder(is_reminder, in_flight):
    """The receiver's acceptance of the warning does not cover the critical finding."""
    now = START
    ledger, warning = step({}, now, critical=False)
    if is_reminder:
        now += timedelta(hours=24)
        ledger, warning = step(mark_delivered(ledger, "ops", warning, START), now, critical=False)
    assert [notice.severity for notice in warning] == [Severity.WARNING]
    if in_flight:
        ledger, _ = step(ledger, now, critical=True)

    ledger, notices = step(mark_delivered(ledger, "ops", warning, now), now, critical=True)

    assert [(notice.state, notice.severity) for notice in notices] == [
        (NoticeState.FIRING, Severity.CRITICAL)
    ]
    assert step(mark_delivered(ledger, "ops", notices, now), now, critical=True)[1] == ()


def test_a_warning_that_turns_critical_before_it_could_be_delivered_is_sent_once_as_critical():
    ledger, _ = step({}, START, critical=False)
    ledger, notices = step(ledger, START, critical=True)
    assert [notice.severity for notice in notices] == [Severity.CRITICAL]
    assert step(mark_delivered(ledger, "ops", notices, START), START, critical=True)[1] == ()
