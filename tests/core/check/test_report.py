"""How `check` evaluates clocks, schedules and store settings, and turns its lines into a result."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from bao_backup.core.catalog.names import backup_key_of_receipt, parse_key
from bao_backup.core.check.report import (
    CheckLine,
    CheckReport,
    LineState,
    evaluate_schedule,
    evaluate_server_clock,
    evaluate_store_clock,
    failed_line,
    join_check_lines,
    not_permitted_line,
    passed_line,
    report_to_result,
    skipped_line,
)
from bao_backup.core.check.storage_checks import (
    FACT_LINE_NAMES,
    StoreExpectations,
    evaluate_store_facts,
    max_retention_days,
)
from bao_backup.core.errors.server import LoginError
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.retention.policy import ClassPolicy, RetentionPolicy
from bao_backup.core.run.result import MAX_RESULT_BYTES, decode_result, encode_result
from bao_backup.core.schedule.clock_skew import clock_offset
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.storage.facts import ExpiryRule, StoreFacts, UnknownFact
from bao_backup.core.storage.objects import is_probe, probe_keys
from bao_backup.core.storage.settings import check_key

NOW = datetime(2026, 11, 22, 2, tzinfo=UTC)
PREFIX = "team/default/prod"
P, F, N, S = LineState.PASSED, LineState.FAILED, LineState.NOT_PERMITTED, LineState.SKIPPED


def seconds(count: float) -> timedelta:
    """Return a timedelta of `count` seconds."""
    return timedelta(seconds=count)


# --- clocks ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("theirs", "offset"),
    [(-5, -4), (-1, 0), (-0.5, 0), (0, 0), (3, 0), (4, 0), (5, 1), (100, 96)],
)
def test_clock_offset_discounts_the_request_duration_and_one_second_of_truncation(
    theirs: float, offset: float
) -> None:
    """A remote clock that reports whole seconds may seem to lag by up to one second."""
    assert clock_offset(NOW, NOW + seconds(theirs), NOW + seconds(4)) == seconds(offset)


@pytest.mark.parametrize(
    ("offset", "state", "words", "remedy"),
    [
        (None, S, "does not report", False),
        (0, P, "agree", False),
        (1.9, P, "agree", False),
        (2, P, "2.0s ahead of", False),
        (-30, P, "30s behind", False),
        (31, P, "31s ahead of", True),
        (-60, P, "1m behind", True),
        (61, F, "1m 1s ahead of", True),
        (-900, F, "15m behind", True),
    ],
)
def test_clock_skew_gets_a_remedy_above_30_seconds_and_fails_above_a_minute(
    offset: float | None, state: LineState, words: str, remedy: bool
) -> None:
    """`check` judges the server's and the store's clocks alike.

    A skew of more than a minute breaks logins.
    """
    apart = None if offset is None else seconds(offset)
    line = evaluate_server_clock(apart)
    assert (line.name, line.state, bool(line.remedy)) == ("serverClock", state, remedy)
    assert words in line.words
    if apart is None:
        return
    of_store = evaluate_store_clock(apart)
    assert (of_store.state, bool(of_store.remedy)) == (state, remedy)
    if state is F:
        assert (line.reason, line.exit_code) == ("ServerClockSkewed", 2)
        assert (of_store.reason, of_store.exit_code) == ("StorageClockSkewed", 5)


def test_the_schedule_line_shows_five_slots_or_that_backups_are_suspended() -> None:
    """The line of `check` lists the next five backup times. Without a schedule it is skipped."""
    hourly = Schedule.parse("0 * * * *")
    line = evaluate_schedule(hourly, NOW)
    assert line.words == (
        "2026-11-22 03:00:00Z, in 1h; then 2026-11-22 04:00:00Z, 2026-11-22 05:00:00Z,"
        " 2026-11-22 06:00:00Z, 2026-11-22 07:00:00Z"
    )
    assert line.remedy == ""
    assert evaluate_schedule(None, NOW).state is S
    suspended = evaluate_schedule(hourly, NOW, suspended=True)
    assert suspended.words.startswith("none, because spec.backup.suspend is true")
    assert suspended.remedy


@pytest.mark.parametrize(
    ("expression", "many"),
    [
        ("* */6 * * *", True),
        ("*/30 * * * *", True),
        ("@every 59m", True),
        ("@every 1h", False),
        ("*/90 * * * *", False),
        ("0 */6 * * *", False),
    ],
)
def test_a_schedule_with_more_than_24_backups_a_day_gets_a_remedy(expression: str, many: bool) -> None:
    """`check` gives this advice. The usual cause is a star in the minute field."""
    assert ("more than 24 backups a day" in evaluate_schedule(Schedule.parse(expression), NOW).remedy) == many


# --- probes ------------------------------------------------------------------------------------


@given(number=st.integers(0, 2**32 - 1), prefix=st.sampled_from(["default/prod", "a b/ü/default/prod"]))
def test_probe_keys_are_valid_keys_that_do_not_parse_as_backups_or_receipts(number: int, prefix: str) -> None:
    """Probes are the test objects that `check` writes to the store."""
    keys = probe_keys(prefix, number)
    assert len(set(keys)) == 2
    for key in keys:
        assert is_probe(key, prefix)
        assert check_key(key) == key
        assert parse_key(key, prefix) is None
        assert backup_key_of_receipt(key) is None
        assert not is_probe(key, "default/other")


@pytest.mark.parametrize(
    "name",
    [
        ".bao-backup-check-0123456",
        ".bao-backup-check-0123456G",
        ".bao-backup-check-01234567.snap",
        "bao-backup-check-01234567",
        "below/.bao-backup-check-01234567",
        "2026-11-22T02-00-00Z-00000002.snap",
    ],
)
def test_a_near_miss_name_or_a_key_in_a_subfolder_is_not_a_probe(name: str) -> None:
    """Probes are the test objects of `check`. Leftover ones are deleted, so only the exact name may match."""
    assert not is_probe(f"default/prod/{name}", "default/prod")


# --- facts -------------------------------------------------------------------------------------


def line_of(name: str, facts: StoreFacts, **wanted: Any) -> CheckLine:
    """Evaluate the store's facts, and return the check line with this name."""
    lines = evaluate_store_facts(facts, StoreExpectations(prefix=PREFIX, **wanted))
    assert [line.name for line in lines] == list(FACT_LINE_NAMES)
    return lines[FACT_LINE_NAMES.index(name)]


