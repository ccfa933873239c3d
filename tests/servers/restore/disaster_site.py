"""A cluster that was backed up into a bucket and destroyed, and the empty servers that replace it."""

import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import yaml
from tests.harness.age import key_pair
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.node import RaftNode
from tests.harness.process import wait_until
from tests.servers.places import BucketPlace
from tests.servers.program import Site

NAME = "vault"
SHARES, THRESHOLD = 3, 2
KNOWN = "secret/known"
OLD, BAD = {"whose": "of-before-the-disaster"}, {"whose": "changed-by-mistake"}


def configure(cluster: RaftCluster, blocks: str) -> None:
    """Add blocks to the configuration of each node."""
    for node in cluster.nodes:
        with (node.folder / "server.hcl").open("a") as configuration:
            configuration.write(f"{blocks}\n")


@contextmanager
def audited(cluster: RaftCluster, folder: Path) -> Iterator[str]:
    """Run the cluster with an audit log in this folder, and yield the audit block of its configuration."""
    folder.mkdir()
    log = folder / "audit.log"
    block = f'audit "file" "main" {{\n  options {{\n    file_path = "{log}"\n  }}\n}}'
    block = block if cluster.program.is_openbao else ""
    configure(cluster, block)
    with cluster:
        if not block:
            cluster.call_api("PUT", "sys/audit/main", {"type": "file", "options": {"file_path": str(log)}})
        yield block


class OldCluster:
    """The destroyed cluster. It had several unseal keys, an audit device, a document and a good backup.

    `seal` is the stanza of an automatic seal, in which case the single key is a recovery key. `fill` writes
    more data before the backup. With `off_site`, the bucket is an encrypted secondary target, and the primary
    target is destroyed too.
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
        self.owner = key_pair(folder / "identity.txt") if off_site else None
        self.site, self.place, self.binary = site, place, binary
        self.document = site.documents / f"{NAME}.yaml"
        self.audit_folder = folder / "audit"
        cluster = RaftCluster(folder / "old", binary, seal=seal)
        with audited(cluster, self.audit_folder) as audit:
            self.audit_block = audit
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

    def correct_document(self, cluster: RaftCluster) -> None:
        """Edit the document as a user would for servers with other addresses and another CA."""
        document = yaml.safe_load(self.document.read_text(encoding="utf-8"))
        document["spec"]["connection"] = {"addresses": cluster.addresses, "caFile": str(cluster.ca_file)}
        for left in document["spec"]["backup"].pop("secondaryTargets", ()):
            document["spec"]["backup"]["target"] = left["target"]
        self.document.write_text(yaml.safe_dump(document), encoding="utf-8")

    def backups(self) -> list[str]:
        """Return the keys of all backups except safety backups."""
        keys = [key for key in self.place.visible() if key.endswith(".snap.age" if self.owner else ".snap")]
        return [key for key in keys if "/pre-restore-" not in key]


def _rekey(cluster: RaftCluster) -> list[str]:
    """Rekey the cluster to several key shares, as in production, and return them."""
    shares = {"secret_shares": SHARES, "secret_threshold": THRESHOLD}
    path = "sys/rotate/root" if cluster.program.is_openbao else "sys/rekey"
    begun = cluster.call_api("PUT", f"{path}/init", shares)
    nonce = begun.get("nonce") or begun["data"]["nonce"]
    done = cluster.call_api("PUT", f"{path}/update", {"key": cluster.unseal_key, "nonce": nonce})
    keys: list[str] = done.get("keys_base64") or done["data"]["keys_base64"]
    return keys


@contextmanager
def empty_servers(folder: Path, old: OldCluster, seal: str = "") -> Iterator[RaftCluster]:
    """Three running nodes with TLS, `retry_join` and the old audit block. None is initialised."""
    cluster = RaftCluster(folder, old.binary, count=3, seal=seal, without_token=True)
    configure(cluster, old.audit_block)
    cluster.root_token = old.token
    try:
        for node in cluster.nodes:
            node.start()
        yield cluster
    finally:
        cluster.rest()


def wait_for_old_data(cluster: RaftCluster) -> None:
    """Wait until each node has applied a new write, and serves the old secret to the old token.

    A node that is cut off from the leader looks healthy and may still have the secret, but misses the write.
    """
    cluster.wait_for_leader(60)
    cluster.write_secret("since", {"written": "after the recovery"})
    index = cluster.leader().applied_index()

    def serves(node: RaftNode) -> bool:
        if not node.unsealed or node.applied_index() < index:
            return False
        return node.serves(KNOWN, OLD, token=cluster.root_token)

    for node in cluster.nodes:
        wait_until(f"the old data on {node.name}", partial(serves, node), seconds=60, log=node.process.log)


def a_second_later() -> str:
    """Return a timestamp, in whole seconds, that is after all earlier events and before all later ones."""
    time.sleep(1.1)
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    time.sleep(1.1)
    return now
