"""A namespace on a real node with real backups, and a check of all outputs for secrets."""

import hashlib
import json
import secrets
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import yaml
from tests.cluster.operator.site import CLUSTERS, JOBS, SELDOM, is_settled
from tests.harness.kubernetes import account_logins
from tests.harness.kubernetes.control_plane import TIMEOUT, ControlPlane
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import allow_snapshots
from tests.harness.process import wait_until
from tests.harness.storage.minio import Minio
from tests.servers.program import FILLED, PART, LeakChecker
from tests.servers.program import Site as Program

from bao_backup.adapters.kubernetes.api.objects import (
    BACKUP_COMPONENT,
    TRIGGER_ANNOTATION,
    service_account_name,
)

Json = dict[str, Any]

#: Labels that make the API server refuse, and warn about, pods below the Pod Security level `restricted`.
RESTRICTED = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn", "audit")}
#: The minimum permissions of a storage identity.
RIGHTS = [
    *("s3:PutObject", "s3:GetObject", "s3:DeleteObject", "s3:ListBucket"),
    *("s3:AbortMultipartUpload", "s3:ListBucketMultipartUploads", "s3:ListMultipartUploadParts"),
]
#: Keys of Secrets whose values are not confidential.
_PUBLIC = {"ca.crt", "caCert", "role_id", "username"}
#: The kinds of objects that are searched for leaks. Secrets are left out, because they are meant to hold
#: secrets.
_SHOWN = "openbaoclusters,openbaorestores,jobs,pods,events,serviceaccounts,networkpolicies,leases,configmaps"


