"""A run's result fits into a Kubernetes termination message, and decodes safely."""

import json
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from tests.core.catalog.test_receipt import KEY, genuine

from bao_backup.core.catalog.backups import Trigger, VerifyLevel
from bao_backup.core.catalog.last_good import LastGoodBackup, TargetListing
from bao_backup.core.errors.base import BaoBackupError, DeadlineError, one_line, printable
from bao_backup.core.errors.restore import RestoreUnknownError
from bao_backup.core.errors.server import LoginError, SnapshotCutOffError
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.restore.proposal import CompletedRestore
from bao_backup.core.run.outcome import Outcome, Result, RetentionOutcome
from bao_backup.core.run.result import (
    MAX_RESULT_BYTES,
    build_backup_result,
    build_failure_result,
    build_restore_result,
    decode_result,
    encode_result,
)
from bao_backup.core.run.warnings import warnings_to_notify
from bao_backup.core.server.nodes import Leader

NOON = datetime(2026, 11, 22, 12, tzinfo=UTC)
MINUTE = timedelta(minutes=1)
SAFETY_KEY = "default/prod/pre-restore-2026-11-22T12-00-00Z-0123abcd.snap"
# Any Python string, including control characters, lone surrogates and emoji.
long_texts = st.builds(
    lambda text, times: text * times, st.text(st.characters(), max_size=12), st.integers(1, 700)
)
lines = st.builds(
    lambda some, times: tuple(some) * times, st.lists(long_texts, max_size=4), st.integers(1, 50)
)
results = st.builds(
    Result,
    outcome=st.sampled_from(Outcome),
    reason=long_texts,
    message=long_texts,
    exit_code=st.integers(0, 9),
    key=long_texts,
    size=st.integers(0, 2**60),
    sha256=st.text(st.characters(), max_size=200),
    started=st.just(NOON),
    finished=st.just(NOON + MINUTE),
    slot=st.none() | st.just(NOON),
    trigger=st.sampled_from(Trigger),
    tries=st.integers(0, 3),
    raft_index=st.integers(0, 2**60),
    raft_term=st.integers(0, 2**60),
    server_version=long_texts,
    verification=st.none() | st.sampled_from(VerifyLevel),
    retention=st.none()
    | st.builds(RetentionOutcome, kept=st.integers(0, 10**6), dropped=lines, failed=lines),
    warnings=lines,
    safety_key=long_texts,
    listing=st.none()
    | st.builds(
        TargetListing,
        place=st.just("0123abcd"),
        newest=st.builds(LastGoodBackup, time=st.just(NOON), key=long_texts, size=st.just(1)),
    ),
)


@pytest.mark.thorough
@given(results)
def test_any_result_encodes_within_the_size_limit_and_keeps_its_essential_fields(result: Result) -> None:
    """A run's result must fit 3,500 bytes of valid JSON. Its outcome, size, times and counts are kept."""
    body = encode_result(result)
    assert len(body) <= MAX_RESULT_BYTES
    json.loads(body)
    read = decode_result(body)
    assert read is not None
    for field in ("outcome", "exit_code", "size", "started", "finished", "slot", "trigger", "tries"):
        assert getattr(read, field) == getattr(result, field)
    assert (read.raft_index, read.raft_term) == (result.raft_index, result.raft_term)
    assert read.key in (printable(result.key), ""), "a part of a key would be another key"
    assert read.safety_key in (printable(result.safety_key), "")
    assert (read.retention is None) == (result.retention is None)
    if read.retention is not None and result.retention is not None:
        assert read.retention.kept == result.retention.kept
        assert read.retention.dropped_count == len(result.retention.dropped)
        assert read.retention.failed_count == len(result.retention.failed)


def small(**changes: object) -> Result:
    """Return a typical backup result with these fields replaced."""
    result = build_backup_result(
        genuine(), started=NOON, finished=NOON + MINUTE, tries=1, warnings=(), retention=None
    )
    return Result(**{**{f: getattr(result, f) for f in result.__struct_fields__}, **changes})


