"""Runs bao-backup as users do: as a separate process, with documents, Secrets and an exit code.

A `LeakChecker` records all output of these processes, and checks at the end that it contains no secret.
"""

import json
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml
from msgspec.structs import replace
from tests.harness import forks, trust
from tests.harness.errors import HarnessError
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import allow_snapshots, create_token
from tests.harness.process import SLOWER, kill_group, tail

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.environment import to_environment

#: A closed port that replaces the metadata endpoint, where the AWS library looks for credentials.
NOWHERE = "http://127.0.0.1:9"
#: Matches anything that looks like a Vault or OpenBao token, or like a JWT.
TOKENS = re.compile(r"\b(?:hv[sbr]\.[\w-]{20,}|[sbr]\.[A-Za-z0-9]{24,}|eyJ[\w-]+\.eyJ[\w-]+)")
#: The part size, small enough that a snapshot of `FILLED` bytes is uploaded in several parts.
PART = 5 << 20
#: The minimum amount of data in a single-node and in a three-node cluster. The latter is larger so that a
#: dying leader cannot have sent the end of the stream yet: Linux buffers 4 MiB for a socket.
FILLED = 7 << 20
FILLED_THREE = 14 << 20


class LeakChecker:
    """Collects the tests' secrets and bao-backup's output and files, and finds secrets that leaked."""

    def __init__(self) -> None:
        self._secrets: dict[str, str] = {}
        self._seen: list[tuple[str, str]] = []

    def secret(self, what: str, value: str) -> str:
        """Register `value` as a secret that must not appear anywhere, and return it."""
        if value:
            self._secrets[value] = what
        return value

    def saw(self, where: str, text: str | bytes) -> None:
        """Record some output, or the content of a file, to be searched for secrets."""
        self._seen.append((where, text if isinstance(text, str) else text.decode(errors="replace")))

    def saw_folder(self, folder: Path) -> None:
        """Record the content of every file in a folder."""
        for file in folder.rglob("*"):
            if file.is_file():
                self.saw(str(file), file.read_bytes())

    def leaks(self) -> list[str]:
        """Return which secret appeared where, without repeating the values."""
        found = []
        for where, text in self._seen:
            found += [f"{what} in {where}" for value, what in self._secrets.items() if value in text]
            found += [f"{match[0][:6]}... in {where}" for match in TOKENS.finditer(text)]
        return found

    @property
    def places(self) -> int:
        """The number of recorded texts."""
        return len(self._seen)


@dataclass(frozen=True)
class Ended:
    """The exit code, output and duration of a finished process."""

    code: int
    out: str = field(repr=False)
    err: str
    seconds: float
    #: The result file that a Job wrote; empty if it wrote none.
    result: dict[str, Any] = field(default_factory=dict)

    @property
    def json(self) -> Any:
        """The parsed output of a command that ran with `--output json`."""
        return json.loads(self.out)


