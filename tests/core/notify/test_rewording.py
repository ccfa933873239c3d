"""An upgrade that rewords a warning repeats no notification, and hides no new one."""

from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace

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


@pytest.mark.parametrize(
    "runs",
    [
        pytest.param([(2, ["new"], False), (3, ["new"], False), (4, ["other"], True)], id="from cron"),
        pytest.param([(1, ["old"], False), (1, ["old"], False), (2, ["new"], False)], id="from a status"),
        pytest.param([(2, ["new", "other"], True)], id="one more"),
        pytest.param([(1, ["old"], False), (2, ["old"], False), (3, ["other"], True)], id="not reworded"),
    ],
)
def test_after_an_upgrade(runs):
    """The earlier release told the warning "old", and recorded no wording."""
    ledger, notified = step({}, 0, ["old"])
    assert notified
    ledger = {"ops": {KEY: replace(ledger["ops"][KEY], wording=0)}}
    for hour, warnings, expected in runs:
        ledger, notified = step(ledger, hour, warnings)
        assert notified == expected, hour