def test_a_run_result_within_the_size_limit_survives_encoding_and_decoding_unchanged() -> None:
    result = small(
        warnings=("one", "two ü"), retention=RetentionOutcome(kept=3, dropped=("a",), failed=("b: no",))
    )
    assert decode_result(encode_result(result)) == result


def test_an_oversized_result_has_its_message_truncated_and_its_warnings_shortened() -> None:
    """The message ends with an ellipsis, and the list with a count of the omitted warnings."""
    result = small(message="m" * 5000, warnings=tuple(f"warning {n} " + "w" * 500 for n in range(9)))
    read = decode_result(encode_result(result))
    assert read is not None
    assert read.message.startswith("mmm")
    assert read.message.endswith("…")
    assert len(read.message) > 900
    assert read.warnings[0].startswith("warning 0 www")
    assert read.warnings[-1] == f"and {10 - len(read.warnings)} more"
    assert 3500 - 303 < len(encode_result(result)) <= 3500, "no further warning would fit"
    assert read.key == KEY


def round_trip(result: Result) -> Result:
    """Return the result as a manager reads it."""
    body = encode_result(result)
    read = decode_result(body)
    assert read is not None
    assert len(body) <= MAX_RESULT_BYTES
    return read


@pytest.mark.parametrize("real", [(), ("w" * 400, "the token was not revoked")])
@pytest.mark.parametrize("count", [1, 24])
def test_repetitions_neither_notify_nor_displace_another_warning(real: tuple[str, ...], count: int) -> None:
    losses = tuple(f"mount {number} lost " + "x" * 150 for number in range(count))
    read = round_trip(small(warnings=(*losses, *real), repetitions=losses))
    assert (warnings_to_notify(read), read.warnings[0]) == (real, losses[0])


def test_notes_give_way_to_warnings_and_their_omission_notifies_nobody() -> None:
    notes = tuple(f"not checked: {number} " + "x" * 200 for number in range(30))
    assert warnings_to_notify(round_trip(small(warnings=(*notes, "real")))) == ("real",)


@pytest.mark.parametrize(("key_length", "announced"), [(50, 5), (1000, 5), (1700, 1)])
def test_the_announcement_of_a_restore_survives_other_warnings_once(key_length: int, announced: int) -> None:
    restores = tuple(f"restore {number} " + "r" * 160 for number in range(5))
    others = tuple(f"warning {number} " + "w" * 500 for number in range(9))
    result = small(key="k" * key_length, restores=restores, warnings=restores + others)
    read = round_trip(result)
    assert read.restores == restores[:announced]
    assert not any(warning.startswith("restore") for warning in warnings_to_notify(read))


def test_a_result_of_an_earlier_release_sends_all_its_warnings() -> None:
    fields = json.loads(encode_result(small(warnings=("backup has shrunk: much",))))
    del fields["repetitions"]
    read = decode_result(json.dumps(fields).encode())
    assert read is not None
    assert warnings_to_notify(read) == ("backup has shrunk: much",)


def test_a_successful_backup_result_takes_key_size_and_raft_position_from_the_receipt() -> None:
    """If the receipt has times, they win: the run may have found the receipt of an earlier start."""
    receipt = genuine()
    result = small()
    assert (result.outcome, result.reason, result.exit_code) == (Outcome.SUCCEEDED, "BackupSucceeded", 0)
    assert (result.key, result.size, result.sha256) == (KEY, receipt.size, receipt.sha256)
    assert (result.raft_index, result.raft_term) == (receipt.snapshot.index, receipt.snapshot.term)
    assert (result.started, result.finished) == (NOON, NOON + MINUTE)
    assert (result.server_version, result.verification) == ("2.4.4", VerifyLevel.FULL)
    earlier = replace(receipt, started=NOON - 9 * MINUTE, finished=NOON - 8 * MINUTE)
    found = build_backup_result(earlier, started=NOON, finished=NOON, tries=1, warnings=(), retention=None)
    assert (found.started, found.finished) == (earlier.started, earlier.finished)


