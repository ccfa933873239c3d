"""`bao-backup operator`: the manager on Kubernetes."""

import asyncio
import gc
import os
import socket
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import click

from bao_backup.cli.selection.manager import import_with_operator_extra, page_option
from bao_backup.cli.selection.notify import notify_options
from bao_backup.managers.http import is_loopback, serve_http
from bao_backup.managers.logs import LineLog

if TYPE_CHECKING:  # --help must work without the Kubernetes libraries
    from bao_backup.adapters.kubernetes.api.job_options import JobOptions
    from bao_backup.managers.operator import LeaseNames

EPILOG = """\b
Examples:
  bao-backup operator --image registry.example/bao-backup:1.0
  bao-backup operator --image ... --namespace team-a --namespace team-b
  bao-backup operator --image ... --kubeconfig ~/.kube/config --no-lease
Every option also has a short variable: BAO_BACKUP_IMAGE, BAO_BACKUP_NAMESPACE
(names separated by spaces), and so on.

SIGTERM stops the operator within seconds. Jobs that are running continue.
"""


@click.command("operator", epilog=EPILOG, context_settings={"auto_envvar_prefix": "BAO_BACKUP"})
@click.option(
    "--namespace",
    "namespaces",
    multiple=True,
    envvar="BAO_BACKUP_NAMESPACE",
    metavar="NAME",
    help="Manage only the clusters in this namespace. Repeatable. Default: all namespaces.",
)
@click.option("--image", required=True, metavar="IMAGE", help="The bao-backup image that Jobs use.")
@click.option(
    "--image-pull-policy",
    type=click.Choice(["Always", "IfNotPresent", "Never"]),
    default="IfNotPresent",
    show_default=True,
    help="Pull policy for the image.",
)
@click.option(
    "--image-pull-secret",
    "image_pull_secrets",
    multiple=True,
    envvar="BAO_BACKUP_IMAGE_PULL_SECRET",
    metavar="NAME",
    help="Image pull Secret, in each cluster's namespace. Repeatable.",
)
@click.option(
    "--network-policy/--no-network-policy",
    default=True,
    show_default=True,
    help="Create a NetworkPolicy for the Jobs.",
)
@click.option(
    "--allowed",
    default="{}",
    metavar="JSON",
    help="What documents may use, in the format of the chart value `allowed`. Default: the minimum.",
)
@click.option("--openshift", is_flag=True, help="Let OpenShift choose the user and group IDs of pods.")
@click.option(
    "--lease-name",
    default="bao-backup",
    show_default=True,
    metavar="NAME",
    help="Name of the Lease for leader election.",
)
@click.option(
    "--lease-namespace", metavar="NAME", help="Namespace of the Lease. Default: this pod's namespace."
)
@click.option(
    "--lease/--no-lease",
    default=True,
    show_default=True,
    help="Elect a leader. Without a Lease, run only one replica.",
)
@click.option(
    "--max-runs",
    type=click.IntRange(0),
    default=0,
    metavar="N",
    help="Maximum number of concurrent runs. Default: no limit.",
)
@click.option(
    "--listen",
    metavar="HOST:PORT",
    default="0.0.0.0:9180",
    show_default=True,
    help="Address for probes, /metrics and the status page. A port alone binds all interfaces.",
)
@page_option
@click.option(
    "--log-format",
    type=click.Choice(["text", "json"]),
    default="json",
    show_default=True,
    help="Log format.",
)
@click.option(
    "--kubeconfig",
    metavar="FILE",
    default="",
    help="Kubeconfig, to run outside a cluster. Default: KUBECONFIG.",
)
@click.option("--context", "kube_context", metavar="NAME", default="", help="Kubeconfig context to use.")
@click.option("--verbose", "-v", is_flag=True, help="Log the details of errors.")
@click.option(
    "--notify-config-map",
    metavar="NAME",
    help="ConfigMap that records sent notifications, in the Lease's namespace. Default: LEASE-notifications.",
)
@notify_options
def operator_command(
    *,
    namespaces: tuple[str, ...],
    max_runs: int,
    listen: str,
    page: bool | None,
    log_format: str,
    kubeconfig: str,
    kube_context: str,
    verbose: bool,
    **options: Any,
) -> None:
    """Run scheduled backups as Kubernetes Jobs."""
    operator_module = import_with_operator_extra("bao_backup.managers.operator")
    from bao_backup.adapters.kubernetes.api.connection import connect, pod_namespace
    from bao_backup.adapters.kubernetes.runtime.ledger import LedgerConfigMap
    from bao_backup.cli.remedies import RemedyCompleter
    from bao_backup.managers.notifications import Notifications
    from bao_backup.managers.status_page import EventRecordingLog, StatusPage

    with_page = is_loopback(listen) if page is None else page
    log_class = EventRecordingLog if with_page else LineLog
    log = log_class(log_format, verbose=verbose)

    receivers = options["notify"].for_manager()
    lease_namespace = options["lease_namespace"] or pod_namespace()
    ledger_name = options["notify_config_map"] or f"{options['lease_name']}-notifications"

    async def manage() -> None:
        manager = operator_module.KubernetesManager(
            await connect(kubeconfig, kube_context),
            namespaces=namespaces,
            options=_job_options(options),
            lease=_lease_names(options) if options["lease"] else None,
            log=log,
            max_runs=max_runs,
        )
        manager.health.complete = RemedyCompleter.for_manager({"--kubernetes": ""})
        status_page = None
        if isinstance(log, EventRecordingLog):
            status_page = StatusPage(manager.health.fleet, log.events, ["--kubernetes"], any_host=bool(page))
        with serve_http(
            listen,
            alive=manager.alive,
            ready=manager.ready,
            read_metrics=manager.cluster_metrics,
            fleet=manager.health.fleet,
            page=status_page,
        ) as address:
            log.write(f"{'status page, ' if status_page else ''}probes and metrics on http://{address}")
            source = f"the operator {lease_namespace}/{options['lease_name']}"
            notifications = Notifications(receivers, source, manager.health, manager.alive, log)
            # Each page of a list has thousands of short-lived objects, which would start full collections.
            gc.freeze()
            gc.set_threshold(20_000)
            await manager.run(
                lambda api: notifications.sending(LedgerConfigMap(api, lease_namespace, ledger_name))
            )

    asyncio.run(manage())


def _job_options(options: Mapping[str, Any]) -> JobOptions:
    from bao_backup.adapters.kubernetes.api.connection import api_audiences
    from bao_backup.adapters.kubernetes.api.job_options import DEFAULT_AUDIENCE, JobOptions
    from bao_backup.core.admission.allowlist import parse_allowlist

    audience = os.environ.get("OPENBAO_JWT_AUDIENCE") or DEFAULT_AUDIENCE
    return JobOptions(
        image=options["image"],
        image_pull_policy=options["image_pull_policy"],
        image_pull_secrets=options["image_pull_secrets"],
        audience=audience,
        allowlist=parse_allowlist(options["allowed"]).with_manager_defaults(
            image=options["image"], audience=audience, api_audiences=api_audiences()
        ),
        openshift=options["openshift"],
        network_policy=options["network_policy"],
    )


def _lease_names(options: Mapping[str, Any]) -> LeaseNames:
    from bao_backup.adapters.kubernetes.api.connection import pod_namespace
    from bao_backup.managers.operator import LeaseNames

    return LeaseNames(
        namespace=options["lease_namespace"] or pod_namespace(),
        name=options["lease_name"],
        identity=os.environ.get("POD_NAME") or f"{socket.gethostname()}-{os.getpid()}",
    )
