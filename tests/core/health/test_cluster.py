"""The health findings of a cluster whose status was written by the manager's real decision logic."""

from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace
from tests.core.reconcile.backup.results import retention
from tests.core.reconcile.backup.test_maintenance import end
from tests.core.reconcile.backup.world import DAY, HOUR, MIDNIGHT, MINUTE, SECOND, World, at

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import (
    FinishedMaintenance,
    MaintenanceStatus,
    SuccessfulBackup,
    TargetStatus,
)
from bao_backup.core.health.cluster import assess
from bao_backup.core.reconcile.backup.observed import Health
from bao_backup.core.schedule.credential_expiry import Expiry

COPY = {"schedule": "@daily", "target": {"bucket": "second"}}


def assessed(world, now=None):
    """Return the assessment now, or at a later time if the manager does nothing until then."""
    return assess(world.document, world.status, now or world.now, problems=world.problems)


def codes(world, now=None):
    """Return the codes of the findings, with "!" appended to the critical ones."""
    return [each.code + "!" * each.critical for each in assessed(world, now).findings]


def first_finding(world):
    """Return when the first finding appears, reassessing only at each `changes_at`."""
    now = world.now
    while not (result := assessed(world, now)).findings:
        now = result.changes_at
    return now


def back_up(world, **result):
    """Advance to the next slot, finish its run with this result, and return the world."""
    world.settle()
    world.until(world.document.schedule.next_start(world.now))
    world.finish(**result)
    world.settle()
    return world


@pytest.mark.parametrize(
    "changes",
    [
        {"schedule": "@weekly"},
        {"schedule": "@monthly"},
        {"schedule": "0 2 * * MON-FRI"},
        {"schedule": "0 9-17 * * *"},
        {"schedule": "30 2 * * *", "timeZone": "Europe/Berlin"},
        {"schedule": "@daily", "jitterSeconds": 20 * 3600},
        {"schedule": "*/2 * * * *"},
    ],
    ids=str,
)
def test_a_cluster_that_backs_up_on_schedule_has_no_findings(changes):
    """For each schedule, the findings are checked twelve times, just before a run is recorded."""
    world = World(start=MIDNIGHT - 33 * DAY - SECOND, **changes)
    world.settle()
    for _ in range(12):
        world.until(world.document.schedule.next_start(world.now))
        world.finish()
        assert codes(world) == []
        world.settle()


@pytest.mark.parametrize(
    ("changes", "age"),
    [
        ({"schedule": "*/5 * * * *"}, 15 * MINUTE),
        ({"schedule": "@hourly"}, 2 * HOUR),
        ({"schedule": "@daily"}, 25 * HOUR),
        ({"schedule": "@weekly"}, 7 * DAY + HOUR),
        ({"schedule": "@hourly", "objectives": {"maxAge": "3d"}}, 3 * DAY),
        ({"schedule": "@weekly", "objectives": {"maxAge": "26h"}}, 26 * HOUR),
    ],
    ids=str,
)
def test_without_a_manager_a_backup_becomes_overdue_by_its_schedule_or_max_age(changes, age):
    """The finding appears exactly at the time that the assessment predicted."""
    world = back_up(World(**changes))
    due = assessed(world).changes_at
    assert abs(due - world.status.last_backup_time - age) < MINUTE
    assert (codes(world, due - SECOND), codes(world, due)) == ([], ["BackupOverdue!"])
    assert assessed(world, due).findings == assessed(world, due + 99 * DAY).findings


@pytest.mark.parametrize(
    ("change", "found"),
    [
        ({"suspend": True}, ["BackupOverdue!", "Suspended"]),
        ({"spec__paused": True}, ["BackupOverdue!", "Suspended"]),
        ({"schedule": "0 25 * * *"}, ["InvalidDocument!", "BackupOverdue!"]),
        ({"tokenSecretRef": None}, ["LoginMissing!", "BackupOverdue!", "BackupFailing"]),
        ({"status__phase": "Failed"}, ["BackupOverdue!", "BackupFailing"]),
    ],
    ids=str,
)
@pytest.mark.parametrize(
    "before", [back_up, lambda world: world.until(at("00:30"))], ids=["after one", "never"]
)
def test_a_stopped_hourly_cluster_is_overdue_within_three_hours_and_stays_overdue(change, found, before):
    """The causes are a suspension, a pause, an invalid document, a missing login and a failed cluster."""
    world = World()
    before(world)
    world.edit(**change)
    world.until(world.now + 2.5 * HOUR)
    assert codes(world) == found
    for _ in range(8):
        world.until(world.now + 29 * MINUTE)
        assert "BackupOverdue!" in codes(world)


