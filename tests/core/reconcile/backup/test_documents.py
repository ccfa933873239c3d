"""Invalid documents: reported at once and only once, never a crash, and nothing is lost."""

from __future__ import annotations

from tests.core.reconcile.backup.world import MINUTE, World, at

from bao_backup.core.documents.status import StartRun


def test_a_wrong_document_is_an_error_at_once() -> None:
    """A condition and one event name the field; nothing starts, and no wakeup is set for it."""
    world = World()
    world.settle()
    world.edit(schedule="61 * * * *")
    world.until(at("05:00"))
    assert not world.started
    (message,) = world.event_messages("InvalidDocument")
    assert message.startswith("spec.backup.schedule: ")
    for kind in ("DocumentValid", "BackupReady"):
        condition = world.status.condition(kind)
        assert condition is not None
        assert (condition.status, condition.reason) == ("False", "InvalidDocument")
        assert condition.message == message
    assert (world.wake, world.status.next_scheduled_backup) == (None, None)


def test_another_mistake_is_told_again() -> None:
    """The report always shows the current mistakes."""
    world = World()
    world.edit(schedule="61 * * * *")
    world.settle()
    world.edit(schedule="0 2 * * *", verify="Twice")
    world.settle()
    assert [message.partition(":")[0] for message in world.event_messages("InvalidDocument")] == [
        "spec.backup.schedule",
        "spec.backup.verify",
    ]


def test_the_last_valid_document_stays_in_force() -> None:
    """If it is known (in the embedded mode), backups continue with it, and the mistake is reported."""
    world = World()
    world.until(at("01:00"))
    world.finish()
    world.edit(keep_last=True, schedule="61 * * * *")
    world.until(at("02:00"))
    assert world.names[-1] == "backup-prod-20261122-020000"
    (message,) = world.event_messages("InvalidDocument")
    assert message.endswith("; the last valid version remains in effect")
    world.finish()
    world.edit(schedule="30 * * * *")
    world.until(at("02:30"))
    assert world.names[-1] == "backup-prod-20261122-023000"
    valid = world.status.condition("DocumentValid")
    assert valid is not None
    assert (valid.status, valid.message) == ("True", "the document is valid")


def test_a_document_that_was_always_right_has_no_condition_for_it() -> None:
    """No unnecessary condition is written."""
    world = World()
    world.until(at("01:00"))
    assert world.status.condition("DocumentValid") is None


def test_a_probable_mistake_is_told_once_and_stops_nothing() -> None:
    """As an event, and in the condition."""
    world = World(retention={"maxAge": "1m"})
    world.until(at("01:00"))
    world.finish()
    world.until(at("02:00"))
    (message,) = world.event_messages("ProbableMistake")
    assert "spec.backup.retention.maxAge: 1m is shorter" in message
    valid = world.status.condition("DocumentValid")
    assert (len(world.started), valid.status, valid.message) == (2, "True", message)


def test_a_field_without_effect_is_told_once_and_stops_nothing() -> None:
    """A field of a later version is named in a condition until it is removed."""
    world = World(restoreTest={"schedule": "@weekly"})
    world.until(at("01:00"))
    world.finish()
    world.until(at("02:00"))
    assert len(world.started) == 2
    (message,) = world.event_messages("FieldIgnored")
    assert "spec.backup.restoreTest" in message
    valid = world.status.condition("DocumentValid")
    assert valid is not None
    assert (valid.status, valid.reason, valid.message) == ("True", "FieldIgnored", message)
    world.edit(restoreTest=None)
    world.settle()
    valid = world.status.condition("DocumentValid")
    assert valid is not None
    assert (valid.status, valid.reason) == ("True", "Valid")
    assert world.event_messages("FieldIgnored") == [message]


def test_a_field_without_effect_is_no_mistake_after_one() -> None:
    """A corrected document that still has such a field reports both, each once."""
    world = World(schedule="61 * * * *", restoreTest={"schedule": "@weekly"})
    world.settle()
    world.edit(schedule="0 2 * * *")
    world.settle()
    assert (len(world.event_messages("InvalidDocument")), len(world.event_messages("FieldIgnored"))) == (1, 1)
    ready = world.status.condition("BackupReady")
    assert ready is not None
    assert ready.reason == "Valid"


