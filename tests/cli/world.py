"""A test configuration with its Secrets and a backup folder, and helpers to run the program on them."""

import json
import os
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import yaml
from tests.core.snapshot.archives import prove
from tests.harness.process import SLOWER

from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.catalog.backups import Trigger, VerifyLevel
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import backup_key, receipt_key, short_id
from bao_backup.core.catalog.receipt import Receipt, Verification, build_cluster_identity, encode_receipt
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.flows.attestations.history import collect_history_entry, write_history_entries

#: How long a process may take, in seconds.
TIMEOUT = 60 * SLOWER
FIRST = datetime(2020, 11, 1, 2, tzinfo=UTC)
DAY = timedelta(days=1)
RECORDS = ((b"core/lock", b"PRIVATE VALUE"), (b"sys/policy/backup", b"PRIVATE VALUE"))
#: Prefixes of variables that configure the program. Tests must not inherit them from the host.
CONFIGURING = ("BACKUP_", "BAO_BACKUP_", "CLUSTER_", "AWS_")
#: Keeps the cloud libraries from querying the instance metadata services.
NO_METADATA_SERVICES = {
    "AWS_EC2_METADATA_DISABLED": "true",
    "GCE_METADATA_HOST": "127.0.0.1:9",
    "AZURE_POD_IDENTITY_AUTHORITY_HOST": "http://127.0.0.1:9",
}


@dataclass(frozen=True)
class Answer:
    """The exit code and output of a command."""

    code: int
    out: str
    err: str

    @property
    def json(self) -> Any:
        """Standard output, parsed as one JSON document."""
        return json.loads(self.out)

    @property
    def error_line(self) -> str:
        """The only line on standard error that starts with "bao-backup: ". Fails on a traceback."""
        assert "Traceback" not in self.err
        (line,) = (line for line in self.err.splitlines() if line.startswith("bao-backup: "))
        return line


@dataclass
class World:
    """A folder with `clusters.yaml`, `secrets` and `target`, for the cluster default/prod."""

    folder: Path
    spec: dict[str, Any] = field(default_factory=dict)

    @property
    def config(self) -> Path:
        """The file with the document."""
        return self.folder / "clusters.yaml"

    @property
    def target(self) -> Path:
        """The folder in which backups are stored."""
        return self.folder / "target"

    def document(self, name: str = "prod", **backup: Any) -> dict[str, Any]:
        """Return a valid document, with `backup` overriding fields of spec.backup."""
        spec = {
            "connection": {"addresses": ["http://127.0.0.1:1"]},
            "backup": {
                "schedule": "0 2 * * *",
                "tokenSecretRef": {"name": "token"},
                "target": {"provider": "file", "path": str(self.target)},
                **backup,
            },
        }
        return {
            "apiVersion": "openbao.org/v1alpha1",
            "kind": "OpenBaoCluster",
            "metadata": {"name": name},
            "spec": spec | self.spec,
        }

    def configure(self, *documents: dict[str, Any]) -> None:
        """Write the documents, by default a valid one."""
        self.config.write_text(yaml.safe_dump_all(documents or (self.document(),)))

    def set_token(self, token: str) -> None:
        """Write the Secret that the document names."""
        secret = self.folder / "secrets" / "token"
        secret.mkdir(parents=True, exist_ok=True)
        (secret / "token").write_text(token)

    def add(self, day: int, *, proven: bool = True, body: bytes | None = None, kind: str = "") -> str:
        """Store a backup taken `day` days after `FIRST`, and return its key."""
        taken = FIRST + day * DAY
        key = backup_key("default/prod", taken, short_id("uid", taken, 1), kind)
        body = b"".join(build_archive(RECORDS, index=100 + day, term=2)) if body is None else body
        place = self.target / key
        place.parent.mkdir(parents=True, exist_ok=True)
        place.write_bytes(body)
        if proven:
            place.with_name(f"{place.name}.json").write_bytes(receipt_of(key, body, taken))
        return key

    def prune(self, keep: int) -> None:
        """Move all but the newest backups into the history. `prune` refuses to under a simulated clock."""
        store = FolderStore(str(self.target))
        for backup in build_catalog(store.list("default/prod"), "default/prod")[keep:]:
            write_history_entries(store, [collect_history_entry(store, backup)[0]], datetime.now(UTC), 400)
            for file in self.target.glob(f"{backup.key}*"):
                file.unlink()

    def files(self) -> set[str]:
        """Return the keys of all files in the target, except the history."""
        files = (file for file in self.target.rglob("*") if file.is_file() and file.parent.name != "history")
        return {str(file.relative_to(self.target)) for file in files}


def receipt_of(key: str, body: bytes, taken: datetime) -> bytes:
    """Return the receipt that a backup run would write for the snapshot `body`."""
    contents = prove(body)
    receipt = Receipt(
        key=key,
        size=contents.size,
        sha256=contents.sha256,
        started=taken,
        finished=taken + timedelta(seconds=72),
        slot=taken,
        trigger=Trigger.SCHEDULED,
        cluster=build_cluster_identity("default", "prod", None),
        snapshot=contents.meta,
        members=contents.members,
        inventory=contents.inventory,
        verification=Verification(level=VerifyLevel.HEAD, time=taken),
        tool="bao-backup 0.1.0",
    )
    return encode_receipt(receipt)


def both(*keys: str) -> set[str]:
    """Return the keys together with the keys of their receipts."""
    return {*keys, *(receipt_key(key) for key in keys)}


def plain_environment(**variables: str) -> dict[str, str]:
    """Return the host's environment without the program's settings, plus `variables`."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(CONFIGURING)}
    return {**kept, **NO_METADATA_SERVICES, **variables}


def start(
    *arguments: str, environment: Mapping[str, str] | None = None, **options: Any
) -> subprocess.Popen[str]:
    """Start the program as a process, with pipes for its output by default."""
    return subprocess.Popen(
        [sys.executable, "-m", "bao_backup", *arguments],
        env=plain_environment() if environment is None else environment,
        text=True,
        **{"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **options},
    )


def finish(process: subprocess.Popen[str]) -> Answer:
    """Wait for the process to exit, and return its exit code and output."""
    out, err = process.communicate(timeout=TIMEOUT)
    return Answer(process.returncode, out or "", err or "")
