"""Invalid and questionable documents are reported promptly and once, without a crash or a lost result."""

from tests.core.reconcile.backup.world import MINUTE, World, at

from bao_backup.core.documents.status import StartRun


def test_an_invalid_document_starts_no_run_and_is_reported_once_with_its_field() -> None:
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


def test_a_different_validation_error_emits_a_second_event() -> None:
    world = World()
    world.edit(schedule="61 * * * *")
    world.settle()
    world.edit(schedule="0 2 * * *", verify="Twice")
    world.settle()
    assert [message.partition(":")[0] for message in world.event_messages("InvalidDocument")] == [
        "spec.backup.schedule",
        "spec.backup.verify",
    ]


def test_backups_continue_with_the_last_valid_document_after_an_invalid_edit() -> None:
    """This requires a runtime that remembers the last valid version, as the embedded mode does."""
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


def test_a_document_that_never_had_an_error_or_warning_has_no_document_valid_condition() -> None:
    world = World()
    world.until(at("01:00"))
    assert world.status.condition("DocumentValid") is None


def test_a_suspiciously_short_max_age_is_reported_once_and_backups_continue() -> None:
    world = World(retention={"maxAge": "1m"})
    world.until(at("01:00"))
    world.finish()
    world.until(at("02:00"))
    (message,) = world.event_messages("ProbableMistake")
    assert "spec.backup.retention.maxAge: 1m is shorter" in message
    valid = world.status.condition("DocumentValid")
    assert (len(world.started), valid.status, valid.message) == (2, "True", message)


def test_an_ignored_field_is_reported_until_removed_and_backups_continue() -> None:
    """A `restoreTest` without `server` belongs to the OpenBao operator, and has no effect here.

    It gets one event, and is named in the DocumentValid condition.
    """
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


def test_a_corrected_document_is_valid_and_reports_its_ignored_field_once() -> None:
    world = World(schedule="61 * * * *", restoreTest={"schedule": "@weekly"})
    world.settle()
    world.edit(schedule="0 2 * * *")
    world.settle()
    assert (len(world.event_messages("InvalidDocument")), len(world.event_messages("FieldIgnored"))) == (1, 1)
    ready = world.status.condition("BackupReady")
    assert ready is not None
    assert ready.reason == "Valid"


def test_slots_missed_while_the_document_was_invalid_fail_as_invalid_document() -> None:
    """The newest slot still runs once the document is corrected."""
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


def test_correcting_the_document_resets_backup_ready_to_unknown() -> None:
    """The condition must stop showing the error even though no backup has run since."""
    world = World(schedule="0 2 * * *")
    world.edit(verify="Twice")
    world.settle()
    world.edit(verify="Head")
    world.settle()
    ready = world.status.condition("BackupReady")
    assert ready is not None
    assert (ready.status, ready.reason) == ("Unknown", "Valid")


def test_a_run_that_finishes_while_the_document_is_invalid_is_still_recorded() -> None:
    """A success is counted, and a failure is retried once the document is corrected."""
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


def test_a_lost_start_is_not_repeated_while_the_document_is_invalid() -> None:
    """A backup was accepted, but its run was never created, and then the document becomes invalid.

    The attempt eventually fails and releases the lock. Its slot is retried after the correction.
    """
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


def test_removing_spec_backup_abandons_an_unstarted_attempt_and_frees_the_lock() -> None:
    world = World()
    world.lost = (StartRun,)
    world.until(at("01:00"))
    world.edit(spec__backup=None)
    world.lost = ()
    world.until(at("01:10"))
    assert world.lock is None
    assert not world.started


def test_status_and_condition_record_the_documents_observed_generation() -> None:
    """This is the convention for controllers on Kubernetes."""
    world = World()
    world.until(at("01:00"))
    world.finish()
    world.settle()
    ready = world.status.condition("BackupReady")
    assert ready is not None
    assert (world.status.observed_generation, ready.observed_generation) == (1, 1)


def test_insecure_skip_verify_emits_one_event_and_a_condition_until_disabled() -> None:
    """Backups still run, and an unrelated error in the document leaves the condition unchanged."""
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


def test_plain_http_to_server_and_store_sets_a_condition_and_an_event_for_each() -> None:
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


def test_a_misplaced_encryption_stops_plain_backups_at_once_and_until_it_is_moved() -> None:
    encryption = {"recipients": ["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"]}
    world = World()
    world.edit(spec__encryption=encryption)
    world.settle()
    ready = world.status.condition("BackupReady")
    assert (ready.status, ready.reason) == ("False", "InvalidDocument")
    world.until(at("02:30"))
    assert not world.started
    assert len(world.event_messages("InvalidDocument")) == 1
    world.edit(spec__backup__target__encryption=encryption)
    world.settle()
    assert world.started
