"""Whether a store's lifecycle rule would delete a backup that a pin or a keep rule keeps."""

import pytest
from msgspec.structs import replace
from tests.core.retention.stored import DAY, NOW, SECOND, aged

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.check.storage_checks import max_retention_days
from bao_backup.core.retention.holds import can_exempt_pin, rule_deletes_before
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.storage.facts import ExpiryRule, SparedPins


def date_in(days):
    return (NOW + days * DAY).date().isoformat()


@pytest.mark.parametrize(
    ("rule", "until", "deletes"),
    [
        (ExpiryRule(days=30), NOW + 30 * DAY, False),
        (ExpiryRule(days=30), NOW + 30 * DAY + SECOND, True),
        (ExpiryRule(days=30, prefix="ns/c/"), FOREVER, True),
        (ExpiryRule(days=30, prefix="ns/c/pre-upgrade-"), FOREVER, False),
        (ExpiryRule(days=30, suffixes=(".log", ".snap")), FOREVER, True),
        (ExpiryRule(days=30, suffixes=(".log",)), FOREVER, False),
        (ExpiryRule(days=30, larger_than=999, smaller_than=1001), FOREVER, True),
        (ExpiryRule(days=30, larger_than=1000), FOREVER, False),
        (ExpiryRule(days=30, smaller_than=1000), FOREVER, False),
        (ExpiryRule(days=0, date=date_in(9)), NOW + 10 * DAY, True),
        (ExpiryRule(days=0, date=date_in(11)), NOW + 10 * DAY, False),
        (ExpiryRule(days=0, date=date_in(11), created_before=date_in(11)), NOW + 10 * DAY, True),
        (ExpiryRule(days=0, date=date_in(0), created_before=date_in(0)), FOREVER, False),
        (ExpiryRule(days=30, created_before=date_in(1)), NOW + 10 * DAY, False),
        (ExpiryRule(days=30, archive="GLACIER"), FOREVER, False),
    ],
)
def test_a_rule_endangers_a_pin_only_if_it_deletes_that_backup_before_the_pin_expires(rule, until, deletes):
    """The rule's days count from the upload, not from the slot."""
    assert rule_deletes_before(rule, replace(aged(48, modified=NOW), size=1000), until) == deletes


@pytest.mark.parametrize(
    ("spares", "endless", "expiring"),
    [(SparedPins.ALL, True, True), (SparedPins.ENDLESS, True, False), (SparedPins.NONE, False, False)],
)
def test_a_pin_is_exempt_from_a_rule_only_if_the_store_can_spare_that_kind_of_pin(spares, endless, expiring):
    rule = ExpiryRule(days=30, spares=spares)
    assert (can_exempt_pin(rule, FOREVER), can_exempt_pin(rule, NOW + 90 * DAY)) == (endless, expiring)


@pytest.mark.parametrize("rule", [{"keep_hourly": 721}, {"keep_daily": 31}])
def test_a_keep_rule_spans_all_but_its_current_period_if_the_schedule_is_unknown(rule):
    """`check` warns of a lifecycle rule with fewer days."""
    assert max_retention_days(RetentionPolicy(**rule)) == 30
