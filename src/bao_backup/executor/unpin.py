"""Unpins a backup in the selected target, and releases the copies of its pins in the secondary targets."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog, find_forms
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.retention.holds import pin_keys
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.flows.retention.exemptions import remove_exemption
from bao_backup.flows.retention.release import propagate_releases, release_hold
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.listings import ListedTarget, TargetListings


@dataclass(frozen=True)
class UnpinRequest:
    """Which backup to unpin, and who asks for it."""

    selected: SelectedBackups
    backup: StoredBackup
    #: What the user called the backup. The URL of a copy selects that copy alone.
    name: str
    by: str
    reason: str
    #: All of the cluster's targets. None if it has only one, or if the user selected one.
    targets: TargetListings | None = None


class _OtherTargets(NamedTuple):
    """The names of the other targets that released a pin, and of those that may still have one."""

    released: set[str]
    pinned: set[str]


def unpin(request: UnpinRequest, context: RunContext) -> list[str]:
    """Remove the backup's pins and their copies. Return the other targets that may still have a pin.

    An earlier release that has not reached a target is repeated there. A failure in another target only
    warns: the next copy tries again, and `discard` fails until then. Raises ConfigurationError if no pin was
    released, and StorageError.
    """
    selected, backup = request.selected, request.backup
    # A broken twin is unpinned, too, or it would keep the copies in other targets pinned.
    forms = find_forms(selected.backups(), backup.key)
    meant = [form for form in forms if form.key == backup.key or not form.proven]
    pinned = [form for form in meant if form.pinned_until is not None]
    for form in pinned:
        _warn(context, _release_pins(request, form, context.clock.now()))
    others = _OtherTargets(set(), set())
    if request.targets:
        _release_copies(request, request.targets, others, context)
    if not (pinned or others.released):
        why = f"the backup is not pinned in {selected.store.location}"
        hint = "bao-backup list shows which backups are pinned"
        raise ConfigurationError(f"unpin {backup.key}", why, hint=hint)
    return sorted(others.pinned)


def _warn(context: RunContext, warnings: Iterable[str]) -> None:
    for warning in filter(None, warnings):
        context.reporter.report(f"warning: {warning}")


def _release_pins(request: UnpinRequest, backup: StoredBackup, now: datetime) -> Iterator[str]:
    """Remove the pins of one file in the selected target. Yields warnings, which may be empty."""
    selected = request.selected
    store, target = selected.store, selected.target.target

    def delete_pins() -> str:
        return release_hold(
            store,
            backup,
            AttestationKind.UNPINNED,
            by=request.by,
            reason=request.reason,
            now=now,
            signing_key=selected.signing_key,
        )

    if backup.is_pinned(now):
        # If the deletion fails, the backup is still pinned, and must stay exempt from lifecycle rules.
        yield delete_pins()
        yield remove_exemption(store, target, backup, except_pins=True)
    else:
        # An expired pin protects nothing, even if it remains.
        yield remove_exemption(store, target, backup)
        yield delete_pins()


def _release_copies(
    request: UnpinRequest, targets: TargetListings, others: _OtherTargets, context: RunContext
) -> None:
    """Release the copied pins in each secondary target, and add the results to `others`."""
    source_name = request.selected.target_name
    names = targets.names if source_name == PRIMARY else targets.matching_names(request.name, targets.names)
    secondaries = sorted(set(names) - {PRIMARY, source_name})
    for target in targets.reject_empty(targets.as_completed(secondaries)):
        try:
            _warn(context, _release_in_target(request, targets, target, others, context))
        except StorageError as error:
            others.pinned.add(target.name)
            _warn(context, [f"the backup may still be pinned in the target {target.name}: {error.summary}"])
    others.pinned.update(targets.errors)


def _release_in_target(
    request: UnpinRequest,
    targets: TargetListings,
    target: ListedTarget,
    others: _OtherTargets,
    context: RunContext,
) -> Iterator[str]:
    """Release the copied pins in one target. Yields warnings, which may be empty. Raises StorageError."""
    copies = find_forms(target.backups, request.backup.key)
    pinned = {copy.key: copy for copy in copies if copy.pinned_until is not None}
    if not pinned:
        return
    # A signature proves that a user wanted a release. This user asks for it now, and may lack the key.
    yield from propagate_releases(
        request.selected.store, target.store, list(pinned.values()), (), context, {AttestationKind.UNPINNED}
    )
    listed = build_catalog(target.store.list(targets.prefix), targets.prefix)
    for copy in (copy for copy in listed if copy.key in pinned):
        if pin_keys(copy.attestations) != pin_keys(pinned[copy.key].attestations):
            others.released.add(target.name)
        if copy.is_pinned(context.clock.now()):
            others.pinned.add(target.name)
            yield (
                f"the backup is still pinned in the target {target.name}; "
                f"to release every pin there, add --target-name {shell.quote(target.name)}"
            )
        else:
            yield remove_exemption(target.store, targets.settings[target.name], copy)
