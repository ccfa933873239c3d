"""The lines of `check --kubernetes`: what a manager finds there, and what it makes of it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bao_backup.core.admission.allowlist import Allowlist
from bao_backup.core.admission.violations import cluster_violations
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.check.identities import drill_without_identity
from bao_backup.core.check.report import CheckLine, failed, passed, skipped, warned
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError
from bao_backup.core.errors.kubernetes import KubernetesDeniedError
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.fleet import Fleet
from bao_backup.core.health.manager import ROLE_MISSING
from bao_backup.core.reconcile.backup.conditions import CONDITION
from bao_backup.core.reconcile.backup.observed import Observed
from bao_backup.core.reconcile.backup.preflight import describe_problems, preflight
from bao_backup.core.values import Value

#: The operator's CRD drops dozens of fields. The outermost ones are named.
_MOST_NAMED = 8


class Definition(Value, frozen=True, kw_only=True):
    """An installed CRD."""

    #: Plural and group, as in "openbaoclusters.openbao.org".
    name: str
    #: Our fields that the API server drops from documents.
    dropped: tuple[str, ...]


class ForeignPolicy(Value, frozen=True, kw_only=True):
    """An admission policy or webhook of somebody else that sees what a manager writes."""

    name: str
    #: The plurals of those kinds.
    resources: tuple[str, ...]
    #: Whether it asks for rights of whoever changes a document.
    asks_for_rights: bool = False


def judge_definition(found: Definition) -> CheckLine:
    """Whether the CRD has all fields of this release."""
    if not found.dropped:
        return passed("crd", f"{found.name} has all fields")
    named = sorted(found.dropped, key=lambda path: path.count("."))[:_MOST_NAMED]
    more = f" and {rest} more" if (rest := len(found.dropped) - len(named)) else ""
    whose = f"{found.name} comes from the OpenBao operator or an older release"
    remedy = (
        "if the CRD is the operator's, keep it with crds.install=false; if it is from an older bao-backup, "
        "replace it"
    )
    if any(path.endswith("backup.target.encryption") for path in found.dropped):
        more += "; a target's encryption setting is also dropped, so its backups are stored in plaintext"
    return passed("crd", f"{whose}; it drops {', '.join(named)}{more}", remedy)


def no_definition(groups: Sequence[str]) -> CheckLine:
    """The line for a Kubernetes cluster without any CRD of clusters."""
    why = f"the CRD is not installed in {' or '.join(groups)}"
    hint = "install the Helm chart, or apply the output of bao-backup crds"
    return failed("crd", ConfigurationError("find the OpenBaoCluster CRD", why, hint=hint))


def judge_policies(found: Sequence[ForeignPolicy]) -> Iterator[CheckLine]:
    """One line for each. Only the API server can tell whether one refuses something."""
    for policy in found:
        words = f"{policy.name} applies to {', '.join(policy.resources)}"
        if policy.asks_for_rights:
            remedy = "users who run trigger may need these permissions; the manager does not"
            yield passed("policy", f"{words}, and checks the permissions of whoever changes them", remedy)
        else:
            yield passed("policy", words)
    if not found:
        yield passed(
            "policy", "no third-party admission policy or webhook applies to what the manager writes"
        )


def judge_operators(running: Sequence[str]) -> CheckLine:
    """`running` are the Deployments of the OpenBao operator that have replicas."""
    if not running:
        return passed("operator", "the OpenBao operator is not running: none of its Deployments has replicas")
    remedy = (
        "a cluster that both manage is backed up twice: stop the operator, or assign each namespace to "
        "only one of them"
    )
    return warned("operator", f"the OpenBao operator is running: {', '.join(running)}", remedy)


def judge_manager(fleet: Fleet) -> Iterator[CheckLine]:
    """Whether a manager works for the clusters. Its absence only warns: this check precedes an install."""
    for finding in fleet.findings:
        if finding.reason == ROLE_MISSING:
            yield failed("manager", missing_role_error("use the manager", finding))
        else:
            yield warned("manager", f"{finding.code}: {finding.message}", finding.remedy)
    for doubt in dict.fromkeys(doubt for _, doubt in fleet.unchecked):
        yield skipped("manager", f"not checked: {doubt}")
    if fleet.findings or fleet.unchecked:
        return
    if fleet.clusters:
        yield passed("manager", "a manager is running for each cluster")
    else:
        yield skipped("manager", "not checked: there is no cluster to manage")


def missing_role_error(doing: str, finding: Finding) -> KubernetesDeniedError:
    """The error for a finding with the reason `ROLE_MISSING`."""
    return KubernetesDeniedError(doing, finding.message, hint=finding.remedy)


def judge_document(observed: Observed, groups: Sequence[str], defaults: Allowlist) -> Iterator[CheckLine]:
    """The lines of one cluster.

    Args:
        observed: its document and status.
        groups: the API groups that have a document of its name. The first one counts.
        defaults: what an installation allows unless its values say more.
    """
    name, document = f"{observed.namespace}/{observed.name}", observed.document
    if document is None:
        yield failed("cluster", DocumentError(f"read the document {name}", observed.problems))
        return
    where = f"{name} in {groups[0]}" + "".join(f" (the one in {other} is ignored)" for other in groups[1:])
    if document.spec.backup is None:
        yield skipped("cluster", f"{where} has no spec.backup")
        return
    verdict = observed.status.condition(CONDITION)
    is_managed = observed.status.observed_generation == observed.generation
    if is_managed and verdict is not None and verdict.status == "False":
        hint = "correct the document, or the chart value `allowed`"
        yield failed("cluster", ConfigurationError(f"back up {where}", verdict.message, hint=hint))
    elif blocked := preflight(observed, Trigger.SCHEDULED):
        words = f"{where} is not being backed up: {blocked.message}"
        yield warned(
            "cluster",
            words,
            f"backups resume once {blocked.reason} is resolved; bao-backup status shows the current state",
        )
    else:
        yield passed("cluster", f"{where} is valid" + ("" if is_managed else "; no manager has seen it yet"))
    if not is_managed and (violations := cluster_violations(document, defaults)):
        words = f"{name}: {describe_problems(violations)}"
        yield warned("allowed", words, "remove the field, or add its value to the chart value `allowed`")
    backup = document.spec.backup
    if backup.drills and backup.target.recipients and not backup.drills.identity_secret:
        yield drill_without_identity(name)
    if document.warnings:
        yield warned("mistake", f"{name}: {describe_problems(document.warnings)}", "correct the document")
    if document.ignored:
        words = f"{name}: these fields have no effect in bao-backup: {', '.join(document.ignored)}"
        yield warned(
            "ignored",
            words,
            "remove these fields unless the OpenBao operator still needs them; bao-backup schema lists "
            "the supported fields",
        )
