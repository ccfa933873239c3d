"""`spec.backup.secondaryTargets`: additional targets, each with its own retention."""

from collections.abc import Iterator, Sequence
from operator import attrgetter
from typing import Annotated, ClassVar

from msgspec import Meta

from bao_backup.core.documents.encryption import first_key
from bao_backup.core.documents.maintenance import CopySpec, PruneSpec
from bao_backup.core.documents.retention import RetentionSpec
from bao_backup.core.documents.schema.checks import TextRule, check_schedule
from bao_backup.core.documents.schema.part import DocumentPart, with_rule
from bao_backup.core.documents.schema.rules import IsSet, Rule, only_if
from bao_backup.core.documents.target import Target
from bao_backup.core.storage.providers import Provider

#: The names of `spec.backup.target` and of `spec.backup.copy`.
PRIMARY = "primary"
COPY = "copy"
MAX_SECONDARY_TARGETS = 4
#: The fields that determine a target's location.
LOCATION_FIELDS = dict.fromkeys(
    ["provider", *(field for provider in Provider for field in provider.facts.location_fields)]
)

check_target_name = TextRule(
    expected='expected a short name of lower-case letters, digits and -, such as "offsite"',
    pattern=r"[a-z](?:[-a-z0-9]*[a-z0-9])?",
    max_length=20,
)


class SecondaryTarget(DocumentPart, frozen=True, kw_only=True):
    """A target that gets a verified copy of each backup."""

    rules: ClassVar[tuple[Rule, ...]] = (
        only_if(
            "prune", IsSet("retention"), "expected retention to be set too: without rules, nothing is deleted"
        ),
    )

    name: Annotated[
        str,
        Meta(min_length=1),
        with_rule(check_target_name, "Name of the target, as used with --target-name."),
    ]
    target: Annotated[
        Target, Meta(description="Where copies are stored. They keep their keys, including the path prefix.")
    ]
    schedule: Annotated[
        str, with_rule(check_schedule, "When to copy missing backups. Default: after every backup.")
    ] = ""
    fallback: Annotated[
        bool,
        Meta(
            description=(
                "Store the backup here when the primary target fails. This target is then trusted like the "
                "primary."
            )
        ),
    ] = False
    retention: Annotated[
        RetentionSpec | None, Meta(description="How long this target keeps backups. Default: forever.")
    ] = None
    prune: Annotated[
        PruneSpec | None,
        Meta(
            description="Apply this target's retention in separate runs, with separate storage credentials."
        ),
    ] = None


def describe_target(name: str) -> str:
    """Return how a sentence refers to the target with this name."""
    return "the primary target" if name == PRIMARY else f"the target {name}"


def find_target_conflicts(
    primary: Target | None, copy: CopySpec | None, secondaries: Sequence[SecondaryTarget]
) -> Iterator[tuple[str, str]]:
    """Yield (field, message) for each duplicate name or location, and each differing path prefix."""
    names = {PRIMARY, COPY} if copy else {PRIMARY}
    locations = [_location_key(target) for target in (primary, copy.target if copy else None) if target]
    for index, secondary in enumerate(secondaries):
        field = f"secondaryTargets[{index}]"
        if not secondary or not secondary.target:  # invalid, and already reported
            continue
        if secondary.name in names:
            yield f"{field}.name", f"expected a unique name; already in use: {', '.join(sorted(names))}"
        if _location_key(secondary.target) in locations:
            yield f"{field}.target", "expected a bucket or folder that no other target uses"
        if primary and secondary.target.path_prefix.strip("/") not in {"", primary.path_prefix.strip("/")}:
            yield (
                f"{field}.target.pathPrefix",
                "expected the primary target's prefix, or no value: copies keep their keys",
            )
        names.add(secondary.name or PRIMARY)
        locations.append(_location_key(secondary.target))


def find_recipient_conflicts(
    primary: Target | None, copy: CopySpec | None, secondaries: Sequence[SecondaryTarget]
) -> Iterator[tuple[str, str]]:
    """Yield (field, message) for each target whose recipients differ from the primary target's."""
    if primary is None or not primary.recipients:
        return
    targets: list[tuple[str, Target | None]] = [
        (f"secondaryTargets[{index}]", secondary.target)
        for index, secondary in enumerate(secondaries)
        if secondary
    ]
    targets.append(("copy", copy.target if copy else None))
    for field, target in targets:
        if target and target.recipients and not _same_recipients(target, primary):
            why = (
                "encrypted backups are copied byte for byte, and changing their recipients would need a "
                "private key"
            )
            yield f"{field}.target.encryption", f"expected the recipients of the primary target: {why}"


def _same_recipients(target: Target, other: Target) -> bool:
    """Whether two targets encrypt to the same public keys.

    The comment of an SSH key may contain further keys. Such a key must not make a document invalid, so the
    targets match if their keys are equal either with or without the keys in comments.
    """
    return _leading_keys(target) == _leading_keys(other) or set(target.recipients) == set(other.recipients)


def _leading_keys(target: Target) -> set[str]:
    """Return the first key of each `recipients` entry."""
    entries = target.encryption.recipients if target.encryption else ()
    return set(map(first_key, entries))


def _location_key(target: Target) -> tuple[str, ...]:
    parts = attrgetter("provider", "endpoint", "bucket", "path", "account")(target)
    return tuple(str(part).rstrip("/") for part in parts)
