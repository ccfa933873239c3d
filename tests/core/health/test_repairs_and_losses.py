"""Remedies and warnings that depend on the cluster's targets, or on other findings."""

from datetime import UTC, datetime

import pytest
from pyrage import x25519
from tests.core.reconcile.backup.world import World

from bao_backup.core.health.remedies import damage_remedy
from bao_backup.core.run.outcome import SHRUNK_PREFIX, Outcome, Result
from bao_backup.core.run.warnings import warnings_to_notify

NAME = "2026-11-22T02-00-00Z-5c7ad90e.snap"
ENCRYPTION = {"encryption": {"recipients": [str(x25519.Identity.generate().to_public())]}}


@pytest.mark.parametrize(
    ("name", "others", "expected"),
    [
        (NAME, ["far"], "02:00:00Z --identity FILE; if"),
        (NAME, ["near"], "02:00:00Z; if"),
        (NAME, ["near", "far"], "02:00:00Z, or the same from far (with --identity FILE); if"),
        (f"{NAME}.age", ["far"], "02:00:00Z; if"),
    ],
)
def test_a_damage_remedy_includes_identity_only_if_the_repair_must_decrypt(name, others, expected):
    """The advice has --identity if an unencrypted backup is to be repaired from an encrypting target.

    Only the target "far" encrypts. Repairing an encrypted backup from it needs no decryption.
    """
    targets = [
        {"name": "near", "target": {"bucket": "near"}},
        {"name": "far", "target": {"bucket": "far", **ENCRYPTION}},
    ]
    spec = World(secondaryTargets=targets).document.spec.backup
    assert expected in damage_remedy(f"{name} is damaged", "", others, spec)


@pytest.mark.parametrize("reports_holds", [True, False])
def test_a_shrunk_backups_warnings_are_sent_only_if_no_finding_reports_the_loss(reports_holds):
    """The run's other warnings are sent either way.

    The aim is to report the loss only once: as `InventoryDropped`, or else as a warning.
    """
    now = datetime(2026, 11, 22, tzinfo=UTC)
    of_loss = (f"{SHRUNK_PREFIX}a mount lost 37 of 40 entries", f"in s3://far, {NAME} has shrunk; run accept")
    result = Result(
        outcome=Outcome.SUCCEEDED,
        reason="BackupSucceeded",
        message="",
        exit_code=0,
        started=now,
        finished=now,
        shrunk=NAME,
        warnings=(*of_loss, "other"),
    )
    expected = ("other",) if reports_holds else result.warnings
    assert warnings_to_notify(result, reports_holds=reports_holds) == expected
