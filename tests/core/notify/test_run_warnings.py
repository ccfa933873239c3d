"""Receivers get each warning of a run once."""

from datetime import UTC, datetime, timedelta

import pytest

from bao_backup.core.health.one_time_findings import run_warning_finding
from bao_backup.core.notify.ledger import (
    FindingKey,
    Notes,
    OpenFinding,
    decode_ledger,
    encode_ledger,
    mark_delivered,
    pending_notices,
    update_ledger,
)

START = datetime(2026, 11, 22, tzinfo=UTC)
KEY = FindingKey("ns/a", "RunWarning", "scrub")


def step(ledger, hour, warnings):
    """Observe the warnings of the run at this hour. Returns the stored ledger, and whether it notified."""
    now = START + timedelta(hours=hour)
    current = {KEY: OpenFinding(run_warning_finding("scrub", now, warnings))}
    ledger = update_ledger(ledger, current, ["ops"])
    notices = pending_notices(ledger, "ops", current, ["ops"], now)
    return decode_ledger(encode_ledger(mark_delivered(ledger, "ops", notices, now), Notes())), bool(notices)


@pytest.mark.parametrize("wording", ['"wording":1', '"outdatedAt":"2026-11-22T00:00:00Z"'])
def test_a_ledger_with_a_wording_version_opens_and_hides_no_new_warning(wording):
    """Release 0.4.0 wrote these entries after it had sent the warning "old"."""
    stored = (
        '{"notifications":1,"entries":[[["ns/a","RunWarning","scrub"],"ops",{"severity":"warning",'
        f'"since":"2026-11-22T00:00:00Z","told":"2026-11-22T00:00:00Z","causes":[1729938274],{wording}}}]]}}'
    )
    ledger = decode_ledger(stored.encode())
    assert not step(ledger, 1, ["old"])[1]
    assert step(ledger, 1, ["new"])[1]
