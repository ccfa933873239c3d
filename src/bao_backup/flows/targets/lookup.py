"""Decides which of a cluster's targets a backup is read from, for every command and the API.

Whoever can forge `latest` becomes root after a restore. So only the authoritative targets, the primary and
the fallbacks, decide what it is. Any other target serves only as a failover for a broken copy, and only with
a digest that an authoritative target confirms.
"""

from collections.abc import Container, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, suppress
from datetime import datetime
from itertools import islice
from typing import NamedTuple

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.latest import Candidate, choose_latest
from bao_backup.core.catalog.listing import find_forms, is_broken
from bao_backup.core.catalog.name_matching import find_backups, is_id_prefix, parse_backup_path
from bao_backup.core.catalog.names import display_id, is_encrypted, plain_key
from bao_backup.core.catalog.receipt import Fingerprint, Receipt
from bao_backup.core.catalog.selection import (
    Selection,
    describe_fault,
    describe_recorded_damage,
    describe_skipped_newer,
    latest_candidates,
)
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import (
    ArchiveError,
    DecryptedDiffersError,
    ReceiptVersionError,
    UntrustedBackupError,
    VerificationError,
)
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.catalog.find import LATEST, find_foreign_object, require_single_match
from bao_backup.flows.catalog.hints import LookupHints
from bao_backup.flows.catalog.latest import INACCESSIBLE_ERRORS
from bao_backup.flows.catalog.latest_checks import (
    ClusterReplacement,
    Fork,
    describe_missing_data,
    find_fork,
    find_replacement,
)
from bao_backup.flows.catalog.trust_check import TrustCheck
from bao_backup.flows.storage.long_wait import report_long_wait
from bao_backup.flows.storage.read import read_fingerprint
from bao_backup.flows.storage.real_times import with_real_times
from bao_backup.flows.targets.failover import BackupCopy, CopyFault, FailoverCopies
from bao_backup.flows.targets.listings import ListedTarget, TargetListings
from bao_backup.flows.verify.damage import find_content_damage
from bao_backup.flows.verify.source import SnapshotSource


class _Choice(NamedTuple):
    """A candidate for "latest", and the copy of it to read first."""

    original: BackupCopy
    copy: BackupCopy
    #: Why the original cannot be read, if `copy` is a failover copy.
    fault: CopyFault | None = None


