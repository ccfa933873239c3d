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
    """Record the warnings of a run at this hour. Return the stored ledger, and whether a notice was sent."""
    now = START + timedelta(hours=hour)
    current = {KEY: OpenFinding(run_warning_finding("scrub", now, warnings))}
    ledger = update_ledger(ledger, current, ["ops"])
    notices = pending_notices(ledger, "ops", current, ["ops"], now)
    return decode_ledger(encode_ledger(mark_delivered(ledger, "ops", notices, now), Notes())), bool(notices)


@pytest.mark.parametrize("wording", ['"wording":1', '"outdatedAt":"2026-11-22T00:00:00Z"'])
def test_a_ledger_from_release_0_4_0_suppresses_its_old_warning_but_not_a_new_one(wording):
    """The ledger records sent notifications. Release 0.4.0 wrote these entries after sending "old".

    They have the field `wording` or `outdatedAt`.
    """
    stored = (
        '{"notifications":1,"entries":[[["ns/a","RunWarning","scrub"],"ops",{"severity":"warning",'
        f'"since":"2026-11-22T00:00:00Z","told":"2026-11-22T00:00:00Z","causes":[1729938274],{wording}}}]]}}'
    )
    ledger = decode_ledger(stored.encode())
    assert not step(ledger, 1, ["old"])[1]
    assert step(ledger, 1, ["new"])[1]


@pytest.mark.parametrize(
    ("template", "first", "second", "is_new"),
    [
        ("the copy to the target {}: it has a gap", "dr1", "dr2", True),
        ("the target {} is unavailable", "eu-west-1", "eu-west-2", True),
        ("the target {} is unavailable", "backup01", "backup02", True),
        ("{} has a gap", "s3://dr1/vault", "s3://dr2/vault", True),
        ("/mnt/{}/2026-11-22T02-00-00Z-0a1b2c3d.snap was not deleted", "disk1", "disk2", True),
        ("the target dr1 skipped {}", "1 backup", "12 backups", False),
        ("the copy is slow ({})", "1.5 MiB in 59s", "20 MiB in 1m12s", False),
        ("it ended at {}", "2026-11-22T02:00:00Z", "2026-11-23T14:30:00Z", False),
        ("the clock is off by {}", "-5s", "-70s", False),
        ("ns/a/pre-upgrade-2026-11-{}.snap", "22T02-00-00Z-0a1b2c3d", "23T02-00-00Z-ffffffff", False),
        ("run bao-backup accept {}", "a1b2c3d4", "deadbeef", False),
        ("{} failed", "backup-a-20261122-020000", "backup-a-20261123-020000-r2", False),
        ("denied (request {})", "TX3K9QZ7M2P4", "R8W1YH5N6VJ0", False),
        ("no response from {}", "10.0.0.7:8200", "10.0.0.8:8200", False),
    ],
)
def test_a_warning_is_sent_again_for_another_target_but_not_for_a_changed_count_or_id(
    template, first, second, is_new
):
    """Counts, sizes, times, IDs and IP addresses vary from run to run, so they cause no new notification."""
    ledger, _ = step({}, 0, [template.format(first)])
    assert step(ledger, 1, [template.format(second)])[1] == is_new
