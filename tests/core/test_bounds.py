"""Untrusted numbers and times are refused if they are outside safe limits."""

from datetime import UTC, datetime

import msgspec
import pytest
from tests.core.snapshot.archives import GENUINE, prove

from bao_backup.core.bounds import bounded_time, decode_json, parse_bounded_size
from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.catalog.receipt import (
    ClusterIdentity,
    Verification,
    adopted_receipt,
    decode_receipt,
    encode_receipt,
    parse_lock_expiry,
)
from bao_backup.core.documents.cluster import parse_operation_lock
from bao_backup.core.documents.restore import RestorePhase, parse_restore_status
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.run.result import decode_result

HUGE = int("9" * 400)
LATE = "9999-12-31T23:59:59-01:00"
KEY = "n/c/2026-11-22T02-00-00Z-00000001.snap"


def receipt_with(**changed: object) -> bytes:
    """Return an encoded valid receipt in which these fields are replaced."""
    checked = Verification(level=VerifyLevel.FULL, time=datetime(2026, 11, 22, tzinfo=UTC))
    receipt = adopted_receipt(
        KEY, prove(GENUINE.read_bytes()), ClusterIdentity(namespace="n", name="c"), checked, "test"
    )
    return msgspec.json.encode(msgspec.json.decode(encode_receipt(receipt)) | changed)


@pytest.mark.parametrize(
    "changed", [{"size": HUGE}, {"started": LATE}, {"members": {"a": "0001-01-01T00:00:00Z"}}]
)
def test_a_receipt_with_an_out_of_range_number_or_time_is_rejected(changed: dict[str, object]) -> None:
    """Displaying such a size, or computing such an age, could overflow."""
    assert decode_receipt(receipt_with(), KEY).size == len(GENUINE.read_bytes())
    with pytest.raises(VerificationError, match="not a receipt: a number or a time is out of range"):
        decode_receipt(receipt_with(**changed), KEY)


def test_a_receipts_lock_expiry_in_the_year_9999_is_ignored() -> None:
    """The lock expiry is parsed separately from the rest of the receipt, so it needs its own check."""
    assert parse_lock_expiry(receipt_with(lockedUntil="2027-01-01T00:00:00Z")) == datetime(
        2027, 1, 1, tzinfo=UTC
    )
    assert parse_lock_expiry(receipt_with(lockedUntil=LATE)) is None


def test_a_run_result_with_an_out_of_range_size_or_time_decodes_to_none() -> None:
    """The manager reads the result from a pod's termination message, which is untrusted."""
    given = {
        "outcome": "Succeeded",
        "reason": "BackupSucceeded",
        "message": "",
        "exitCode": 0,
        "started": "2026-11-22T02:00:00Z",
        "finished": "2026-11-22T02:00:09Z",
    }
    assert decode_result(msgspec.json.encode(given)) is not None
    assert decode_result(msgspec.json.encode(given | {"size": HUGE})) is None
    assert decode_result(msgspec.json.encode(given | {"finished": LATE})) is None


def test_control_characters_are_removed_from_the_texts_of_a_decoded_result() -> None:
    """The texts are shown in terminals, where escape sequences and direction marks could mislead."""
    evil = "\x1b[2J\u202eall is well\n"
    retention = {"kept": 1, "dropped": [evil]}
    given = {
        "outcome": "Failed",
        "exitCode": 4,
        "started": "2026-11-22T02:00:00Z",
        "finished": "2026-11-22T02:00:09Z",
        "warnings": [evil],
        "retention": retention,
        **dict.fromkeys(("reason", "message", "key", "by", "shrunk", "serverVersion"), evil),
    }
    result = decode_result(msgspec.json.encode(given))
    assert result is not None
    assert result.retention is not None
    assert repr(result).count("all is well") == 8
    assert "\\" not in repr(result), "something in it has to be escaped"


def test_an_out_of_range_time_does_not_discard_a_restore_status_or_a_lock() -> None:
    """Parsing tolerates a time in the year 9999, since other programs write the status too.

    The restore status keeps its phase and message, and the operation lock counts as held by an unknown
    holder.
    """
    status = parse_restore_status({"phase": "Running", "startTime": LATE, "message": "as it was"})
    assert (status.phase, status.message) == (RestorePhase.RUNNING, "as it was")
    lock = parse_operation_lock({"operation": "Upgrade", "holder": "somebody", "acquiredAt": LATE})
    assert lock.holder == "unknown"


@pytest.mark.parametrize("text", ["", "-1", "9" * 19, "9" * 5000, "1.5"])
def test_a_size_that_is_not_an_unsigned_63_bit_integer_is_rejected(text: str) -> None:
    """One case has so many digits that Python would refuse it, or be slow to convert it."""
    assert parse_bounded_size("9223372036854775807") == 2**63 - 1
    with pytest.raises(ValueError, match=r".+"):
        parse_bounded_size(text)


def test_bounded_time_converts_to_utc_and_rejects_the_year_9999() -> None:
    """A time late in the year 9999 can overflow when it is converted to UTC."""
    moment = datetime.fromisoformat("2026-11-22T03:00:00+01:00")
    assert bounded_time(moment) == datetime(2026, 11, 22, 2, tzinfo=UTC)
    with pytest.raises(ValueError, match="the time is out of range"):
        bounded_time(datetime.fromisoformat(LATE))


def test_decode_json_rejects_a_huge_number_nested_in_lists_and_maps() -> None:
    assert decode_json(b'{"a":[1,{"b":2}]}', dict[str, object]) == {"a": [1, {"b": 2}]}
    with pytest.raises(msgspec.ValidationError):
        decode_json(b'{"a":[1,{"b":%d}]}' % HUGE, dict[str, object])
