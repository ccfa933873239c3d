"""Judges whether a store's lifecycle rules delete a pinned backup, after an attempt to exempt it."""

from collections.abc import Mapping
from datetime import datetime
from typing import NamedTuple

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.errors.storage import PinNotExemptError
from bao_backup.core.retention.holds import can_exempt_pin, pin_exemption_hint, rule_deletes_before
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES, ExpiryRule

_EXPIRING = {EXPIRY_TAG: EXPIRY_TAG_EXPIRES}


class Exemption(NamedTuple):
    """The outcome of exempting a pinned backup from lifecycle rules."""

    #: Whether it is exempt, or no rule would delete it. False if that is unknown.
    is_safe: bool
    warning: str | None = None
    #: Set if a rule must be expected to delete the backup before its pin ends. `warning` has its message.
    error: PinNotExemptError | None = None
    #: Whether a request failed whose answer could have changed this outcome.
    is_unchecked: bool = False


class Lifecycle(NamedTuple):
    """What is known of a store's lifecycle rules."""

    rules: tuple[ExpiryRule, ...] = ()
    #: Why the rules are unknown. None if they are known.
    unknown_reason: str | None = None
    #: Whether it is normal for this target that they are unknown, so that each pin would warn.
    is_routinely_unknown: bool = False

    @property
    def may_have_rules(self) -> bool:
        """Whether there are rules, or they are unknown."""
        return bool(self.rules or self.unknown_reason)

    def before(self, backup: StoredBackup, until: datetime) -> Lifecycle:
        """Keep only the rules that would delete the backup before `until`."""
        rules = tuple(rule for rule in self.rules if rule_deletes_before(rule, backup, until))
        return self._replace(rules=rules)


class ExemptionAttempt(NamedTuple):
    """What came of the attempt to exempt a pinned backup."""

    #: The backup's URL, for messages.
    location: str
    until: datetime
    is_exempt: bool
    #: Why the attempt failed. None if it did not.
    failure: str | None
    #: The backup's tags, or else its target's. None if both are unknown.
    tags: Mapping[str, str] | None
    #: Selects the target in a printed command, if the user's own options do not.
    target_option: tuple[str, ...] = ()


def judge_exemption(attempt: ExemptionAttempt, lifecycle: Lifecycle) -> Exemption:
    """Return whether the backup is safe, and otherwise a warning or an error.

    `lifecycle` has only the rules that act before the pin ends. It is an error if a known rule deletes the
    backup, or if the rules are unknown and a backup with our tag was not exempted. Any other doubt is a
    warning.
    """
    failure = f" (it was not exempted: {attempt.failure})" if attempt.failure else ""
    tags = attempt.tags or {}
    # If the tags are unknown, a rule for our tag is taken to be meant for this backup.
    likely_tags = _EXPIRING if attempt.tags is None else tags
    doubt = None
    for rule in lifecycle.rules:
        can_exempt = can_exempt_pin(rule, attempt.until)
        if can_exempt and not failure:
            continue
        if rule.tags <= likely_tags.items() and not rule.has_unknown_condition:
            hint = None if can_exempt else pin_exemption_hint(attempt.target_option)
            return _endangered(attempt, f"{rule.description}, despite the pin{failure}", hint)
        # The backup may be from a time when the target had our tag.
        if rule.tags <= {**tags, **_EXPIRING}.items():
            doubt = f"{rule.description}, which may include the backup, despite the pin{failure}"
    if failure and EXPIRY_TAG in tags:
        doubt = f"a lifecycle rule for the tag {EXPIRY_TAG} would delete the backup, despite the pin{failure}"
        if lifecycle.unknown_reason:
            return _endangered(attempt, doubt, None)
    if doubt:
        return Exemption(False, doubt)
    is_safe = attempt.is_exempt or not lifecycle.unknown_reason
    if is_safe or lifecycle.is_routinely_unknown:
        return Exemption(is_safe)
    warning = (
        f"the store's lifecycle rules are unknown: {lifecycle.unknown_reason}. If one expires backups, the "
        f"pin does not stop it{failure}; in that case: {pin_exemption_hint(attempt.target_option)}"
    )
    return Exemption(False, warning)


def _endangered(attempt: ExemptionAttempt, danger: str, hint: str | None) -> Exemption:
    doing = f"exempt {attempt.location} from lifecycle rules"
    error = PinNotExemptError(doing, f"the pin is stored, but {danger}", hint=hint)
    return Exemption(False, error.message, error)
