"""What the status and the events of an ended restore say of its warnings and of the way back."""

import pytest
from msgspec.structs import replace
from tests.core.reconcile.restore.world import KEY, SAFETY, RestoreWorld

from bao_backup.core.health.one_time_findings import restore_findings
from bao_backup.core.reconcile.restore.warnings import status_warnings
from bao_backup.core.restore.outcome import revocations_reminder
from bao_backup.core.run.outcome import NOT_CHECKED_PREFIX
from bao_backup.core.run.result import decode_result, encode_result
from bao_backup.core.server.nodes import StaleStandbys, Standby


def ended(source=None, **result):
    """The world after a restore whose run had this result."""
    world = RestoreWorld()
    world.request_restore({"spec.source": source} if source else None)
    world.settle()
    world.end(**result)
    world.settle()
    return world


@pytest.mark.parametrize("reason", ["", "RestoreSealed"])
def test_each_warning_reaches_status_events_and_receivers(reason):
    """Also of a run that failed. What was only not checked alerts nobody."""
    lacks, unchecked = f"{KEY} lacks 88 records", f"{NOT_CHECKED_PREFIX}the standbys"
    world = ended(reason=reason, warnings=(lacks, "use force: true (--force)", unchecked))
    status = world.status()
    assert status_warnings(status) == [lacks, "use spec.force: true", unchecked]
    assert "the condition RunWarning" in status.message
    assert world.event_reasons().count("RunWarning") == 3
    *_, finding = restore_findings("default", "back", status)
    assert finding.message == f"the restore back warned: {lacks}; use spec.force: true"


@pytest.mark.parametrize(("reason", "count"), [("", 1), ("RestoreSealed", 1), ("RestoreRefused", 0)])
def test_the_message_leads_to_the_remedies_if_data_was_replaced(reason, count):
    """That is neither a warning nor a required action."""
    status = ended(reason=reason, safety_key=SAFETY).status()
    assert status.message.count(revocations_reminder(SAFETY)) == count
    assert (status_warnings(status), status.condition("ActionRequired")) == ([], None)


def test_the_restarts_wait_for_every_node():
    """Also without a warning: the Job may not have the address of a node that is down."""
    status = ended(stale_standbys=StaleStandbys(nodes=(Standby(name="b"),))).status()
    assert status.condition("RestartRequired").message.startswith("wait until every node")


def test_without_warnings_nothing_is_told():
    """No condition, no event."""
    world = ended()
    assert (
        [*restore_findings("default", "back", world.status())],
        "RunWarning" in world.event_reasons(),
    ) == (
        [],
        False,
    )


def test_warnings_beyond_the_termination_message_lead_to_the_log():
    """The first ones are whole."""
    warnings = tuple(f"warning {number} {'w' * 200}" for number in range(30))
    short = decode_result(encode_result(replace(RestoreWorld().good(), warnings=warnings)))
    *kept, more, log = status_warnings(ended(warnings=short.warnings).status())
    assert (tuple(kept), more) == (warnings[: len(kept)], f"and {30 - len(kept)} more")
    assert log.endswith("kubectl -n default logs job/restore-back")


@pytest.mark.parametrize(
    ("key", "reported", "target", "way"),
    [
        (SAFETY, "", "primary", f"spec.source: {{key: {SAFETY}}}"),
        (SAFETY, "far", "far", f"spec.source: {{key: {SAFETY}, targetName: far}}"),
        (f"{SAFETY}.age", "", "primary", "and with spec.identitySecretRef to decrypt it"),
    ],
)
def test_the_status_says_where_the_safety_backup_is(key, reported, target, way):
    """A fallback takes it while the primary target is silent."""
    status = ended(safety_key=key, target=reported).status()
    assert (status.safety_backup_key, status.safety_backup_target) == (key, target)
    assert status.message.endswith(way)
