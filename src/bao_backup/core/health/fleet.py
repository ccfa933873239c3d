"""The health of everything that one manager is responsible for.

The clusters that a manager backs up, remembered so that none can vanish unnoticed.

Nobody can tell a deliberate deletion from an accident. So the finding comes for both, and ends by itself.

A manager's findings about itself, as the text that it leaves for commands: on its Lease, or in a file.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from bao_backup.core.bounds import is_bounded
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.health.finding import Code, Finding, Severity, found, worst_of
from bao_backup.core.health.objectives import Deadline
from bao_backup.core.values import Moment, Value

#: Editors and `kubectl replace --force` delete a document for a moment.
GRACE = timedelta(seconds=5)
#: Long enough for a ping and for monitoring to notice, and for a daily check.
CRITICAL_FOR, FINDING_FOR = timedelta(hours=1), timedelta(hours=24)

#: The text must fit into an annotation.
MOST_PUBLISHED = 20


class ClusterHealth(NamedTuple):
    """One document, valid or not, with its status and findings."""

    namespace: str
    name: str
    uid: str
    status: BackupStatus
    #: Worst first. Empty: healthy.
    findings: tuple[Finding, ...]
    #: When the next backup is overdue. None without a schedule.
    deadline: Deadline | None
    #: Returns the valid document in force, or None. It may parse it: do not call it for every cluster.
    read_document: Callable[[], OpenBaoCluster | None]
    #: The receivers that the document chose.
    notify: tuple[str, ...] = ()

    @property
    def place(self) -> str:
        """NAMESPACE/NAME."""
        return f"{self.namespace}/{self.name}"


class Delivery(NamedTuple):
    """An attempt to send a notification."""

    time: datetime
    receiver: str
    #: NAMESPACE/NAME, or empty for the manager, and a heading: one for each finding in it.
    notices: tuple[tuple[str, str], ...]
    #: Why it was not accepted. Empty: it was.
    error: str = ""


class Fleet(NamedTuple):
    """The health of a manager and of its clusters, at one moment."""

    at: datetime
    #: Sorted by namespace and name.
    clusters: tuple[ClusterHealth, ...] = ()
    #: About the manager itself, and about files that belong to no cluster. Worst first.
    findings: tuple[Finding, ...] = ()
    #: False while the manager starts, or another replica leads: a missing finding then says nothing.
    leads: bool = True
    #: The last notifications of this process, oldest first.
    deliveries: tuple[Delivery, ...] = ()
    #: NAMESPACE/NAME of a cluster, and what its receivers are told once.
    told_once: tuple[tuple[str, Finding], ...] = ()
    #: NAMESPACE/NAME of a cluster, and what a command could not find out about its manager.
    unchecked: tuple[tuple[str, str], ...] = ()

    @property
    def worst(self) -> Severity | None:
        """The highest severity of all findings. None: healthy."""
        return worst_of((*self.findings, *(each for cluster in self.clusters for each in cluster.findings)))


class Member(Value, frozen=True, kw_only=True):
    """What is remembered of a cluster."""

    #: The receivers that its last usable document chose.
    notify: tuple[str, ...] = ()
    #: Whether its backups were switched off already.
    stopped: bool = False
    #: Since when it is missing, and whether that is a finding yet.
    left: Moment | None = None
    announced: bool = False


#: By NAMESPACE/NAME.
Roster = dict[str, Member]


def follow(roster: Roster, fleet: Fleet) -> Roster:
    """The roster with the fleet's clusters. The others leave it, after their finding."""
    now, after = fleet.at.replace(microsecond=0), Roster()
    for cluster in fleet.clusters:
        known = roster.get(cluster.place)
        # Without a schedule and without a finding, it is another operator's cluster that wants no backups.
        if cluster.deadline is not None or (known is not None and cluster.findings):
            after[cluster.place] = _member(cluster, known)
    for place in roster.keys() - after.keys():
        member = roster[place]
        if member.left is None or member.left > now:  # the clock may have been set back
            after[place] = replace(member, left=now)
        elif not member.announced and now - member.left >= GRACE:
            after[place] = replace(member, left=now, announced=True)
        elif now - member.left < FINDING_FOR:
            after[place] = member
    return after


def removals(roster: Roster, now: datetime) -> Iterator[tuple[str, Finding]]:
    """The clusters that have left, each with its finding."""
    for place, member in roster.items():
        if member.announced and member.left is not None:
            message = f"{place} is no longer backed up: its document or its spec.backup was removed"
            critical = not member.stopped and now - member.left < CRITICAL_FOR
            yield place, found(Code.DOCUMENT_REMOVED, member.left, message, critical=critical)


def _member(cluster: ClusterHealth, known: Member | None) -> Member:
    codes = {each.code for each in cluster.findings}
    unusable = not codes.isdisjoint({Code.INVALID_DOCUMENT, Code.NOT_CONFIGURED})
    notify = cluster.notify or (known.notify if known is not None and unusable else ())
    return Member(notify=notify, stopped=not codes.isdisjoint({Code.SUSPENDED, Code.NOT_CONFIGURED}))


def encode_findings(findings: Sequence[Finding]) -> str:
    """The first findings, each as a line of JSON. Empty without findings."""
    return "\n".join(msgspec.json.encode(each).decode() for each in findings[:MOST_PUBLISHED])


def decode_findings(text: str) -> list[Finding]:
    """The findings of such a text, without those that this release does not know."""
    findings = []
    for line in text.split("\n")[:MOST_PUBLISHED]:
        with suppress(msgspec.MsgspecError, RecursionError):
            each = msgspec.json.decode(line, type=Finding)
            if is_bounded(each.since):
                more = {"remedy": each.remedy, "subject": each.subject, "reason": each.reason}
                findings.append(
                    found(
                        each.code,
                        each.since,
                        each.message,
                        critical=each.critical,
                        causes=each.causes,
                        **more,
                    )
                )
    return findings
