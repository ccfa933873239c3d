"""A cluster that was backed up into a bucket and destroyed; and machines for a new one."""

from __future__ import annotations

import os
import shutil
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import yaml
from tests.harness.age import person
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.page import Terminal
from tests.harness.ports import free_ports
from tests.harness.process import wait_until
from tests.harness.storage.minio import ROOT
from tests.servers.places import BucketPlace
from tests.servers.program import NOWHERE, Site

NAME = "vault"
SHARES, THRESHOLD = 3, 2
KNOWN = "secret/known"
OLD, BAD = {"whose": "of-before-the-disaster"}, {"whose": "changed-by-mistake"}


@contextmanager
def audited(cluster: RaftCluster, folder: Path) -> Iterator[str]:
    """Run the cluster with an audit log in this folder. Yields what its configuration has for that."""
    folder.mkdir()
    log = folder / "audit.log"
    block = f'audit "file" "main" {{\n  options {{\n    file_path = "{log}"\n  }}\n}}'
    block = block if cluster.program.is_openbao else ""
    for node in cluster.nodes:
        with (node.folder / "server.hcl").open("a") as configuration:
            configuration.write(f"{block}\n")
    with cluster:
        if not block:
            cluster.ask("PUT", "sys/audit/main", {"type": "file", "options": {"file_path": str(log)}})
        yield block


class OldCluster:
    """The original: a server with several unseal keys, an audit device, a document, and a good backup.

    `seal`: the stanza of an automatic seal; the one key is a recovery key then. `fill` writes more data.
    `off_site`: the bucket is a secondary target that encrypts, and the primary one is destroyed, too.
    """

    def __init__(
        self,
        folder: Path,
        binary: Path,
        site: Site,
        place: BucketPlace,
        *,
        seal: str = "",
        fill: Callable[[RaftCluster], None] = lambda _: None,
        off_site: bool = False,
    ) -> None:
        self.owner = person(folder / "identity.txt") if off_site else None
        self.site, self.place = site, place
        self.document = site.documents / f"{NAME}.yaml"
        self.audit_folder = folder / "audit"
        cluster = RaftCluster(folder / "old", binary, seal=seal)
        with audited(cluster, self.audit_folder) as audit:
            #: What a new server's configuration must bring along.
            self.blocks = f"{seal}\n{audit}\n"
            cluster.write_secret("known", OLD)
            fill(cluster)
            self.keys = [cluster.unseal_key] if seal else _rekey(cluster)[:THRESHOLD]
            self.token = cluster.root_token
            target, more = place.target(site), {}
            if self.owner:
                encrypting = {**target, "encryption": {"recipients": [self.owner.recipient]}}
                more = {"secondaryTargets": [{"name": "offsite", "target": encrypting}]}
                target = {"provider": "file", "path": str(folder / "old" / "backups")}
                (folder / "old" / "backups").mkdir()
            site.describe(NAME, cluster, target, **more)
            (site.documents / "secrets").symlink_to(site.secrets)
            ended = site.backup(NAME)
            assert ended.code == 0, ended.err
            self.key: str = ended.result["key"] + ".age" * off_site
        shutil.rmtree(folder / "old")

    def correct_document(self, address: str, ca_file: Path) -> None:
        """The changes that a person makes if the server has another address and another CA."""
        document = yaml.safe_load(self.document.read_text(encoding="utf-8"))
        document["spec"]["connection"] = {"addresses": [address], "caFile": str(ca_file)}
        for left in document["spec"]["backup"].pop("secondaryTargets", ()):
            document["spec"]["backup"]["target"] = left["target"]
        self.document.write_text(yaml.safe_dump(document), encoding="utf-8")

    def backups(self) -> list[str]:
        """The keys of all backups but those of before a restore."""
        keys = [key for key in self.place.visible() if key.endswith(".snap.age" if self.owner else ".snap")]
        return [key for key in keys if "/pre-restore-" not in key]

    def add_unproven(self) -> str:
        """A backup as another tool leaves it, with the same bytes and no receipt; returns its key."""
        key = f"{self.key.rpartition('/')[0]}/2026-01-01T00-00-00Z-0a1b2c3d.snap{'.age' * bool(self.owner)}"
        self.place.minio.root.put(self.place.bucket, key, self.place.read(self.key))
        return key


def _rekey(cluster: RaftCluster) -> list[str]:
    """Give the cluster several keys, like a real one; return them."""
    shares = {"secret_shares": SHARES, "secret_threshold": THRESHOLD}
    path = "sys/rotate/root" if cluster.program.is_openbao else "sys/rekey"
    begun = cluster.ask("PUT", f"{path}/init", shares)
    nonce = begun.get("nonce") or begun["data"]["nonce"]
    done = cluster.ask("PUT", f"{path}/update", {"key": cluster.unseal_key, "nonce": nonce})
    keys: list[str] = done.get("keys_base64") or done["data"]["keys_base64"]
    return keys


class Machine:
    """One machine: a person's bash on it, and the values that this person fills in."""

    def __init__(self, folder: Path, binary: Path, old: OldCluster, *, first: Machine | None = None) -> None:
        self.folder = folder
        self.work = folder / "work"
        # The page gives it the name `bao`, which it uses everywhere.
        (folder / "bin").mkdir(parents=True)
        (folder / "bin" / "vault").symlink_to(binary)
        port, cluster_port = free_ports(2)
        self.address = f"https://127.0.0.1:{port}"
        minio = old.place.minio
        self.values = {
            "TARGET": f"s3://{old.place.bucket}?endpoint={minio.url}&pathStyle=true",
            "AWS_ACCESS_KEY_ID": ROOT.access_key,
            "AWS_SECRET_ACCESS_KEY": ROOT.secret_key,
            "BAO_BACKUP_IDENTITY": str(old.owner.identity) if old.owner else "",
            "CLUSTER": f"default/{NAME}",
            "KNOWN": KNOWN,
            "HOST": "127.0.0.1",
            "NODE": folder.name,
            "LISTEN": "127.0.0.1",
            "PORT": str(port),
            "CLUSTER_PORT": str(cluster_port),
            "FIRST": (first or self).address,
            "NAMES": "IP:127.0.0.1",
            "DATA": str(folder / "data"),
            "WORK": str(self.work),
            "DOCUMENT": str(old.document),
        }
        program = Path(sys.executable).parent
        self.terminal = Terminal(
            folder / "pasted",
            {
                "PATH": f"{folder / 'bin'}:{program}:{os.environ['PATH']}",
                "HOME": str(folder),
                "LANG": "C.UTF-8",
                "TERM": "dumb",
                "NO_COLOR": "1",
                "AWS_METADATA_ENDPOINT": NOWHERE,
                "AWS_EC2_METADATA_SERVICE_ENDPOINT": NOWHERE,
            },
        )

    def until_it_serves(self, what: str, value: str) -> None:
        """Wait until the known secret has this value."""
        asked = f"bao kv get {KNOWN}"
        wait_until(what, lambda: value in self.terminal.paste(asked).printed, seconds=60, every=1)

    def bring_along(self, blocks: str) -> None:
        """Add blocks of the old configuration to the new one."""
        with (self.work / "server.hcl").open("a") as configuration:
            configuration.write(blocks)

    def copy_from(self, other: Machine, names: Sequence[str]) -> None:
        """Files that a person copies here from another machine."""
        for name in names:
            shutil.copy(other.work / name, self.work / name)


def a_second_later() -> str:
    """A time after everything that has been done, as a person writes it."""
    time.sleep(1.1)
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    time.sleep(1.1)
    return now
