"""The status page of a manager: the fleet, and one cluster."""

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple
from urllib.parse import urlencode

from bao_backup.core.documents.slot_history import parse_slot_history
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.formatting import format_count, humanize_duration
from bao_backup.core.health.finding import Code, Finding
from bao_backup.core.health.fleet import ClusterHealth, Delivery, Fleet
from bao_backup.core.health.objectives import last_drill
from bao_backup.core.health.remedies import describe_cause
from bao_backup.core.health.state import summarize_state, target_states
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.pages.charts import build_charts, percent_elapsed
from bao_backup.pages.rendering import render

#: The states of a cluster, worst first.
STATES = ("critical", "warning", "unknown", "waiting", "healthy")
#: The filter offers these only while a cluster has them.
_RARE_STATES = ("unknown", "waiting")
#: A browser needs seconds for a table of 10,000 rows, and nobody reads it.
ROWS_PER_PAGE = 100
MAX_SHOWN_DELIVERIES = 10
#: Why a backup is waiting, for the reasons that have no error type.
_WAIT_DESCRIPTIONS = {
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


class RestoreCommand(NamedTuple):
    """The command that restores a cluster's newest good backup."""

    text: str
    on_kubernetes: bool
    encrypted: bool = False
    #: The Secret or folder with the drills' identity, if the command uses it instead of a placeholder.
    identity: str | None = None
    #: The shell command that sets `BAO_ADDR` to one of the document's addresses, if it has any.
    set_address: str | None = None


class Filter(NamedTuple):
    """Which rows of the fleet to show."""

    #: Words that must all occur in a cluster's name, or in the codes and messages of its findings.
    text: str = ""
    #: One of `STATES`. Empty: all.
    state: str = ""
    page: int = 1

    def link(self, **changes: str | int) -> str:
        """Return the URL of the fleet page with this filter, and with the query parameters in `changes`.

        The URL is relative, because a proxy may add a path prefix.
        """
        query = {"q": self.text, "state": self.state} | changes
        return "./?" + urlencode({name: value for name, value in query.items() if value})


def fleet_page(fleet: Fleet, row_filter: Filter) -> str:
    """Render the matching clusters, worst first. The verdict covers all clusters, whatever the filter."""
    states = [(_display_state(cluster, fleet), cluster) for cluster in fleet.clusters]
    counts = Counter(state for state, _ in states)
    selected_states = [row_filter.state] if row_filter.state else STATES
    matching: list[ClusterHealth] = []
    for selected_state in selected_states:
        matching += [cluster for state, cluster in states if state == selected_state]
    if search_terms := row_filter.text.casefold().split():
        matching = [cluster for cluster in matching if _contains_all(_search_text(cluster), search_terms)]
    pages = max((len(matching) + ROWS_PER_PAGE - 1) // ROWS_PER_PAGE, 1)
    page = min(max(row_filter.page, 1), pages)
    backup_times = [
        (backup.time, cluster.full_name)
        for cluster in fleet.clusters
        if (backup := cluster.status.restorable)
    ]
    return render(
        "fleet.html",
        fleet=fleet,
        now=fleet.at,
        state=fleet.worst or min(counts, key=STATES.index, default="healthy"),
        headline=_headline(fleet, counts),
        deliveries=fleet.deliveries[::-1][:MAX_SHOWN_DELIVERIES],
        counts={state: counts[state] for state in STATES if counts[state] or state not in _RARE_STATES},
        oldest=min(backup_times, default=None),
        without_backup=len(fleet.clusters) - len(backup_times),
        row_filter=row_filter._replace(page=page),
        pages=pages,
        matching=len(matching),
        rows=[
            _ClusterView.build(cluster, fleet)
            for cluster in matching[(page - 1) * ROWS_PER_PAGE : page * ROWS_PER_PAGE]
        ],
    )


def cluster_page(
    fleet: Fleet, cluster: ClusterHealth, events: Sequence[Event], command: RestoreCommand
) -> str:
    """Render one cluster. `events` are oldest first."""
    slots = parse_slot_history(cluster.status.history)
    return render(
        "cluster.html",
        fleet=fleet,
        now=fleet.at,
        view=_ClusterView.build(cluster, fleet),
        targets=target_states(cluster.status, cluster.findings),
        slots=slots,
        charts=build_charts(slots),
        events=events[::-1],
        deliveries=_cluster_deliveries(cluster, fleet),
        command=command,
    )


def notice_page(title: str, message: str, findings: Sequence[Finding] = ()) -> str:
    """Render a page that explains why no cluster is shown. `findings` are about the manager."""
    return render("notice.html", title=title, message=message, findings=findings)


class _ClusterView(NamedTuple):
    """A cluster, with the derived values that both pages display."""

    cluster: ClusterHealth
    name: str
    link: str
    state: str
    #: How much of the time until the next backup is overdue has passed, in percent.
    deadline_percent: float
    #: The last verification and drill that passed, scheduled or not.
    verified: datetime | None
    drilled: datetime | None
    #: How long that drill took to recover, if the manager ran it.
    recovery: str
    #: Why a due backup does not start. Empty if none waits.
    waits_for: str

    @classmethod
    def build(cls, cluster: ClusterHealth, fleet: Fleet) -> _ClusterView:
        deadline = cluster.deadline
        drilled = last_drill(cluster.status)
        drill_status = cluster.status.restore_test
        recovery = ""
        if drill_status is not None and drill_status.last_success_time == drilled:
            with suppress(ConfigurationError):  # no drill has measured it
                recovery = humanize_duration(parse_duration(cluster.status.last_recovery_duration))
        waits_for = ""
        if waiting := cluster.status.waiting:
            waits_for = (
                _WAIT_DESCRIPTIONS.get(waiting.reason) or describe_cause(waiting.reason) or waiting.message
            )
        query = urlencode({"namespace": cluster.namespace, "name": cluster.name}, errors="replace")
        return cls(
            cluster,
            name=cluster.full_name,
            link="cluster?" + query,
            state=_display_state(cluster, fleet),
            deadline_percent=percent_elapsed(deadline.start, fleet.at, deadline.end) if deadline else 0,
            verified=cluster.status.last_verified_time,
            drilled=drilled,
            recovery=recovery,
            waits_for=waits_for,
        )


def _headline(fleet: Fleet, counts: Counter[str]) -> str:
    """Return the fleet page's headline, such as "2 of 5 clusters are critical".

    `counts` holds the number of clusters in each state. Problems of the manager are mentioned in addition to
    those of the clusters, never instead of them.
    """
    parts = []
    total = format_count(len(fleet.clusters), "cluster")
    manager_findings = [finding for finding in fleet.findings if finding.code is not Code.DOCUMENT_REMOVED]
    if manager_findings and manager_findings[0].severity == fleet.worst:
        parts.append(f"the manager needs attention{' now' if manager_findings[0].critical else ''}")
    if critical := counts["critical"]:
        parts.append(f"{critical} of {total} {'is' if critical == 1 else 'are'} critical")
    if warned := counts["warning"]:
        subject = f"{warned} more" if critical else f"{warned} of {total}"
        parts.append(f"{subject} {'needs' if warned == 1 else 'need'} attention")
    if unknown := counts["unknown"]:
        parts.append(f"the state of {unknown} of {total} is unknown")
    if waiting := counts["waiting"]:
        parts.append(f"{waiting} of {total} {'is' if waiting == 1 else 'are'} waiting for a backup")
    if removed := [finding.subject for finding in fleet.findings if finding.code is Code.DOCUMENT_REMOVED]:
        parts.append(f"{removed[0]} {'and others are' if removed[1:] else 'is'} no longer backed up")
    text = "; ".join(parts)
    return text[:1].upper() + text[1:]


def _cluster_deliveries(cluster: ClusterHealth, fleet: Fleet) -> list[Delivery]:
    """Return the recent deliveries about this cluster, newest first, without other clusters' notices."""
    deliveries = []
    for delivery in reversed(fleet.deliveries):
        notices = tuple((name, heading) for name, heading in delivery.notices if name == cluster.full_name)
        if notices:
            deliveries.append(delivery._replace(notices=notices))
    return deliveries[:MAX_SHOWN_DELIVERIES]


def _display_state(cluster: ClusterHealth, fleet: Fleet) -> str:
    """Return the cluster's state as one of `STATES`."""
    if cluster.findings:
        return cluster.findings[0].severity.value
    stale = fleet.findings and summarize_state(cluster.status, (), fleet.findings) == "Unknown"
    if stale or cluster.unknown_because:
        return "unknown"
    return "healthy" if cluster.status.restorable else "waiting"


def _search_text(cluster: ClusterHealth) -> str:
    findings = " ".join([f"{finding.code}: {finding.message_without_remedy}" for finding in cluster.findings])
    return f"{cluster.namespace}/{cluster.name} {findings}".casefold()


def _contains_all(text: str, terms: Sequence[str]) -> bool:
    return all(term in text for term in terms)
