"""Runs `bao-backup serve` for the demo, with its document and a webhook that receives its notifications."""

import json
import re
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from queue import SimpleQueue

import yaml
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer
from tests.harness.process import tail

from bao_backup.adapters.local.clusters import ClusterTable
from bao_backup.adapters.local.database import Database
from bao_backup.adapters.local.events import MAX_EVENTS, EventTable
from bao_backup.core.documents.status import BackupStatus
from demo.terminal import Terminal

KEPT = 2
#: The timeout of each wait, in seconds.
TIMEOUT = 240.0
#: The reasons of the events that are shown, in addition to all warnings.
RESULTS = ("BackupCompleted", "RetentionApplied")


class Manager:
    """A `bao-backup serve` that backs up one server into a folder."""

    def __init__(self, terminal: Terminal, connection: dict[str, object], token: str) -> None:
        self._terminal = terminal
        self._connection = connection
        self._log = terminal.folder / "serve.log"
        self._events_seen = 0
        self._messages: SimpleQueue[dict] = SimpleQueue()
        #: The codes of the unresolved findings that the webhook has received.
        self.alerts: set[str] = set()
        self.target = terminal.folder / "backups"
        self.target.mkdir()
        secret = terminal.folder / "secrets" / "login"
        secret.mkdir(parents=True)
        (secret / "token").write_text(token)

    def schedule(self, expression: str) -> None:
        """Write the document with this schedule. A running manager picks it up."""
        document = {
            "apiVersion": "openbao.org/v1alpha1",
            "kind": "OpenBaoCluster",
            "metadata": {"name": "demo"},
            "spec": {
                "connection": self._connection,
                "backup": {
                    "schedule": expression,
                    "tokenSecretRef": {"name": "login"},
                    "target": {"provider": "file", "path": str(self.target)},
                    "retention": {"maxCount": KEPT},
                },
            },
        }
        # Replace the file atomically, so that the manager never reads a partial one.
        draft = self._terminal.folder / "draft"
        draft.write_text(yaml.safe_dump(document, sort_keys=False))
        draft.replace(self._terminal.folder / "clusters.yaml")

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run the manager and the webhook."""
        self._terminal.export(BAO_BACKUP_CONFIG="clusters.yaml", BAO_BACKUP_STATE="state")
        with HttpServer(self._receive) as webhook:
            command = f"bao-backup serve --listen 127.0.0.1:0 --notify {webhook.url}"
            self._process = self._terminal.start(command, self._log)
            try:
                self.watch_until("the manager runs", lambda _: True)
                yield
            finally:
                self._process.terminate()
                self._process.wait(TIMEOUT)

    @property
    def page(self) -> str:
        """The address of the status page, as the manager logged it."""
        return re.search(r"status page.* (http://\S+)", self._log.read_text())[1]

    def watch_until(self, what: str, done: Callable[[BackupStatus], object]) -> BackupStatus:
        """Show events and notifications until `done` accepts the cluster's status, and return the status."""
        deadline = time.monotonic() + TIMEOUT
        while self._process.poll() is None and time.monotonic() < deadline:
            status = self._observe()
            self._show_notifications()
            if status is not None and done(status):
                return status
            time.sleep(0.1)
        raise SystemExit(f"Gave up waiting until {what}{tail(self._log)}")

    def _observe(self) -> BackupStatus | None:
        """Show the new events, and return the status."""
        # Until it logs this line, the manager is still creating its database.
        if b"managing 1 cluster" not in self._log.read_bytes():
            return None
        with closing(Database(self._terminal.folder / "state" / "state.db")) as database:
            [cluster] = ClusterTable(database).list_present()
            events = EventTable(database).newest(cluster.uid, MAX_EVENTS)
        for event in events[self._events_seen :]:
            if event.warning or event.reason in RESULTS:
                style = "red" if event.warning else "none"
                self._terminal.say(f"[serve] {event.reason}: {event.message}", style)
        self._events_seen = len(events)
        return cluster.status

    def _receive(self, request: HttpRequest) -> HttpResponse:
        self._messages.put(json.loads(request.body))
        return HttpResponse()

    def _show_notifications(self) -> None:
        while not self._messages.empty():
            message = self._messages.get()
            for line in filter(None, message["text"].splitlines()):
                self._terminal.say(f"[webhook] {line}", "yellow")
            for finding in message["data"]["findings"]:
                if finding["state"] == "resolved":
                    self.alerts.discard(finding["code"])
                else:
                    self.alerts.add(finding["code"])