def test_backups_are_not_overdue_after_a_schedule_change_but_are_after_a_long_suspension():
    """Slots of the new schedule that lie before the change do not count as missed."""
    world = back_up(World(schedule="0 2 * * MON"))
    world.until(world.now + 2 * DAY)
    world.edit(schedule="0 2 * * TUE")
    world.until(world.now + 5 * DAY)
    assert codes(world) == []
    world.edit(suspend=True)
    world.until(world.now + 30 * DAY)
    world.edit(suspend=False)
    world.settle()
    assert codes(world) == ["BackupOverdue!"]
    assert codes(back_up(world)) == []


def test_a_blocked_slot_warns_at_once_turns_critical_and_is_cleared_by_a_backup():
    """A sealed server blocks the scheduled backup, which gives the finding BackupFailing.

    It becomes critical after three failed slots, and keeps its start time.
    """
    world = back_up(World(objectives={"maxAge": "1d"}))
    world.health = Health(ready=False, reason="ServerSealed", message="it is\nsealed")
    world.until(at("02:00"))
    (finding,) = assessed(world).findings
    assert (finding.code, finding.critical, finding.since) == ("BackupFailing", False, at("02:00"))
    assert finding.message.endswith("ServerSealed: it is sealed")
    world.until(at("04:00"))
    assert (world.status.consecutive_failures, codes(world)) == (2, ["BackupFailing"])
    world.until(at("05:00"))
    assert world.status.consecutive_failures == 3
    assert (codes(world), assessed(world).findings[0].since) == (["BackupFailing!"], at("02:00"))
    world.health = None
    world.settle()
    world.finish()
    world.settle()
    assert codes(world) == []


def test_waiting_because_of_too_many_runs_causes_no_finding_or_warning_event():
    """With many clusters, waiting for the limit on concurrent runs is normal."""
    world = World()
    world.room = False
    world.until(at("01:10"))
    assert (world.status.waiting.reason, codes(world)) == ("TooManyRuns", [])
    assert not any(each.warning for each in world.events)


@pytest.mark.parametrize(
    "meanwhile",
    [
        lambda world: setattr(world, "room", False),
        lambda world: world.edit(suspend=True),
        lambda world: setattr(world, "health", None),
    ],
    ids=["no room", "suspended", "it starts"],
)
def test_backup_failing_keeps_its_reason_and_start_while_no_backup_has_succeeded(meanwhile):
    """Waiting for capacity, suspending the cluster and starting a run do not clear the finding."""
    world = back_up(World())
    world.health = Health(ready=False, reason="NoLeader", message="it is sealed")
    world.until(at("02:00"))
    meanwhile(world)
    world.until(at("02:10"))
    finding = assessed(world).findings[0]
    assert (finding.code, finding.reason, finding.since) == ("BackupFailing", "NoLeader", at("02:00"))


@pytest.mark.parametrize(
    ("changes", "found"),
    [
        ({"spec__backup": None, "spec__backups": {"schedule": "@daily"}}, ["NotConfigured!"]),
        ({"spec__backup": None, "spec__schedule": "@daily"}, ["NotConfigured!"]),
        ({"spec__backup": None, "status__phase": ""}, ["NotConfigured"]),
        ({"spec__backup": None}, []),
        ({"spec__pause": True}, ["ProbableMistake"]),
        ({"timeZone": "Europe/Berln"}, ["InvalidDocument!"]),
        ({"timeZone": "Europe/Berln", "keep_last": True}, ["InvalidDocument"]),
    ],
    ids=str,
)
def test_a_documents_findings_are_the_same_before_and_after_reconciliation(changes, found):
    """The document lacks spec.backup, or has a misspelt field or an invalid value."""
    world = World()
    world.edit(**changes)
    assert codes(world) == found
    world.settle()
    assert codes(world) == found
    assert [each.code for each in assess(world.document, world.status, world.now).findings] == [
        each.rstrip("!") for each in found
    ]


def test_a_retention_failure_is_a_finding_until_retention_succeeds_or_is_switched_off():
    failed = retention(failed=("a.snap: denied",))
    world = back_up(World(retention={"maxCount": 1}), retention=failed)
    assert codes(world) == ["RetentionFailed"]
    assert codes(back_up(world, retention=retention())) == []
    assert codes(back_up(world, retention=failed)) == ["RetentionFailed"]
    world.edit(retention=None)
    assert codes(world) == []


@pytest.mark.parametrize(
    ("changes", "code", "days"),
    [
        ({"scrub": {"schedule": "@daily"}}, "ScrubOverdue", 2),
        ({"copy": COPY}, "CopyOverdue", 2),
        ({"restoreTest": {"schedule": "@weekly", "server": {}}}, "DrillOverdue", 8),
        ({"restoreTest": {"everySuccessfulBackups": 500, "server": {}}}, "DrillOverdue", 31),
        ({"scrub": {"schedule": "@yearly"}, "objectives": {"maxVerifyAge": "3d1h"}}, "ScrubOverdue", 3),
        ({"objectives": {"maxDrillAge": "5d1h"}}, "DrillOverdue", 5),
    ],
    ids=str,
)
def test_a_scrub_copy_or_drill_that_never_ran_is_overdue_by_schedule_or_objective(changes, code, days):
    world = World(schedule="@yearly", **changes)
    world.settle()
    assert (codes(world, MIDNIGHT + days * DAY), codes(world, MIDNIGHT + (days + 1) * DAY)) == ([], [code])


