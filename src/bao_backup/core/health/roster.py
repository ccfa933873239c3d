"""The clusters that a manager backs up, remembered so that none can vanish unnoticed.

Nobody can tell a deliberate deletion from an accident. So the finding comes for both, and ends by itself.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.health.finding import Code, Finding, found
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.core.values import Moment, Value

#: Editors and `kubectl replace --force` delete a document for a moment.
GRACE = timedelta(seconds=5)
#: Long enough for a ping and for monitoring to notice, and for a daily check.
CRITICAL_FOR, FINDING_FOR = timedelta(hours=1), timedelta(hours=24)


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
