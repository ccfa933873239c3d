"""The lines of `check --kubernetes`: CRDs, admission policies, operators, managers and documents."""

from collections.abc import Iterator, Sequence

from bao_backup.core.admission.allowlist import Allowlist
from bao_backup.core.admission.violations import cluster_violations
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.check.identities import missing_drill_identity_line
from bao_backup.core.check.report import CheckLine, failed_line, passed_line, skipped_line, warning_line
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError
from bao_backup.core.errors.kubernetes import KubernetesDeniedError
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.fleet import Fleet
from bao_backup.core.health.manager import ROLE_MISSING
from bao_backup.core.reconcile.backup.conditions import DOCUMENT_VALID
from bao_backup.core.reconcile.backup.observed import Observed
from bao_backup.core.reconcile.backup.preflight import describe_problems, preflight
from bao_backup.core.values import Value

#: The operator's CRD drops dozens of fields. The outermost ones are named.
_MAX_LISTED_FIELDS = 8


class InstalledCrd(Value, frozen=True, kw_only=True):
    """An installed CRD."""

    #: Plural and group, as in "openbaoclusters.openbao.org".
    name: str
    #: Our fields that the API server drops from documents.
    dropped: tuple[str, ...]


class ThirdPartyPolicy(Value, frozen=True, kw_only=True):
    """A third-party admission policy or webhook that applies to objects that a manager writes."""

    name: str
    #: The plural names of those resources.
    resources: tuple[str, ...]
    #: Whether it checks the permissions of whoever changes a document.
    checks_permissions: bool = False


def evaluate_crd(crd: InstalledCrd) -> CheckLine:
    """Report whether the CRD has all fields of this release."""
    if not crd.dropped:
        return passed_line("crd", f"{crd.name} has all fields")
    listed_fields = sorted(crd.dropped, key=lambda path: path.count("."))[:_MAX_LISTED_FIELDS]
    unlisted_count = len(crd.dropped) - len(listed_fields)
    suffix = f" and {unlisted_count} more" if unlisted_count else ""
    origin = f"{crd.name} comes from the OpenBao operator or an older release"
    remedy = (
        "if the CRD is the operator's, keep it with crds.install=false; if our chart installed it, "
        "helm upgrade replaces it; otherwise apply the output of bao-backup crds"
    )
    if any(path.endswith("backup.target.encryption") for path in crd.dropped):
        suffix += "; a target's encryption setting is also dropped, so it cannot encrypt its backups"
    return passed_line("crd", f"{origin}; it drops {', '.join(listed_fields)}{suffix}", remedy)


def missing_crd_line(groups: Sequence[str]) -> CheckLine:
    """Return the failed line for a Kubernetes cluster without the OpenBaoCluster CRD."""
    why = f"the CRD is not installed in {' or '.join(groups)}"
    hint = "install the Helm chart, or apply the output of bao-backup crds"
    return failed_line("crd", ConfigurationError("find the OpenBaoCluster CRD", why, hint=hint))


def evaluate_admission_policies(policies: Sequence[ThirdPartyPolicy]) -> Iterator[CheckLine]:
    """Yield a check line for each admission policy that applies to what the manager writes.

    All lines pass, because only the API server knows whether a policy would reject a write.
    """
    for policy in policies:
        message = f"{policy.name} applies to {', '.join(policy.resources)}"
        if policy.checks_permissions:
            remedy = "users who run trigger may need these permissions; the manager does not"
            yield passed_line(
                "policy", f"{message}, and checks the permissions of whoever changes them", remedy
            )
        else:
            yield passed_line("policy", message)
    if not policies:
        yield passed_line(
            "policy", "no third-party admission policy or webhook applies to what the manager writes"
        )


