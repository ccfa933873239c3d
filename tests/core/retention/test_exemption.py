"""When `pin` fails because of a lifecycle rule, when it warns, and when it is silent."""

import pytest
from msgspec.structs import replace
from tests.core.retention.stored import DAY, NOW

from bao_backup.core.retention.exemption import ExemptionAttempt, Lifecycle, judge_exemption
from bao_backup.core.storage.facts import EXPIRY_TAG, ExpiryRule, SparedPins

EXPIRING, EXEMPT, BLUE = {EXPIRY_TAG: "true"}, {EXPIRY_TAG: "pinned"}, {"team": "blue"}
BY_AGE = ExpiryRule(days=30)
BY_OUR_TAG = ExpiryRule(days=30, tags=frozenset(EXPIRING.items()), spares=SparedPins.ALL)
BY_TEAM = ExpiryRule(days=30, tags=frozenset(BLUE.items()))
UNLESS_HELD = ExpiryRule(days=30, spares=SparedPins.ENDLESS)
BY_CLASS = replace(UNLESS_HELD, has_unknown_condition=True)
UNKNOWN = Lifecycle(unknown_reason="no response")
FORBIDDEN = Lifecycle(unknown_reason="denied", is_routinely_unknown=True)


def known(*rules):
    return Lifecycle(rules)


@pytest.mark.parametrize(
    ("lifecycle", "tags", "has_failed", "verdict"),
    [
        (known(BY_AGE), {}, False, "error"),
        (known(BY_AGE), None, True, "error"),
        (known(BY_OUR_TAG, BY_AGE), EXEMPT, False, "error"),
        (known(UNLESS_HELD), {}, False, "error"),
        (known(BY_OUR_TAG), EXEMPT, False, "safe"),
        (known(BY_OUR_TAG), {}, False, "safe"),
        (known(BY_OUR_TAG), EXPIRING, True, "error"),
        (known(BY_OUR_TAG), None, True, "error"),
        (known(BY_OUR_TAG), {}, True, "warning"),
        (known(BY_OUR_TAG), EXEMPT, True, "warning"),
        (known(BY_TEAM), BLUE | EXEMPT, False, "error"),
        (known(BY_TEAM), {"team": "red"}, False, "safe"),
        (known(BY_TEAM), {}, True, "safe"),
        (known(BY_TEAM), None, True, "safe"),
        (known(BY_CLASS), {}, False, "warning"),
        (known(BY_CLASS, UNLESS_HELD), {}, False, "error"),
        (known(), EXPIRING, True, "warning"),
        (UNKNOWN, EXPIRING, True, "error"),
        (FORBIDDEN, EXPIRING, True, "error"),
        (UNKNOWN, EXEMPT, False, "safe"),
        (UNKNOWN, {}, True, "warning"),
        (UNKNOWN, None, True, "warning"),
        (FORBIDDEN, {}, True, "unknown"),
        (FORBIDDEN, None, True, "unknown"),
    ],
)
def test_the_verdict_follows_the_rules_the_backups_tags_and_the_exemption(
    lifecycle, tags, has_failed, verdict
):
    """The pin has an end, so no object hold protects it. `tags=None`: a URL whose tags cannot be read."""
    is_exempt = not has_failed and EXPIRY_TAG in (tags or {})
    attempt = ExemptionAttempt("s3://b/k", NOW + 90 * DAY, is_exempt, "denied" if has_failed else None, tags)
    exemption = judge_exemption(attempt, lifecycle)
    assert (exemption.is_safe, bool(exemption.warning), bool(exemption.error)) == {
        "safe": (True, False, False),
        "unknown": (False, False, False),
        "warning": (False, True, False),
        "error": (False, True, True),
    }[verdict]
