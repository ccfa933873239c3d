"""What a retention policy does by default, and whether it deletes anything."""

import pytest
from tests.core.retention.stored import DAY

from bao_backup.core.retention.policy import KEEP_FIELDS, ClassPolicy, RetentionPolicy, deletes_backups


@pytest.mark.parametrize("rule", [{"max_count": 1}, {"max_age": DAY}, *({name: 1} for name in KEEP_FIELDS)])
def test_a_policy_with_any_one_rule_for_either_class_deletes_backups(rule):
    """The printed store policies grant the permission to delete only then."""
    assert deletes_backups(RetentionPolicy(**rule))
    assert deletes_backups(RetentionPolicy(pre_upgrade=ClassPolicy(**rule)))


@pytest.mark.parametrize(
    "policy", [None, RetentionPolicy(min_keep=5), RetentionPolicy(pre_upgrade=ClassPolicy())]
)
def test_a_policy_without_a_limit_or_keep_rule_deletes_nothing(policy):
    assert not deletes_backups(policy)


def test_a_policy_without_a_document_has_the_default_safeguards_of_the_manual():
    policy = RetentionPolicy(max_count=1)
    assert (policy.min_keep, policy.count_adopted, policy.evidence_days) == (1, False, 400)
