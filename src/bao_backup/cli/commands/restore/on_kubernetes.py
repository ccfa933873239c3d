"""`restore` for a manager on Kubernetes: creates an OpenBaoRestore, and follows it to its end."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from math import ceil
from typing import Any, NamedTuple

from bao_backup.adapters.kubernetes.api.client import RESTORES, Json, Kind, KubernetesApi
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.reader import resolve_cluster
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore
from bao_backup.cli.commands.manager.on_kubernetes import exit_code_for_reason, require_manager, with_api
from bao_backup.cli.commands.restore.kubernetes_messages import (
    format_find_out_lines,
    format_next_steps,
    format_result,
    format_undo_lines,
    reword_for_cli,
)
from bao_backup.cli.commands.restore.kubernetes_options import check_options, fit_to_crd
from bao_backup.cli.commands.restore.messages import confirmation_prompt, format_field
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.manager import ManagerSelection
from bao_backup.cli.selection.restore import (
    DOING,
    RestoreChoice,
    check_can_confirm,
    check_choice,
    parse_restore_deadline,
    resolve_restore_key,
)
from bao_backup.core import shell
from bao_backup.core.catalog.name_matching import is_id
from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.catalog.selection import parse_moment
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.restore import FINAL_PHASES, RestorePhase, RestoreStatus, parse_restore
from bao_backup.core.errors import restore as restore_errors  # noqa: F401 - so that `exit_code_for_reason` finds their reasons
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError, Problem
from bao_backup.core.errors.kubernetes import KubernetesError, KubernetesMissingError
from bao_backup.core.errors.restore import RestoreUnknownError
from bao_backup.core.formatting import format_age, format_size
from bao_backup.core.health.manager import ROLE_REMEDY
from bao_backup.core.reconcile.restore.warnings import status_warnings
from bao_backup.core.resolve.restore_job import restore_problems
from bao_backup.core.restore.missing_identity import MISSING_IDENTITY_WARNING, lacks_identity
from bao_backup.core.restore.preconditions import NO_SAFETY_BACKUP_WARNING
from bao_backup.core.restore.proposal import UNDONE_CHANGES
from bao_backup.core.restore.rewording import fields_to_options
from bao_backup.core.restore.standbys import RESTART_ALL_NODES_HINT, RESTART_ANY_STANDBYS_HINT
from bao_backup.core.run.outcome import DRY_RUN_NOTICE, NOT_CHECKED_PREFIX
from bao_backup.flows.cancellation import Cancellation
from bao_backup.terminal.confirm import prompt_confirmation
from bao_backup.terminal.output import print_json, print_message, print_run_error, write_out
from bao_backup.wiring import cancel_on_signals

#: Seconds between two requests for the state of the restore.
POLL_INTERVAL = 1.0
#: If a restore has no phase after this time, perhaps no manager is running.
NO_MANAGER_WARNING_DELAY = timedelta(seconds=30)
#: Velero does not restore objects with this label: a restored document would be a new request.
VELERO_EXCLUDE_LABELS = {"velero.io/exclude-from-backup": "true"}
_ONLY_IN_JOB = (
    "the backup, the login and the servers, which only the Job can reach; to check them from here, use"
    " --dry-run with --target and --to instead of --kubernetes"
)


class _ClusterToRestore(NamedTuple):
    """The cluster that would be overwritten."""

    cached: CachedCluster
    document: OpenBaoCluster

    @property
    def full_name(self) -> str:
        return f"{self.cached.namespace}/{self.cached.name}"


def restore(
    manager: ManagerSelection,
    source: ClusterSelection,
    choice: RestoreChoice,
    *,
    yes: bool,
    dry_run: bool,
    output: str,
) -> int:
    """Show the plan, prompt, create the OpenBaoRestore, and wait for it. Returns the exit code."""
    check_options()
    check_choice(choice)
    if not source.cluster:
        raise ConfigurationError(
            DOING, "--kubernetes requires --cluster", hint="add --cluster NAMESPACE/NAME"
        )
    check_can_confirm(yes=yes, dry_run=dry_run)
    now = datetime.now(UTC)
    cluster = _fetch_cluster(manager, source.cluster)
    draft = build_restore_document(cluster.document, choice, now, source.target_name)
    document = with_api(manager, lambda api: fit_to_crd(api, cluster.cached, draft))
    require_manager(manager, cluster.cached, f"restore {cluster.full_name}")
    for line in _format_proposal(cluster, document, now):
        print_message(line)
    _warn_of_missing_identity(cluster, draft)
    if dry_run:
        _report_dry_run(document, output)
        return 0
    with cancel_on_signals() as stop:
        accepted_answers = {cluster.full_name, cluster.cached.name, "yes"}
        if not yes and not prompt_confirmation(
            confirmation_prompt(cluster.full_name), accepted_answers, stop
        ):
            doing = f"restore {cluster.full_name}"
            raise ConfigurationError(doing, "the restore was not confirmed", hint="nothing was changed")
        stop.raise_if_cancelled()
        status = with_api(manager, lambda api: _create_and_wait(api, document, stop))
    return _report_outcome(source, cluster, document, status, output)


def _fetch_cluster(manager: ManagerSelection, cluster: str) -> _ClusterToRestore:
    async def get(api: KubernetesApi) -> CachedCluster:
        def refuse(_warning: str) -> None:
            raise ConfigurationError(
                f"restore {cluster}",
                f"the namespaces default and {api.namespace} both have a cluster of this name",
                hint=f"write the name in full: {api.namespace}/{cluster} or default/{cluster}",
            )

        try:
            return await resolve_cluster(api, cluster, refuse)
        except KubernetesMissingError as error:
            hint = "list the clusters with kubectl get baoc -A"
            raise ConfigurationError(f"restore {cluster}", "there is no such cluster", hint=hint) from error

    cached = with_api(manager, get)
    document, problems = cached.read_document()
    if document is None:
        raise DocumentError(f"restore {cluster}", problems)
    return _ClusterToRestore(cached, document)


def build_restore_document(
    cluster: OpenBaoCluster, choice: RestoreChoice, now: datetime, target: str | None = None
) -> Json:
    """Build the OpenBaoRestore for these options. Raises DocumentError if no Job can execute it."""
    metadata = cluster.metadata
    deadline = ceil(parse_restore_deadline(choice).total_seconds())
    optional_fields = {
        "expectedDigest": f"sha256:{choice.sha256.lower().removeprefix('sha256:')}" if choice.sha256 else "",
        "targetName": target,
        "expectedVersion": choice.version,
        "expectedClusterID": choice.cluster_id,
    }
    source = {
        **_backup_selector(cluster, choice, now, target),
        **{name: value for name, value in optional_fields.items() if value},
    }
    spec: dict[str, Any] = {"cluster": metadata.name, "source": source}
    if choice.identity_secret:
        spec["identitySecretRef"] = {"name": choice.identity_secret}
    if choice.force:
        spec["force"] = True
    if choice.accept_other_keys:
        spec["acceptOtherKeys"] = True
    if choice.initialize:
        spec["initialize"] = True
    elif not choice.safety:
        spec["safetyBackup"] = False
    if choice.deadline:
        spec["activeDeadlineSeconds"] = deadline
    document = {
        "apiVersion": cluster.api_version,
        "kind": "OpenBaoRestore",
        "metadata": {
            "name": f"{metadata.name[:47].rstrip('-.')}-{now:%Y%m%d-%H%M%S}",
            "namespace": metadata.namespace,
            "labels": VELERO_EXCLUDE_LABELS,
        },
        "spec": spec,
    }
    try:
        problems = restore_problems(parse_restore(document, strict=True), cluster)
    except DocumentError as error:
        problems = error.problems
    if problems:
        raise _invalid_request_error(f"restore {metadata.namespace}/{metadata.name} in a Job", problems)
    return document


def _invalid_request_error(doing: str, problems: Sequence[Problem]) -> DocumentError:
    """Build an error that names what the user can correct: an option, or the OpenBaoCluster."""
    reworded = [_problem_as_option(problem) for problem in problems]
    culprits = (
        problem.path if problem.path.startswith("--") else "the OpenBaoCluster" for problem in reworded
    )
    return DocumentError(doing, reworded, hint=f"correct {' and '.join(dict.fromkeys(culprits))}")


def _problem_as_option(problem: Problem) -> Problem:
    """Reword a problem with a document field so that it names the option that set the field, if any."""
    path = fields_to_options(problem.path)
    if not path.startswith("--"):
        return problem
    option = path.partition(".")[0]  # drop a subfield, as in "--identity-secret.name"
    return Problem(option, "expected 64 hex digits" if option == "--expect-sha256" else problem.expected)


def _backup_selector(
    cluster: OpenBaoCluster, choice: RestoreChoice, now: datetime, target: str | None
) -> Json:
    """Return the field of `spec.source` that selects the backup: `latest`, `before` or `key`."""
    metadata = cluster.metadata
    backup = cluster.spec.backup
    if choice.latest:
        return {"latest": True}
    if choice.before:
        return {"before": parse_moment(choice.before, now).isoformat().replace("+00:00", "Z")}
    if backup is None:
        return {"key": choice.key}
    # `restore_problems` reports an unknown target.
    store = backup.for_target(target).target if target and target in backup.target_names else backup.target
    prefix = cluster_prefix(backup.target.path_prefix, metadata.namespace, metadata.name)
    return {"key": resolve_restore_key(choice.key, store, prefix, backup)}


# --- the confirmation prompt -------------------------------------------------------------------


def _format_proposal(cluster: _ClusterToRestore, document: Json, now: datetime) -> Iterator[str]:
    spec = document["spec"]
    action = "initialises an empty server of" if spec.get("initialize") else "overwrites everything in"
    yield f"This restore {action} the cluster {cluster.full_name}"
    yield format_field("backup", _describe_backup(cluster, spec["source"], now))
    if target := spec["source"].get("targetName"):
        yield format_field("target", target)
    for name, value in spec["source"].items():
        if name.startswith("expected"):
            yield format_field("requires", f"{name} {value}")
    yield format_field("also undoes", UNDONE_CHANGES)
    if spec.get("initialize"):
        if spec.get("force"):
            yield format_field("force", "accepts a backup from a newer version")
        yield format_field("unseal keys", "the servers will need the backup's unseal keys, or its seal")
        yield "The Job verifies the backup first, and changes nothing if any server is initialised."
        return
    if spec.get("force"):
        accepts = "accepts a backup from a newer version, or with other keys, which may seal the server"
        yield format_field("force", accepts)
    if spec.get("force") and spec.get("acceptOtherKeys"):
        yield format_field("unseal keys", "the current keys may no longer unseal the cluster afterwards")
    takes_safety_backup = spec.get("safetyBackup", True)
    yield format_field("safety backup", "taken first" if takes_safety_backup else "NONE")
    if not takes_safety_backup:
        yield f"warning: {NO_SAFETY_BACKUP_WARNING}"
    cluster_spec = cluster.document.spec
    if cluster_spec.connection is not None or cluster_spec.replicas > 1:
        # Only a forced restore is assumed to be of another cluster's backup.
        restart = RESTART_ALL_NODES_HINT if spec.get("force") else RESTART_ANY_STANDBYS_HINT
        yield f"warning: {restart}; without an automatic seal, each must then be unsealed"


def _warn_of_missing_identity(cluster: _ClusterToRestore, document: Json) -> None:
    last = cluster.cached.read_status().restorable
    spec = parse_restore(document, strict=True).spec
    if lacks_identity(spec, cluster.document.spec.backup, last.key if last else None):
        print_message(f"warning: {MISSING_IDENTITY_WARNING}")


def _report_dry_run(document: Json, output: str) -> None:
    """Print the result of a dry run.

    The API server has accepted the document in its own dry run. Only a Job could check more.
    """
    metadata = document["metadata"]
    print_message(NOT_CHECKED_PREFIX + _ONLY_IN_JOB)
    if output == "json":
        print_json({"dryRun": True, "document": document, "notChecked": [_ONLY_IN_JOB]})
    else:
        write_out(
            f"the OpenBaoRestore {metadata['namespace']}/{metadata['name']} would be created; "
            f"{DRY_RUN_NOTICE}"
        )


def _describe_backup(cluster: _ClusterToRestore, source: Mapping[str, Any], now: datetime) -> str:
    if "key" in source:
        name = source["key"].rpartition("/")[2]
        return f"the one whose ID starts with {name}" if is_id(name) else str(source["key"])
    if "before" in source:
        return f"the newest good backup until {source['before']}"
    last = cluster.cached.read_status().restorable
    if last is None:
        return "the newest good backup; the manager knows of none"
    details = f"{last.key}, {format_size(last.size)}, {format_age(last.time, now)}"
    return f"the newest good backup; the manager last saw {details}"


# --- the document, from its creation to its end ------------------------------------------------


async def _create_and_wait(api: KubernetesApi, document: Json, stop: Cancellation) -> RestoreStatus:
    namespace = document["metadata"]["namespace"]
    name = document["metadata"]["name"]
    kind = (document["apiVersion"], RESTORES[1])
    await api.create(kind, namespace, document)
    print_message(f"created the OpenBaoRestore {namespace}/{name}")
    try:
        return await _poll_until_final(api, kind, namespace, name, stop)
    except (InterruptedRunError, KubernetesError) as error:
        watch = shell.join(["kubectl", "-n", namespace, "get", "obrestore", name, "-o", "wide", "--watch"])
        print_message(f"To follow it, run: {watch}")
        hint = "the restore continues without this command: do not run it again"
        error_class = InterruptedRunError if isinstance(error, InterruptedRunError) else RestoreUnknownError
        raise error_class(f"follow the restore {namespace}/{name}", error.why, hint=hint) from error


async def _poll_until_final(
    api: KubernetesApi, kind: Kind, namespace: str, name: str, stop: Cancellation
) -> RestoreStatus:
    """Poll the restore until it completes or fails, and print each new status message."""
    started = datetime.now(UTC)
    last_message = ""
    status = RestoreStatus()
    while status.phase not in FINAL_PHASES:
        stop.raise_if_cancelled()
        try:
            status = CachedRestore.from_json(await api.get(kind, namespace, name)).read_status()
        except KubernetesMissingError as error:
            why = "the OpenBaoRestore was deleted; its Job's log has the outcome"
            raise RestoreUnknownError(f"follow the restore {namespace}/{name}", why) from error
        except KubernetesError as error:
            if not error.transient:  # the restore outlasts an outage of the API server
                raise
        message = f"{status.phase}: {fields_to_options(status.message)}" if status.message else ""
        if not message and datetime.now(UTC) - started > NO_MANAGER_WARNING_DELAY:
            message = f"no manager has started it yet; check that one is running; {ROLE_REMEDY}"
        if message != last_message and status.phase not in FINAL_PHASES:
            print_message(message)
            last_message = message
        await asyncio.sleep(POLL_INTERVAL if status.phase not in FINAL_PHASES else 0)
    return status


def _report_outcome(
    source: ClusterSelection, cluster: _ClusterToRestore, document: Json, status: RestoreStatus, output: str
) -> int:
    """Print the final status of the restore, and return the exit code."""
    metadata = document["metadata"]
    if output == "json":
        print_json({"namespace": metadata["namespace"], "name": metadata["name"], "status": status})
    succeeded = status.phase is RestorePhase.COMPLETED
    complete = status.condition("RestoreComplete")
    reason = status.reason or (complete.reason if complete else "")  # the OpenBao operator's CRD drops it
    for warning in status_warnings(status):
        print_message(f"warning: {reword_for_cli(warning, source)}")
    if not succeeded:
        print_run_error(reason, reword_for_cli(status.message, source))
    elif output != "json":
        for line in format_next_steps(status):
            write_out(line)
    for line in (*format_find_out_lines(status), *format_undo_lines(cluster.document, source, status)):
        print_message(line)
    if succeeded:
        if output != "json":
            write_out(format_result(status, source))
        return 0
    if complete is not None and complete.status == "Unknown":
        return RestoreUnknownError.exit_code
    return exit_code_for_reason(reason)