DROPS = RetentionPolicy(max_count=3)


@pytest.mark.parametrize("name", FACT_LINE_NAMES)
def test_a_store_setting_that_check_cannot_read_is_not_a_failure(name: str) -> None:
    """Its line is "skipped" if the store does not report it, and "not permitted" if reading it was denied.

    The line about free space is skipped in both cases.
    """
    assert line_of(name, StoreFacts()).state is S
    unseen = UnknownFact.NOT_PERMITTED
    facts = StoreFacts(versioning=unseen, lock=unseen, lifecycle=unseen, abandoned=unseen, encryption=unseen)
    assert line_of(name, facts).state is (S if name == "space" else N)


@pytest.mark.parametrize(
    ("versioning", "retention", "words", "remedy"),
    [
        (False, None, "off", False),
        (True, None, "on", False),
        (True, RetentionPolicy(), "on", False),
        (True, DROPS, "remain as old versions", True),
        (False, DROPS, "cannot be recovered", False),
    ],
)
def test_the_versioning_line_has_a_remedy_only_if_deleted_backups_stay_as_versions(
    versioning: bool, retention: RetentionPolicy | None, words: str, remedy: bool
) -> None:
    """`check` advises on a bucket's versioning, since old versions of deleted backups cost money."""
    line = line_of("versioning", StoreFacts(versioning=versioning), retention=retention)
    assert (line.state, bool(line.remedy)) == (P, remedy)
    assert words in line.words


def test_with_soft_delete_the_versioning_line_does_not_call_deletions_unrecoverable():
    """For an unversioned bucket with soft delete, the line of `check` passes and just says "off"."""
    line = line_of("versioning", StoreFacts(versioning=False, soft_deletes_by_default=True))
    assert (line.state, line.words) == (P, "off")


@pytest.mark.parametrize(
    ("lock", "days", "state", "words"),
    [
        (False, 0, P, "off"),
        (False, 7, F, "is set to 7 days, but object lock is not enabled"),
        (True, 0, P, "on, but not used"),
        (True, 7, P, "each backup is locked for 7 days"),
        (UnknownFact.NOT_PERMITTED, 7, N, "has no permission to read"),
        (UnknownFact.NOT_OFFERED, 7, N, "does not report"),
        (UnknownFact.NOT_OFFERED, 0, S, "does not report"),
    ],
)
def test_the_lock_line_fails_only_if_a_lock_is_requested_and_the_store_has_it_off(
    lock: bool | UnknownFact, days: int, state: LineState, words: str
) -> None:
    """This is the object lock line of `check`. If the store's setting is unknown, it reports that instead."""
    line = line_of("lock", StoreFacts(lock=lock), lock_days=days)
    assert line.state is state
    assert words in line.words
    assert bool(line.remedy) or state in (P, S)


def test_the_object_lock_line_of_check_reports_the_stores_default_lock() -> None:
    facts = StoreFacts(lock=True, lock_default="GOVERNANCE for 3 days")
    assert (
        "the store also locks each object by default: GOVERNANCE for 3 days" in line_of("lock", facts).words
    )