class Lookup:
    """Finds backups among the targets.

    Args:
        targets: the listings of the cluster's targets.
        trusted: if not empty, only a backup that one of these keys signed can be "latest".
        hints: builds the hints for errors and warnings.
    """

    def __init__(self, targets: TargetListings, trusted: Sequence[PublicKey], hints: LookupHints) -> None:
        self.targets = targets
        self._trusted = trusted
        self._trust = TrustCheck(trusted)
        self._hints = hints
        self._context = targets.context

    def find(
        self, key: str, before: datetime | None = None, *, failover: bool = True
    ) -> FailoverCopies | None:
        """Find the backup that `key` names. For "latest", `before` limits the time.

        Without `failover`, a named copy is never replaced, nor is one that fails while it is read. Checks
        need that, since their verdict is about that copy. "latest" is the same backup either way.

        Returns None if the caller should search the primary target alone, which yields either another tool's
        snapshot or an error that describes its backups. Raises the primary target's error if it is
        unavailable, ObjectNotFoundError if only a copy-only target has backups, and ConfigurationError if
        several backups match.
        """
        if key == LATEST:
            copies = self.find_latest(before, failover=failover)
        else:
            copies = self.find_by_name(key, failover=failover)
        if copies is None:
            self._raise_if_url_of_secondary(key)
            self._raise_if_unavailable_or_elsewhere(key, before)
        return copies

    def find_latest(
        self,
        before: datetime | None = None,
        *,
        failover: bool = True,
        among: Container[str] | None = None,
    ) -> FailoverCopies | None:
        """Find "latest" in the authoritative targets, no later than `before` if it is given.

        `among` limits the search to these plain keys, whatever their class. Raises like `TrustCheck` if the
        trusted keys are outdated, or if none fits.
        """
        self._trust = TrustCheck(self._trusted)  # what an earlier search skipped does not count
        listed = _unique_backups(self.targets.wait_for(self.targets.authoritative))
        all_backups = [copy for copy in listed if among is None or plain_key(copy.backup.key) in among]
        originals = {copy.backup.key: copy for copy in all_backups}
        choices: dict[str, _Choice] = {}

        def check(backup: StoredBackup, _last_resort: bool) -> Candidate | None:
            if choice := self._choose_usable_copy(originals[backup.key], failover=failover):
                choices[backup.key] = choice
                return Candidate(backup, choice.copy.receipt)
            return None

        now = self._context.clock.now()
        backups = [copy.backup for copy in all_backups]
        chosen = choose_latest(backups, check, self.targets.warn, now, before, any_class=among is not None)
        if chosen is None:
            self._raise_if_only_untrusted(before)
            return None
        choice = choices[chosen.backup.key]
        if chosen.receipt:
            self._trust.confirm(chosen.backup, chosen.receipt, self.targets.warn, now)
        self._warn_about_better_backups(choice.original, all_backups, before)
        alternatives = (
            self._failover_copies(choice.original, by_name=False, exclude=choice.copy) if failover else ()
        )
        is_check_of_copy = not failover and chosen.backup.damaged
        on_failover = self._warn_about_recorded_damage if is_check_of_copy else self._warn_about_failover
        copies = FailoverCopies(choice.original if choice.fault else choice.copy, alternatives, on_failover)
        copies.fork = self._find_fork(choice.original.backup)
        copies.available = [
            *self.targets.wait_for(self.targets.authoritative),
            *self.targets.wait_briefly(self.targets.copy_only),
        ]
        copies.replacement = self._find_replacement(choice, copies.available)
        if choice.fault:
            copies.switch_to(choice.copy, choice.fault)
        return copies

    def find_by_name(self, text: str, *, failover: bool = True) -> FailoverCopies | None:
        """Find the backup with this name, or return None. A URL names the copy in one target.

        Once an authoritative target has the backup, no other target is awaited.
        """
        targets = self.targets
        if is_id_prefix(text):
            # Whether a prefix is unique must not depend on which target responds first.
            available = targets.wait_for(targets.names)
            primary = next((target for target in available if target.name == targets.names[0]), None)
            if primary and find_foreign_object(primary.store, targets.prefix, text):
                return None
            if matches := find_backups((backup for target in available for backup in target.backups), text):
                text = require_single_match(matches, f"find the backup {text} in {targets.prefix}").key
        for names in (targets.authoritative, targets.copy_only):
            for target in targets.as_completed(targets.matching_names(text, names)):
                if matches := find_backups(target.backups, text):
                    doing = f"find the backup {text} in {target.store.location}/{targets.prefix}"
                    original = BackupCopy(target, require_single_match(matches, doing))
                    copies = self._with_failover(original) if failover else FailoverCopies(original)
                    if copies.current.backup.damaged:
                        targets.warn(describe_recorded_damage(original.backup.key))
                    return copies
                if target.name == targets.names[0] and find_foreign_object(
                    target.store, targets.prefix, text
                ):
                    return None
        return None

    def find_all(self, selection: Selection, *, only_to_select: bool = False) -> list[FailoverCopies]:
        """Return every backup of all targets once, newest first.

        `selection` does not filter the result: it only decides which backups can fail over to another copy.
        For `only_to_select`, see `with_real_times`. Raises the primary target's error if no target responds.
        """
        available = self.targets.wait_for(self.targets.names)
        if not available:
            raise self.targets.errors[self.targets.names[0]]
        available = [
            target._replace(
                backups=with_real_times(
                    target.store, target.backups, selection, only_to_select=only_to_select
                )
            )
            for target in available
        ]
        all_backups = _unique_backups(available)
        return [
            self._with_failover(copy) if selection.matches(copy.backup) else FailoverCopies(copy)
            for copy in all_backups
        ]

    def describe_other_location(self, key: str, exclude: str, before: datetime | None = None) -> str:
        """Return a hint on which target besides `exclude` has the backup `key`, and how to read it there.

        `key` may be "latest". Empty if no target has it. Waits only for the grace period, since it merely
        adds to an error.
        """
        others = [name for name in self.targets.names if name != exclude]
        copies = self._match_per_target(self.targets.wait_briefly(others), key, before)
        return self._describe_locations(copies) or self._describe_pending(others)

    def hint_for_url(self, url: str) -> str:
        """Return a hint on how to select the target that a backup's URL names. Empty if it names none."""
        names = self.targets.matching_names(url, self.targets.names)
        return self._hints.read_from(names[0]) if names else ""

    def describe_repair(self, key: str, broken_target: str) -> str:
        """Return a hint on repairing `key` in `broken_target`. Empty if no other target has a good copy."""
        available = self.targets.wait_briefly(self.targets.names)
        original = next(
            (copy for copy in _find_copies(key, available) if copy.target.name == broken_target), None
        )
        receipt = self._trusted_receipt_or_none(original) if original else None
        for copy in _find_copies(key, available):
            if copy.target.name == broken_target:
                continue
            copy_receipt = self._receipt_if_good(copy)
            if copy_receipt and (receipt is None or copy_receipt.plain == receipt.plain):
                return (
                    f"the target {copy.target.name} has a copy: {self._repair_hint(key, broken_target, copy)}"
                )
        return ""

    # --- the newest backup ---------------------------------------------------------------------

    def _choose_usable_copy(self, original: BackupCopy, *, failover: bool) -> _Choice | None:
        """Choose the copy to read of a candidate for "latest". Returns None if the candidate must be skipped.

        The choice is `original` if it is good and has a valid receipt, and otherwise the first failover copy.
        If the store fails and there is no other copy, its error is raised, so that an older backup is not
        chosen silently.
        """
        backup = original.backup
        storage_error = None
        is_untrusted = False
        fault = CopyFault(describe_fault(backup), repairable=True)
        if backup.good:
            try:
                receipt = self._read_trusted_receipt(original)
            except ReceiptVersionError:
                raise
            except (VerificationError, ObjectNotFoundError) as error:
                fault = CopyFault(error.why)
                is_untrusted = isinstance(error, UntrustedBackupError)
            except StorageError as error:
                fault = CopyFault(error.why)
                storage_error = error
            else:
                # Even with a wrong size: reading the original records the damage, and then fails over.
                return _Choice(original, original._replace(receipt=receipt))
        may_switch = failover or storage_error is None
        if may_switch and (copy := next(self._failover_copies(original, by_name=False), None)):
            return _Choice(original, copy, fault)
        if isinstance(storage_error, INACCESSIBLE_ERRORS) and not self._trusted:
            return _Choice(original, original)
        if storage_error is not None:
            raise storage_error  # the caller did not ask for an older backup
        if backup.good and not is_untrusted:  # `describe_skipped_newer` and `TrustCheck` report the others
            self.targets.warn(f"{backup.key} is newer, but was skipped: {fault.why}")
        return None

    def _warn_about_better_backups(
        self, chosen: BackupCopy, all_backups: Sequence[BackupCopy], before: datetime | None
    ) -> None:
        """Warn about backups that are newer than the chosen one, or have more data."""
        target = chosen.target
        backup = chosen.backup
        with self._report_waiting_for_receipts(target):
            missing_data_warning = describe_missing_data(target.store, backup, target.backups)
        for warning in (
            *describe_skipped_newer(backup, [copy.backup for copy in all_backups], before),
            missing_data_warning,
            self._describe_newer_elsewhere(backup, before),
        ):
            if warning:
                self.targets.warn(warning)

    def _find_fork(self, chosen: StoredBackup) -> Fork | None:
        """Warn about a fork in any target, and return it if it is in an authoritative one."""
        targets = self.targets
        for target in targets.wait_for(targets.authoritative):
            with self._report_waiting_for_receipts(target):
                fork = find_fork(target.store, chosen, target.backups)
            if fork:
                targets.warn(fork.warning)
                return fork
        for target in targets.wait_briefly(targets.copy_only):
            forked = (backup for backup in target.backups if backup.forked and backup.taken <= chosen.taken)
            if marked := next(forked, None):
                mark = f"in the target {target.name}, {marked.key} has forked"
                targets.warn(f"{chosen.key} may be of either side of a fork: {mark}")
        return None

    def _find_replacement(
        self, choice: _Choice, available: Sequence[ListedTarget]
    ) -> ClusterReplacement | None:
        """Detect that the chosen backup comes from a newly initialised cluster, which lacks the former data.

        All targets are checked, since the disaster may have emptied the primary target too. So a copy-only
        target can stop an unattended restore, though it never decides which backup is restored.
        """
        targets = self.targets
        chosen = choice.original
        primary = [target for target in available if target.name == targets.names[0]]
        for target in available:
            with self._report_waiting_for_receipts(target):
                replacement = find_replacement(
                    target.store, chosen.backup, target.backups, self._trusted, choice.copy.receipt
                )
            if replacement is None:
                continue
            # If the primary target has both backups, its verdict wins: an `accept` there reaches the other
            # targets only with the next copy.
            primary_has_both = all(
                any(_find_copies(key, primary)) for key in (replacement.marked_key, replacement.pre_loss_key)
            )
            if primary_has_both and target.name != targets.names[0]:
                continue
            # `_warn_about_better_backups` covers the chosen backup's own target.
            if target.name != chosen.target.name:
                replacement = replacement._replace(
                    description=f"{replacement.description}, in the target {target.name}"
                )
                targets.warn(replacement.description)
            return replacement
        return None

    def _report_waiting_for_receipts(self, target: ListedTarget) -> AbstractContextManager[None]:
        waiting_for = f"the target {target.name} to send receipts, to check a shrunk or forked backup"
        return report_long_wait(self._context.reporter, lambda: waiting_for)

    def _describe_newer_elsewhere(self, chosen: StoredBackup, before: datetime | None) -> str:
        """Return a warning if only a copy-only target has a newer good backup than `chosen`, or else ""."""
        others = self.targets.copy_only
        latest_copies = self._match_per_target(self.targets.wait_briefly(others), LATEST, before)
        authoritative = self.targets.wait_for(self.targets.authoritative)
        newer = [
            copy
            for copy in latest_copies
            if copy.backup.taken > chosen.taken
            if not any(original.backup.good for original in _find_copies(copy.backup.key, authoritative))
        ]
        if pending := self._describe_pending(others):
            # Not a warning: a healthy store may exceed the grace period, and warnings notify users.
            self._context.reporter.report(pending)
        if not newer:
            return ""
        name = newer[0].target.name
        key = newer[0].backup.key
        return (
            f"the target {name} has a newer backup, {key}, but only the primary and the fallback targets "
            f"decide what is latest; {self._hints.read_from(name)}"
        )

    # --- failover ------------------------------------------------------------------------------

    def _with_failover(self, original: BackupCopy) -> FailoverCopies:
        """Return the copies of a backup that was requested by name, starting with `original`.

        If the listing already shows `original` as damaged, lost or without a receipt, the result has switched
        to a good copy, provided that there is one.
        """
        backup = original.backup
        targets = self.targets
        copies = FailoverCopies(
            original, self._failover_copies(original, by_name=True), self._warn_about_failover
        )
        fault = CopyFault(describe_fault(backup), repairable=True)
        if is_broken(backup):
            copies.try_failover(fault)
        elif not backup.proven:
            # It can be read without a receipt, so a copy that has one is not worth a long wait.
            listed_copies = _find_copies(backup.key, targets.wait_briefly(targets.names))
            has_good_copy = any(copy.backup.good for copy in listed_copies)
            if has_good_copy and (copy := next(self._failover_copies(original, by_name=False), None)):
                copies = FailoverCopies(
                    original,
                    self._failover_copies(original, by_name=True, exclude=copy),
                    self._warn_about_failover,
                )
                copies.switch_to(copy, fault)
        return copies

    def _failover_copies(
        self, broken: BackupCopy, *, by_name: bool, exclude: BackupCopy | None = None
    ) -> Iterator[BackupCopy]:
        """Yield the good copies that can replace `broken`, because they hold the same snapshot.

        The expected digest comes from the receipt of `broken`, or else from a receipt in an authoritative
        target. Without either, a copy needs a trusted signature, or must match the bytes that `broken` still
        has. If the user requested the backup `by_name`, the first good copy is accepted even without that.

        Yields nothing if `prove` or a drill found the damage, since every copy of the snapshot has it.
        """
        key = broken.backup.key
        targets = self.targets
        reference = self._trusted_receipt_or_none(broken) or self._find_authoritative_receipt(key)
        is_confirmed = bool(self._trusted) or (reference is not None and broken.target.authoritative)
        bad_ciphertext = None
        if reference is not None and (damage_reason := self._content_damage_reason(broken, reference)):
            if damage_reason != DecryptedDiffersError.reason:
                return
            bad_ciphertext = reference.stored
        if reference is None and not (by_name or is_confirmed) and is_broken(broken.backup):
            return
        skipped = {(copy.target.name, copy.backup.key) for copy in (broken, exclude) if copy}
        for copy in _find_copies(key, targets.as_completed(targets.names)):
            if (copy.target.name, copy.backup.key) in skipped:
                continue
            receipt = self._receipt_if_good(copy)
            if receipt is None or receipt.stored == bad_ciphertext:
                continue
            if reference is None and not (by_name or is_confirmed):
                if self._read_fingerprint(broken) not in (receipt.plain, receipt.stored):
                    continue
                is_confirmed = True
            reference = reference or receipt
            if receipt.plain == reference.plain:
                yield BackupCopy(copy.target, copy.backup, receipt, is_confirmed or copy.target.authoritative)
            else:
                targets.warn(f"the target {copy.target.name} has a different snapshot as {key}")

    def _warn_about_failover(self, failed: BackupCopy, fault: CopyFault, copy: BackupCopy) -> None:
        self.targets.warn(self._describe_failover(failed, fault, copy))

    def _warn_about_recorded_damage(self, failed: BackupCopy, fault: CopyFault, copy: BackupCopy) -> None:
        """Warn only of the damage. A check reports that as a finding, and must send no second alert."""
        self.targets.warn(describe_recorded_damage(failed.backup.key))
        self._context.reporter.report(self._describe_failover(failed, fault, copy))

    def _describe_failover(self, failed: BackupCopy, fault: CopyFault, copy: BackupCopy) -> str:
        failed_target = failed.target.name
        next_target = copy.target.name
        digest = (
            "which has the same digest"
            if copy.digest_confirmed
            else "whose digest no trusted target confirms"
        )
        repair = ""
        if fault.repairable and next_target != failed_target:
            repair = f"; {self._repair_hint(failed.backup.key, failed_target, copy)}"
        return (
            f"{failed.backup.key} cannot be read from the target {failed_target} ({fault.why}); "
            f"reading the copy in the target {next_target}, {digest}{repair}"
        )

    def _repair_hint(self, key: str, broken_target: str, copy: BackupCopy) -> str:
        decrypts = is_encrypted(copy.backup.key) and not is_encrypted(key)
        return self._hints.repair(copy.backup, copy.target.name, broken_target, decrypts=decrypts)

    def _read_trusted_receipt(self, copy: BackupCopy) -> Receipt:
        """Read the copy's receipt, and verify its signature if there are trusted keys.

        Raises like `verify_receipt_signature`.
        """
        target = copy.target
        key = copy.backup.key
        with report_long_wait(
            self._context.reporter, lambda: f"the target {target.name} to send the receipt of {key}"
        ):
            return self._trust.read_trusted_receipt(target.store, copy.backup, target.backups)

    def _trusted_receipt_or_none(self, copy: BackupCopy) -> Receipt | None:
        with suppress(VerificationError, StorageError):
            return copy.receipt or self._read_trusted_receipt(copy)
        return None

    def _receipt_if_good(self, copy: BackupCopy) -> Receipt | None:
        """Return the copy's trusted receipt, if the copy is listed as good and has the receipt's size."""
        receipt = self._trusted_receipt_or_none(copy) if copy.backup.good else None
        return receipt if receipt and receipt.fits_size(copy.backup.size) else None

    def _find_authoritative_receipt(self, key: str) -> Receipt | None:
        copies = _find_copies(key, self.targets.as_completed(self.targets.authoritative))
        return next(filter(None, map(self._trusted_receipt_or_none, copies)), None)

    def _content_damage_reason(self, broken: BackupCopy, receipt: Receipt) -> str:
        """Return the reason code of damage that the keys or a server found. Empty if there is none."""
        backup = broken.backup
        if not backup.damaged:
            return ""
        stored = Stored(key=backup.key, size=backup.size, modified=backup.modified)
        damage = find_content_damage(SnapshotSource(broken.target.store, stored, self._context, receipt))
        return damage.reason if damage else ""

    def _read_fingerprint(self, copy: BackupCopy) -> Fingerprint | None:
        """Read a copy in full, and return its fingerprint. None if it is unreadable or not a snapshot."""
        store = copy.target.store
        key = copy.backup.key
        self._context.reporter.report(f"reading {store.location}/{key}, to compare it with its copy")
        with suppress(ArchiveError, StorageError):
            return read_fingerprint(store, store.head(key), self._context)
        return None

    # --- errors --------------------------------------------------------------------------------

    def _raise_if_url_of_secondary(self, key: str) -> None:
        """Raise the error for a backup that was not found, if `key` is a URL in a secondary target.

        The error says that this target is unavailable, or that it does not have the backup.
        """
        targets = self.targets
        names = targets.matching_names(key, targets.names)
        if not names or targets.names[0] in names:
            return
        name = names[0]
        location_hint = self.describe_other_location(key, exclude=name)
        if error := targets.errors.get(name):
            hint = "; ".join(filter(None, (error.hint, location_hint)))
            raise type(error)(error.doing, error.why, hint=hint) from error
        doing = f"find the backup {display_id(parse_backup_path(key))}"
        why = f"the target {name}, which its URL names, does not have it"
        raise ObjectNotFoundError(doing, why, hint=location_hint or "bao-backup list shows the backups")

    def _raise_if_only_untrusted(self, before: datetime | None) -> None:
        """Raise UntrustedBackupError if the search for "latest" failed because no trusted key fits.

        The outage of the primary target is the likelier cause, so then the caller reports that.
        """
        skipped = self._trust.skipped
        if not skipped or self.targets.names[0] in self.targets.errors:
            return
        elsewhere = self._latest_in_copy_only_targets(before)
        unchecked = [copy for copy in elsewhere if plain_key(copy.backup.key) not in skipped]
        self._trust.raise_if_skipped(self._describe_locations(unchecked))

    def _raise_if_unavailable_or_elsewhere(self, key: str, before: datetime | None) -> None:
        """Raise the error for a backup that was not found, unless the primary target can explain it alone.

        If the primary target is unavailable, its error is raised. If `key` is "latest" and only copy-only
        targets have good backups, the error's hint says how to read them there.
        """
        targets = self.targets
        copies = self._latest_in_copy_only_targets(before) if key == LATEST else []
        hint = self._describe_locations(copies)
        error: BaoBackupError | None = targets.errors.get(targets.names[0])
        if error is not None and not hint:
            raise error
        if error is not None:
            raise type(error)(error.doing, error.why, hint=f"{error.hint}; {hint}") from error
        if hint:
            searched = " or ".join(name for name in targets.authoritative if name not in targets.errors)
            why = f"there is none in the target {searched}, and no other target decides what is latest"
            raise ObjectNotFoundError(f"find the newest good backup below {targets.prefix}/", why, hint=hint)

    def _latest_in_copy_only_targets(self, before: datetime | None) -> list[BackupCopy]:
        """Return the newest good backup of each copy-only target.

        As soon as one target has such a backup, the others are awaited only until the end of the grace
        period.
        """
        targets = self.targets
        for target in targets.as_completed(targets.copy_only):
            if self._match_per_target([target], LATEST, before):
                return self._match_per_target(targets.wait_briefly(targets.copy_only), LATEST, before)
        return []

    def _match_per_target(
        self, targets: Iterable[ListedTarget], key: str, before: datetime | None
    ) -> list[BackupCopy]:
        """Return the first good backup in each target's listing that matches `key`, newest first."""
        copies = []
        for target in targets:
            matches: Iterable[StoredBackup] = (
                latest_candidates(target.backups, self._context.clock.now())
                if key == LATEST
                else find_backups(target.backups, key)
            )
            eligible = (
                match for match in matches if match.good and (before is None or match.taken <= before)
            )
            copies += [BackupCopy(target, backup) for backup in islice(eligible, 1)]
        return sorted(copies, key=lambda copy: copy.backup.taken, reverse=True)

    def _describe_locations(self, copies: Sequence[BackupCopy]) -> str:
        if not copies:
            return ""
        locations = ", and ".join(f"the target {copy.target.name} has {copy.backup.key}" for copy in copies)
        return f"{locations}; {self._hints.read_from(copies[0].target.name)}"

    def _describe_pending(self, names: Iterable[str]) -> str:
        slow = self.targets.pending(names)
        return "; ".join(f"the target {name} is slow to respond, and may have more backups" for name in slow)