def test_slots_of_a_time_with_a_wrong_document_are_missed_because_of_it() -> None:
    """After the correction the newest slot runs, and earlier ones give that reason."""
    world = World()
    world.settle()
    world.edit(verify="Twice")
    world.until(at("03:10"))
    world.edit(verify="Head")
    world.settle()
    assert world.names == ["backup-prod-20261122-030000"]
    assert world.status.last_failure_reason == "InvalidDocument"
    assert world.status.consecutive_failures == 2
    ready = world.status.condition("BackupReady")
    assert ready is not None
    assert ready.reason == "InvalidDocument"


def test_a_document_that_is_right_again_does_not_look_wrong() -> None:
    """Though no backup was tried since."""
    world = World(schedule="0 2 * * *")
    world.edit(verify="Twice")
    world.settle()
    world.edit(verify="Head")
    world.settle()
    ready = world.status.condition("BackupReady")
    assert ready is not None
    assert (ready.status, ready.reason) == ("Unknown", "Valid")


def test_a_run_that_ends_while_the_document_is_wrong_counts() -> None:
    """Its success is in the status; after a failure its slot is tried again when it can be."""
    for reason, names in [("", 1), ("NoLeader", 2)]:
        world = World()
        world.until(at("01:00"))
        world.edit(verify="Twice")
        world.finish(reason=reason, after=5 * MINUTE)
        world.until(at("01:30"))
        assert world.status.successful_backups == (0 if reason else 1)
        assert world.lock is None
        world.edit(verify="Head")
        world.settle()
        assert len(world.started) == names


def test_nothing_starts_by_a_document_that_is_wrong() -> None:
    """Not even a run whose start was lost: it ends, its lock is released, and its slot is tried later."""
    world = World(schedule="0 2 * * *")
    world.lost = (StartRun,)
    world.until(at("02:00"))
    world.lost = ()
    world.edit(verify="Twice")
    world.until(at("02:04"))
    assert world.status.attempt is not None
    assert world.status.attempt.under_way
    world.until(at("02:10"))
    assert not world.started
    assert world.lock is None
    assert world.status.last_failure_reason == "InvalidDocument"
    world.edit(verify="Head")
    world.until(at("02:12"))
    assert world.names == ["backup-prod-20261122-020000-r2"]


def test_an_attempt_that_never_began_ends_with_the_wish_for_backups() -> None:
    """A document without spec.backup leaves no lock."""
    world = World()
    world.lost = (StartRun,)
    world.until(at("01:00"))
    world.edit(spec__backup=None)
    world.lost = ()
    world.until(at("01:10"))
    assert world.lock is None
    assert not world.started


def test_the_status_names_the_generation_that_it_is_about() -> None:
    """As conditions and controllers on Kubernetes do."""
    world = World()
    world.until(at("01:00"))
    world.finish()
    world.settle()
    ready = world.status.condition("BackupReady")
    assert ready is not None
    assert (world.status.observed_generation, ready.observed_generation) == (1, 1)


def test_a_store_that_is_not_verified_is_told_once_and_shown_while_it_is_so() -> None:
    """In a condition that other mistakes do not change, and one event; it blocks nothing."""
    world = World(spec__backup__target__insecureSkipVerify=True)
    world.until(at("01:00"))
    world.finish()
    world.until(at("02:00"))
    assert len(world.started) == 2
    (message,) = world.event_messages("InsecureSkipVerify")
    assert "spec.backup.target.insecureSkipVerify" in message
    world.edit(schedule="61 * * * *")
    world.settle()
    shown = world.status.condition("StoreVerified")
    assert shown is not None
    assert (shown.status, shown.reason, shown.message) == ("False", "InsecureSkipVerify", message)
    world.edit(spec__backup__target__insecureSkipVerify=False, schedule="0 * * * *")
    world.settle()
    assert world.status.condition("StoreVerified") is None
    assert world.event_messages("InsecureSkipVerify") == [message]


def test_plain_http_is_shown_while_it_is_allowed() -> None:
    """For the server and for the store, each by a condition and one event."""
    world = World(
        spec__backup__target__endpoint="http://minio:9000",
        spec__backup__target__allowInsecure=True,
        spec__connection={"addresses": ["http://bao:8200"], "allowInsecure": True},
    )
    world.until(at("02:00"))
    messages = world.event_messages("AllowInsecure")
    assert len(messages) == 2
    for condition, message in zip(("StoreVerified", "ServerVerified"), messages, strict=True):
        shown = world.status.condition(condition)
        assert shown is not None
        assert (shown.status, shown.reason, shown.message) == ("False", "AllowInsecure", message)
        assert "plain HTTP" in message
    world.edit(spec__backup__target__endpoint="https://minio:9000")
    world.settle()
    assert world.status.condition("StoreVerified") is None
    assert world.status.condition("ServerVerified") is not None
