"""The servers, documents and files that the recorded sessions use, all in one folder."""

import os
import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import yaml
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import allow_snapshots, create_token
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.ports import free_ports
from tests.harness.process import wait_until

from demo.drawing import WIDTH
from demo.recording import Command, Recording, record

SECRET = {"user": "app", "password": "correct horse"}
#: bao-backup lays out its tables before an address is replaced by a host name, so each address is as long as
#: its name, ports included.
ADDRESSES = {"vault-0": "127.100.100.10", "new-0": "127.100.10.1", "stage-0": "127.100.100.11"}


class Stage:
    """OpenBao with a few secrets, an empty folder for backups, and the user's working folder."""

    def __init__(self, folder: Path, ends: ExitStack) -> None:
        self._folder = folder
        self._ends = ends
        self._program = program(OPENBAO)
        self.work, binaries = folder / "work", folder / "bin"
        backups, self.nightly = folder / "backups", folder / "nightly"
        for each in (self.work, binaries, backups, self.nightly):
            each.mkdir()
        (binaries / "bao").symlink_to(self._program.binary)
        (binaries / "bao-backup").write_text(f'#!/bin/sh\nexec "{sys.executable}" -m bao_backup "$@"\n')
        (binaries / "bao-backup").chmod(0o755)
        self.environment = {
            "PATH": f"{binaries}:{os.environ['PATH']}",
            "HOME": str(self.work),
            "STATE_DIRECTORY": str(folder / "state"),
            "COLUMNS": str(WIDTH),
            "TERM": "xterm-256color",
            "LANG": "C.UTF-8",
        }
        #: Maps each path and address of this run to the placeholder that readers see.
        self._names = {
            str(backups): "/backups",
            str(self.nightly): "/srv/backups",
            str(self.work): "/etc/bao-backup",
            str(folder / "state"): "/var/lib/bao-backup",
        }
        self.cluster = self._start("vault-0")
        self._root_token = self.cluster.root_token
        for number in range(40):
            self.cluster.write_secret(f"app/service-{number}", {"key": os.urandom(300).hex()})
        self.cluster.write_secret("app/db", SECRET)
        (self.work / "keys").write_text(self.cluster.unseal_key)
        self._describe()

    def _start(self, name: str, *, initialize: bool = True) -> RaftCluster:
        cluster = RaftCluster(self._folder / name, self._program, address=ADDRESSES[name])
        self._ends.callback(cluster.stop)
        if initialize:
            cluster.start()
        else:
            cluster.nodes[0].start()
        self._names[cluster.addresses[0]] = f"https://{name}.example:8200"
        self._names[cluster.nodes[0].place.cluster_url.removeprefix("https://")] = f"{name}.example:8201"
        shutil.copyfile(str(cluster.ca_file), self.work / "ca.crt")
        (self.work / "token").write_text(cluster.root_token)
        self.environment |= {
            "BAO_ADDR": cluster.addresses[0],
            "BAO_CACERT": str(self.work / "ca.crt"),
            "BAO_TOKEN": cluster.root_token,
        }
        return cluster

    def _describe(self) -> None:
        """Write a document for the cluster, and one for a cluster whose servers are unreachable."""
        secret = self.work / "secrets" / "vault-login"
        secret.mkdir(parents=True)
        secret.parent.chmod(0o700)
        (secret / "token").write_text(
            create_token(self.cluster, [allow_snapshots(self.cluster)], period="720h")
        )
        gone = f"https://{ADDRESSES['stage-0']}:{free_ports(1)[0]}"
        self._names[gone] = "https://stage-0.example:8200"
        for name, address in (("vault", self.cluster.addresses[0]), ("staging", gone)):
            document = {
                "apiVersion": "openbao.org/v1alpha1",
                "kind": "OpenBaoCluster",
                "metadata": {"name": name},
                "spec": {
                    "connection": {"addresses": [address], "caFile": str(self.work / "ca.crt")},
                    "backup": {
                        "schedule": "0 2 * * *",
                        "activeDeadlineSeconds": 10,
                        "tokenSecretRef": {"name": "vault-login"},
                        "target": {"provider": "file", "path": str(self.nightly)},
                        "retention": {"keepDaily": 7, "keepWeekly": 4},
                    },
                },
            }
            (self.work / f"{name}.yaml").write_text(yaml.safe_dump(document))

    def run(self, command: Command) -> Recording:
        """Run a session's command, and return its output with placeholders for local paths and addresses."""
        line = command.line.replace("\\\n", " ")
        for ours, theirs in self._names.items():
            line = line.replace(theirs, ours)
        ran = Command(line, command.answers, command.exit_code)
        recording = record(ran, self.environment, self.work)
        recording.lines = [self.public(line) for line in recording.lines]
        return recording

    def public(self, text: str) -> str:
        """Replace local paths and addresses with placeholders. Raises SystemExit if private text remains."""
        for ours, theirs in self._names.items():
            if len(theirs) > len(ours):
                raise SystemExit(f"{theirs} is longer than {ours}, and would break the rows of a table")
            text = text.replace(ours, theirs)
        private = (str(self._folder), str(Path.home()), socket.gethostname(), self._root_token)
        if re.search("|".join(map(re.escape, (*private, "127.0.0.1", *ADDRESSES.values()))), text):
            raise SystemExit(f"this is of this machine alone, and would be in a picture: {text}")
        return text

    # --- scenes between two commands -----------------------------------------------------------

    def new_server(self) -> None:
        """Stop the old server, and start a new, uninitialised one."""
        self.cluster.stop()
        (self.work / "token").rename(self.work / "old-token")
        self.cluster = self._start("new-0", initialize=False)
        del self.environment["BAO_TOKEN"]

    def manager(self) -> None:
        """Start the manager, and wait until a backup of the unreachable cluster has failed."""
        command = ["bao-backup", "serve", "--config", ".", "--listen", "127.0.0.1:0"]
        log = self._folder / "log"
        with log.open("wb") as output:
            process = subprocess.Popen(
                command, env=self.environment, cwd=self.work, stdout=output, stderr=output
            )
        self._ends.callback(process.wait)
        self._ends.callback(process.terminate)
        wait_until("the manager", lambda: "managing 2 clusters" in log.read_text(), seconds=30, log=log)
        request = ["bao-backup", "trigger", "staging"]
        subprocess.run(request, env=self.environment, cwd=self.work, check=True, capture_output=True)
        wait_until("the failure", lambda: "NoLeader" in log.read_text(), seconds=30, log=log)


#: A step that changes the stage between two commands of a session.
Scene = Callable[[Stage], None]


@contextmanager
def stage(folder: Path) -> Iterator[Stage]:
    """Yield a stage, and stop all its processes on exit."""
    with ExitStack() as ends:
        yield Stage(folder, ends)
