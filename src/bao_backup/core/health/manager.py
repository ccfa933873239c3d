"""The findings about a manager: those that it reports itself, and those that commands detect from outside.

On Kubernetes, `assess_installation` decides whether a manager is running and has its permissions, from the
Leases, Deployments and statuses that the user may read.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.errors.kubernetes import KubernetesDeniedError
from bao_backup.core.formatting import format_count, format_time
from bao_backup.core.health.finding import Code, Finding, build_finding, worst_first
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.core.health.objectives import effective_schedule

#: Allows for another replica to take over an expired Lease, and for clock skew.
LEASE_TAKEOVER_GRACE = timedelta(seconds=10)
#: A manager writes the status for a new document or slot within this time, even with thousands of them.
MAX_STATUS_DELAY = timedelta(minutes=10)
#: The prefix of the embedded manager's error message when it has no document at all.
NO_DOCUMENTS = "there is no OpenBaoCluster document"
#: The remedy for a missing Role when the name of the Helm release is unknown.
ROLE_REMEDY = (
    "if the namespace was deleted and recreated, restore the chart's Role: run"
    " helm upgrade --reuse-values for the release; an administrator can print the full command with"
    " `bao-backup check --kubernetes`"
)

#: A Deployment may be without a ready pod for this long, as during a rollout.
STARTUP_GRACE = timedelta(minutes=2)
#: The reason of the finding about a manager whose requests the API server denies.
ROLE_MISSING = "RoleMissing"
#: The reason of the finding about a manager whose Helm release is gone.
UNINSTALLED = "Uninstalled"
_ALL_NAMESPACES = "all namespaces"


class ObservedLease(NamedTuple):
    """The Lease of an operator's replicas."""

    name: str
    #: The namespaces that they manage. Empty: all.
    namespaces: tuple[str, ...]
    renewed: datetime
    duration: timedelta
    #: The findings that its holder published about itself.
    findings: tuple[Finding, ...] = ()

    @property
    def abandoned_at(self) -> datetime:
        """The time by which a running replica would have renewed the Lease or taken it over."""
        return self.renewed + self.duration + LEASE_TAKEOVER_GRACE

    def covers(self, cluster: ClusterHealth) -> bool:
        """Whether the Lease's holder is this cluster's manager.

        A run long after the Lease was abandoned shows that a manager without this Lease has taken over.
        """
        last_attempt = cluster.status.last_attempt_time
        replaced = last_attempt is not None and last_attempt > self.abandoned_at + MAX_STATUS_DELAY
        return not replaced and (not self.namespaces or cluster.namespace in self.namespaces)


def manager_down_finding(since: datetime, why: str) -> Finding:
    """Build the finding for a manager that is not running."""
    return build_finding(Code.MANAGER_DOWN, since, f"no backup can start: {why}")


def lease_findings(
    leases: Sequence[ObservedLease], clusters: Iterable[ClusterHealth], now: datetime
) -> tuple[Finding, ...]:
    """Return `ManagerDown` if all the Leases that cover some cluster are abandoned.

    One abandoned Lease is not enough, because an uninstalled operator leaves its Lease behind.
    """
    for cluster in clusters:
        covering = (lease for lease in leases if lease.covers(cluster))
        newest = max(covering, key=lambda lease: lease.abandoned_at, default=None)
        if newest is not None and newest.abandoned_at < now:
            why = f"the Lease {newest.name} was last renewed at {format_time(newest.renewed)}"
            return (manager_down_finding(newest.renewed, why),)
    return ()


def stale_status_findings(
    clusters: Iterable[ClusterHealth], now: datetime, created: Mapping[str, datetime] | None = None
) -> tuple[Finding, ...]:
    """Return `ManagerDown` if a status update is overdue: the manager is gone, hangs, or cannot write.

    `created` has the creation time of documents, by uid.
    """
    overdue: list[tuple[datetime, str]] = []
    for cluster in clusters:
        due_at = _status_due_at(cluster, created or {}, now)
        if due_at is not None and due_at + MAX_STATUS_DELAY < now:
            overdue.append((due_at, f"{cluster.namespace}/{cluster.name}"))
    if not overdue:
        return ()
    since, name = min(overdue)
    other_count = len(overdue) - 1
    others = f" and {format_count(other_count, 'more cluster')}" if other_count else ""
    why = f"the status of {name}{others} was due at {format_time(since)}, but no manager updated it"
    return (manager_down_finding(since, why),)


def _status_due_at(cluster: ClusterHealth, created: Mapping[str, datetime], now: datetime) -> datetime | None:
    """Return when a manager should have updated the status, or None if no update is due."""
    status = cluster.status
    if not status.observed_generation:
        return created.get(cluster.uid) if cluster.deadline is not None else None
    slot = status.next_scheduled_backup
    if slot is None or slot > now:
        return None
    schedule = effective_schedule(cluster.read_document(), status)
    return schedule.starts_at(slot) if schedule is not None else slot