@pytest.mark.parametrize(
    "error",
    [
        LoginError("log in", "refused"),
        StorageDeniedError("upload s3://bucket/key", "403"),
        SnapshotCutOffError("stream", "cut off"),
        DeadlineError("run", "its deadline passed"),
    ],
)
def test_a_failure_result_has_the_errors_reason_exit_code_and_message(error: BaoBackupError) -> None:
    result = build_failure_result(
        error, started=NOON, finished=NOON, key=KEY, tries=2, warnings=("left over",)
    )
    assert (result.reason, result.exit_code) == (error.reason, error.exit_code)
    assert result.message == one_line(error.message)
    assert (result.outcome, result.succeeded, result.tries) == (Outcome.FAILED, False, 2)
    assert result.warnings == ("left over",)


def done(**changes: object) -> CompletedRestore:
    """Return a typical completed restore with these fields replaced."""
    restored_ = CompletedRestore(
        namespace="default",
        name="prod",
        key=KEY,
        size=12_713,
        sha256="ab" * 32,
        raft_index=70,
        raft_term=3,
        leader=Leader(address="https://a:8200", version="2.4.4"),
        started=NOON,
        finished=NOON + MINUTE,
        safety_key=SAFETY_KEY,
        evidence="holds 9 of the 9 records of the backup",
        next_steps=("log in again",),
        warnings=("a standby is away",),
    )
    return replace(restored_, **changes)


def test_a_restore_result_has_the_snapshots_details_the_safety_key_and_next_steps() -> None:
    result = build_restore_result(done())
    assert (result.outcome, result.reason, result.exit_code) == (Outcome.SUCCEEDED, "RestoreSucceeded", 0)
    assert (result.key, result.size, result.sha256) == (KEY, 12_713, "ab" * 32)
    assert (result.raft_index, result.raft_term, result.server_version) == (70, 3, "2.4.4")
    assert (result.started, result.finished) == (NOON, NOON + MINUTE)
    assert (result.safety_key, result.warnings) == (SAFETY_KEY, ("a standby is away",))
    held = "https://a:8200 holds 9 of the 9 records of the backup"
    assert result.message == f"{KEY} is restored to default/prod; {held}; log in again"
    assert decode_result(encode_result(result)) == result


def test_a_failed_restores_result_still_has_the_safety_backups_key() -> None:
    """After a failure, the user needs the safety backup most."""
    error = RestoreUnknownError("restore", "the server's answer was lost")
    result = build_failure_result(error, started=NOON, finished=NOON, key=KEY, safety_key=SAFETY_KEY)
    assert (result.exit_code, result.reason, result.safety_key) == (9, "RestoreUnknown", SAFETY_KEY)
    assert b'"safetyKey":"default/prod/pre-restore-' in encode_result(result)


def test_if_both_keys_do_not_fit_the_result_keeps_the_safety_backups_key() -> None:
    """A restore's result has a size limit, so it drops the restored backup's key.

    That key is already known from the document or the command line.
    """
    long = '"' * 1024
    read = decode_result(
        encode_result(build_restore_result(done(key=long, safety_key=long, next_steps=("x" * 9000,))))
    )
    assert read is not None
    assert (read.key, read.safety_key) == ("", long)


JUNK: dict[str, bytes] = {
    "nothing": b"",
    "a log line": b"Error: OOMKilled",
    "cut off": encode_result(small())[:-1],
    "another JSON": b'{"outcome": "Succeeded"}',
    "an unknown outcome": encode_result(small()).replace(b'"Succeeded"', b'"Fine"'),
    "no time zone": encode_result(small()).replace(b"12:00:00Z", b"12:00:00"),
    "not UTF-8": encode_result(small()).replace(b"is stored", b"\xff\xfe"),
    "too deep": b'{"x": ' + b"[" * 100_000,
}


@pytest.mark.parametrize("body", JUNK.values(), ids=JUNK)
def test_a_malformed_termination_message_decodes_to_none_without_raising(body: bytes) -> None:
    assert decode_result(body) is None


@given(st.binary(max_size=300))
def test_arbitrary_bytes_decoded_as_a_run_result_give_none_without_raising(body: bytes) -> None:
    assert decode_result(body) is None