class Running:
    """A bao-backup process that has been started."""

    def __init__(
        self,
        leak_checker: LeakChecker,
        command: Sequence[str],
        variables: Mapping[str, str],
        log: Path,
        terminal: int | None = None,
    ) -> None:
        """Start the process. If `terminal` is given, standard error goes to that descriptor, not a file."""
        self._leak_checker = leak_checker
        self._log = log
        self._begun = time.monotonic()
        with log.with_suffix(".out").open("wb") as out, log.with_suffix(".err").open("wb") as err:
            # The process gets its own session, like a service, so signals sent to the tests do not reach it.
            self.process = forks.start(
                command, env=variables, stdout=out, stderr=err if terminal is None else terminal
            )
        leak_checker.saw(f"command line of {command[3:5]}", "\0".join(map(str, command)))

    @property
    def pid(self) -> int:
        """The process ID."""
        return self.process.pid

    @property
    def stderr(self) -> str:
        """The process's standard error so far."""
        return self._log.with_suffix(".err").read_text(encoding="utf-8", errors="replace")

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the process."""
        os.kill(self.pid, number)

    def wait(self, seconds: float = 60) -> Ended:
        """Wait for the process to exit. On a timeout, kill it and raise HarnessError."""
        try:
            code = self.process.wait(seconds * SLOWER)
        except subprocess.TimeoutExpired:
            self.kill()
            log_tail = tail(self._log.with_suffix(".err"))
            raise HarnessError(f"it did not end within {seconds * SLOWER:g} s{log_tail}") from None
        out = self._log.with_suffix(".out").read_text(encoding="utf-8", errors="replace")
        seconds = time.monotonic() - self._begun
        report = self._log.with_suffix(".result")
        result = report.read_text(encoding="utf-8") if report.exists() else "{}"
        self._leak_checker.saw(f"run of {self._log}", out + self.stderr + result)
        return Ended(code, out, self.stderr, seconds, json.loads(result))

    def kill(self) -> None:
        """Kill the process group with SIGKILL, and wait for the process."""
        if self.process.poll() is None:
            kill_group(self.pid)
        self.process.wait()


class Site:
    """A folder with documents and Secrets, with methods that run bao-backup on them."""

    def __init__(self, folder: Path, leak_checker: LeakChecker) -> None:
        self.folder = folder
        self.documents = folder / "documents"
        self.secrets = folder / "secrets"
        self.leak_checker = leak_checker
        self._runs: list[Running] = []
        self.documents.mkdir(parents=True)
        self.secrets.mkdir()

    # --- configuration ---------------------------------------------------------------------------

    def secret(self, name: str, **files: str) -> str:
        """Create a Secret: a folder with a file for each key; return its name."""
        folder = self.secrets / name
        folder.mkdir(exist_ok=True)
        for key, value in files.items():
            (folder / key).write_text(value + "\n", encoding="utf-8")
            if key not in ("caCert", "username"):
                self.leak_checker.secret(f"{name}/{key}", value)
        return name

    def token(self, cluster: RaftCluster, policies: Sequence[str] = ()) -> dict[str, Any]:
        """Return a token login. The token has `policies`, or by default permission to read snapshots."""
        self.leak_checker.secret("the root token", cluster.root_token)
        self.leak_checker.secret("the unseal key", cluster.unseal_key)
        token = create_token(cluster, policies or [allow_snapshots(cluster)])
        return {"method": "token", "secretRef": {"name": self.secret("bao-token", token=token)}}

    def describe(
        self,
        name: str,
        cluster: RaftCluster,
        target: Mapping[str, Any],
        *,
        addresses: Sequence[str] = (),
        auth: Mapping[str, Any] | None = None,
        connection: Mapping[str, Any] | None = None,
        **backup: Any,
    ) -> None:
        """Write the document of the cluster `default/NAME`; `backup` is added to `spec.backup`."""
        where = {"addresses": list(addresses or cluster.addresses), "caFile": str(cluster.ca_file)}
        document = {
            "apiVersion": "openbao.org/v1alpha1",
            "kind": "OpenBaoCluster",
            "metadata": {"name": name, "namespace": "default"},
            "spec": {
                "connection": where | dict(connection or {}),
                "backup": {
                    "schedule": "@yearly",
                    "target": dict(target),
                    "auth": dict(auth or self.token(cluster)),
                    **backup,
                },
            },
        }
        # The file is renamed into place, because a manager may be reading it.
        draft = self.documents / f".{name}"
        draft.write_text(yaml.safe_dump(document), encoding="utf-8")
        draft.rename(self.documents / f"{name}.yaml")

    def job(
        self,
        name: str,
        *,
        addresses: tuple[str, ...] = (),
        bao: Mapping[str, Any] | None = None,
        target: Mapping[str, Any] | None = None,
        **settings: Any,
    ) -> dict[str, str]:
        """Return the environment of a Job for the cluster, overriding settings that documents lack."""
        text = (self.documents / f"{name}.yaml").read_text(encoding="utf-8")
        found = settings_from_document(parse_cluster(yaml.safe_load(text), strict=True), str(self.secrets))
        connection = replace(found.bao.connection, addresses=addresses or found.bao.connection.addresses)
        found = replace(
            found,
            bao=replace(found.bao, connection=connection, **bao or {}),
            target=replace(found.target, **target or {}),
        )
        return to_environment(replace(found, **settings))

    # --- running commands ------------------------------------------------------------------------

    def begin(
        self,
        *arguments: str,
        variables: Mapping[str, str] | None = None,
        inside: Sequence[str] = (),
        terminal: int | None = None,
    ) -> Running:
        """Start bao-backup. `inside` is a wrapper command that then executes it."""
        command = [*inside, sys.executable, "-m", "bao_backup", *arguments]
        log = self.folder / f"run-{len(self._runs)}"
        report = {"BACKUP_RESULT_PATH": str(log.with_suffix(".result"))}
        environment = self._environment() | report | dict(variables or {})
        running = Running(self.leak_checker, command, environment, log, terminal)
        self._runs.append(running)
        return running

    def run(
        self,
        command: str,
        name: str,
        *arguments: str,
        variables: Mapping[str, str] | None = None,
        seconds: float = 60,
    ) -> Ended:
        """Run a command for the named cluster, and wait for it to exit."""
        return self.begin(command, *self.source(name), *arguments, variables=variables).wait(seconds)

    def source(self, name: str) -> list[str]:
        """Return the options that select the cluster."""
        return ["--config", str(self.documents), "--secrets", str(self.secrets), "--cluster", name]

    def backup(self, name: str) -> Ended:
        """Run `backup` with the cluster's document and JSON output."""
        return self.run("backup", name, "--output", "json")

    def begin_job(self, variables: Mapping[str, str], inside: Sequence[str] = ()) -> Running:
        """Start `backup` configured by environment variables, as in a Job."""
        return self.begin("backup", variables=variables, inside=inside)

    def end(self) -> None:
        """Kill all running processes, and record the files of all subfolders except the Secrets."""
        for running in self._runs:
            running.kill()
        for each in self.folder.iterdir():
            if each.is_dir() and each != self.secrets:
                self.leak_checker.saw_folder(each)

    def _environment(self) -> dict[str, str]:
        """Return a minimal environment that inherits no cloud or Vault variable from the test process."""
        return {
            "PATH": os.environ["PATH"],
            "HOME": str(self.folder),
            "LANG": "C.UTF-8",
            "AWS_METADATA_ENDPOINT": NOWHERE,
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": NOWHERE,
            **trust.OF_TESTS,
        }
