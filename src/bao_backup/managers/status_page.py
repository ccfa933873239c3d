"""The routes of the status page. It shows the manager's state, and sends no requests of its own."""

import threading
from collections import OrderedDict
from collections.abc import Callable, Sequence
from contextlib import closing
from datetime import UTC, datetime
from http import HTTPStatus
from pathlib import Path
from urllib.parse import parse_qsl

from bao_backup.adapters.local.database import Access, Database
from bao_backup.adapters.local.events import EventTable
from bao_backup.core import shell
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.managers.http import Request, Response, is_loopback
from bao_backup.managers.logs import LineLog
from bao_backup.pages.rendering import LIVE_POLICY
from bao_backup.pages.status import (
    STATES,
    Event,
    Filter,
    RestoreCommand,
    cluster_page,
    fleet_page,
    notice_page,
)

#: How many events a cluster's page shows.
MAX_SHOWN_EVENTS = 10
#: The maximum number of clusters, including deleted ones, whose events are kept in memory.
MAX_RECORDED_CLUSTERS = 20_000
_MAX_MESSAGE_LENGTH = 1000
_HEADERS = (
    f"Content-Security-Policy: {LIVE_POLICY}; frame-ancestors 'none'",
    "X-Content-Type-Options: nosniff",
    "Referrer-Policy: no-referrer",
    "Cache-Control: no-store",
)
_NOT_LEADER_MESSAGE = (
    "It is starting, or another replica holds the Lease. Reload in a moment, or open the page of the replica "
    "that `kubectl get lease -A` names as the holder."
)


class StatusPage:
    """Handles `/` and `/cluster`. Thread-safe.

    Args:
        fleet: returns the manager's current health.
        events: returns a cluster's recent events, oldest first.
        restore_options: the options with which `bao-backup restore` finds this manager's clusters.
        secrets: the folder of the Secrets. None on Kubernetes.
        any_host: accept any Host header. Otherwise only loopback names are accepted, so that another site
            cannot read the page through a visitor's browser by DNS rebinding.
    """

    def __init__(
        self,
        fleet: Callable[[], Fleet],
        events: Callable[[ClusterHealth], Sequence[Event]],
        restore_options: Sequence[str],
        *,
        secrets: str | None = None,
        any_host: bool,
    ) -> None:
        self._fleet = fleet
        self._events = events
        self._restore_options = restore_options
        self._secrets = secrets
        self._any_host = any_host

    def __call__(self, request: Request) -> Response:
        """Return the response to a request for `/` or `/cluster`."""
        if not (self._any_host or is_loopback(request.host)):
            return Response(
                HTTPStatus.FORBIDDEN, b"open the page as localhost, or allow other names with --page\n"
            )
        try:
            status, html = self._render(request.path, dict(parse_qsl(request.query)))
        except Exception as error:  # noqa: BLE001 - the server would close the connection silently
            bug = f"cannot build the page: {type(error).__name__}; please report this bug"
            why = error.message if isinstance(error, BaoBackupError) else bug
            status = HTTPStatus.INTERNAL_SERVER_ERROR
            html = notice_page("Status unavailable", why)
        return Response(status, html.encode(), "text/html; charset=utf-8", _HEADERS)

    def _render(self, path: str, query: dict[str, str]) -> tuple[HTTPStatus, str]:
        fleet = self._fleet()
        if not fleet.is_leader:
            html = notice_page("This manager is not the leader", _NOT_LEADER_MESSAGE, fleet.findings)
            return HTTPStatus.SERVICE_UNAVAILABLE, html
        if path == "/":
            state = query.get("state", "")
            page = query.get("page", "")
            page_number = int(page) if page.isdecimal() and len(page) < 9 else 1
            row_filter = Filter(query.get("q", "")[:200], state if state in STATES else "", page_number)
            return HTTPStatus.OK, fleet_page(fleet, row_filter)
        namespace = query.get("namespace", "")
        name = query.get("name", "")
        matches = (
            cluster for cluster in fleet.clusters if (cluster.namespace, cluster.name) == (namespace, name)
        )
        cluster = next(matches, None)
        if cluster is None:
            return HTTPStatus.NOT_FOUND, notice_page(
                "No such cluster", "This manager has no cluster with that name."
            )
        restore = self._restore_command(cluster)
        return HTTPStatus.OK, cluster_page(fleet, cluster, self._events(cluster), restore)

    def _restore_command(self, cluster: ClusterHealth) -> RestoreCommand:
        """Build the command that restores the cluster's newest good backup."""
        backup = cluster.status.restorable
        key = backup.key if backup else ""
        on_kubernetes = self._secrets is None
        # The OpenBao operator's CRD of restores takes only a key.
        backup_options = ("--key", key) if key and on_kubernetes else ("--latest",)
        words = ("bao-backup", "restore", *self._restore_options, "--cluster", cluster.full_name)
        document = cluster.read_document()
        command = RestoreCommand(
            shell.join((*words, *backup_options)), on_kubernetes, set_address=_set_address_command(document)
        )
        if not is_encrypted(key):
            return command
        spec = document.spec.backup if document else None
        secret = spec.drills.identity_secret if spec and spec.drills else ""
        if on_kubernetes:
            option, identity, placeholder = "--identity-secret", secret, "NAME"
        else:
            option, identity, placeholder = "--identity", f"{self._secrets}/{secret}", "FILE"
        if not secret:
            return command._replace(text=f"{command.text} {option} {placeholder}", encrypted=True)
        text = f"{command.text} {option} {shell.quote(identity)}"
        return command._replace(text=text, encrypted=True, identity=identity)


def _set_address_command(document: OpenBaoCluster | None) -> str | None:
    """Return the command that sets `BAO_ADDR` to the document's first address, or None if it has none."""
    connection = document.spec.connection if document else None
    if connection is None or not connection.addresses:
        return None
    return f"export BAO_ADDR={shell.quote(connection.addresses[0])}"


def read_stored_events(database_file: Path, cluster: ClusterHealth) -> list[Event]:
    """Read a cluster's recent events from the embedded manager's database."""
    with closing(Database(database_file, Access.READ)) as database:
        rows = EventTable(database).newest(cluster.uid, MAX_SHOWN_EVENTS)
    return [Event(datetime.fromisoformat(row.time), row.reason, row.message, row.warning) for row in rows]


class EventRecordingLog(LineLog):
    """A log that keeps each cluster's recent events, so that the page need not query the API server."""

    def __init__(self, log_format: str, *, verbose: bool = False) -> None:
        super().__init__(log_format, verbose=verbose)
        self._lock = threading.Lock()
        self._events: OrderedDict[str, tuple[Event, ...]] = OrderedDict()

    def write(
        self,
        message: str,
        *,
        cluster: str = "",
        reason: str = "",
        warning: bool = False,
        error: BaoBackupError | None = None,
    ) -> None:
        super().write(message, cluster=cluster, reason=reason, warning=warning, error=error)
        if not cluster:
            return
        event = Event(datetime.now(UTC), reason, message[:_MAX_MESSAGE_LENGTH], warning)
        with self._lock:
            self._events[cluster] = (*self._events.pop(cluster, ()), event)[-MAX_SHOWN_EVENTS:]
            if len(self._events) > MAX_RECORDED_CLUSTERS:
                self._events.popitem(last=False)

    def events(self, cluster: ClusterHealth) -> Sequence[Event]:
        """Return the cluster's most recent events since this process started."""
        with self._lock:
            return self._events.get(f"{cluster.namespace}/{cluster.name}", ())
