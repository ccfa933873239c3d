"""The health of a fleet: one manager and all its clusters.

The roster records which clusters the manager backs up, so that none can vanish unnoticed. A deliberate
deletion looks like an accidental one, so both raise a finding, which expires by itself.

`encode_findings` serialises the manager's own findings, which it publishes for commands on its Lease or in a
file.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from bao_backup.core.bounds import is_bounded
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import TARGET_LISTED, BackupStatus
from bao_backup.core.health.finding import (
    Code,
    CompleteCommands,
    Finding,
    Severity,
    build_finding,
    leave_commands_unchanged,
    worst_severity,
)
from bao_backup.core.health.objectives import Deadline
from bao_backup.core.values import Moment, Value

#: How long a document may be missing. Editors and `kubectl replace --force` delete it briefly.
REMOVAL_GRACE = timedelta(seconds=5)
#: How long a removal is critical: long enough for a ping and for monitoring to notice.
REMOVAL_CRITICAL_DURATION = timedelta(hours=1)
#: How long a removal is a finding: long enough for a daily check.
REMOVAL_FINDING_DURATION = timedelta(hours=24)

#: The encoded findings must fit into an annotation.
MAX_PUBLISHED_FINDINGS = 20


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
    #: Returns the valid document in effect, or None. It may have to parse: do not call it for every cluster.
    read_document: Callable[[], OpenBaoCluster | None]
    #: The receivers that the document chose.
    notify: tuple[str, ...] = ()

    @property
    def full_name(self) -> str:
        """NAMESPACE/NAME."""
        return f"{self.namespace}/{self.name}"

    @property
    def unknown_because(self) -> str | None:
        """Why `serve` does not know yet whether the cluster has a recent backup. None if it does."""
        listed = self.status.condition(TARGET_LISTED)
        awaits_backup = self.deadline is not None and self.status.last_backup_time is None
        return listed.message if awaits_backup and listed is not None and listed.status != "True" else None


class Delivery(NamedTuple):
    """An attempt to send a notification."""

    time: datetime
    receiver: str
    #: A (cluster, heading) pair for each finding. The cluster is NAMESPACE/NAME, or empty for the manager.
    notices: tuple[tuple[str, str], ...]
    #: Why the delivery failed. Empty on success.
    error: str = ""


class Fleet(NamedTuple):
    """The health of a manager and of its clusters, at one moment."""

    at: datetime
    #: Sorted by namespace and name.
    clusters: tuple[ClusterHealth, ...] = ()
    #: About the manager itself, and about files that belong to no cluster. Worst first.
    findings: tuple[Finding, ...] = ()
    #: False while the manager starts, or another replica leads. The findings are then incomplete, so a
    #: missing finding must not be treated as resolved.
    is_leader: bool = True
    #: The last notifications of this process, oldest first.
    deliveries: tuple[Delivery, ...] = ()
    #: (NAMESPACE/NAME, finding) pairs that the cluster's receivers are notified of once.
    one_time_findings: tuple[tuple[str, Finding], ...] = ()
    #: (NAMESPACE/NAME, message) pairs: what a command could not check about the cluster's manager.
    unchecked: tuple[tuple[str, str], ...] = ()
    #: Completes the commands in findings that are built later, from a cluster's status.
    complete: CompleteCommands = leave_commands_unchanged

    @property
    def worst(self) -> Severity | None:
        """The highest severity of all findings. None: healthy."""
        return worst_severity(
            (*self.findings, *(finding for cluster in self.clusters for finding in cluster.findings))
        )


class RosterEntry(Value, frozen=True, kw_only=True):
    """The saved state of one cluster in the roster."""

    #: The receivers that its last usable document chose.
    notify: tuple[str, ...] = ()
    #: Whether its backups were switched off already.
    stopped: bool = False
    #: When the cluster went missing, and whether that has become a finding yet.
    left: Moment | None = None
    announced: bool = False


#: By NAMESPACE/NAME.
Roster = dict[str, RosterEntry]


def update_roster(roster: Roster, fleet: Fleet) -> Roster:
    """Return the roster of backed-up clusters, updated to match the fleet.

    A cluster that has disappeared is not dropped immediately. After `REMOVAL_GRACE` its entry is marked
    `announced`, which raises `DocumentRemoved`. The entry is dropped `REMOVAL_FINDING_DURATION` later.
    """
    now = fleet.at.replace(microsecond=0)
    updated = Roster()
    for cluster in fleet.clusters:
        previous = roster.get(cluster.full_name)
        # Without a schedule and without a finding, it is another operator's cluster that wants no backups.
        if cluster.deadline is not None or (previous is not None and cluster.findings):
            updated[cluster.full_name] = _build_roster_entry(cluster, previous)
    for name in roster.keys() - updated.keys():
        entry = roster[name]
        if entry.left is None or entry.left > now:  # the clock may have been set back
            updated[name] = replace(entry, left=now)
        elif not entry.announced and now - entry.left >= REMOVAL_GRACE:
            updated[name] = replace(entry, left=now, announced=True)
        elif now - entry.left < REMOVAL_FINDING_DURATION:
            updated[name] = entry
    return updated


def removal_findings(roster: Roster, now: datetime) -> Iterator[tuple[str, Finding]]:
    """Yield NAMESPACE/NAME and a `DocumentRemoved` finding for each removed cluster."""
    for name, entry in roster.items():
        if entry.announced and entry.left is not None:
            message = f"{name} is no longer backed up: its document or its spec.backup was removed"
            critical = not entry.stopped and now - entry.left < REMOVAL_CRITICAL_DURATION
            yield name, build_finding(Code.DOCUMENT_REMOVED, entry.left, message, critical=critical)


def _build_roster_entry(cluster: ClusterHealth, previous: RosterEntry | None) -> RosterEntry:
    """Build a cluster's roster entry: its receivers, and whether its backups are switched off.

    If the document is invalid or has no `spec.backup`, and names no receivers, those of the `previous` entry
    are kept.
    """
    codes = {finding.code for finding in cluster.findings}
    unusable = not codes.isdisjoint({Code.INVALID_DOCUMENT, Code.NOT_CONFIGURED})
    notify = cluster.notify or (previous.notify if previous is not None and unusable else ())
    return RosterEntry(notify=notify, stopped=not codes.isdisjoint({Code.SUSPENDED, Code.NOT_CONFIGURED}))


def encode_findings(findings: Sequence[Finding]) -> str:
    """Encode up to `MAX_PUBLISHED_FINDINGS` findings as JSON lines."""
    return "\n".join(msgspec.json.encode(finding).decode() for finding in findings[:MAX_PUBLISHED_FINDINGS])


def decode_findings(text: str) -> list[Finding]:
    """Decode the output of `encode_findings`, skipping lines that this release cannot read."""
    findings = []
    for line in text.split("\n")[:MAX_PUBLISHED_FINDINGS]:
        with suppress(msgspec.MsgspecError, RecursionError):
            decoded = msgspec.json.decode(line, type=Finding)
            if is_bounded(decoded.since):
                findings.append(
                    build_finding(
                        decoded.code,
                        decoded.since,
                        decoded.message,
                        critical=decoded.critical,
                        remedy=decoded.remedy,
                        subject=decoded.subject,
                        reason=decoded.reason,
                        causes=decoded.causes,
                    )
                )
    return findings
