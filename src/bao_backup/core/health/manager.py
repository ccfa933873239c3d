"""The findings about a manager: those that it has itself, and its absence as others see it.

Whether a manager on Kubernetes runs and may work, judged by what the user of a command may read.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.errors.kubernetes import KubernetesDeniedError
from bao_backup.core.health.finding import Code, Finding, found, worst_first
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.core.health.objectives import schedule_of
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

#: A Deployment may be without a ready pod for this long, as during a rollout.
STARTUP_GRACE = timedelta(minutes=2)
#: The reason of the finding about a manager that the API server denies its work.
ROLE_MISSING = "RoleMissing"
#: The reason of the finding about a manager whose Helm release is gone.
UNINSTALLED = "Uninstalled"
_EVERYWHERE = "all namespaces"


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


class SeenDeployment(NamedTuple):
    """The Deployment of an operator."""

    namespace: str
    name: str
    #: The Helm release, and its version. Empty if Helm did not install it.
    release: str
    version: str
    #: The namespaces that it manages. Empty: all.
    namespaces: tuple[str, ...]
    account: str
    uses_lease: bool
    replicas: int
    ready_replicas: int
    #: Since when Kubernetes calls it unavailable. None if it does not.
    unavailable_since: datetime | None
    #: Whether its account may start runs, by namespace ("": all). Missing where the user may not ask.
    permitted: Mapping[str, bool]

    @property
    def place(self) -> str:
        """NAMESPACE/NAME."""
        return f"{self.namespace}/{self.name}"

    def manages(self, namespace: str) -> bool:
        """Whether it is configured for this namespace."""
        return not self.namespaces or namespace in self.namespaces

    def is_permitted(self, namespace: str) -> bool | None:
        """Whether it may start runs in this namespace. None: unknown."""
        return self.permitted.get(namespace if self.namespaces else "")


class Installation(NamedTuple):
    """The traces of operators in a Kubernetes cluster."""

    leases: Sequence[SeenLease] = ()
    deployments: Sequence[SeenDeployment] = ()
    #: The plurals of those two kinds that the user may not list in all namespaces.
    unlistable: Sequence[str] = ()
    #: NAMESPACE/NAME of the Helm release that installed the CRD, if no operator's Deployment is left.
    uninstalled: str = ""


def judge_installation(
    seen: Installation,
    clusters: Sequence[ClusterHealth],
    namespaces: Sequence[str],
    now: datetime,
    created: Mapping[str, datetime],
    helm_options: Sequence[str] = (),
) -> Fleet:
    """The clusters, with the findings about their managers, and what could not be checked.

    Args:
        seen: the traces of operators.
        clusters: those to judge.
        namespaces: those that were asked for. Empty: all.
        now: the time.
        created: the creation time of documents, by uid.
        helm_options: what Helm needs to reach this Kubernetes cluster.
    """
    roles = tuple(_missing_roles(seen, now, helm_options))
    published = [
        finding
        for lease in seen.leases
        if now <= lease.abandoned_at
        and (not (namespaces and lease.namespaces) or {*namespaces} & {*lease.namespaces})
        for finding in lease.findings
        if not (roles and finding.code is Code.DOCUMENTS_UNREADABLE)
    ]
    # A manager without its Role writes no status, but it is not down.
    absent = _manager_absent(seen, clusters, now) or (() if roles else unattended(clusters, now, created))
    doubts = (
        {} if absent or roles else {cluster.place: _why_unchecked(seen, cluster, now) for cluster in clusters}
    )
    return Fleet(
        at=now,
        clusters=tuple(clusters),
        findings=worst_first((*absent, *roles, *published)),
        unchecked=tuple((place, one_line(doubt)) for place, doubt in doubts.items() if doubt),
    )


def _missing_roles(seen: Installation, now: datetime, helm_options: Sequence[str]) -> Iterator[Finding]:
    """A finding for each Deployment that is denied its work in a namespace that no other one serves.

    The chart's Role is deleted with its namespace, and nothing creates it again.
    """
    for deployment in seen.deployments:
        denied = [
            namespace or _EVERYWHERE
            for namespace, permitted in deployment.permitted.items()
            if not permitted and not any(other.is_permitted(namespace) for other in seen.deployments)
        ]
        if denied:
            yield found(
                Code.DOCUMENTS_UNREADABLE,
                now,
                f"no backup or restore can start in {', '.join(denied)}: the manager {deployment.place} has"
                " no Role there, which happens when a namespace is deleted",
                remedy=_reapply(deployment, helm_options),
                subject=deployment.place,
                reason=ROLE_MISSING,
                causes=denied,
            )


def lacks_role(finding: Finding, namespace: str) -> bool:
    """Whether the finding says that the manager has no Role in this namespace."""
    return finding.reason == ROLE_MISSING and not {namespace, _EVERYWHERE}.isdisjoint(finding.causes)


def _reapply(deployment: SeenDeployment, helm_options: Sequence[str]) -> str:
    first = "create the namespace if it is missing, then"
    if not deployment.release:
        return f"{first} apply the manifests of {deployment.place} again, or sync its chart"
    command = ["helm", "upgrade", deployment.release, "deploy/chart", "--namespace", deployment.namespace]
    source = f"a checkout of bao-backup {deployment.version}".rstrip()
    return f"{first} run this in {source}: {shlex.join([*command, '--reuse-values', *helm_options])}"


def _manager_absent(
    seen: Installation, clusters: Sequence[ClusterHealth], now: datetime
) -> tuple[Finding, ...]:
    """A finding if there is evidence that the manager of one of the clusters does not run."""
    for cluster in clusters:
        if _manager_runs(seen, cluster, now):
            continue
        if seen.uninstalled:
            message = f"no backup can start: the manager's release {seen.uninstalled} was uninstalled"
            remedy = "install the chart again"
            return (found(Code.MANAGER_DOWN, now, message, remedy=remedy, reason=UNINSTALLED),)
        if abandoned := lease_findings(seen.leases, [cluster], now):
            return abandoned
        deployments = [manager for manager in seen.deployments if manager.manages(cluster.namespace)]
        if deployments and not seen.unlistable and all(_is_down(manager, now) for manager in deployments):
            down = deployments[0]
            message = f"no backup can start: the Deployment {down.place} has no ready pod"
            remedy = f"find out why: kubectl --namespace {down.namespace} describe deployment {down.name}"
            return (found(Code.MANAGER_DOWN, down.unavailable_since or now, message, remedy=remedy),)
    return ()


def _why_unchecked(seen: Installation, cluster: ClusterHealth, now: datetime) -> str:
    """What is unknown about the cluster's manager, and why. Empty if it is known to work."""
    namespace = cluster.namespace
    deployments = [manager for manager in seen.deployments if manager.manages(namespace)]
    if _manager_runs(seen, cluster, now):
        if cluster.status.observed_generation or any(
            manager.is_permitted(namespace) for manager in deployments
        ):
            return ""
        return f"whether the manager has its Role in {namespace}: a document has no status yet; {ROLE_REMEDY}"
    if seen.unlistable:
        why = f"you lack permission to list {' or '.join(seen.unlistable)} in all namespaces"
        if not cluster.status.observed_generation:
            why += f", and a document has no status yet; {ROLE_REMEDY}"
    elif deployments:
        why = f"the Deployment {deployments[0].place} has no ready pod yet"
    else:
        why = (
            "no Lease or Deployment was found; unless you run a manager by hand with --no-lease, install the"
            " chart with this namespace in its value `namespaces`"
        )
    return f"whether a manager is running for {namespace}: {why}"


def _manager_runs(seen: Installation, cluster: ClusterHealth, now: datetime) -> bool:
    # The Lease of an uninstalled release still looks held for some seconds. The chart names it in two ways.
    left_behind = {seen.uninstalled, f"{seen.uninstalled}-bao-backup"}
    leases = (lease for lease in seen.leases if lease.name not in left_behind)
    return any(lease.covers(cluster) and now <= lease.abandoned_at for lease in leases) or any(
        deployment.manages(cluster.namespace) and deployment.ready_replicas and not deployment.uses_lease
        for deployment in seen.deployments
    )


def _is_down(deployment: SeenDeployment, now: datetime) -> bool:
    since = deployment.unavailable_since
    lasting = not deployment.replicas or (since is not None and since + STARTUP_GRACE < now)
    return lasting and not deployment.ready_replicas