def writes_refused_finding(since: datetime, error: BaoBackupError) -> Finding:
    """Build the finding for a manager that cannot write a status, which every run needs in order to start."""
    message = f"no run can start, and the status is outdated: {error.summary}"
    return build_finding(Code.WRITES_REFUSED, since, message, remedy=error.hint)


def listing_findings(errors: Sequence[BaoBackupError], since: datetime) -> tuple[Finding, ...]:
    """Return `DocumentsUnreadable` if the operator had errors listing its documents."""
    if not errors:
        return ()
    message = "; ".join(error.summary for error in errors)
    causes = [error.doing for error in errors]
    remedy = errors[0].hint
    if isinstance(errors[0], KubernetesDeniedError):
        remedy += f"; {ROLE_REMEDY}"
    return (build_finding(Code.DOCUMENTS_UNREADABLE, since, message, remedy=remedy, causes=causes),)


def file_findings(errors: Sequence[str], since: datetime) -> tuple[Finding, ...]:
    """Return the findings for the errors that the embedded manager had loading its files."""
    messages_by_code = {
        Code.DOCUMENTS_UNREADABLE: [error for error in errors if not error.startswith(NO_DOCUMENTS)],
        Code.NO_DOCUMENTS: [error for error in errors if error.startswith(NO_DOCUMENTS)],
    }
    findings = []
    for code, messages in messages_by_code.items():
        if messages:
            # Each message begins with its file.
            files = dict.fromkeys(message.partition(":")[0] for message in messages)
            findings.append(build_finding(code, since, "; ".join(messages), causes=files))
    return tuple(findings)


class ObservedDeployment(NamedTuple):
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
    #: Since when Kubernetes reports it as unavailable, or None.
    unavailable_since: datetime | None
    #: Whether its account may start runs, by namespace ("": all). Absent where the user may not query that.
    permitted: Mapping[str, bool]

    @property
    def full_name(self) -> str:
        """NAMESPACE/NAME."""
        return f"{self.namespace}/{self.name}"

    def manages(self, namespace: str) -> bool:
        """Whether this operator is configured to manage the namespace."""
        return not self.namespaces or namespace in self.namespaces

    def is_permitted(self, namespace: str) -> bool | None:
        """Whether this operator may start runs in the namespace, or None if that is unknown."""
        return self.permitted.get(namespace if self.namespaces else "")


class Installation(NamedTuple):
    """The operators' Leases and Deployments in a Kubernetes cluster."""

    leases: Sequence[ObservedLease] = ()
    deployments: Sequence[ObservedDeployment] = ()
    #: Which of those two resources, by plural name, the user may not list in all namespaces.
    unlistable: Sequence[str] = ()
    #: NAMESPACE/NAME of the Helm release that installed the CRD, if no operator's Deployment is left.
    uninstalled: str = ""


def assess_installation(
    installation: Installation,
    clusters: Sequence[ClusterHealth],
    namespaces: Sequence[str],
    now: datetime,
    created: Mapping[str, datetime],
    helm_options: Sequence[str] = (),
) -> Fleet:
    """Return the clusters as a fleet, with the findings about their managers and what could not be checked.

    Args:
        installation: the operators' Leases and Deployments.
        clusters: the clusters to assess.
        namespaces: the requested namespaces. Empty: all.
        now: the current time.
        created: the creation time of documents, by uid.
        helm_options: what Helm needs to reach this Kubernetes cluster.
    """
    role_findings = tuple(_missing_role_findings(installation, now, helm_options))
    published: list[Finding] = []
    for lease in installation.leases:
        if now <= lease.abandoned_at and _namespaces_overlap(namespaces, lease.namespaces):
            published += lease.findings
    if role_findings:
        published = [finding for finding in published if finding.code is not Code.DOCUMENTS_UNREADABLE]

    down_findings = _absent_manager_findings(installation, clusters, now)
    # A manager without its Role writes no status, but it is not down.
    if not down_findings and not role_findings:
        down_findings = stale_status_findings(clusters, now, created)

    unchecked: dict[str, str] = {}
    if not down_findings and not role_findings:
        unchecked = {
            cluster.full_name: _describe_unchecked(installation, cluster, now) for cluster in clusters
        }
    return Fleet(
        at=now,
        clusters=tuple(clusters),
        findings=worst_first((*down_findings, *role_findings, *published)),
        unchecked=tuple((name, one_line(message)) for name, message in unchecked.items() if message),
    )


def _namespaces_overlap(first: Sequence[str], second: Sequence[str]) -> bool:
    """Whether two lists share a namespace. An empty list means all namespaces."""
    return not first or not second or not set(first).isdisjoint(second)