class NodeSite:
    """A namespace that enforces `restricted`, with the bucket of its backups and its identities."""

    def __init__(
        self,
        plane: ControlPlane,
        openbao: RaftCluster,
        minio: Minio,
        namespace: str,
        folder: Path,
        leak_checker: LeakChecker,
    ) -> None:
        self.plane, self.openbao, self.minio, self.leak_checker = plane, openbao, minio, leak_checker
        self.namespace = self.bucket = plane.create_namespace(namespace, RESTRICTED)
        self.program = Program(folder, leak_checker)
        self.ca = (openbao.ca_file or Path()).read_text(encoding="ascii")
        leak_checker.secret("the root token", openbao.root_token)
        leak_checker.secret("the unseal key", openbao.unseal_key)
        openbao.fill(FILLED)
        self.policies = [allow_snapshots(openbao)]
        minio.root.make_bucket(self.bucket)
        user = minio.add_user(secrets.token_hex(8), secrets.token_urlsafe(24), RIGHTS, [self.bucket])
        self.keys = {"accessKeyId": user.keys.access_key, "secretAccessKey": user.keys.secret_key}
        self.secret("bao-ca", {"ca.crt": self.ca})
        self.secret("store-keys", {**self.keys, "caCert": self.ca})

    def close(self) -> None:
        """Check all objects and logs for secrets, and remove the clusters with their objects."""
        self.show()
        self.program.end()
        self.plane.request("DELETE", CLUSTERS.format(self.namespace))
        self.plane.kubectl("delete", "namespace", self.namespace, "--wait=false")
        self.minio.root.remove_bucket(self.bucket)

    def show(self) -> None:
        """Pass the namespace's objects, the logs of finished pods, and the receipts to the leak checker."""
        shown = self.plane.kubectl("get", _SHOWN, "-n", self.namespace, "-o", "yaml")
        self.leak_checker.saw(f"objects of {self.namespace}", shown)
        for pod in self.plane.pods(self.namespace):
            name = pod["metadata"]["name"]
            if any("terminated" in each["state"] for each in pod["status"].get("containerStatuses", ())):
                self.leak_checker.saw(f"log of {name}", self.plane.log(name, self.namespace))
        for key in self.minio.root.keys_in(self.bucket):
            if key.endswith(".json"):
                self.leak_checker.saw(key, self.minio.root.get(self.bucket, key))

    # --- set-up --------------------------------------------------------------------------------

    def secret(self, name: str, data: Mapping[str, str]) -> Json:
        """Create a Secret, both in Kubernetes and as a folder for the program. Return a reference to it."""
        metadata = {"name": name, "namespace": self.namespace}
        self.plane.apply(
            {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": dict(data)}
        )
        folder = self.program.secrets / name
        folder.mkdir(exist_ok=True)
        for key, value in data.items():
            (folder / key).write_text(value, encoding="utf-8")
            if key not in _PUBLIC:
                self.leak_checker.secret(f"{name}/{key}", value)
        return {"name": name}

    def account(self, name: str) -> str:
        """Return the user name of the ServiceAccount of a cluster's runs."""
        return f"system:serviceaccount:{self.namespace}:{service_account_name(name, BACKUP_COMPONENT)}"

    def trust(self, name: str) -> Json:
        """Allow the cluster's runs to log in with JWT. Returns `auth`."""
        role = f"{self.namespace}-{name}"
        account_logins.trust_issuer(
            self.openbao, self.policies, self.plane, subject=self.account(name), role=role
        )
        return {"method": "jwt", "role": role}

    def target(self, **more: Any) -> Json:
        """Return the bucket as a target, without credentials."""
        return {
            "endpoint": self.minio.url,
            "bucket": self.bucket,
            "usePathStyle": True,
            "partSize": PART,
            **more,
        }

    def with_keys(self) -> Json:
        """Return the bucket as a target, with access keys and the store's CA from a Secret."""
        return self.target(credentialsSecretRef={"name": "store-keys"})

    def document(
        self, name: str, *, schedule: str = SELDOM, trigger: str = "", spec: Json | None = None, **backup: Any
    ) -> Json:
        """Return a cluster's document. The keyword arguments in `backup` become fields of `spec.backup`."""
        metadata: Json = {"name": name, "namespace": self.namespace}
        if trigger:
            metadata["annotations"] = {TRIGGER_ANNOTATION: trigger}
        connection = {"addresses": self.openbao.addresses, "caSecretRef": {"name": "bao-ca"}}
        given = {"schedule": schedule, "target": self.with_keys(), **backup}
        return {
            "apiVersion": "openbao.org/v1alpha1",
            "kind": "OpenBaoCluster",
            "metadata": metadata,
            "spec": {"connection": connection, **(spec or {}), "backup": given},
        }

    def add(self, name: str, **given: Any) -> None:
        """Create a cluster's document; its runs log in by JWT unless `auth` is given."""
        if "auth" not in given:
            given["auth"] = self.trust(name)
        self.plane.create(CLUSTERS.format(self.namespace), self.document(name, **given))

    def change(self, name: str, body: Json) -> None:
        """Apply a merge patch to a cluster's document."""
        how = ("--type=merge", "--patch", json.dumps(body))
        self.plane.kubectl("patch", "openbaocluster", name, "-n", self.namespace, *how)

    def trigger_backup(self, name: str, value: str = "now") -> None:
        """Request a run, as documented."""
        annotation = f"{TRIGGER_ANNOTATION}={value}"
        self.plane.kubectl("annotate", "baoc", name, "-n", self.namespace, annotation)

    # --- observations --------------------------------------------------------------------------

    def cluster(self, name: str) -> Json:
        """Return a cluster's current document."""
        found: Json = self.plane.request("GET", f"{CLUSTERS.format(self.namespace)}/{name}").json()
        return found

    def backup(self, name: str) -> Json:
        """Return a cluster's `status.backup`, or {} if there is none."""
        found: Json = (self.cluster(name).get("status") or {}).get("backup") or {}
        return found

    def condition(self, name: str, kind: str) -> Json:
        """Return a condition from a cluster's `status.backup`, or {} if there is none."""
        conditions = self.backup(name).get("conditions") or []
        return next((each for each in conditions if each["type"] == kind), {})

    def jobs(self, name: str) -> list[Json]:
        """The Jobs of a cluster, the oldest first."""
        path = f"{JOBS.format(self.namespace)}?labelSelector=openbao.org/cluster={name}"
        items: list[Json] = self.plane.request("GET", path).json()["items"]
        return sorted(items, key=lambda each: str(each["metadata"]["creationTimestamp"]))

    def event_summaries(self, name: str) -> list[tuple[str, str]]:
        """The reason and message of each event of a cluster, in the order of creation."""
        selector = f"involvedObject.kind=OpenBaoCluster,involvedObject.name={name}"
        path = f"/api/v1/namespaces/{self.namespace}/events?fieldSelector={selector}"
        items = self.plane.request("GET", path).json()["items"]
        items.sort(key=lambda each: int(each["metadata"]["resourceVersion"]))
        return [(each["reason"], each["message"]) for each in items]

    def keys_of(self, name: str) -> list[str]:
        """Return the keys of all objects that are stored for a cluster."""
        return self.minio.root.keys_in(self.bucket, f"{self.namespace}/{name}/")

    # --- waiting and checking ------------------------------------------------------------------

    def until(self, what: str, probe: Callable[[], object], *, seconds: float = TIMEOUT) -> None:
        """Wait until `probe` returns true."""
        wait_until(what, probe, seconds=seconds, every=0.2)

    def until_over(self, name: str, *, runs: int = 1, seconds: float = 120) -> Json:
        """Wait until this number of runs is recorded, and the lock is free. Returns `status.backup`."""
        self.until(
            f"{name} of {self.namespace} to have {runs} runs that are over",
            lambda: is_settled(self.cluster(name).get("status") or {}, self.jobs(name), runs),
            seconds=seconds,
        )
        assert "operationLock" not in self.cluster(name)["status"]
        return self.backup(name)

    def proven(self, name: str) -> Json:
        """Check that the last good backup exists, is valid, and matches the status. Return its receipt."""
        backup = self.backup(name)
        good = backup["lastSuccessfulBackup"]
        body = self.minio.root.get(self.bucket, good["key"])
        receipt: Json = json.loads(self.minio.root.get(self.bucket, f"{good['key']}.json"))
        assert hashlib.sha256(body).hexdigest() == receipt["sha256"] == good["sha256"]
        assert len(body) == receipt["size"] == good["size"] == backup["lastBackupSize"]
        assert receipt["key"] == good["key"] == backup["lastBackupName"]
        self._verify(name, good["key"])
        return receipt

    def _verify(self, name: str, key: str) -> None:
        """Run `bao-backup verify` on a backup, as a user with the same document and credentials would."""
        document = self.document(name, auth={"method": "jwt", "role": "backup"})
        (self.program.documents / f"{name}.yaml").write_text(yaml.safe_dump(document), encoding="utf-8")
        ended = self.program.run("verify", f"{self.namespace}/{name}", key)
        assert ended.code == 0, ended.err
