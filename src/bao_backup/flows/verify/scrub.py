"""Runs a scrub: verifies the stored backups that are due, and records when each was verified."""

from collections import deque
from collections.abc import Iterable, Sequence
from datetime import datetime

from bao_backup.core.attestations.predicates import VerifiedPredicate
from bao_backup.core.attestations.statement import AttestationKind, PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import AttestationName
from bao_backup.core.errors.base import DeadlineError
from bao_backup.core.errors.storage import (
    ObjectArchivedError,
    ObjectNotFoundError,
    StorageDeniedError,
    StorageKeyError,
)
from bao_backup.core.errors.verification import StoredDiffersError, VerificationError
from bao_backup.core.values import Value
from bao_backup.core.verify.scrub import ScrubPlan, fits_budget
from bao_backup.flows.attestations.statements import read_attestation
from bao_backup.flows.storage.read import Readable, map_concurrently
from bao_backup.flows.verify.verdicts import VerifiedBackup, failed_verdict
from bao_backup.flows.verify.verify import VerifyFlow

#: Failures that use none of the byte budget. Such backups are due at every scrub, and would exhaust it.
_UNREADABLE_REASONS = {error.reason for error in (ObjectArchivedError, StorageDeniedError, StorageKeyError)}


class ScrubOutcome(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The backups that one scrub read, and those left for the next."""

    backups: tuple[VerifiedBackup, ...]
    #: Failures of the backups that an earlier check found damaged, and that this scrub did not read.
    damaged: tuple[VerifiedBackup, ...] = ()
    #: How many more are due.
    postponed: int
    #: How many of these were not read for longer than the policy allows, without damaged ones.
    overdue: int
    #: The keys of due backups that were not read: they, or their receipts, are in an archive tier.
    archived: tuple[str, ...] = ()
    #: When a backup last passed a verification, in this scrub or before it. None if none is known.
    last_verified: datetime | None = None
    #: Whether the target is empty, or an objective required a verification and no backup could be read.
    nothing_to_read: bool = False
    #: How many backups the cluster has in this target.
    stored: int = 0
    #: After a failure: how many of them are recorded as damaged, or lost. None: unknown.
    recorded_damage: int | None = None


def scrub(flow: VerifyFlow, plan: ScrubPlan) -> ScrubOutcome:
    """Verify the plan's backups in order, until the byte budget is spent or the deadline passes.

    An archived or inaccessible backup uses none of the budget, which may leave room for postponed ones. The
    rest is left to the next scrub.

    Raises DeadlineError if there was no time for even one backup, and InterruptedRunError after a signal.
    """
    results: list[VerifiedBackup] = []
    archived = list(plan.archived)
    pending = deque((*plan.chosen, *plan.postponed))
    spent_bytes = 0
    try:
        while pending and fits_budget(pending[0], spent_bytes, plan.max_bytes):
            (result,) = flow.verify_all([pending[0]])
            backup = pending.popleft()
            if result.reason not in _UNREADABLE_REASONS:
                spent_bytes += backup.size
            if result.reason == ObjectArchivedError.reason:
                archived.append(backup)
            # Retention may delete a backup meanwhile. It deletes the receipt first, so none is lost.
            elif result.reason != ObjectNotFoundError.reason or backup.lost:
                results.append(result)
    except DeadlineError:
        if not results:
            raise
    postponed_but_read = max(len(plan.postponed) - len(pending), 0)
    return ScrubOutcome(
        backups=tuple(results),
        damaged=tuple(
            still_damaged_verdict(backup.key) for backup in (*pending, *archived) if backup.damaged
        ),
        postponed=len(pending),
        overdue=max(plan.overdue - postponed_but_read, 0),
        archived=tuple(backup.key for backup in archived),
        last_verified=plan.last_verified,
        nothing_to_read=(plan.at_least_one or not plan.stored) and not results,
        stored=plan.stored,
    )


def still_damaged_verdict(key: str) -> VerifiedBackup:
    """Return the failed verdict for a backup that is marked as damaged, and was not read again."""
    return failed_verdict(key, StoredDiffersError(f"verify {key}", "an earlier check found it damaged"))


def trusted_verification_times(
    store: Readable, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey], now: datetime
) -> dict[str, datetime | None]:
    """Map each key to the time of its last `verified` attestation with a trusted signature, or to None.

    If unsigned attestations counted, anyone with write access could keep a backup from being scrubbed.
    Returns an empty mapping without trusted keys.
    """
    if not trusted:
        return {}
    by_key = {backup.key: backup for backup in backups}

    def last_verified(key: str) -> datetime | None:
        for moment in reversed(by_key[key].verified):
            try:
                name = AttestationName(key, AttestationKind.VERIFIED, moment)
                if moment <= now and read_attestation(store, name, VerifiedPredicate, trusted):
                    return moment
            except VerificationError, ObjectNotFoundError, ObjectArchivedError:
                continue
        return None

    return map_concurrently(last_verified, list(by_key))
