"""Runs the demonstration, reports what happens, and cleans up after itself."""

from __future__ import annotations

import argparse
import json
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from queue import SimpleQueue

from rich.console import Console
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer

from bao_backup.adapters.local.clusters import ClusterTable
from bao_backup.adapters.local.database import Database
from bao_backup.adapters.local.events import EventTable
from bao_backup.core.documents.status import BackupStatus
from demo.accident import lose_and_recover, prepare
from demo.server import DemoServer, RealServer, choose, is_downloaded

#: Seconds between two slots.
EVERY = 3
KEPT = 3
PROGRAM = [sys.executable, "-m", "bao_backup"]
#: No single step takes longer, in seconds.
TIMEOUT = 240.0
GREETING = "hello from OpenBao"


class Demo:
    """One demonstration in a folder of its own."""

    def __init__(self, folder: Path, console: Console) -> None:
        self._folder = folder
        self._console = console
        self._config = folder / "clusters.json"
        self._state = folder / "state"
        self.target = folder / "backups"
        self._describe = 0
        self._arrived: SimpleQueue[dict] = SimpleQueue()
        #: The code of a finding -> the last state that the webhook was told.
        self.notified: dict[str, str] = {}
        self._begun = time.monotonic()

    def say(self, words: str, style: str = "") -> None:
        """A line with the seconds since the beginning."""
        stamp = f"{time.monotonic() - self._begun:5.1f}s"
        self._console.print(f"[dim]{stamp}[/dim]  ", end="")
        self._console.print(words, style=style or None, markup=False, highlight=False, soft_wrap=True)

    def configure(self, server: DemoServer) -> None:
        """Write the document, the Secret and the empty target."""
        secret = self._folder / "secrets" / "token"
        secret.mkdir(parents=True)
        (secret / "token").write_text(server.token)
        self.target.mkdir()
        document = {
            "apiVersion": "openbao.org/v1alpha1",
            "kind": "OpenBaoCluster",
            "metadata": {"name": "demo"},
            "spec": {
                "connection": server.connection,
                "backup": {
                    "schedule": f"@every {EVERY}s",
                    "activeDeadlineSeconds": 10,
                    "tokenSecretRef": {"name": "token"},
                    "target": {"provider": "file", "path": str(self.target)},
                    "retention": {"maxCount": KEPT},
                },
            },
        }
        self._config.write_text(json.dumps(document, indent=2))

    def drop_deadline(self) -> None:
        """The short deadline is for the run that crashes. Nothing repeats a backup that a person starts."""
        document = json.loads(self._config.read_text())
        del document["spec"]["backup"]["activeDeadlineSeconds"]
        self._config.write_text(json.dumps(document, indent=2))

    def slow_down(self, seconds: int) -> None:
        """Give each run so many seconds until the next slot."""
        self.say(f"this machine is busy, and slots are missed: from now on a backup @every {seconds}s")
        document = json.loads(self._config.read_text())
        document["spec"]["backup"] |= {"schedule": f"@every {seconds}s", "activeDeadlineSeconds": 60}
        self._config.write_text(json.dumps(document, indent=2))

    @contextmanager
    def manager(self) -> Iterator[None]:
        """Run the manager, and a webhook that it notifies."""
        options = ["--config", str(self._config), "--state", str(self._state), "--listen", "127.0.0.1:0"]
        with (self._folder / "log").open("ab") as log, HttpServer(self._receive) as webhook:
            command = [*PROGRAM, "serve", *options, "--grace", "5", "--notify", webhook.url]
            process = subprocess.Popen(command, stdout=log, stderr=log)
            try:
                yield
            finally:
                process.terminate()
                process.wait(TIMEOUT)

    def _receive(self, request: HttpRequest) -> HttpResponse:
        self._arrived.put(json.loads(request.body))
        return HttpResponse()

    @property
    def page(self) -> str:
        """The address of the status page, as the manager logged it."""
        return re.search(r"status page.* (http://\S+)", (self._folder / "log").read_text())[1]

    def until(self, what: str, done: Callable[[BackupStatus], bool], pause: float = 0.1) -> BackupStatus:
        """Tell what happens until it is so."""
        end = time.monotonic() + TIMEOUT
        while time.monotonic() < end:
            status = self._look()
            self._show_notifications()
            if status is not None and done(status):
                return status
            time.sleep(pause)
        log = (self._folder / "log").read_text()[-2000:]
        raise SystemExit(f"gave up after {TIMEOUT:g} s waiting until {what}; the manager's log ends:\n{log}")

    def _show_notifications(self) -> None:
        while not self._arrived.empty():
            message = self._arrived.get()
            self.say(f"✉ the webhook receives: {message['title']}", "bold yellow")
            for line in filter(None, message["text"].splitlines()[1:]):
                self.say(f"  {line}", "yellow")
            self.notified |= {each["code"]: each["state"] for each in message["data"]["findings"]}

    def _look(self) -> BackupStatus | None:
        # Before that line the manager is still creating its database.
        if b"managing 1 cluster" not in (self._folder / "log").read_bytes():
            return None
        database = Database(self._state / "state.db")
        try:
            for row in ClusterTable(database).list_present():
                events = EventTable(database).newest(row.uid, 200)
                for event in events[self._describe :]:
                    mark, style = ("✗", "red") if event.warning else ("✓", "green")
                    self.say(f"{mark} {event.reason}: {event.message}", style)
                self._describe = len(events)
                return row.status
        finally:
            database.close()
        return None

    def command(self, *arguments: str) -> str:
        """Run a command as a person would, in the demonstration's folder. Show and return what it prints."""
        self.say(f"$ bao-backup {' '.join(arguments)}", "bold")
        command = [*PROGRAM, *arguments, "--config", str(self._config)]
        done = subprocess.run(
            command,
            cwd=self._folder,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        self._console.print(done.stdout.rstrip(), markup=False, highlight=False, soft_wrap=True)
        if done.returncode:
            raise SystemExit(done.returncode)
        return done.stdout


def main() -> None:
    """The demonstration."""
    parser = argparse.ArgumentParser(prog="demo", description=__doc__)
    parser.add_argument("--keep", action="store_true", help="keep the folder with the backups")
    parser.add_argument("--pause", action="store_true", help="wait for Enter while the status page is served")
    options = parser.parse_args()
    keep = options.keep
    folder = Path(tempfile.mkdtemp(prefix="bao-backup-demo-"))
    server: DemoServer | None = None
    demo = Demo(folder, Console())
    try:
        if not is_downloaded():
            demo.say("downloading OpenBao (75 MB, once; its hash is pinned)")
        server = choose(folder)
        demo.say(f"starting {server.name}")
        server.start()
        server.write(GREETING)
        if isinstance(server, RealServer):
            prepare(server.cluster)
        demo.configure(server)
        with demo.manager():
            back_up(demo, server)
            if options.pause:
                input(f"Open {demo.page}, then press Enter. ")
        demo.drop_deadline()
        restore(demo, server)
        if isinstance(server, RealServer):
            lose_and_recover(demo.say, demo.command, server.cluster, folder)
        else:
            demo.say("bringing back a folder and a policy is left out: it needs the real OpenBao")
    finally:
        if server is not None:
            server.end()
        if not keep:
            shutil.rmtree(folder)
    demo.say(f"the backups stay in {demo.target}" if keep else "all of it is removed again (--keep keeps it)")


def back_up(demo: Demo, server: DemoServer) -> None:
    """Scheduled backups, retention, and a server that crashes in the middle of one."""
    demo.say(f"bao-backup serve: a backup @every {EVERY}s into a folder, the newest {KEPT} are kept", "bold")
    demo.until("the manager runs", lambda _: True)
    demo.say(f"its status page: {demo.page} (python -m demo --pause leaves time to look at it)", "bold")
    demo.until("two backups are there", lambda status: status.successful_backups >= 2)
    demo.until("retention has dropped one", lambda status: status.successful_backups > KEPT)
    demo.say("now the server crashes in the middle of a run", "bold")
    demo.until("a run is under way", under_way, pause=0.01)
    server.crash()
    failed = demo.until(
        "the run has failed, and is counted",
        lambda status: status.consecutive_failures > 0 and not under_way(status),
    )
    demo.until("the webhook is told", lambda _: demo.notified.get("BackupFailing") == "firing")
    demo.say(f"the run failed: {failed.last_failure_reason}; the server is started again")
    server.recover()
    every, latest = EVERY, next_backup(demo, failed)
    while latest.consecutive_failures:
        demo.slow_down(every := 2 * every)
        latest = next_backup(demo, latest)
    demo.until("the webhook is told of the end", lambda _: demo.notified["BackupFailing"] == "resolved")


def next_backup(demo: Demo, before: BackupStatus) -> BackupStatus:
    """Wait for one more backup than this status has."""
    return demo.until(
        "it has recovered", lambda status: status.successful_backups > before.successful_backups
    )


def restore(demo: Demo, server: DemoServer) -> None:
    """A secret is overwritten by mistake, and comes back."""
    demo.say("what there is now:", "bold")
    demo.command("list")
    demo.say(f"the secret is {server.read()!r}; somebody overwrites it", "bold")
    server.write("overwritten by mistake")
    demo.say(f"the secret is {server.read()!r}", "red")
    demo.command("restore", "--latest", "--yes")
    greeting = server.read()
    if greeting != GREETING:
        raise SystemExit(f"the secret did not come back: it is {greeting!r}")
    demo.say(f"the secret is {greeting!r} again", "green")


def under_way(status: BackupStatus) -> bool:
    """Whether a run is under way."""
    return status.attempt is not None and status.attempt.under_way


if __name__ == "__main__":
    main()
