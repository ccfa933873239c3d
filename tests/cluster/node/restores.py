"""Helpers for restores by real Jobs on a real node. They also count the restore requests to OpenBao."""

import json
import os
import signal
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml
from tests.cluster.node.site import NodeSite
from tests.cluster.operator.site import CLUSTERS, RESTORES
from tests.harness.kubernetes import account_logins, jobs
from tests.harness.process import complete_lines
from tests.servers.policies.site import paste

from bao_backup.adapters.kubernetes.api.objects import RESTORE_COMPONENT, service_account_name

Json = dict[str, Any]

#: The policy that `bao-backup policy server --for restore` prints has this name.
POLICY = "bao-restore"
#: The values that are written before and after a backup.
OLD, NEW = {"value": "of the backup"}, {"value": "after the backup"}


class RestoreSite:
    """Wraps a namespace's site, sets up logins for restores, and audits their requests to the server."""

    def __init__(self, site: NodeSite, folder: Path) -> None:
        self.on = site
        self.namespace, self.plane, self.openbao = site.namespace, site.plane, site.openbao
        self.until = site.until
        self._restores = RESTORES.format(site.namespace)
        self._audit = folder / "audit.log"
        # The audit device is part of each backup, so it survives a restore.
        device = {"type": "file", "options": {"file_path": str(self._audit)}}
        self.openbao.call_api("PUT", "sys/audit/of-restores", device)

    def close(self) -> None:
        """Stop the server's audit log."""
        self.openbao.call_api("DELETE", "sys/audit/of-restores")

    # --- permissions for restores --------------------------------------------------------------

    def account(self, cluster: str) -> str:
        """The ServiceAccount of a cluster's restores."""
        return service_account_name(cluster, RESTORE_COMPONENT)

    def allow_as_printed(self, cluster: str, folder: Path) -> None:
        """Run the script that `bao-backup policy` prints for restores. Its auth method exists already."""
        site = self.on
        document = site.document(cluster, auth=site.trust(cluster), spec=self.role_of(cluster))
        (site.program.documents / f"{cluster}.yaml").write_text(yaml.safe_dump(document), encoding="utf-8")
        name = f"{self.namespace}/{cluster}"
        ended = site.program.run("policy", name, "server", "--for", "restore", "--issuer", self.plane.issuer)
        assert ended.code == 0, ended.err
        paste(self.openbao, ended.out, folder)

    def allow(self, cluster: str) -> None:
        """Allow restores of another cluster with the same policy, without running `bao-backup policy`."""
        subject = f"system:serviceaccount:{self.namespace}:{self.account(cluster)}"
        role = self.role_of(cluster)["restore"]["jwtAuthRole"]
        account_logins.trust_issuer(self.openbao, [POLICY], self.plane, subject=subject, role=role)

    def role_of(self, cluster: str) -> Json:
        """The part of `spec` that names the role of the cluster's restores."""
        return {"restore": {"jwtAuthRole": f"{self.namespace}-{cluster}-restore"}}

    # --- actions -------------------------------------------------------------------------------

    def restore(self, name: str, cluster: str, source: Json, **spec: Any) -> Json:
        """Create an OpenBaoRestore. It logs in with the cluster's role for restores."""
        document = {
            "apiVersion": "openbao.org/v1alpha1",
            "kind": "OpenBaoRestore",
            "metadata": {"name": name, "namespace": self.namespace},
            "spec": {"cluster": cluster, "source": source, **spec},
        }
        return self.plane.create(self._restores, document)

    def kill(self, name: str) -> None:
        """Kill the program in a restore's pod, as in a crash. The pod is not deleted."""
        configured = f'"restore":"{name}"'.encode()
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if configured in (process / "environ").read_bytes():
                    os.kill(int(process.name), signal.SIGKILL)

    # --- observations --------------------------------------------------------------------------

    def submissions(self, cluster: str) -> int:
        """Return how often the restores of a cluster have begun to send OpenBao a snapshot."""
        role = self.role_of(cluster)["restore"]["jwtAuthRole"]
        calls = [json.loads(line) for line in complete_lines(self._audit)]
        return sum(
            call["type"] == "request"
            and call["request"]["operation"] == "update"
            and call["request"]["path"].startswith("sys/storage/raft/snapshot")
            and call.get("auth", {}).get("metadata", {}).get("role") == role
            for call in calls
        )

    def version(self) -> str:
        """Return the current resource version of the list of restores, as a starting point for `history`."""
        found: str = self.plane.request("GET", self._restores).json()["metadata"]["resourceVersion"]
        return found

    def history(self, path: str, last: Callable[[Json], bool], since: str) -> list[Json]:
        """Return each version of an object after `since`, up to the first one for which `last` is true."""
        collection, _, name = path.rpartition("/")
        query = f"watch=true&fieldSelector=metadata.name={name}&resourceVersion={since}&timeoutSeconds=1"
        found: list[Json] = []

        def complete() -> bool:
            lines = self.plane.request("GET", f"{collection}?{query}").body.splitlines()
            found[:] = [json.loads(line)["object"] for line in lines]
            return any(map(last, found))

        self.until(f"the history of {name}", complete)
        return found[: [*map(last, found)].index(True) + 1]

    def phases(self, name: str, since: str) -> dict[int, str]:
        """Return a restore's phases from `since` to `Completed`, by the resource version that began each.

        The phase is "" until the restore has one.
        """
        found: dict[int, str] = {}
        for seen in self.history(f"{self._restores}/{name}", lambda each: _phase(each) == "Completed", since):
            if _phase(seen) not in list(found.values())[-1:]:
                found[_version(seen)] = _phase(seen)
        return found

    def lock_at(self, cluster: str, version: int, since: str) -> Json:
        """Return the lock as it was at this resource version. The cluster must have changed since then."""
        path = f"{CLUSTERS.format(self.namespace)}/{cluster}"
        *_, then, _ = self.history(path, lambda each: _version(each) > version, since)
        return then["status"].get("operationLock") or {}

    def lock(self, cluster: str) -> Json:
        """The cluster's operation lock. Empty if it is free."""
        found: Json = (self.on.cluster(cluster).get("status") or {}).get("operationLock") or {}
        return found

    def log(self, name: str) -> str:
        """The log of a restore's Job, with times."""
        (pod,) = jobs.pods(self.plane, f"restore-{name}", self.namespace)
        return self.plane.log(pod["metadata"]["name"], self.namespace, timestamps=True)


def _phase(restore: Json) -> str:
    return (restore.get("status") or {}).get("phase", "")


def _version(what: Json) -> int:
    return int(what["metadata"]["resourceVersion"])
