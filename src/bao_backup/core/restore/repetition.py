"""Recognises an OpenBaoRestore that has run before, by its safety backups or its restore records.

A document that is recreated, as from Git, has a new uid and no status. Only the store remembers it
(docs/decisions/0014-restores-on-kubernetes.md).
"""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import PRE_RESTORE_KIND, safety_backup_id
from bao_backup.core.errors.restore import RestoreRepeatedError, RestoreUnknownError
from bao_backup.core.formatting import format_time
from bao_backup.core.restore.compatibility import are_other_members
from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.records import FirstAttempt
from bao_backup.core.restore.settings import RestoreSettings

#: A document that is recreated this long after its first attempt is a leftover, not a retry.
ABANDONED_AFTER = timedelta(days=2)


class DocumentHistory(NamedTuple):
    """The safety backups of all documents with one name, source and `force`."""

    #: The ID of the present document's safety backup.
    backup_id: str
    #: That backup, if another start of the document's pod has stored it.
    own: StoredBackup | None
    #: The newest safety backup of an earlier document.
    earlier: StoredBackup | None


def read_history(
    settings: RestoreSettings, created: datetime, backups: Iterable[StoredBackup]
) -> DocumentHistory:
    """Find the document's safety backups among the cluster's `backups`, which may be from several targets.

    Each recreated document takes the first unused ID of one series, so IDs stay unique. `created` is when the
    present document was created, which is the time in its safety backup's key.
    """
    safety_backups = [backup for backup in backups if backup.kind == PRE_RESTORE_KIND]
    identity = _document_identity(settings)
    series = [safety_backup_id(identity, number) for number in range(len(safety_backups) + 1)]
    by_time = {
        backup.taken: backup
        for backup in sorted(safety_backups, key=lambda backup: backup.proven)  # a complete copy wins
        if backup.id in series
    }
    own = by_time.pop(created.replace(microsecond=0), None)
    used = {backup.id for backup in by_time.values()}
    unused = next(backup_id for backup_id in series if backup_id not in used)
    earlier = max(by_time.values(), key=lambda backup: backup.taken, default=None)
    return DocumentHistory(own.id if own else unused, own, earlier)


def document_id(settings: RestoreSettings) -> str:
    """Return the ID in the keys of a restore's records. It is also that of its first safety backup."""
    return safety_backup_id(_document_identity(settings), 0)


def _document_identity(settings: RestoreSettings) -> tuple[str, ...]:
    """Return what a recreated document has in common with the original. Stored IDs depend on it.

    The selected backup is not part of it, since `latest` selects another one each time. Nor are the cluster's
    own targets, which may fail over or move.
    """
    choice = settings.choice
    source, safety = settings.source, settings.safety
    other_place = ""
    if source and safety and not settings.other_sources and source.target.place != safety.target.place:
        other_place = source.target.place
    before = choice.before and choice.before.timestamp()
    expected = (choice.sha256, choice.size, choice.cluster_id, choice.version)
    return tuple(map(str, (settings.restore, other_place, choice.key, before, *expected, settings.force)))


def check_not_repeated(
    settings: RestoreSettings,
    created: datetime,
    history: DocumentHistory,
    attempts: Sequence[FirstAttempt],
    proposal: Proposal,
) -> None:
    """Raise RestoreRepeatedError if the document is done or abandoned, and this is the backup's cluster.

    Any other cluster may be the empty one after a disaster, which the document must still fill. Of the
    restores since its first attempt, those into other servers, such as rehearsals, do not count. Raises
    RestoreUnknownError instead if that attempt was another start of the same pod. `created` is when the
    present document was created.
    """
    # If another start of the pod has restored, it is the reason why the server is the backup's cluster.
    if history.own or _is_other_cluster(proposal):
        return
    doing = f"restore {proposal.namespace}/{proposal.name}"
    restores = [
        (attempt.time, restore.time)
        for attempt in attempts
        for restore in attempt.later
        if not are_other_members(restore.servers, proposal.members)
    ]
    first_attempt = min((attempt.time for attempt in attempts), default=created)
    if earlier := history.earlier:
        started, outcome = earlier.taken, f"took the safety backup {earlier.id}"
    elif restores:
        started, succeeded = restores[0]
        outcome = f"a restore succeeded on {format_time(succeeded)}"
    elif created - first_attempt >= ABANDONED_AFTER:
        started, outcome = first_attempt, f"did not succeed within {ABANDONED_AFTER.days} days"
    else:
        return
    if started == created:
        raise RestoreUnknownError(doing, f"this run was started before, and {outcome}")
    why = (
        f"an OpenBaoRestore named {settings.restore} with the same source was started on"
        f" {format_time(started)}, and {outcome}; repeating it would overwrite everything written since"
    )
    raise RestoreRepeatedError(doing, why)


def _is_other_cluster(proposal: Proposal) -> bool:
    """Whether the server is not the backup's cluster. The keys decide if no receipt has a cluster ID."""
    ids = (proposal.receipt.cluster.id if proposal.receipt else "", proposal.leader.cluster_id)
    of_backup, of_server = (
        ids if all(ids) else (proposal.contents.inventory.key_generation, proposal.server_keys)
    )
    return of_backup != of_server
