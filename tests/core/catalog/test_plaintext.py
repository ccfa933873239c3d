"""When a target without recipients takes a plain backup."""

from datetime import UTC, datetime, timedelta

import pytest

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.plaintext import PlaintextRule, first_plain_after_encryption, plaintext_refusal
from bao_backup.core.errors.configuration import Problem

NOW = datetime(2026, 11, 22, tzinfo=UTC)


def backup(suffix, days_old=0, **state):
    taken = NOW - timedelta(days=days_old)
    return StoredBackup(key=f"a{suffix}", taken=taken, modified=NOW, size=1, **{"proven": True, **state})


PLAIN, ENCRYPTED = backup(".snap"), backup(".snap.age")
BY_URL = {PlaintextRule.UNLESS_ENCRYPTED, PlaintextRule.ONLY_IF_PLAIN}


@pytest.mark.parametrize(
    ("newest_first", "refusing"),
    [
        ([], {PlaintextRule.ONLY_IF_PLAIN}),
        ([backup(".snap", kind="pre-restore")], {PlaintextRule.ONLY_IF_PLAIN}),
        ([backup(".snap.age", kind="break-glass")], BY_URL),
        ([PLAIN], set()),
        ([ENCRYPTED], BY_URL),
        ([ENCRYPTED, ENCRYPTED, PLAIN], BY_URL),
        ([ENCRYPTED, PLAIN], set()),
        ([PLAIN, ENCRYPTED, ENCRYPTED], set()),
        ([backup(".snap", kind="pre-restore"), ENCRYPTED], BY_URL),
        ([backup(".snap", proven=False), ENCRYPTED], BY_URL),
        ([backup(".snap.age", kind="pre-upgrade")], BY_URL),
        ([*[backup(".snap.age", kind="pre-restore")] * 2, PLAIN], set()),
        ([*[backup(".snap.age", relayed=True)] * 2, PLAIN], set()),
    ],
)
def test_the_two_newest_good_backups_decide_which_rules_refuse(newest_first, refusing):
    assert {rule for rule in PlaintextRule if plaintext_refusal(rule, newest_first)} == refusing


@pytest.mark.parametrize(
    ("newest_first", "is_refused"),
    [
        ([], False),
        ([PLAIN], False),
        ([PLAIN, ENCRYPTED], False),
        ([ENCRYPTED, PLAIN], True),
        ([backup(".snap.age", kind="pre-restore"), PLAIN], True),
        ([backup(".snap.age", kind="break-glass"), PLAIN], True),
        ([*[backup(".snap", kind="pre-restore")] * 5, ENCRYPTED, PLAIN], True),
        ([*[backup(".snap", kind="break-glass")] * 5, ENCRYPTED], True),
        ([backup(".snap.age", proven=False), PLAIN], False),
        ([backup(".snap.age", relayed=True), PLAIN], False),
    ],
)
def test_one_encrypted_backup_refuses_a_one_off_write(newest_first, is_refused):
    refusal = plaintext_refusal(PlaintextRule.UNLESS_ENCRYPTED, newest_first, is_one_off=True)
    assert bool(refusal) is is_refused


@pytest.mark.parametrize("rule", PlaintextRule)
def test_a_request_for_encryption_refuses_under_every_rule(rule):
    assert (
        plaintext_refusal(rule, [PLAIN], [Problem("spec.encryption", "move it")]).reason == "InvalidDocument"
    )


@pytest.mark.parametrize(
    ("newest_first", "position"),
    [
        ([], None),
        ([PLAIN], None),
        ([ENCRYPTED, PLAIN, ENCRYPTED], None),
        ([PLAIN, backup(".snap.age", relayed=True)], None),
        ([backup(".snap", kind="pre-restore"), ENCRYPTED], 0),
        ([PLAIN, backup(".snap", 30), ENCRYPTED, PLAIN], 1),
        ([PLAIN, backup(".snap", 31), ENCRYPTED], None),
    ],
)
def test_the_end_of_encryption_is_found_for_thirty_days(newest_first, position):
    expected = None if position is None else newest_first[position]
    assert first_plain_after_encryption(newest_first) == expected