def test_a_copy_after_every_backup_is_overdue_only_when_a_backup_is_uncopied():
    """The backup schedule is irrelevant: a missed backup needs no copy, and an extra backup needs one."""
    backup = {"schedule": "@yearly", "secondaryTargets": [{"name": "second", "target": {"bucket": "second"}}]}
    world = World(**backup)
    world.settle()
    copied = MaintenanceStatus(
        last=FinishedMaintenance(name="copy", finished_at=MIDNIGHT, outcome="Passed"),
        last_success_time=MIDNIGHT,
        last_backup_count=1,
    )
    targets = (TargetStatus(name="second", copy=copied),)
    own = SuccessfulBackup(
        time=MIDNIGHT, key="key", size=1, sha256="", duration="1s", raft_index=1, trigger=Trigger.MANUAL
    )

    def found(count, days, last=own):
        status = replace(
            world.status,
            last_backup_time=MIDNIGHT,
            last_successful_backup=last,
            successful_backups=count,
            secondary_targets=targets,
        )
        return [finding.code for finding in assess(world.document, status, MIDNIGHT + days * DAY).findings]

    assert (found(1, 400), found(2, 1), found(2, 2)) == (["BackupOverdue"], [], ["CopyOverdue"])
    assert found(2, 2, last=None) == [], "a backup that was only listed starts no copy"


def test_a_scrub_that_finds_damage_is_critical_until_a_later_scrub_passes():
    """A scrub that cannot reach the store is only a warning.

    A monthly scrub is not overdue in a long month.
    """
    world = World(schedule="@every 175200h", scrub={"schedule": "@monthly"})
    for reason, found in (("", []), ("", []), ("StoredDiffers", ["ScrubFailed!"])):
        world.settle()
        assert codes(world, world.wake + HOUR) == []
        world.until(world.wake)
        while not world.status.scrub.active:
            assert codes(world) == []
            world.until(world.wake)
        end(world, reason)
        assert codes(world) == found
    world.until(world.now + 28 * DAY)
    end(world, "StorageUnreachable", 5)
    assert codes(world) == ["ScrubFailed!", "ScrubOverdue"]
    for reason, found in (("", []), ("StorageUnreachable", ["ScrubFailed"])):
        world.until(world.now + 31 * DAY)
        end(world, reason, 5 if reason else 0)
        assert codes(world)[:1] == found


def test_a_credential_warns_14_days_before_expiry_and_is_critical_from_its_last_slot():
    """The finding turns critical at the last scheduled backup before the credential expires."""
    ends = MIDNIGHT + 20 * DAY + HOUR
    expiries = (Expiry(subject="CA", time=ends), Expiry(subject="Token", time=ends + 99 * DAY))
    world = back_up(World(schedule="@daily", objectives={"maxAge": "999d"}), expiries=expiries)
    assert first_finding(world) == ends - timedelta(days=14)
    assert codes(world, ends - HOUR - SECOND) == ["CredentialExpiring"]
    assert codes(world, ends - HOUR) == ["CredentialExpiring!"]
    assert [each.subject for each in assessed(world, ends + 90 * DAY).findings] == ["CA", "Token"]


def test_a_tokens_expiry_finding_is_critical_once_its_granted_ttl_has_run_out():
    """The token's maximum lifetime, which ends four days later, does not delay this."""
    world = back_up(World(schedule="@daily", objectives={"maxAge": "999d"}))
    granted = Expiry(subject="Token", time=world.now + 2 * DAY, renewed=world.now)
    limit = Expiry(subject="Token", time=world.now + 6 * DAY)
    assert codes(back_up(world, expiries=(granted, limit)), granted.time) == ["CredentialExpiring!"]


def test_the_expiry_finding_of_a_short_lived_token_dates_from_the_first_run_with_it():
    """The finding is not backdated to 14 days before the expiry, and later runs do not reset its start."""
    world = back_up(World(schedule="@daily"))
    expiries = (Expiry(subject="Token", time=world.now + 6 * DAY),)
    seen = back_up(world, expiries=expiries).status.last_backup_time
    assert [each.since for each in assessed(back_up(world, expiries=expiries)).findings] == [seen]


def test_with_a_monthly_schedule_the_expiry_warning_comes_two_slots_ahead():
    expiries = (Expiry(subject="SAS", time=datetime(2027, 6, 15, tzinfo=UTC)),)
    world = back_up(World(schedule="@monthly", objectives={"maxAge": "999d"}), expiries=expiries)
    assert first_finding(world) == datetime(2027, 5, 1, tzinfo=UTC)
