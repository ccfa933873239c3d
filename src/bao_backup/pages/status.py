"""The status page of a manager: the fleet, and one cluster."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple
from urllib.parse import urlencode

from bao_backup.core.documents.slot_history import read_history
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.finding import Code, Finding
from bao_backup.core.health.fleet import ClusterHealth, Delivery, Fleet
from bao_backup.core.health.objectives import last_drill, last_verification
from bao_backup.core.health.remedies import cause_of
from bao_backup.core.health.state import state_of, targets_of
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.text import count_in_words, duration_in_words
from bao_backup.pages.charts import charts_of, share
from bao_backup.pages.rendering import render

#: The states of a cluster, worst first.
STATES = ("critical", "warning", "unknown", "healthy")
#: A browser needs seconds for a table of 10,000 rows, and nobody reads it.
ROWS = 100
DELIVERIES = 10
#: Why a backup waits, for the reasons that are no error's.
_WAITS = {
    "TooManyRuns": "other backups are ahead in the queue",
    "BackupRunning": "the last one is still running",
    "ManagerStopping": "the manager is stopping",
    "UpgradeInProgress": "the server is being upgraded",
    "RestoreInProgress": "a restore is running",
    "OperationLocked": "another operation holds the cluster's lock",
    "ClusterNotRunning": "the cluster is not running",
    "AuthenticationRequired": "no login is configured",
    "Paused": "the cluster is paused",
}


class Event(NamedTuple):
    """Something that a manager reported about a cluster."""

    time: datetime
    reason: str
    message: str
    warning: bool


class Filter(NamedTuple):
    """Which rows of the fleet to show."""

    #: Words that must all occur in a cluster's name, or in the codes of its findings.
    text: str = ""
    #: One of `STATES`. Empty: all.
    state: str = ""
    page: int = 1

    def link(self, **changes: str | int) -> str:
        """The address of the fleet with this filter, changed. It is relative, so a proxy may add a prefix."""
        query = {"q": self.text, "state": self.state} | changes
        return "./?" + urlencode({name: value for name, value in query.items() if value})


def fleet_page(fleet: Fleet, wanted: Filter) -> str:
    """All clusters that match, worst first. The verdict is about all clusters, whatever the filter."""
    states = [(_state_of(each, fleet), each) for each in fleet.clusters]
    counts = Counter(state for state, _ in states)
    shown = [wanted.state] if wanted.state else STATES
    matching = [each for one in shown for state, each in states if state == one]
    if words := wanted.text.casefold().split():
        matching = [each for each in matching if all(map(_text_of(each).__contains__, words))]
    pages = max(-(-len(matching) // ROWS), 1)
    page = min(max(wanted.page, 1), pages)
    backed_up = [each for each in fleet.clusters if each.status.last_backup_time]
    return render(
        "fleet.html",
        fleet=fleet,
        now=fleet.at,
        state=fleet.worst or "healthy",
        headline=_headline(fleet, counts),
        deliveries=fleet.deliveries[::-1][:DELIVERIES],
        counts={state: counts[state] for state in STATES if counts[state] or state != "unknown"},
        oldest=min(backed_up, key=lambda each: each.status.last_backup_time or fleet.at, default=None),
        without_backup=len(fleet.clusters) - len(backed_up),
        wanted=wanted._replace(page=page),
        pages=pages,
        matching=len(matching),
        rows=[_Shown.of(each, fleet) for each in matching[(page - 1) * ROWS : page * ROWS]],
    )


def cluster_page(fleet: Fleet, cluster: ClusterHealth, events: Sequence[Event], command: str) -> str:
    """One cluster. `events` are oldest first, and `command` restores its newest good backup."""
    slots = read_history(cluster.status.history)
    return render(
        "cluster.html",
        fleet=fleet,
        now=fleet.at,
        shown=_Shown.of(cluster, fleet),
        targets=targets_of(cluster.status, cluster.findings),
        slots=slots,
        charts=charts_of(slots),
        events=events[::-1],
        deliveries=_deliveries_about(cluster, fleet),
        command=command,
    )


def notice_page(title: str, words: str, findings: Sequence[Finding] = ()) -> str:
    """A page that says why it shows no cluster. `findings` are about the manager."""
    return render("notice.html", title=title, words=words, findings=findings)


class _Shown(NamedTuple):
    """A cluster, with what both pages derive from it."""

    cluster: ClusterHealth
    name: str
    link: str
    state: str
    #: How much of the time until the next backup is overdue has passed, in percent.
    used: float
    #: The last verification and drill that passed, scheduled or not.
    verified: datetime | None
    drilled: datetime | None
    #: How long that drill took to recover, if the manager ran it.
    recovery: str
    #: Why a due backup does not start. Empty if none waits.
    waits_for: str

    @classmethod
    def of(cls, cluster: ClusterHealth, fleet: Fleet) -> _Shown:
        deadline, waiting, recovery = cluster.deadline, cluster.status.waiting, ""
        drilled, scheduled = last_drill(cluster.status), cluster.status.restore_test
        if scheduled is not None and scheduled.last_success_time == drilled:
            with suppress(ConfigurationError):  # no drill has measured it
                recovery = duration_in_words(parse_duration(cluster.status.last_recovery_duration))
        return cls(
            cluster,
            name=cluster.place,
            link="cluster?"
            + urlencode({"namespace": cluster.namespace, "name": cluster.name}, errors="replace"),
            state=_state_of(cluster, fleet),
            used=share(deadline.start, fleet.at, deadline.end) if deadline else 0,
            verified=last_verification(cluster.status),
            drilled=drilled,
            recovery=recovery,
            waits_for=_WAITS.get(waiting.reason) or cause_of(waiting.reason) or waiting.message
            if waiting
            else "",
        )


def _headline(fleet: Fleet, counts: Counter[str]) -> str:
    """Who needs attention. The manager's own findings never hide the critical clusters."""
    parts, total = [], count_in_words(len(fleet.clusters), "cluster")
    own = [each for each in fleet.findings if each.code is not Code.DOCUMENT_REMOVED]
    if own and own[0].severity == fleet.worst:
        parts.append(f"the manager needs attention{' now' if own[0].critical else ''}")
    if critical := counts["critical"]:
        parts.append(f"{critical} of {total} {'is' if critical == 1 else 'are'} critical")
    if warned := counts["warning"]:
        which = f"{warned} more" if critical else f"{warned} of {total}"
        parts.append(f"{which} {'needs' if warned == 1 else 'need'} attention")
    if removed := [each.subject for each in fleet.findings if each.code is Code.DOCUMENT_REMOVED]:
        parts.append(f"{removed[0]} {'and others are' if removed[1:] else 'is'} no longer backed up")
    text = "; ".join(parts)
    return text[:1].upper() + text[1:]


def _deliveries_about(cluster: ClusterHealth, fleet: Fleet) -> list[Delivery]:
    """Newest first, each with this cluster's findings alone."""
    narrowed = (
        each._replace(notices=tuple(notice for notice in each.notices if notice[0] == cluster.place))
        for each in reversed(fleet.deliveries)
    )
    return [each for each in narrowed if each.notices][:DELIVERIES]


def _state_of(cluster: ClusterHealth, fleet: Fleet) -> str:
    if cluster.findings:
        return cluster.findings[0].severity.value
    stale = fleet.findings and state_of(cluster.status, (), fleet.findings) == "Unknown"
    return "unknown" if stale else "healthy"


def _text_of(cluster: ClusterHealth) -> str:
    codes = " ".join([each.code for each in cluster.findings]) if cluster.findings else ""
    return f"{cluster.namespace}/{cluster.name} {codes}".casefold()
