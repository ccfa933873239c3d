"""A restore that needs manual action is a finding, based on the status that the manager wrote."""

import msgspec
import pytest
from tests.core.reconcile.restore.test_initialize import completed
from tests.core.reconcile.restore.test_warnings import ended

from bao_backup.core.health.finding import ONE_TIME_CODES
from bao_backup.core.health.one_time_findings import RESTORE_FINDING_MARKERS, restore_findings


def finding_of(world):
    """Return the restore's only finding, and assert that the operator's prefilter would not skip it."""
    (finding,) = restore_findings("default", "back", world.status())
    assert any(sign.encode() in msgspec.json.encode(world.status()) for sign in RESTORE_FINDING_MARKERS)
    assert (finding.subject, finding.code in ONE_TIME_CODES) == ("back", True)
    assert finding.remedy.endswith("kubectl -n default describe openbaorestore back")
    return finding


@pytest.mark.parametrize(
    ("reason", "severity"),
    [
        ("StorageDenied", "warning"),
        ("RestoreSealed", "critical"),
        ("SealKeyRetired", "critical"),
        ("RestoreUnknown", "critical"),
        ("NoResult", "critical"),
    ],
)
def test_a_failed_restore_is_critical_unless_the_server_is_known_to_be_unchanged(reason, severity):
    finding = finding_of(ended(reason=reason))
    assert (finding.code, finding.reason, finding.severity) == ("RestoreFailed", reason, severity)


@pytest.mark.parametrize(
    ("result", "step"),
    [
        ({"awaiting_keys": True, "reason": "RestoreAwaitingKeys"}, "unseal the pod openbao-1"),
        ({"restart_required": True}, "restart every unsealed pod"),
    ],
)
def test_a_restore_awaiting_unseal_or_restart_is_critical_and_names_the_next_step(result, step):
    finding = finding_of(completed(**result))
    assert (finding.code, finding.severity, step in finding.message) == (
        "RestoreUnfinished",
        "critical",
        True,
    )
