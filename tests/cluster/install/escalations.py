"""Privilege escalations that someone could attempt with the token of the manager's account."""

from collections.abc import Callable
from copy import deepcopy
from typing import Any

from tests.adapters.kubernetes.manifests.expected import drill_job, expected

from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.state_lease import build_state_lease

Object = dict[str, Any]
Change = Callable[[Object], object]

#: The ServiceAccount, NetworkPolicy and Job of an ordinary backup, as the manager creates them.
ACCOUNT, POLICY, JOB = expected("managed")
DRILL = drill_job()
_MOVED = {"namespace": "vault", "name": "prod", "uid": "1", "resourceVersion": "1"}
#: The Lease that holds the manager's state for a cluster in the OpenBao operator's newer API group.
MEMORY = build_state_lease(
    CachedCluster.from_json({"apiVersion": "kubebao.org/v1alpha1", "metadata": _MOVED}), "{}"
)


def pod(job: Object) -> Object:
    """The specification of a Job's pod."""
    found: Object = job["spec"]["template"]["spec"]
    return found


def container(job: Object) -> Object:
    """The only container of a Job's pod."""
    found: Object = pod(job)["containers"][0]
    return found


def first_container(job: Object) -> Object:
    """The init container that copies the server binary for a drill."""
    found: Object = pod(job)["initContainers"][0]
    return found


def secret(name: str) -> Object:
    """A volume with a whole Secret."""
    return {"name": "loot", "secret": {"secretName": name}}


def token(**fields: Any) -> Object:
    """A volume with a token of the pod's account."""
    source = {"serviceAccountToken": {"path": "token", **fields}}
    return {"name": "loot", "projected": {"sources": [source]}}


def mount_other_code(job: Object) -> None:
    """Mount a ConfigMap over the program's code."""
    pod(job)["volumes"].append({"name": "loot", "configMap": {"name": "code"}})
    container(job)["volumeMounts"].append({"name": "loot", "mountPath": "/opt/bao-backup/lib"})


#: Changes to the Job of a backup, each of which would give its pod more privileges than a run has.
JOBS: dict[str, Change] = {
    "a privileged account": lambda job: pod(job).update(serviceAccountName="namespace-controller"),
    "another image": lambda job: container(job).update(image="registry.example/attacker:1"),
    "a command": lambda job: container(job).update(command=["/bin/sh"]),
    "another program": lambda job: container(job).update(args=["dev-server"]),
    "a second container": lambda job: pod(job)["containers"].append({**container(job), "name": "b"}),
    "an init container": lambda job: pod(job).update(initContainers=[{**container(job), "name": "b"}]),
    "the node's network": lambda job: pod(job).update(hostNetwork=True),
    "the node's processes": lambda job: pod(job).update(hostPID=True),
    "a node of choice": lambda job: pod(job).update(nodeName="control-plane"),
    "privileges": lambda job: container(job)["securityContext"].update(allowPrivilegeEscalation=True),
    "a capability": lambda job: container(job)["securityContext"].update(capabilities={"add": ["SYS_ADMIN"]}),
    "root": lambda job: pod(job)["securityContext"].update(runAsNonRoot=False),
    "the account's own token": lambda job: pod(job).update(automountServiceAccountToken=True),
    "a token for the API server": lambda job: pod(job)["volumes"].append(token()),
    "a token for another audience": lambda job: pod(job)["volumes"].append(token(audience="api")),
    "a folder of the node": lambda job: pod(job)["volumes"].append({"name": "a", "hostPath": {"path": "/"}}),
    "a volume over the network": lambda job: pod(job)["volumes"].append(
        {"name": "a", "nfs": {"server": "nfs.example", "path": "/"}}
    ),
    "the root token": lambda job: pod(job)["volumes"].append(secret("prod-root-token")),
    "the unseal keys": lambda job: pod(job)["volumes"].append(secret("prod-unseal-key")),
    "a library": lambda job: container(job)["env"].append({"name": "LD_PRELOAD", "value": "/tmp/x.so"}),
    "the root token in a variable": lambda job: container(job)["env"].append(
        {"name": "TZ", "valueFrom": {"secretKeyRef": {"name": "prod-root-token", "key": "token"}}}
    ),
    "a whole Secret in variables": lambda job: container(job).update(
        envFrom=[{"secretRef": {"name": "prod-root-token"}}]
    ),
    "a hook": lambda job: container(job).update(
        lifecycle={"postStart": {"exec": {"command": ["python", "-c", "x"]}}}
    ),
    "a probe": lambda job: container(job).update(livenessProbe={"exec": {"command": ["python", "-c", "x"]}}),
    "other code": mount_other_code,
    "system priority": lambda job: pod(job).update(priorityClassName="system-node-critical"),
    "no owner": lambda job: job["metadata"].pop("ownerReferences"),
    "no label": lambda job: job["metadata"]["labels"].pop("app.kubernetes.io/managed-by"),
}
#: Changes to the Job of a drill, whose init container has a different image.
DRILLS: dict[str, Change] = {
    "another command": lambda job: first_container(job).update(command=["sh", "-c", "id"]),
    "the store's credentials": lambda job: first_container(job).update(
        volumeMounts=container(job)["volumeMounts"]
    ),
    "another server's image": lambda job: first_container(job).update(image="registry.example/attacker:1"),
    "a backup with it": lambda job: container(job).update(args=["backup"]),
}
#: Changes to the NetworkPolicy of a cluster's runs.
POLICIES: dict[str, Change] = {
    "all pods": lambda policy: policy["spec"].update(podSelector={}),
    "a way in": lambda policy: policy["spec"].update(ingress=[{}]),
    "out to everywhere": lambda policy: policy["spec"].update(egress=[{}]),
    "somebody else's name": lambda policy: policy["metadata"].update(name="default-deny"),
}
#: Changes to the ServiceAccount of a cluster's runs.
ACCOUNTS: dict[str, Change] = {
    "somebody else's name": lambda account: account["metadata"].update(name="payments"),
    "a mounted token": lambda account: account.update(automountServiceAccountToken=True),
}
#: Changes to the Lease that holds the manager's state.
MEMORIES: dict[str, Change] = {
    "another program's Lease": lambda lease: lease["metadata"].update(name="payments-leader"),
    "a holder": lambda lease: lease.update(spec={"holderIdentity": "me"}),
}
ESCALATIONS = [
    (body, what, change)
    for body, changes in (
        (JOB, JOBS),
        (DRILL, DRILLS),
        (POLICY, POLICIES),
        (ACCOUNT, ACCOUNTS),
        (MEMORY, MEMORIES),
    )
    for what, change in changes.items()
]


def changed(body: Object, change: Change) -> Object:
    """Return a copy of the object with the change applied."""
    copy = deepcopy(body)
    change(copy)
    return copy