def _missing_role_findings(
    installation: Installation, now: datetime, helm_options: Sequence[str]
) -> Iterator[Finding]:
    """Yield a finding for each operator Deployment that has no permissions in one of its namespaces.

    A namespace in which another operator has permissions is not reported. The usual cause is that the chart's
    Role was deleted with its namespace, since nothing recreates it.
    """
    for deployment in installation.deployments:
        denied = [
            namespace or _ALL_NAMESPACES
            for namespace, permitted in deployment.permitted.items()
            if not permitted and not any(other.is_permitted(namespace) for other in installation.deployments)
        ]
        if denied:
            yield build_finding(
                Code.DOCUMENTS_UNREADABLE,
                now,
                f"no backup or restore can start in {', '.join(denied)}: "
                f"the manager {deployment.full_name} has"
                " no Role there, which happens when a namespace is deleted",
                remedy=_missing_role_remedy(deployment, helm_options),
                subject=deployment.full_name,
                reason=ROLE_MISSING,
                causes=denied,
            )


def reports_missing_role(finding: Finding, namespace: str) -> bool:
    """Whether the finding says that the manager has no Role in this namespace."""
    return finding.reason == ROLE_MISSING and not {namespace, _ALL_NAMESPACES}.isdisjoint(finding.causes)


def _missing_role_remedy(deployment: ObservedDeployment, helm_options: Sequence[str]) -> str:
    first_step = "create the namespace if it is missing, then"
    if not deployment.release:
        return f"{first_step} apply the manifests of {deployment.full_name} again, or sync its chart"
    command = ["helm", "upgrade", deployment.release, "deploy/chart", "--namespace", deployment.namespace]
    source = f"a checkout of bao-backup {deployment.version}".rstrip()
    return f"{first_step} run this in {source}: {shell.join([*command, '--reuse-values', *helm_options])}"


def _absent_manager_findings(
    installation: Installation, clusters: Sequence[ClusterHealth], now: datetime
) -> tuple[Finding, ...]:
    """Return `ManagerDown` if there is evidence that some cluster's manager is not running."""
    for cluster in clusters:
        if _is_manager_running(installation, cluster, now):
            continue
        if installation.uninstalled:
            message = f"no backup can start: the manager's release {installation.uninstalled} was uninstalled"
            remedy = "install the chart again"
            return (build_finding(Code.MANAGER_DOWN, now, message, remedy=remedy, reason=UNINSTALLED),)
        if abandoned := lease_findings(installation.leases, [cluster], now):
            return abandoned
        deployments = [manager for manager in installation.deployments if manager.manages(cluster.namespace)]
        if (
            deployments
            and not installation.unlistable
            and all(_is_down(manager, now) for manager in deployments)
        ):
            down = deployments[0]
            message = f"no backup can start: the Deployment {down.full_name} has no ready pod"
            command = ["kubectl", "--namespace", down.namespace, "describe", "deployment", down.name]
            remedy = f"find out why: {shell.join(command)}"
            return (build_finding(Code.MANAGER_DOWN, down.unavailable_since or now, message, remedy=remedy),)
    return ()


def _describe_unchecked(installation: Installation, cluster: ClusterHealth, now: datetime) -> str:
    """Describe what could not be checked about the cluster's manager, and why.

    Returns "" if the manager is known to be running and to have its permissions.
    """
    namespace = cluster.namespace
    deployments = [manager for manager in installation.deployments if manager.manages(namespace)]
    if _is_manager_running(installation, cluster, now):
        if cluster.status.observed_generation or any(
            manager.is_permitted(namespace) for manager in deployments
        ):
            return ""
        return f"whether the manager has its Role in {namespace}: a document has no status yet; {ROLE_REMEDY}"
    if installation.unlistable:
        why = f"you lack permission to list {' or '.join(installation.unlistable)} in all namespaces"
        if not cluster.status.observed_generation:
            why += f", and a document has no status yet; {ROLE_REMEDY}"
    elif deployments:
        why = f"the Deployment {deployments[0].full_name} has no ready pod yet"
    else:
        why = (
            "no Lease or Deployment was found; unless you run a manager by hand with --no-lease, install the"
            " chart with this namespace in its value `namespaces`"
        )
    return f"whether a manager is running for {namespace}: {why}"


def _is_manager_running(installation: Installation, cluster: ClusterHealth, now: datetime) -> bool:
    """Whether a held Lease, or a ready Deployment that uses no Lease, covers the cluster."""
    # The Lease of an uninstalled release still looks held for some seconds. The chart names it in two ways.
    orphaned_names = {installation.uninstalled, f"{installation.uninstalled}-bao-backup"}
    leases = (lease for lease in installation.leases if lease.name not in orphaned_names)
    if any(lease.covers(cluster) and now <= lease.abandoned_at for lease in leases):
        return True
    return any(
        deployment.manages(cluster.namespace) and deployment.ready_replicas and not deployment.uses_lease
        for deployment in installation.deployments
    )


def _is_down(deployment: ObservedDeployment, now: datetime) -> bool:
    """Whether the Deployment has no ready pod, and is scaled to zero or past its startup grace period."""
    since = deployment.unavailable_since
    is_persistent = not deployment.replicas or (since is not None and since + STARTUP_GRACE < now)
    return is_persistent and not deployment.ready_replicas
