"""A restore that needs a person is a finding, from the status that the manager's decisions wrote."""

import msgspec
import pytest
from tests.core.reconcile.restore.test_initialize import completed
from tests.core.reconcile.restore.test_warnings import ended

from bao_backup.core.health.finding import ONE_TIME_CODES
from bao_backup.core.health.one_time_findings import RESTORE_FINDING_MARKERS, restore_findings


def finding_of(world):
    """The only finding of the world's restore. The operator would not skip its status."""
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
        ("RestoreUnknown", "critical"),
        ("NoResult", "critical"),
    ],
)
def test_a_failed_restore(reason, severity):
    """It is critical unless the server is known to be unchanged."""
    finding = finding_of(ended(reason=reason))
    assert (finding.code, finding.reason, finding.severity) == ("RestoreFailed", reason, severity)


@pytest.mark.parametrize(
    ("result", "step"),
    [
        ({"awaiting_keys": True, "reason": "RestoreAwaitingKeys"}, "unseal the pod openbao-1"),
        ({"restart_required": True}, "restart every unsealed pod"),
    ],
)
def test_a_restore_that_waits_for_a_person(result, step):
    """The message has the next step."""
    finding = finding_of(completed(**result))
    assert (finding.code, finding.severity, step in finding.message) == (
        "RestoreUnfinished",
        "critical",
        True,
    )
