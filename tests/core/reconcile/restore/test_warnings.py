"""How a finished restore's status and events report its warnings and how to undo it."""

import pytest
from msgspec.structs import replace
from tests.core.reconcile.restore.world import KEY, SAFETY, RestoreWorld

from bao_backup.core.errors.restore import RestoreRepeatedError
from bao_backup.core.health.one_time_findings import restore_findings
from bao_backup.core.reconcile.restore.warnings import status_warnings
from bao_backup.core.restore.outcome import revocations_reminder
from bao_backup.core.run.outcome import NOT_CHECKED_PREFIX
from bao_backup.core.run.result import decode_result, encode_result
from bao_backup.core.server.nodes import StaleStandbys, Standby


def ended(source=None, **result):
    """Return the world after a restore whose run finished with these result fields."""
    world = RestoreWorld()
    world.request_restore({"spec.source": source} if source else None)
    world.settle()
    world.end(**result)
    world.settle()
    return world


@pytest.mark.parametrize("reason", ["", "RestoreSealed"])
def test_a_restores_warnings_reach_status_events_and_findings_even_after_a_failure(reason):
    """A warning that something was merely not checked is left out of the finding, so it alerts nobody."""
    lacks, unchecked = f"{KEY} lacks 88 records", f"{NOT_CHECKED_PREFIX}the standbys"
    world = ended(reason=reason, warnings=(lacks, "use force: true (--force)", unchecked))
    status = world.status()
    assert status_warnings(status) == [lacks, "use spec.force: true", unchecked]
    assert "the condition RunWarning" in status.message
    assert world.event_reasons().count("RunWarning") == 3
    *_, finding = restore_findings("default", "back", status)
    assert finding.message == f"the restore back warned: {lacks}; use spec.force: true"


@pytest.mark.parametrize(("reason", "count"), [("", 1), ("RestoreSealed", 1), ("RestoreRefused", 0)])
def test_the_message_has_the_revocations_reminder_only_if_data_was_replaced(reason, count):
    """A restore's message reminds the user of what was revoked since the backup, unless it was refused.

    The reminder is neither a warning nor a required action.
    """
    status = ended(reason=reason, safety_key=SAFETY).status()
    assert status.message.count(revocations_reminder(SAFETY)) == count
    assert (status_warnings(status), status.condition("ActionRequired")) == ([], None)


def test_restart_instructions_begin_with_waiting_for_every_node():
    """If a restore leaves stale standbys, RestartRequired starts with "wait until every node".

    This applies even without a warning, since the Job may not know the address of a node that is down.
    """
    status = ended(stale_standbys=StaleStandbys(nodes=(Standby(name="b"),))).status()
    assert status.condition("RestartRequired").message.startswith("wait until every node")


def test_a_restore_without_warnings_has_no_finding_and_no_warning_event():
    world = ended()
    assert (
        [*restore_findings("default", "back", world.status())],
        "RunWarning" in world.event_reasons(),
    ) == (
        [],
        False,
    )


def test_truncated_warnings_end_with_a_count_and_a_kubectl_logs_command():
    """A restore's result must fit into a termination message. The warnings that fit are kept whole."""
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
def test_the_status_names_the_safety_backups_key_and_target_and_how_to_restore_it(key, reported, target, way):
    """The target is either the primary or a fallback. An encrypted backup also needs `identitySecretRef`."""
    status = ended(safety_key=key, target=reported).status()
    assert (status.safety_backup_key, status.safety_backup_target) == (key, target)
    assert status.message.endswith(way)


def test_the_status_of_a_repeated_restore_has_its_message_and_offers_no_undo():
    message = f"it has run before; {RestoreRepeatedError.default_hint}"
    status = ended(reason="RestoreRepeated", message=message).status()
    assert (status.phase, status.reason, status.message) == ("Failed", "RestoreRepeated", message)
    assert status.condition("RestoreComplete").status == "False"