@pytest.mark.parametrize(
    ("expected", "remedy"),
    [
        ({"retention": DROPS}, ""),
        ({"locked_by_default": True, "lock_seen": False}, "s3:GetObjectRetention"),
        ({"retention": DROPS, "locked_by_default": True, "lock_seen": True}, ""),
    ],
)
def test_a_default_lock_passes_unless_it_is_declared_but_not_seen_on_the_probe(expected, remedy):
    """`check` does not pass the lock line if `s3.objectLock` is set but its test object is not locked.

    The option is then a mistake, since runs detect a bucket's default lock without it.
    """
    line = line_of("lock", StoreFacts(lock=True, lock_default="GOVERNANCE for 3 days"), **expected)
    assert (line.state is P, remedy in line.remedy) == (not remedy, True)


@pytest.mark.parametrize(
    ("lock", "lock_seen", "state"),
    [
        (False, False, F),
        (True, False, F),
        (UnknownFact.NOT_PERMITTED, False, LineState.WARNING),
        (False, True, P),
    ],
)
def test_a_declared_default_lock_fails_only_if_the_bucket_itself_reports_none(lock, lock_seen, state):
    assert line_of("lock", StoreFacts(lock=lock), locked_by_default=True, lock_seen=lock_seen).state is state


DAY = timedelta(days=1)
WEEK = RetentionPolicy(max_age=7 * DAY)


@pytest.mark.parametrize(
    ("policy", "interval_days", "days"),
    [
        (None, 1, 0),
        (RetentionPolicy(), 1, 0),
        (RetentionPolicy(max_count=90), 1, 90),
        (RetentionPolicy(max_count=90), 0, 0),
        (WEEK, 1, 7),
        (replace(WEEK, max_count=3), 1, 3),
        (replace(WEEK, max_count=3), 0, 7),
        (RetentionPolicy(keep_hourly=48), 1 / 24, 2),
        (RetentionPolicy(keep_daily=7), 1, 7),
        (RetentionPolicy(keep_daily=7), 7, 49),
        (RetentionPolicy(keep_daily=7, min_keep=40), 1, 40),
        (RetentionPolicy(keep_daily=7, keep_weekly=4), 1, 22),
        (replace(WEEK, keep_monthly=12), 1, 336),
        (RetentionPolicy(keep_monthly=12, max_count=3), 0, 335),
        (RetentionPolicy(keep_yearly=2), 1, 366),
    ],
)
def test_max_retention_days_is_how_long_the_policys_rules_keep_a_backup(policy, interval_days, days):
    """The longest keep rule counts, or the tighter of maxAge and maxCount if that is longer.

    maxCount gives no duration unless the backup interval is known.
    """
    assert max_retention_days(policy, interval_days * DAY) == days


@pytest.mark.parametrize(
    ("rule", "retention", "warns"),
    [
        (ExpiryRule(prefix="other/", days=1), WEEK, False),
        (ExpiryRule(prefix="team/default/prod-2", days=1), WEEK, False),
        (ExpiryRule(days=7), WEEK, False),
        (ExpiryRule(days=6), WEEK, True),
        (ExpiryRule(prefix="team/", days=6), WEEK, True),
        (ExpiryRule(prefix=f"{PREFIX}/20", days=6), WEEK, True),
        (ExpiryRule(prefix=f"{PREFIX}/pre-upgrade-", days=6), WEEK, False),
        (
            ExpiryRule(prefix=f"{PREFIX}/pre-upgrade-", days=6),
            replace(WEEK, pre_upgrade=ClassPolicy(max_age=30 * DAY)),
            True,
        ),
        (ExpiryRule(days=30), RetentionPolicy(keep_monthly=12), True),
        (ExpiryRule(days=365), RetentionPolicy(keep_monthly=12), False),
        (ExpiryRule(days=30, archive="GLACIER"), RetentionPolicy(keep_monthly=12), False),
        (ExpiryRule(days=30), RetentionPolicy(max_count=90), True),
        (ExpiryRule(days=30), RetentionPolicy(max_count=30), False),
        (ExpiryRule(days=400, conditional=True), None, False),
        # The rules that `policy lifecycle` prints.
        (ExpiryRule(prefix=f"{PREFIX}/20", days=7), replace(WEEK, max_count=90, min_keep=30), False),
        (
            ExpiryRule(prefix=f"{PREFIX}/20", days=2),
            RetentionPolicy(max_age=1.5 * DAY, pre_upgrade=ClassPolicy(keep_monthly=12)),
            False,
        ),
    ],
)
def test_a_lifecycle_rule_that_deletes_backups_before_retention_does_is_a_warning(rule, retention, warns):
    """`check` compares the bucket's lifecycle rules with the retention policy."""
    line = line_of("lifecycle", StoreFacts(lifecycle=(rule,)), retention=retention, backup_interval=DAY)
    assert (line.state, line.exit_code) == (LineState.WARNING if warns else P, 0)
    assert line.remedy or not warns


