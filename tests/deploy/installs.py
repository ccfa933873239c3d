"""Sets of chart values, and the manager's expected RBAC permissions, shared by the tests of the chart."""

from typing import Any

DIGEST = "sha256:" + "0123456789abcdef" * 4

#: Named sets of values. Each exercises a different option of the chart.
INSTALLS: dict[str, dict[str, Any]] = {
    "all-namespaces": {"allNamespaces": True},
    "one-namespace": {"namespaces": ["team-a"]},
    "own-namespace": {},
    "several-namespaces": {"namespaces": ["team-a", "team-b"]},
    "openshift": {"openshift": True},
    "no-lease": {"lease": {"enabled": False}, "replicas": 1},
    "no-crds": {"crds": {"install": False}},
    "one-replica": {"replicas": 1},
    "own-account": {"serviceAccount": {"create": False, "name": "there-already"}},
    "no-admission": {"admission": {"enabled": False}},
    "no-service": {"metrics": {"service": False}},
    "everything": {
        "image": {
            "repository": "registry.example:5000/team/bao-backup",
            "digest": DIGEST,
            "pullPolicy": "Always",
        },
        "imagePullSecrets": ["pull"],
        "fullnameOverride": "backups",
        "commonLabels": {"team": "storage", "app.kubernetes.io/name": "another"},
        "replicas": 3,
        "run": {"image": "registry.example/runs:1", "pullPolicy": "Never", "pullSecrets": ["run-pull"]},
        "networkPolicy": {"runs": False, "manager": True},
        "audience": "openbao",
        "allNamespaces": True,
        "allowed": {
            "images": ["registry.example/*"],
            "endpoints": ["minio.storage.svc"],
            "egressRules": True,
        },
        "maxRuns": 20,
        "logFormat": "text",
        "extraArgs": ["--verbose"],
        "extraEnv": [{"name": "HTTPS_PROXY", "value": "http://proxy.example:3128"}],
        "extraVolumes": [{"name": "ca", "configMap": {"name": "ca"}}],
        "extraVolumeMounts": [{"name": "ca", "mountPath": "/etc/ca", "readOnly": True}],
        "resources": {"limits": {"memory": "1Gi"}},
        "nodeSelector": {"kubernetes.io/os": "linux"},
        "tolerations": [{"key": "infra", "operator": "Exists"}],
        "affinity": {"nodeAffinity": {}},
        "topologySpreadConstraints": [
            {
                "maxSkew": 1,
                "topologyKey": "zone",
                "whenUnsatisfiable": "DoNotSchedule",
                "labelSelector": {"matchLabels": {"app.kubernetes.io/component": "manager"}},
            }
        ],
        "priorityClassName": "high",
        "podLabels": {"team": "platform", "app.kubernetes.io/name": "another"},
        "podAnnotations": {"example.com/why": "backup"},
        "serviceAccount": {"name": "keeper", "annotations": {"example.com/owner": "platform"}},
        "metrics": {
            "port": 9999,
            "serviceMonitor": True,
            "interval": "1m",
            "alerts": True,
            "dashboard": True,
            "labels": {"release": "prometheus"},
        },
        "podDisruptionBudget": {"maxUnavailable": 2},
    },
}

GROUPS = ("openbao.org", "kubebao.org")
#: The manager's permissions in each namespace that it manages.
RIGHTS = {
    *{(group, "openbaoclusters", verb) for group in GROUPS for verb in ("get", "list", "watch", "patch")},
    *{(group, "openbaorestores", verb) for group in GROUPS for verb in ("get", "list", "watch")},
    *{
        (group, f"{kind}/status", "patch")
        for group in GROUPS
        for kind in ("openbaoclusters", "openbaorestores")
    },
    *{("coordination.k8s.io", "leases", verb) for verb in ("get", "list", "create", "patch")},
    *{("batch", "jobs", verb) for verb in ("get", "list", "watch", "create", "patch", "delete")},
    *{("", "pods", verb) for verb in ("get", "list")},
    *{("", "events", verb) for verb in ("create", "list")},
    *{("", "serviceaccounts", verb) for verb in ("get", "create", "patch")},
    *{("networking.k8s.io", "networkpolicies", verb) for verb in ("get", "create", "patch")},
}
#: The manager's permissions for leader election, which it has only in its own namespace.
LEASE = {("coordination.k8s.io", "leases", verb) for verb in ("get", "create", "update", "patch")}