def evaluate_operators(running: Sequence[str]) -> CheckLine:
    """Warn if the OpenBao operator is running. `running` names its Deployments that have replicas."""
    if not running:
        return passed_line(
            "operator", "the OpenBao operator is not running: none of its Deployments has replicas"
        )
    remedy = (
        "a cluster that both manage is backed up twice: keep the operator, and run serve beside it "
        "instead of this manager (the kustomization deploy/serve), or assign each namespace to "
        "only one of them"
    )
    return warning_line("operator", f"the OpenBao operator is running: {', '.join(running)}", remedy)


def evaluate_manager(fleet: Fleet) -> Iterator[CheckLine]:
    """Report whether a manager is running for each cluster.

    A missing manager is only a warning, since this check is run before installing one.
    """
    for finding in fleet.findings:
        if finding.reason == ROLE_MISSING:
            yield failed_line("manager", missing_role_error("use the manager", finding))
        else:
            yield warning_line("manager", f"{finding.code}: {finding.message}", finding.remedy)
    for reason in dict.fromkeys(reason for _, reason in fleet.unchecked):
        yield skipped_line("manager", f"not checked: {reason}")
    if fleet.findings or fleet.unchecked:
        return
    if fleet.clusters:
        yield passed_line("manager", "a manager is running for each cluster")
    else:
        yield skipped_line("manager", "not checked: there is no cluster to manage")


def missing_role_error(doing: str, finding: Finding) -> KubernetesDeniedError:
    """Return the error for a finding with the reason `ROLE_MISSING`."""
    return KubernetesDeniedError(doing, finding.message, hint=finding.remedy)


def evaluate_document(observed: Observed, groups: Sequence[str], defaults: Allowlist) -> Iterator[CheckLine]:
    """Yield the lines for one cluster's document.

    Args:
        observed: the document and its status.
        groups: the API groups that have a document of this name. The first one counts.
        defaults: what an installation allows unless its chart values allow more.
    """
    name = f"{observed.namespace}/{observed.name}"
    document = observed.document
    if document is None:
        yield failed_line("cluster", DocumentError(f"read the document {name}", observed.problems))
        return
    label = f"{name} in {groups[0]}" + "".join(f" (the one in {other} is ignored)" for other in groups[1:])
    if document.spec.backup is None:
        yield skipped_line("cluster", f"{label} has no spec.backup")
        return
    condition = observed.status.condition(DOCUMENT_VALID)
    is_managed = observed.status.observed_generation == observed.generation
    if is_managed and condition is not None and condition.status == "False":
        hint = "correct the document, or the chart value `allowed`"
        yield failed_line("cluster", ConfigurationError(f"back up {label}", condition.message, hint=hint))
    elif unmet := observed.unmet_encryption():
        yield failed_line("cluster", DocumentError(f"encrypt the backups of {label} as requested", unmet))
    elif blocked := preflight(observed, Trigger.SCHEDULED):
        message = f"{label} is not being backed up: {blocked.message}"
        yield warning_line(
            "cluster",
            message,
            f"backups resume once {blocked.reason} is resolved; bao-backup status shows the current state",
        )
    else:
        yield passed_line(
            "cluster", f"{label} is valid" + ("" if is_managed else "; no manager has seen it yet")
        )
    if not is_managed and (violations := cluster_violations(document, defaults)):
        message = f"{name}: {describe_problems(violations)}"
        yield warning_line(
            "allowed", message, "remove the field, or add its value to the chart value `allowed`"
        )
    backup = document.spec.backup
    if backup.drills and backup.target.recipients and not backup.drills.identity_secret:
        yield missing_drill_identity_line(name)
    if document.warnings:
        yield warning_line(
            "mistake", f"{name}: {describe_problems(document.warnings)}", "correct the document"
        )
    if document.ignored:
        message = f"{name}: these fields have no effect in bao-backup: {', '.join(document.ignored)}"
        yield warning_line(
            "ignored",
            message,
            "remove these fields unless the OpenBao operator still needs them; bao-backup schema lists "
            "the supported fields",
        )
