"""The findings about a manager: those that it has itself, and its absence as others see it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.kubernetes import KubernetesDeniedError
from bao_backup.core.health.deadlines import schedule_of
from bao_backup.core.health.finding import Code, Finding, found
from bao_backup.core.health.fleet import ClusterHealth
from bao_backup.core.text import count_in_words, time_in_words

#: The time for another replica to take over an expired Lease, and for two clocks to differ.
HANDOVER = timedelta(seconds=10)
#: A manager writes the status of a new document, or of a slot, within this time, also with thousands of them.
REACTION = timedelta(minutes=10)
#: How a complaint of the embedded manager begins if it has no document at all.
NO_DOCUMENTS = "there is no OpenBaoCluster document"
#: For whoever does not know the name of the release.
ROLE_REMEDY = (
    "if the namespace was deleted and recreated, restore the chart's Role: run"
    " helm upgrade --reuse-values for the release; an administrator can print the full command with"
    " `bao-backup check --kubernetes`"
)


class SeenLease(NamedTuple):
    """The Lease of an operator's replicas."""

    name: str
    #: The namespaces that they manage. Empty: all.
    namespaces: tuple[str, ...]
    renewed: datetime
    duration: timedelta
    #: What its holder found about itself.
    findings: tuple[Finding, ...] = ()

    @property
    def abandoned_at(self) -> datetime:
        """When a living replica would have renewed it, or taken it over."""
        return self.renewed + self.duration + HANDOVER

    def covers(self, cluster: ClusterHealth) -> bool:
        """Whether its holder is the cluster's manager. After a later run, one without it has taken over."""
        attempted = cluster.status.last_attempt_time
        replaced = attempted is not None and attempted > self.abandoned_at + REACTION
        return not replaced and (not self.namespaces or cluster.namespace in self.namespaces)


def manager_down(since: datetime, why: str) -> Finding:
    """The finding for a manager that does not run."""
    return found(Code.MANAGER_DOWN, since, f"no backup can start: {why}")


def lease_findings(
    leases: Sequence[SeenLease], clusters: Iterable[ClusterHealth], now: datetime
) -> tuple[Finding, ...]:
    """A finding if all Leases of a cluster are abandoned. An uninstalled operator leaves its Lease."""
    for cluster in clusters:
        covering = (each for each in leases if each.covers(cluster))
        newest = max(covering, key=lambda each: each.abandoned_at, default=None)
        if newest is not None and newest.abandoned_at < now:
            why = f"the Lease {newest.name} was last renewed at {time_in_words(newest.renewed)}"
            return (manager_down(newest.renewed, why),)
    return ()


def unattended(
    clusters: Iterable[ClusterHealth], now: datetime, created: Mapping[str, datetime] | None = None
) -> tuple[Finding, ...]:
    """A finding if no manager wrote a status that was due: it is gone, hangs, or cannot write.

    `created` has the creation time of documents, by uid.
    """
    due = ((_status_due(each, created or {}, now), f"{each.namespace}/{each.name}") for each in clusters)
    late = sorted((moment, name) for moment, name in due if moment is not None and moment + REACTION < now)
    if not late:
        return ()
    (since, name), more = late[0], len(late) - 1
    others = f" and {count_in_words(more, 'more cluster')}" if more else ""
    why = f"the status of {name}{others} was due at {time_in_words(since)}, but no manager updated it"
    return (manager_down(since, why),)


def _status_due(cluster: ClusterHealth, created: Mapping[str, datetime], now: datetime) -> datetime | None:
    """When a manager had to write the status again. None if there was no reason yet."""
    status = cluster.status
    if not status.observed_generation:
        return created.get(cluster.uid) if cluster.deadline is not None else None
    slot = status.next_scheduled_backup
    if slot is None or slot > now:
        return None
    schedule = schedule_of(cluster.read_document(), status)
    return schedule.starts_at(slot) if schedule is not None else slot


def writes_refused(since: datetime, error: BaoBackupError) -> Finding:
    """The finding for a manager that cannot write a status. No run starts before its status is written."""
    message = f"no run can start, and the status is outdated: {error.summary}"
    return found(Code.WRITES_REFUSED, since, message, remedy=error.hint)


def listing_findings(errors: Sequence[BaoBackupError], since: datetime) -> tuple[Finding, ...]:
    """The finding for an operator that cannot list its documents, if there are errors."""
    if not errors:
        return ()
    message, causes = "; ".join(each.summary for each in errors), [e.doing for e in errors]
    remedy = errors[0].hint + (f"; {ROLE_REMEDY}" if isinstance(errors[0], KubernetesDeniedError) else "")
    return (found(Code.DOCUMENTS_UNREADABLE, since, message, remedy=remedy, causes=causes),)


def file_findings(complaints: Sequence[str], since: datetime) -> tuple[Finding, ...]:
    """The findings for the embedded manager's complaints about its files."""
    groups = {
        Code.DOCUMENTS_UNREADABLE: [each for each in complaints if not each.startswith(NO_DOCUMENTS)],
        Code.NO_DOCUMENTS: [each for each in complaints if each.startswith(NO_DOCUMENTS)],
    }
    return tuple(
        # A complaint begins with its file.
        found(code, since, "; ".join(texts), causes=dict.fromkeys(each.partition(":")[0] for each in texts))
        for code, texts in groups.items()
        if texts
    )