def _find_copies(key: str, targets: Iterable[ListedTarget]) -> Iterator[BackupCopy]:
    """Yield the backup's copies in these targets, whether they are encrypted or not."""
    for target in targets:
        yield from (BackupCopy(target, copy) for copy in find_forms(target.backups, key))


def _unique_backups(targets: Sequence[ListedTarget]) -> list[BackupCopy]:
    """Return one copy of each backup, newest first.

    It prefers an authoritative target, then one that has the receipt, then the earlier target.
    """

    def rank(copy: BackupCopy) -> tuple[bool, bool]:
        has_receipt = copy.backup.proven or is_broken(copy.backup)
        return copy.target.authoritative, has_receipt

    chosen: dict[str, BackupCopy] = {}
    for target in targets:
        for backup in target.backups:
            copy = BackupCopy(target, backup)
            best = chosen.setdefault(plain_key(backup.key), copy)
            # One target may have a backup both plain and encrypted, with one of them broken.
            is_better_form = best.target is target and backup.good and not best.backup.good
            if rank(copy) > rank(best) or is_better_form:
                chosen[plain_key(backup.key)] = copy
    # The sort is stable: within one slot, the earlier target wins, and there the later object.
    return sorted(chosen.values(), key=lambda copy: copy.backup.taken, reverse=True)
