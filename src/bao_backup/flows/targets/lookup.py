"""Answers "where can this backup be read?" among a cluster's targets, for every command and the API.

Whoever can forge `latest` becomes root after a restore. So only the primary and the fallback targets decide
what that is. Another target stands in for a broken copy, and only with the digest that one of them knows.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from itertools import islice
from typing import NamedTuple

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.name_matching import backup_path, find_backups, is_id_prefix
from bao_backup.core.catalog.names import KINDS_BY_NAME, is_encrypted, plain_key, short_name
from bao_backup.core.catalog.receipt import Fingerprint, Receipt
from bao_backup.core.catalog.selection import (
    CLOCK_TOLERANCE,
    Selection,
    candidates,
    describe_fault,
    describe_moved,
    describe_newer,
)
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import (
    ArchiveError,
    DecryptedDiffersError,
    ReceiptVersionError,
    VerificationError,
)
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.attestations.signatures import signer_of
from bao_backup.flows.catalog.find import LATEST, find_other, only_match
from bao_backup.flows.catalog.hints import Advice
from bao_backup.flows.catalog.latest_checks import (
    Fork,
    Replacement,
    describe_fuller,
    find_fork,
    find_replacement,
)
from bao_backup.flows.storage.long_wait import announcing_wait
from bao_backup.flows.storage.read import read_back, read_receipt
from bao_backup.flows.targets.failover import Copies, Fault, Found
from bao_backup.flows.targets.listings import ListedTarget, Targets
from bao_backup.flows.verify.damage import damage_inside
from bao_backup.flows.verify.source import SnapshotSource


class _Choice(NamedTuple):
    """A backup that may be the newest, and the copy of it to read first."""

    original: Found
    copy: Found
    #: Why that is not the original.
    fault: Fault | None = None


class Lookup:
    """Finds backups among the targets.

    Args:
        targets: the cluster's.
        trusted: with any key here, only a backup that one of them signed is the newest.
        advice: words the next steps.
    """

    def __init__(self, targets: Targets, trusted: Sequence[PublicKey], advice: Advice) -> None:
        self.targets = targets
        self._trusted, self._advice, self._context = trusted, advice, targets.context

    def find(self, key: str, before: datetime | None = None, *, stand_in: bool = True) -> Copies | None:
        """The backup that `key` names, or "latest" until the time `before`.

        Without `stand_in`, a broken copy is never replaced: for checks, whose verdict is on that copy.

        Returns None if the primary target alone has the answer: another tool's snapshot, or the error that
        describes its backups. Raises the primary target's error if it is silent, ObjectNotFoundError if only
        a target that does not decide has backups, and ConfigurationError if several backups match.
        """
        if key == LATEST:
            found = self.newest(before, stand_in=stand_in)
        else:
            found = self.named(key, stand_in=stand_in)
        if found is None:
            self._raise_if_url_of_secondary(key)
            self._raise_unless_primary_answers(key, before)
        return found

    def newest(self, before: datetime | None = None, *, stand_in: bool = True) -> Copies | None:
        """The newest good backup of the deciding targets, or the newest until a time."""
        every = _each_backup(self.targets.wait_for(self.targets.deciding))
        until = min(filter(None, (before, self._context.clock.now() + CLOCK_TOLERANCE)))
        moved = None
        for original in every:
            backup = original.backup
            if backup.kind in KINDS_BY_NAME or backup.misdated or backup.taken > until:
                continue
            choice = self._copy_that_counts(original, stand_in=stand_in)
            if choice is None:
                continue
            receipt = choice.copy.receipt
            # A run may wait for a leader, so its data may be newer than its name.
            if before and receipt and receipt.taken and receipt.taken > before:
                continue
            if not (receipt and receipt.moved):
                break
            moved = moved or (choice, receipt)
        else:
            choice = moved[0] if moved else None
        if choice is None:
            return None
        if moved:
            self.targets.warn(describe_moved(moved[1], chosen=choice is moved[0]))
        self._warn_of_better(choice.original, every, before)
        further = self._stand_ins(choice.original, by_name=False, but=choice.copy) if stand_in else ()
        copies = Copies(choice.original if choice.fault else choice.copy, further, self._announce)
        copies.fork = self._find_fork(choice.original.backup)
        copies.replacement = self._find_replacement(choice)
        if choice.fault:
            copies.replace_by(choice.copy, choice.fault)
        return copies

    def named(self, text: str, *, stand_in: bool = True) -> Copies | None:
        """The backup of this name, or None. A deciding target that has it is enough: no other is awaited.

        A URL names the copy in one target.
        """
        targets = self.targets
        if is_id_prefix(text):
            # Whether a prefix is unique must not depend on which target answers first.
            answered = targets.wait_for(targets.names)
            primary = next((target for target in answered if target.name == targets.names[0]), None)
            if primary and find_other(primary.store, targets.prefix, text):
                return None
            if matches := find_backups((backup for target in answered for backup in target.backups), text):
                text = only_match(matches, f"find the backup {text} in {targets.prefix}").key
        for names in (targets.deciding, targets.others):
            for target in targets.as_they_answer(targets.fitting(text, names)):
                if matches := find_backups(target.backups, text):
                    doing = f"find the backup {text} in {target.store.location}/{targets.prefix}"
                    found = Found(target, only_match(matches, doing))
                    copies = self._by_name(found) if stand_in else Copies(found)
                    if copies.current.backup.damaged:
                        targets.warn(f"{found.backup.key} is recorded as damaged")
                    return copies
                if target.name == targets.names[0] and find_other(target.store, targets.prefix, text):
                    return None
        return None

    def each_once(self, selection: Selection) -> list[Copies]:
        """Each backup of all targets, newest first. Only those in the `selection` get stand-ins.

        Raises the primary target's error if none answers.
        """
        answered = self.targets.wait_for(self.targets.names)
        if not answered:
            raise self.targets.silent[self.targets.names[0]]
        every = _each_backup(answered)
        return [self._by_name(found) if selection.wants(found.backup) else Copies(found) for found in every]

    def describe_holder(self, key: str, but: str, before: datetime | None = None) -> str:
        """Which target other than `but` has the backup `key`, or "latest", and how to read it there.

        Empty if none has. It waits no longer than the grace: it only adds to an error.
        """
        others = [name for name in self.targets.names if name != but]
        holders = self._holders(self.targets.within_grace(others), key, before)
        return self._describe_holders(holders) or self._describe_pending(others)

    def describe_target_of(self, url: str) -> str:
        """How to use the target that a backup's URL names. Empty if it names none of them."""
        names = self.targets.fitting(url, self.targets.names)
        return self._advice.read_from(names[0]) if names else ""

    def describe_repair(self, key: str, broken: str) -> str:
        """How to repair the backup `key` in the target `broken`. Empty if no other has a good copy."""
        answered = self.targets.within_grace(self.targets.names)
        original = next((found for found in _copies_of(key, answered) if found.target.name == broken), None)
        receipt = original and self._trusted_receipt(original)
        for copy in _copies_of(key, answered):
            theirs = self._receipt_of_good(copy) if copy.target.name != broken else None
            if theirs and (receipt is None or theirs.plain == receipt.plain):
                return f"the target {copy.target.name} has a copy: {self._repair(key, broken, copy)}"
        return ""

    # --- the newest backup ---------------------------------------------------------------------

    def _copy_that_counts(self, original: Found, *, stand_in: bool) -> _Choice | None:
        """The original with its receipt, or else a stand-in. None: the backup is passed over."""
        backup, failure = original.backup, None
        fault = Fault(describe_fault(backup), repairable=True)
        stand_ins = self._stand_ins(original, by_name=False) if stand_in else iter(())
        if backup.good:
            try:
                receipt = self._signed_receipt(original)
            except ReceiptVersionError:
                raise
            except (VerificationError, ObjectNotFoundError) as error:
                fault = Fault(error.why)
            except StorageError as error:
                fault, failure = Fault(error.why), error
            else:
                # Another size is damage. A reading records it, and then turns to the stand-in.
                if receipt.size == backup.size or not stand_in or next(stand_ins, None):
                    return _Choice(original, original._replace(receipt=receipt))
                fault = Fault(f"it has {backup.size} bytes, and its receipt says {receipt.size}")
        if copy := next(stand_ins, None):
            return _Choice(original, copy, fault)
        if isinstance(failure, ObjectArchivedError) and not self._trusted:
            return _Choice(original, original)  # the reader says how to thaw it
        if failure is not None:
            raise failure  # an older backup is not what was asked for
        if backup.good:  # `describe_newer` names the others
            self.targets.warn(f"{backup.key} is newer and was passed over: {fault.why}")
        return None

    def _warn_of_better(self, chosen: Found, every: Sequence[Found], before: datetime | None) -> None:
        """Name the backups that are newer, or hold more."""
        home, backup = chosen.target, chosen.backup
        for warning in (
            *describe_newer(backup, [found.backup for found in every], before),
            describe_fuller(home.store, backup, home.backups),
            self._describe_newer_elsewhere(backup, before),
        ):
            if warning:
                self.targets.warn(warning)

    def _find_fork(self, chosen: StoredBackup) -> Fork | None:
        """Warn of a fork in any target, and return one that a deciding target has."""
        targets = self.targets
        for target in targets.wait_for(targets.deciding):
            if fork := find_fork(target.store, chosen, target.backups):
                targets.warn(fork.warning)
                return fork
        for target in targets.within_grace(targets.others):
            if marked := next((b for b in target.backups if b.forked and b.taken <= chosen.taken), None):
                mark = f"in the target {target.name}, {marked.key} has forked"
                targets.warn(f"{chosen.key} may be of either side of a fork: {mark}")
        return None

    def _find_replacement(self, choice: _Choice) -> Replacement | None:
        """The replacement that any target shows: the disaster may have emptied the primary one, too.

        A target that does not decide can stop an unattended restore that way, but never selects its backup.
        """
        targets, chosen = self.targets, choice.original
        answered = [*targets.wait_for(targets.deciding), *targets.within_grace(targets.others)]
        primary = [target for target in answered if target.name == targets.names[0]]
        for target in answered:
            found = find_replacement(
                target.store, chosen.backup, target.backups, self._trusted, choice.copy.receipt
            )
            if found is None:
                continue
            # The primary target has judged two backups that it holds. Only a copy passes its `accept` on.
            judged = all(any(_copies_of(key, primary)) for key in (found.marked, found.fuller))
            if judged and target.name != targets.names[0]:
                continue
            if target.name != chosen.target.name:  # `_warn_of_better` covers that one
                found = found._replace(description=f"{found.description}, in the target {target.name}")
                targets.warn(found.description)
            return found
        return None

    def _describe_newer_elsewhere(self, chosen: StoredBackup, before: datetime | None) -> str:
        others = self.targets.others
        holders = self._holders(self.targets.within_grace(others), LATEST, before)
        newer = [found for found in holders if found.backup.taken > chosen.taken]
        if pending := self._describe_pending(others):
            # No warning: a healthy store may need longer than the grace, and warnings notify people.
            self._context.reporter.report(pending)
        if not newer:
            return ""
        name, key = newer[0].target.name, newer[0].backup.key
        # A check takes no stand-in, so it passes over a broken backup whose copy is good.
        for original in _copies_of(key, self.targets.wait_for(self.targets.deciding)):
            broken = original.backup.damaged or original.backup.lost
            if broken and (repair := self.describe_repair(original.backup.key, original.target.name)):
                return f"{original.backup.key} is damaged or lost, and {repair}"
        return (
            f"the target {name} has a newer backup, {key}, but only the primary and the fallback targets "
            f"decide what is latest; {self._advice.read_from(name)}"
        )

    # --- stand-ins -----------------------------------------------------------------------------

    def _by_name(self, found: Found) -> Copies:
        """The copies of a backup that was asked for by name, past one that its listing shows as broken."""
        backup, targets = found.backup, self.targets
        copies = Copies(found, self._stand_ins(found, by_name=True), self._announce)
        fault = Fault(describe_fault(backup), repairable=True)
        if backup.damaged or backup.lost:
            copies.move_on(fault)
        elif not backup.proven:
            # It can be read without a receipt, so a copy that has one is not worth a long wait.
            quick = _copies_of(backup.key, targets.within_grace(targets.names))
            if any(copy.backup.good for copy in quick) and (
                copy := next(self._stand_ins(found, by_name=False), None)
            ):
                copies = Copies(found, self._stand_ins(found, by_name=True, but=copy), self._announce)
                copies.replace_by(copy, fault)
        return copies

    def _stand_ins(self, broken: Found, *, by_name: bool, but: Found | None = None) -> Iterator[Found]:
        """The other good copies with its digest. Damage that keys or a server found is in each of them.

        If no trusted target has a receipt, a trusted signature vouches for a copy, or else the bytes that the
        trusted target still has. Only a backup that was asked for `by_name` does without all of these.
        """
        key, targets = broken.backup.key, self.targets
        original = self._trusted_receipt(broken) or self._receipt_in_deciding(key)
        vouched = bool(self._trusted) or (original is not None and broken.target.decides)
        wrong_bytes = None
        if original is not None and (inside := self._damage_inside(broken, original)):
            if inside != DecryptedDiffersError.reason:
                return
            wrong_bytes = original.stored
        if original is None and not (by_name or vouched) and (broken.backup.lost or broken.backup.damaged):
            return
        skipped = {(found.target.name, found.backup.key) for found in (broken, but) if found}
        for copy in _copies_of(key, targets.as_they_answer(targets.names)):
            theirs = None if (copy.target.name, copy.backup.key) in skipped else self._receipt_of_good(copy)
            if theirs is None or theirs.stored == wrong_bytes:
                continue
            if original is None and not (by_name or vouched):
                if self._fingerprint(broken) not in (theirs.plain, theirs.stored):
                    continue
                vouched = True
            original = original or theirs
            if theirs.plain == original.plain:
                yield Found(copy.target, copy.backup, theirs, vouched or copy.target.decides)
            else:
                targets.warn(f"the target {copy.target.name} has a different snapshot as {key}")

    def _announce(self, failed: Found, fault: Fault, copy: Found) -> None:
        broken, name = failed.target.name, copy.target.name
        digest = "which has the same digest" if copy.vouched else "whose digest no trusted target confirms"
        repair = (
            f"; {self._repair(failed.backup.key, broken, copy)}"
            if fault.repairable and name != broken
            else ""
        )
        self.targets.warn(
            f"{failed.backup.key} cannot be read from the target {broken} ({fault.why}); "
            f"reading the copy in the target {name}, {digest}{repair}"
        )

    def _repair(self, key: str, broken: str, copy: Found) -> str:
        decrypts = is_encrypted(copy.backup.key) and not is_encrypted(key)
        return self._advice.repair(copy.backup, copy.target.name, broken, decrypts=decrypts)

    def _signed_receipt(self, found: Found) -> Receipt:
        """The receipt, which a trusted key signed if there are any. Raises as `signer_of`."""
        store, key = found.target.store, found.backup.key
        with announcing_wait(
            self._context.reporter, lambda: f"the target {found.target.name} to send the receipt of {key}"
        ):
            receipt = read_receipt(store, key)
            if self._trusted:
                signer_of(store, receipt, self._trusted)
        return receipt

    def _trusted_receipt(self, found: Found) -> Receipt | None:
        with suppress(VerificationError, StorageError):
            return found.receipt or self._signed_receipt(found)
        return None

    def _receipt_of_good(self, copy: Found) -> Receipt | None:
        receipt = self._trusted_receipt(copy) if copy.backup.good else None
        return receipt if receipt and receipt.size == copy.backup.size else None

    def _receipt_in_deciding(self, key: str) -> Receipt | None:
        copies = _copies_of(key, self.targets.as_they_answer(self.targets.deciding))
        return next(filter(None, map(self._trusted_receipt, copies)), None)

    def _damage_inside(self, broken: Found, receipt: Receipt) -> str:
        """The reason of the damage that keys or a server found. Empty if there is none."""
        backup = broken.backup
        if not backup.damaged:
            return ""
        stored = Stored(key=backup.key, size=backup.size, modified=backup.modified)
        inside = damage_inside(SnapshotSource(broken.target.store, stored, self._context, receipt))
        return inside.reason if inside else ""

    def _fingerprint(self, found: Found) -> Fingerprint | None:
        """What a target stores under a backup's key. None if that cannot be read, or is no snapshot."""
        store, key = found.target.store, found.backup.key
        self._context.reporter.report(f"reading {store.location}/{key}, to compare it with its copy")
        with suppress(ArchiveError, StorageError):
            return read_back(store, store.head(key), self._context)
        return None

    # --- errors --------------------------------------------------------------------------------

    def _raise_if_url_of_secondary(self, key: str) -> None:
        """Raise the error of the secondary target that a URL names: it is silent, or lacks the backup."""
        targets = self.targets
        names = targets.fitting(key, targets.names)
        if not names or targets.names[0] in names:
            return
        name = names[0]
        holder = self.describe_holder(key, but=name)
        if silent := targets.silent.get(name):
            hint = "; ".join(filter(None, (silent.hint, holder)))
            raise type(silent)(silent.doing, silent.why, hint=hint) from silent
        doing = f"find the backup {short_name(backup_path(key))}"
        why = f"the target {name}, which its URL names, does not have it"
        raise ObjectNotFoundError(doing, why, hint=holder or "bao-backup list shows the backups")

    def _raise_unless_primary_answers(self, key: str, before: datetime | None) -> None:
        targets = self.targets
        holders = self._holders_of_latest(before) if key == LATEST else []
        hint = self._describe_holders(holders)
        silent: BaoBackupError | None = targets.silent.get(targets.names[0])
        if silent is not None and not hint:
            raise silent
        if silent is not None:
            raise type(silent)(silent.doing, silent.why, hint=f"{silent.hint}; {hint}") from silent
        if hint:
            where = " or ".join(name for name in targets.deciding if name not in targets.silent)
            why = f"there is none in the target {where}, and no other target decides what is latest"
            raise ObjectNotFoundError(f"find the newest good backup below {targets.prefix}/", why, hint=hint)

    def _holders_of_latest(self, before: datetime | None) -> list[Found]:
        """The newest backups of the targets that do not decide. Once one has any, no slow one is awaited."""
        targets = self.targets
        for target in targets.as_they_answer(targets.others):
            if self._holders([target], LATEST, before):
                return self._holders(targets.within_grace(targets.others), LATEST, before)
        return []

    def _holders(self, targets: Iterable[ListedTarget], key: str, before: datetime | None) -> list[Found]:
        """What `key` means in each of these targets, as far as its listing tells. The newest is first."""
        found = []
        for target in targets:
            matches: Iterable[StoredBackup] = (
                candidates(target.backups, self._context.clock.now())
                if key == LATEST
                else find_backups(target.backups, key)
            )
            fitting = (match for match in matches if match.good and (before is None or match.taken <= before))
            found += [Found(target, backup) for backup in islice(fitting, 1)]
        return sorted(found, key=lambda holder: holder.backup.taken, reverse=True)

    def _describe_holders(self, holders: Sequence[Found]) -> str:
        if not holders:
            return ""
        has = ", and ".join(f"the target {found.target.name} has {found.backup.key}" for found in holders)
        return f"{has}; {self._advice.read_from(holders[0].target.name)}"

    def _describe_pending(self, names: Iterable[str]) -> str:
        slow = self.targets.pending(names)
        return "; ".join(f"the target {name} is slow to respond, and may have more backups" for name in slow)


def _copies_of(key: str, targets: Iterable[ListedTarget]) -> Iterator[Found]:
    """The backup in each of these targets, whether it is encrypted there or not."""
    for target in targets:
        yield from (Found(target, copy) for copy in target.backups if plain_key(copy.key) == plain_key(key))


def _each_backup(targets: Sequence[ListedTarget]) -> list[Found]:
    """Each backup once, newest first: in the first target that has its receipt, or else in the first one."""

    def rank(found: Found) -> tuple[bool, bool]:
        backup = found.backup
        return found.target.decides, backup.proven or backup.damaged or backup.lost

    chosen: dict[str, Found] = {}
    for target in targets:
        for backup in target.backups:
            found = Found(target, backup)
            first = chosen.setdefault(plain_key(backup.key), found)
            # One target may have a backup in both forms, of which one is broken.
            if rank(found) > rank(first) or (first.target is target and backup.good > first.backup.good):
                chosen[plain_key(backup.key)] = found
    # The sort is stable: within one slot, the earlier target wins, and there the later object.
    return sorted(chosen.values(), key=lambda found: found.backup.taken, reverse=True)
