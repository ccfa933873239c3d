"""When a target without recipients takes a plain backup."""

from datetime import UTC, datetime

import pytest

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.plaintext import PlaintextRule, plaintext_refusal

NOW = datetime(2026, 11, 22, tzinfo=UTC)


def backup(suffix, **state):
    return StoredBackup(key=f"a{suffix}", taken=NOW, modified=NOW, size=1, **{"proven": True, **state})


PLAIN, ENCRYPTED = backup(".snap"), backup(".snap.age")
BY_URL = {PlaintextRule.UNLESS_ENCRYPTED, PlaintextRule.ONLY_IF_PLAIN}


@pytest.mark.parametrize(
    ("newest_first", "refusing"),
    [
        ([], {PlaintextRule.ONLY_IF_PLAIN}),
        ([backup(".snap", kind="pre-restore")], {PlaintextRule.ONLY_IF_PLAIN}),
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
