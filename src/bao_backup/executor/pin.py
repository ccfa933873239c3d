"""Pins a backup. If it is damaged, its good copies get the same pin."""

from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from bao_backup.core.attestations.statement import MAX_ATTESTATION_BYTES
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import find_forms
from bao_backup.core.catalog.names import pin_key
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import PinNotExemptError, StorageError
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.flows.retention.exemptions import exempt_pinned
from bao_backup.flows.retention.pins import pin_backup, renew_pin
from bao_backup.flows.storage.read import read_small
from bao_backup.ports import Store


@dataclass(frozen=True)
class PinRequest:
    """Which backup to pin, and until when."""

    selected: SelectedBackups
    backup: StoredBackup
    until: datetime
    #: The pin's content: who pinned the backup, and why.
    body: bytes
    #: Whether a URL selected the target. It may then be any of a document's targets.
    by_url: bool


class PinOutcome(NamedTuple):
    """The outcome of pinning a backup."""

    #: Whether no lifecycle rule deletes what was pinned. False if that is unknown.
    is_safe: bool
    warnings: list[str]
    #: One for each target in which a rule must be expected to delete the backup before its pin ends.
    errors: list[PinNotExemptError]


class _Copy(NamedTuple):
    """A backup in one target."""

    target_name: str
    store: Store
    settings: Target
    backup: StoredBackup


def pin(request: PinRequest) -> PinOutcome:
    """Pin the backup, and exempt it from lifecycle rules. Raises like `pin_backup`."""
    selected = request.selected
    chosen = _Copy(selected.target_name, selected.store, selected.target.target, request.backup)
    outcome = _pin_copy(request, chosen, request.body)
    return _pin_good_copies(request, outcome) if request.backup.damaged else outcome


def _pin_copy(request: PinRequest, copy: _Copy, body: bytes) -> PinOutcome:
    pin_backup(copy.store, copy.backup, request.until, body)
    # An existing pin may be a copy that a pending `unpin` will release, so it is rewritten. Not so for a pin
    # made in the primary target: `unpin` finds the copies of that one by their digest.
    renews = request.by_url or PRIMARY not in {request.selected.target_name, copy.target_name}
    not_renewed = renew_pin(copy.store, pin_key(copy.backup.key, request.until), body) if renews else None
    exemption = exempt_pinned(
        copy.store, copy.settings, copy.backup, request.until, tags_are_known=not request.by_url
    )
    if exemption.error:
        return PinOutcome(False, list(filter(None, [not_renewed])), [exemption.error])
    return PinOutcome(exemption.is_safe, list(filter(None, (not_renewed, exemption.warning))), [])


def _pin_good_copies(request: PinRequest, outcome: PinOutcome) -> PinOutcome:
    """Pin the good copies of a damaged backup now, since a prune may come before the next copy."""
    is_safe, warnings, errors = outcome
    has_pinned_copy = False
    for copy in _find_good_copies(request.selected, request.backup.key):
        try:
            # The stored pin may be older than this request, and `unpin` releases only identical ones.
            key = pin_key(request.backup.key, request.until)
            pinned = _pin_copy(request, copy, read_small(request.selected.store, key, MAX_ATTESTATION_BYTES))
        except StorageError as error:
            warnings.append(f"the good copy in {copy.store.location} was not pinned: {error.why}")
        else:
            has_pinned_copy = True
            is_safe &= pinned.is_safe
            errors += pinned.errors
            warnings += (f"in {copy.store.location}: {warning}" for warning in pinned.warnings)
    if not has_pinned_copy:
        warnings.append(
            "only the damaged file is pinned. If another target has a good copy, pin that one, too, "
            "or retention may delete it"
        )
    return PinOutcome(is_safe, warnings, errors)


def _find_good_copies(selected: SelectedBackups, key: str) -> list[_Copy]:
    """Return the backup's good copies in the targets that respond, including a twin in its own."""
    if lookup := selected.lookup():
        targets = lookup.targets
        copies = [
            _Copy(target.name, target.store, targets.settings[target.name], backup)
            for target in targets.wait_for(targets.names)
            for backup in find_forms(target.backups, key)
        ]
    else:
        copies = [
            _Copy(selected.target_name, selected.store, selected.target.target, backup)
            for backup in find_forms(selected.backups(), key)
        ]
    return [copy for copy in copies if copy.backup.proven]
