"""What a check concludes: tables of capabilities, clocks, slots, facts and results."""

from __future__ import annotations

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
    """So many."""
    return timedelta(seconds=count)


# --- clocks ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("theirs", "offset"),
    [(-5, -4), (-1, 0), (-0.5, 0), (0, 0), (3, 0), (4, 0), (5, 1), (100, 96)],
)
def test_offset(theirs: float, offset: float) -> None:
    """The duration of the request is not a difference, and a clock with whole seconds may lag."""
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
def test_clocks(offset: float | None, state: LineState, words: str, remedy: bool) -> None:
    """Up to half a minute is fine, up to one is a warning, and more breaks logins."""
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


def test_slots() -> None:
    """Shows the next five slots, or that none will count; no schedule is not a failure."""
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
def test_more_than_a_backup_an_hour(expression: str, many: bool) -> None:
    """A star for the minutes is explained to anyone who wrote it."""
    assert ("more than 24 backups a day" in evaluate_schedule(Schedule.parse(expression), NOW).remedy) == many


# --- probes ------------------------------------------------------------------------------------


@given(number=st.integers(0, 2**32 - 1), prefix=st.sampled_from(["default/prod", "a b/ü/default/prod"]))
def test_a_probe_is_never_a_backup(number: int, prefix: str) -> None:
    """No listing of backups or receipts includes it, and every store accepts its key."""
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
def test_what_is_no_probe(name: str) -> None:
    """Only such a name, directly in the folder, may be removed."""
    assert not is_probe(f"default/prod/{name}", "default/prod")


# --- facts -------------------------------------------------------------------------------------


def line_of(name: str, facts: StoreFacts, **wanted: Any) -> CheckLine:
    """The line of that name."""
    lines = evaluate_store_facts(facts, StoreExpectations(prefix=PREFIX, **wanted))
    assert [line.name for line in lines] == list(FACT_LINE_NAMES)
    return lines[FACT_LINE_NAMES.index(name)]


DROPS = RetentionPolicy(max_count=3)


@pytest.mark.parametrize("name", FACT_LINE_NAMES)
def test_nothing_is_told(name: str) -> None:
    """A missing or unreported feature is skipped; missing permission is not a failure."""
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
def test_versioning(versioning: bool, retention: RetentionPolicy | None, words: str, remedy: bool) -> None:
    """Old versions cost money only if backups are dropped."""
    line = line_of("versioning", StoreFacts(versioning=versioning), retention=retention)
    assert (line.state, bool(line.remedy)) == (P, remedy)
    assert words in line.words


def test_no_versioning_with_soft_delete():
    """Deleted objects may be recoverable, so the line does not deny it."""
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
def test_locks(lock: bool | UnknownFact, days: int, state: LineState, words: str) -> None:
    """A requested lock that is impossible is a failure; one that cannot be seen is reported."""
    line = line_of("lock", StoreFacts(lock=lock), lock_days=days)
    assert line.state is state
    assert words in line.words
    assert bool(line.remedy) or state in (P, S)


def test_a_lock_of_the_store() -> None:
    """The store's own default lock is reported."""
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
def test_a_lock_that_runs_do_not_know(expected, remedy):
    """Runs find it without an option. An option without a lock is a mistake."""
    line = line_of("lock", StoreFacts(lock=True, lock_default="GOVERNANCE for 3 days"), **expected)
    assert (line.state is P, remedy in line.remedy) == (not remedy, True)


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
def test_how_long_a_policy_keeps(policy, interval_days, days):
    """By its longest rule. A count says nothing without a schedule."""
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
        # As `policy lifecycle` prints them.
        (ExpiryRule(prefix=f"{PREFIX}/20", days=7), replace(WEEK, max_count=90, min_keep=30), False),
        (
            ExpiryRule(prefix=f"{PREFIX}/20", days=2),
            RetentionPolicy(max_age=1.5 * DAY, pre_upgrade=ClassPolicy(keep_monthly=12)),
            False,
        ),
    ],
)
def test_lifecycle(rule, retention, warns):
    """A rule of the store that deletes what the policy keeps is a warning, with what to do."""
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
def test_abandoned_uploads(rules: tuple[ExpiryRule, ...], words: str, remedy: bool) -> None:
    """The earliest rule for the folder counts, and must not apply before a run's deadline."""
    line = line_of("uploads", StoreFacts(abandoned=rules), deadline_seconds=100_000)
    assert (line.state, bool(line.remedy)) == (P, remedy)
    assert words in line.words


def test_encryption() -> None:
    """The encryption that the upload requests takes precedence over the store's default."""
    facts = StoreFacts(encryption="AES256")
    assert line_of("encryption", facts).words == "the bucket's own encryption: AES256"
    assert line_of("encryption", facts, encryption="aws:kms").words.endswith("each upload: aws:kms")
    assert line_of("encryption", StoreFacts(encryption="")).words == "the bucket's own encryption: none"


def test_space() -> None:
    """Less space than the largest backup is a warning; the folder's owner is reported."""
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


def test_a_report_fails_with_its_first_line_that_did() -> None:
    """Its exit code and reason; every line that failed is in the message, with its remedy."""
    report = CheckReport(namespace="default", name="prod", lines=LINES)
    assert report.exit_code == 2
    result = report_to_result(report, started=NOW, finished=NOW)
    assert (result.outcome, result.reason, result.exit_code) == ("Failed", "LoginFailed", 2)
    assert (
        result.message
        == "login: cannot log in: refused; another role | write: cannot create x: denied; allow it"
    )


def test_a_report_without_a_failure_proves_the_configuration() -> None:
    """Skipped or forbidden checks are not failures. The message names the skipped ones."""
    report = CheckReport(namespace="default", name="prod", lines=(LINES[0], LINES[2], LINES[3]))
    result = report_to_result(report, started=NOW, finished=NOW)
    assert (report.exit_code, result.outcome, result.reason) == (0, "Succeeded", "ConfigurationProven")
    assert result.message.endswith("passed the check: 1 passed, 1 not permitted; not checked: snapshot")


def test_the_result_fits_a_termination_message() -> None:
    """For any number of failed lines, of any length."""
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
def test_an_existing_rule_for_old_versions_is_not_advised(prefixes, advises) -> None:
    """A rule for another folder does not count."""
    facts = StoreFacts(versioning=True, version_expiry_prefixes=prefixes)
    assert bool(line_of("versioning", facts, retention=DROPS).remedy) == advises
