"""Lifecycle rules cannot spare the backups that `keepBefore` keeps."""

from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.core.check.test_report import PREFIX, line_of
from tests.core.policies.cases import CASES
from tests.core.retention.test_plan import NOW, read_backup

from bao_backup.core.check.report import LineState
from bao_backup.core.policies.lifecycle import plan_expiries
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.storage.facts import ExpiryRule, StoreFacts

MONTH = RetentionPolicy(max_age=timedelta(days=30))
SPARING = replace(MONTH, keep_before=NOW - timedelta(days=2))


def test_policy_prints_no_lifecycle_rule_for_a_retention_with_keep_before():
    request = next(iter(CASES.values()))
    assert plan_expiries(replace(request, retention=MONTH))[0]
    expiries, notes = plan_expiries(replace(request, retention=SPARING))
    assert (expiries, len(notes)) == ((), 1)


@pytest.mark.parametrize(
    ("rule", "age", "state"),
    [
        (ExpiryRule(days=90), "72h", LineState.WARNING),
        (ExpiryRule(days=90), "24h", LineState.PASSED),
        (ExpiryRule(days=90, archive=True), "72h", LineState.PASSED),
        (ExpiryRule(days=90, prefix=f"{PREFIX}/pre-upgrade-"), "72h", LineState.PASSED),
    ],
)
def test_check_warns_of_a_lifecycle_rule_only_if_it_deletes_such_a_backup(rule, age, state):
    backup = replace(read_backup(age, 1), key=f"{PREFIX}/2026-11-19T12-00-00Z-0000000a.snap")
    line = line_of("lifecycle", StoreFacts(lifecycle=(rule,)), retention=SPARING, backups=(backup,))
    assert line.state is state
