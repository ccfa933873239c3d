"""The policy bundle with lifecycle rules for the store, as close to the retention policy as rules can be.

Rules only know age and prefix. The names of ordinary backups begin with the year, and those of other classes
with the class, so that prefixes separate them.
"""

from __future__ import annotations

import math
from collections.abc import Iterator

from bao_backup.core.catalog.names import PRE_UPGRADE_KIND
from bao_backup.core.catalog.retention_policy import ClassPolicy
from bao_backup.core.policies.bundle import PolicyBundle, PolicyStep
from bao_backup.core.policies.expiry import Expiry
from bao_backup.core.policies.request import PolicyRequest
from bao_backup.core.policies.stores import load_policies
from bao_backup.core.schedule.duration import format_duration
from bao_backup.core.storage.facts import EXPIRES, EXPIRY_TAG

#: The names of ordinary backups begin with one of these until the year 2099.
CENTURY = "20"
_DAY = 24 * 3600


def lifecycle_bundle(request: PolicyRequest) -> PolicyBundle:
    """The lifecycle rules of the store, and notes on what they cannot express."""
    expiries, unsaid = plan(request)
    steps = load_policies(request.target.provider).lifecycle(request, expiries)
    return PolicyBundle(
        subject="lifecycle",
        about=request.where,
        steps=steps,
        notes=(*unsaid, *_notes(request, expiries, steps)),
    )


def plan(request: PolicyRequest) -> tuple[tuple[Expiry, ...], tuple[str, ...]]:
    """The parts of the retention policy that rules can express, and notes on the other parts."""
    if request.retention is None:
        return (), ("There is no retention policy: everything is kept, and no rule expires anything.",)
    expiries: list[Expiry] = []
    unsaid: list[str] = []
    classes: list[tuple[str, str, ClassPolicy]] = [("", CENTURY, request.retention)]
    if request.retention.pre_upgrade is not None:
        classes.append((f"-{PRE_UPGRADE_KIND}", f"{PRE_UPGRADE_KIND}-", request.retention.pre_upgrade))
    for suffix, beginning, policy in classes:
        whose = f"backups of the class {PRE_UPGRADE_KIND}" if suffix else "ordinary backups"
        if policy.max_age is not None and not policy.keep_rules:
            days = max(1, math.ceil(policy.max_age.total_seconds() / _DAY))
            prefix = f"{request.prefix}/{beginning}"
            expiries.append(
                Expiry(
                    id=f"bao-backup-{request.namespace}-{request.name}{suffix}"[:255],
                    prefix=prefix,
                    days=days,
                    tagged=request.target.tags.get(EXPIRY_TAG) == EXPIRES,
                )
            )
        unsaid += _unsaid(policy, whose)
    return tuple(expiries), tuple(unsaid)


def _unsaid(policy: ClassPolicy, whose: str) -> Iterator[str]:
    """Notes on what a rule by age and prefix cannot express."""
    if policy.keep_rules:
        names = ", ".join(f"keep{name.capitalize()} {count}" for name, count, _ in policy.keep_rules)
        beside = f" and maxAge {format_duration(policy.max_age)}" if policy.max_age else ""
        yield (
            f"No rule can express {names}{beside}: a rule by age would delete backups that these keep. So "
            f"there is none for {whose}, and runs or bao-backup prune must apply the retention."
        )
    if policy.max_count:
        yield f"No rule can express maxCount {policy.max_count} for {whose}: rules do not count."
    if policy.max_age is not None and not policy.keep_rules and policy.min_keep > 1:
        yield f"No rule can express minKeep {policy.min_keep} for {whose}."
    if policy.max_age is not None and policy.max_age.total_seconds() % _DAY:
        yield f"Rules only support whole days: maxAge {format_duration(policy.max_age)} is rounded up."


def _notes(
    request: PolicyRequest, expiries: tuple[Expiry, ...], steps: tuple[PolicyStep, ...]
) -> Iterator[str]:
    facts = request.target.provider.facts
    if not facts.remote:
        yield "A folder has no lifecycle rules: runs and bao-backup prune apply the retention."
        return
    if expiries:
        yield (
            "WARNING: a rule may delete the last good backups, if backups fail for as long as maxAge. The "
            "retention of bao-backup never does. Prefer it, and let rules expire objects later."
        )
        yield _about_pins(request, tagged=expiries[0].tagged)
        yield (
            "If the bucket keeps versions, expired objects stay as old versions. Another rule must delete "
            "those."
        )
    if not facts.traits.sweeps:
        yield "The uploads of killed runs are invisible, and the store removes them after a week."
    elif not steps:
        yield "There is nothing to configure."


def _about_pins(request: PolicyRequest, *, tagged: bool) -> str:
    if tagged:
        return (
            f"The rule spares pinned backups: bao-backup pin changes their tag {EXPIRY_TAG}, and needs the "
            "permissions to read and write tags. Backups from before you set the tag do not expire."
        )
    if "tags" in request.target.provider.facts.lacks:
        return (
            "WARNING: the rule also deletes backups that are pinned with --until. Without an end, bao-backup "
            "pin sets a temporary hold, which the rule respects. That needs the right storage.objects.update."
        )
    return (
        f'WARNING: the rule also deletes pinned backups. To spare them, add {EXPIRY_TAG}: "{EXPIRES}" to '
        "spec.backup.target.tags, and print the policies again."
    )
