"""The policy bundle with lifecycle rules that approximate the retention policy.

Rules match only on age and prefix. The names of ordinary backups start with the year, and those of other
classes with the class, so prefixes can separate them.
"""

import math
from collections.abc import Iterator

from bao_backup.core.catalog.names import PRE_UPGRADE_KIND
from bao_backup.core.policies.bundle import PolicyBundle, PolicyStep
from bao_backup.core.policies.request import PolicyRequest
from bao_backup.core.policies.stores import LifecycleExpiry, load_policies, rule_name
from bao_backup.core.retention.policy import ClassPolicy
from bao_backup.core.schedule.duration import format_duration
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES

#: The names of ordinary backups start with this until the year 2099.
CENTURY_PREFIX = "20"
_SECONDS_PER_DAY = 24 * 3600


def lifecycle_bundle(request: PolicyRequest) -> PolicyBundle:
    """Build the store's lifecycle rules, with notes on what they cannot express."""
    expiries, limitations = plan_expiries(request)
    steps = load_policies(request.target.provider).lifecycle(request, expiries)
    return PolicyBundle(
        subject="lifecycle",
        about=request.title,
        steps=steps,
        notes=(*limitations, *_notes(request, expiries, steps)),
    )


def plan_expiries(request: PolicyRequest) -> tuple[tuple[LifecycleExpiry, ...], tuple[str, ...]]:
    """Translate the retention policy into lifecycle rules, and notes on what the rules cannot express.

    Ordinary and pre-upgrade backups each get a rule if their policy has `maxAge` and no setting such as
    `keepDaily` or `keepBefore`, whose backups an age-based rule would delete.
    """
    if request.retention is None:
        return (), (
            "There is no retention policy: all backups are kept, so no rule to expire them is printed.",
        )
    if request.retention.keep_before is not None:
        note = (
            "Lifecycle rules cannot express keepBefore: an age-based rule would delete the backups that it "
            "keeps. There is therefore no rule; runs or bao-backup prune must apply retention."
        )
        return (), (note,)
    expiries: list[LifecycleExpiry] = []
    limitations: list[str] = []
    classes: list[tuple[str, str, ClassPolicy]] = [("", CENTURY_PREFIX, request.retention)]
    if request.retention.pre_upgrade is not None:
        classes.append((f"-{PRE_UPGRADE_KIND}", f"{PRE_UPGRADE_KIND}-", request.retention.pre_upgrade))
    for suffix, name_prefix, policy in classes:
        class_label = f"backups of the class {PRE_UPGRADE_KIND}" if suffix else "ordinary backups"
        if policy.max_age is not None and not policy.keep_rules:
            days = max(1, math.ceil(policy.max_age.total_seconds() / _SECONDS_PER_DAY))
            prefix = f"{request.prefix}/{name_prefix}"
            expiries.append(
                LifecycleExpiry(
                    id=rule_name(request, suffix),
                    prefix=prefix,
                    days=days,
                    tagged=request.target.tags.get(EXPIRY_TAG) == EXPIRY_TAG_EXPIRES,
                )
            )
        limitations += _limitation_notes(policy, class_label)
    return tuple(expiries), tuple(limitations)


def _limitation_notes(policy: ClassPolicy, class_label: str) -> Iterator[str]:
    """Yield notes on the settings that a rule by age and prefix cannot express."""
    if policy.keep_rules:
        names = ", ".join(f"keep{name.capitalize()} {count}" for name, count, _ in policy.keep_rules)
        max_age_clause = f" and maxAge {format_duration(policy.max_age)}" if policy.max_age else ""
        yield (
            f"Lifecycle rules cannot express {names}{max_age_clause}: an age-based rule would delete backups "
            f"that these settings keep. There is therefore no rule for {class_label}; runs or bao-backup "
            "prune must apply retention."
        )
    if policy.max_count:
        yield (
            "Lifecycle rules cannot express maxCount "
            f"{policy.max_count} for {class_label}, because they do not "
            "count objects."
        )
    if policy.max_age is not None and not policy.keep_rules and policy.min_keep > 1:
        yield f"Lifecycle rules cannot express minKeep {policy.min_keep} for {class_label}."
    if policy.max_age is not None and policy.max_age.total_seconds() % _SECONDS_PER_DAY:
        yield (
            f"Lifecycle rules support only whole days, so maxAge {format_duration(policy.max_age)} is "
            "rounded up."
        )


def _notes(
    request: PolicyRequest, expiries: tuple[LifecycleExpiry, ...], steps: tuple[PolicyStep, ...]
) -> Iterator[str]:
    """Yield the warnings and explanations that are printed with the lifecycle rules."""
    facts = request.target.provider.facts
    if not facts.remote:
        yield "Folders have no lifecycle rules: runs and bao-backup prune apply retention."
        return
    if expiries:
        yield (
            "WARNING: a lifecycle rule can delete the last good backups if backups keep failing for as "
            "long as maxAge. bao-backup's own retention never does. Prefer it, and set the rules to "
            "expire objects later."
        )
        yield _pin_note(request, tagged=expiries[0].tagged)
    else:
        yield "If an earlier script set a rule that expires these backups, make sure that the rule is gone."
    yield (
        "If the bucket is versioned, deleted backups remain as noncurrent versions. Add a separate rule "
        "that deletes those and, on S3, expired delete markers (NoncurrentVersionExpiration, "
        "ExpiredObjectDeleteMarker)."
    )
    if not facts.traits.sweeps:
        yield "Unfinished uploads from killed runs are not visible, and the store removes them after a week."
    elif not steps:
        yield "There is nothing to configure."


def _pin_note(request: PolicyRequest, *, tagged: bool) -> str:
    """Return the note on whether the lifecycle rule deletes pinned backups.

    `tagged` says whether the rule is limited to objects with `EXPIRY_TAG`.
    """
    if tagged:
        return (
            f"The rule skips pinned backups: bao-backup pin and copy change their {EXPIRY_TAG} tag, which "
            "requires permission to read and write tags. If a pin expires, or a copy passes on an unpin, the "
            "rule still skips that backup: retention or bao-backup discard --good deletes it. Backups taken "
            "before you configured the tag do not expire."
        )
    if "tags" in request.target.provider.facts.unsupported_fields:
        return (
            "WARNING: the rule also deletes backups that are pinned with --until. For a pin without an end "
            "date, bao-backup pin sets a temporary hold, which the rule respects. That requires the "
            "storage.objects.update permission, which the printed roles do not have. A bucket with a "
            "hierarchical namespace does not support holds, so no pin protects a backup there."
        )
    field = "spec.backup.target.tags"
    if request.target_name:
        field = f"target.tags of {request.target_name} in spec.backup.secondaryTargets"
    return (
        "WARNING: the rule also deletes pinned backups. "
        f'To protect them, add {EXPIRY_TAG}: "{EXPIRY_TAG_EXPIRES}" '
        f"to {field}, and print the policies again."
    )