@pytest.mark.parametrize(
    ("rules", "words", "remedy"),
    [
        ((), "no lifecycle rule removes", False),
        ((ExpiryRule(prefix="other/", days=1),), "no lifecycle rule removes", False),
        ((ExpiryRule(days=7), ExpiryRule(prefix="team/", days=3)), "after 3 days", False),
        ((ExpiryRule(days=1),), "after 1 day", True),
    ],
)
def test_the_uploads_line_reports_the_earliest_cleanup_rule_for_the_folder(
    rules: tuple[ExpiryRule, ...], words: str, remedy: bool
) -> None:
    """`check` shows after how many days a lifecycle rule removes abandoned uploads in the backup folder.

    The line has a remedy if that rule could abort an upload before the run's deadline.
    """
    line = line_of("uploads", StoreFacts(abandoned=rules), deadline_seconds=100_000)
    assert (line.state, bool(line.remedy)) == (P, remedy)
    assert words in line.words


def test_the_encryption_line_prefers_the_requested_encryption_to_the_bucket_default() -> None:
    """The line of `check` shows the bucket's own encryption only if the target requests none for uploads."""
    facts = StoreFacts(encryption="AES256")
    assert line_of("encryption", facts).words == "the bucket's own encryption: AES256"
    assert line_of("encryption", facts, encryption="aws:kms").words.endswith("each upload: aws:kms")
    assert line_of("encryption", StoreFacts(encryption="")).words == "the bucket's own encryption: none"


def test_the_space_line_has_a_remedy_if_the_largest_backup_would_not_fit() -> None:
    """This line of `check` also shows the free space and the owner of the backup folder."""
    facts = StoreFacts(free=2 << 30, access="owner 0")
    assert line_of("space", facts).words == "2.0 GiB free; owner 0"
    assert not line_of("space", facts, largest_size=2 << 30).remedy
    assert line_of("space", facts, largest_size=3 << 30).remedy


# --- the report --------------------------------------------------------------------------------

LINES = (
    passed_line("leader", "here"),
    failed_line("login", LoginError("log in", "refused", hint="another role")),
    not_permitted_line("lifecycle", "not seen"),
    skipped_line("snapshot", "needs the login"),
    failed_line("write", StorageDeniedError("create x", "denied", hint="allow it")),
)


def test_a_failed_check_takes_its_exit_code_and_reason_from_the_first_failed_line() -> None:
    """The message lists every failed line with its remedy."""
    report = CheckReport(namespace="default", name="prod", lines=LINES)
    assert report.exit_code == 2
    result = report_to_result(report, started=NOW, finished=NOW)
    assert (result.outcome, result.reason, result.exit_code) == ("Failed", "LoginFailed", 2)
    assert (
        result.message
        == "login: cannot log in: refused; another role | write: cannot create x: denied; allow it"
    )


def test_a_check_with_skipped_and_not_permitted_lines_but_no_failure_succeeds() -> None:
    """The message counts the passed and the not permitted lines, and names the skipped one."""
    report = CheckReport(namespace="default", name="prod", lines=(LINES[0], LINES[2], LINES[3]))
    result = report_to_result(report, started=NOW, finished=NOW)
    assert (report.exit_code, result.outcome, result.reason) == (0, "Succeeded", "ConfigurationProven")
    assert result.message.endswith("passed the check: 1 passed, 1 not permitted; not checked: snapshot")


def test_a_check_result_with_many_long_failures_is_cut_to_fit_a_termination_message() -> None:
    long = tuple(
        failed_line("write", StorageDeniedError("ü" * 800, "denied", hint="x" * 800)) for _ in range(9)
    )
    report = CheckReport(namespace="default", name="prod", lines=long)
    body = encode_result(report_to_result(report, started=NOW, finished=NOW))
    assert len(body) <= MAX_RESULT_BYTES
    decoded = decode_result(body)
    assert decoded is not None
    assert decoded.reason == "StorageDenied"
    assert join_check_lines(long).startswith(decoded.message.removesuffix("…"))


@pytest.mark.parametrize(
    ("prefixes", "advises"), [(("",), False), (("logs/",), True), (("logs/", ""), False)]
)
def test_a_rule_to_expire_old_versions_is_advised_only_if_none_covers_the_folder(prefixes, advises) -> None:
    """`check` gives this advice for a versioned bucket from whose backup folder retention deletes."""
    facts = StoreFacts(versioning=True, version_expiry_prefixes=prefixes)
    assert bool(line_of("versioning", facts, retention=DROPS).remedy) == advises
