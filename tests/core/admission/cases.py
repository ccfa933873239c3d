"""Documents that request more than the installer allows, for testing the manager and admission policies.

Each refused case is a way to gain something: a foreign image, other people's Secrets, or a token for the API
server.
"""

from typing import Any

B = "spec.backup"
T = "spec.backup.target"
J = "spec.backup.jobTemplate"
C = "spec.connection"
S = "spec.source.target"
SECONDARY = "spec.backup.secondaryTargets[1]"


def volume(**source: Any) -> list[dict[str, Any]]:
    """Return a Job template's volume list with one volume from this source."""
    return [{"name": "data", **source}]


def token(**fields: Any) -> list[dict[str, Any]]:
    """Return a volume list that projects a token of the pod's ServiceAccount."""
    return volume(projected={"sources": [{"serviceAccountToken": {"path": "token", **fields}}]})


def second(**target: Any) -> dict[str, Any]:
    """Return the changes that configure a daily copy to a second target with these fields."""
    return {f"{B}.copy": {"schedule": "@daily", "target": {"bucket": "elsewhere", **target}}}


def secondary(**own: Any) -> dict[str, Any]:
    """Return the changes that add two secondary targets, the second with these fields."""
    targets = [{"name": name, "target": {"bucket": name}} for name in ("one", "two")]
    return {f"{B}.secondaryTargets": [targets[0], targets[1] | own]}


def mounted_at(path: str) -> dict[str, Any]:
    """Return the changes that make the Job template mount a ConfigMap at `path`."""
    mounts = [{"name": "data", "mountPath": path}]
    return {f"{J}.volumes": volume(configMap={"name": "files"}), f"{J}.volumeMounts": mounts}


#: Changes to a cluster's document that the default allowlist refuses, each with the reported field.
REFUSED: list[tuple[dict[str, Any], str]] = [
    ({f"{B}.image": "registry.example/attacker:1"}, f"{B}.image"),
    (
        {f"{B}.restoreTest": {"schedule": "@daily", "server": {"image": "registry.example/attacker:1"}}},
        f"{B}.restoreTest.server.image",
    ),
    ({f"{J}.serviceAccountName": "cluster-admin"}, f"{J}.serviceAccountName"),
    ({f"{J}.priorityClassName": "system-cluster-critical"}, f"{J}.priorityClassName"),
    *(
        ({f"{J}.env": [{"name": name, "value": "/x"}]}, f"{J}.env[0].name")
        for name in ("LD_PRELOAD", "PYTHONPATH", "PATH", "SSLKEYLOGFILE")
    ),
    *(
        ({f"{J}.volumes": volume(**{kind: {}})}, f"{J}.volumes[0].{kind}")
        for kind in ("nfs", "iscsi", "csi", "flexVolume", "ephemeral", "cephfs")
    ),
    # mounts that replace code in the allowed image
    *(
        (mounted_at(path), f"{J}.volumeMounts[0].mountPath")
        for path in (
            "/opt/bao-backup/lib/python3.15/site-packages/bao_backup", "/opt", "/usr/lib",
            "/etc/ld.so.preload", "/etc/ssl/openssl.cnf", "//usr/lib", "/./usr/lib",
            "/etc/ssl/certs/../openssl.cnf",
        )
    ),
    # tokens
    ({f"{J}.volumes": token()}, f"{J}.volumes[0].projected.sources[0].serviceAccountToken.audience"),
    (
        {f"{J}.volumes": token(audience="https://kubernetes.default.svc")},
        f"{J}.volumes[0].projected.sources[0].serviceAccountToken.audience",
    ),
    ({f"{B}.auth": {"method": "jwt", "role": "r", "audience": "api"}}, f"{B}.auth.audience"),
    ({"spec.selfInit.oidc.audience": "api"}, "spec.selfInit.oidc.audience"),
    # other people's Secrets
    ({f"{B}.tokenSecretRef.name": "prod-root-token"}, f"{B}.tokenSecretRef.name"),
    (
        {f"{B}.auth": {"method": "token", "secretRef": {"name": "prod-root-token"}}},
        f"{B}.auth.secretRef.name",
    ),
    ({f"{T}.credentialsSecretRef.name": "prod-unseal-key"}, f"{T}.credentialsSecretRef.name"),
    (
        {
            f"{J}.env": [
                {"name": "TZ", "valueFrom": {"secretKeyRef": {"name": "prod-unseal-key", "key": "key"}}}
            ]
        },
        f"{J}.env[0].valueFrom.secretKeyRef.name",
    ),
    (
        {f"{J}.volumes": volume(secret={"secretName": "prod-tls-server"})},
        f"{J}.volumes[0].secret.secretName",
    ),
    (
        {f"{J}.volumes": volume(projected={"sources": [{"secret": {"name": "prod-root-token"}}]})},
        f"{J}.volumes[0].projected.sources[0].secret.name",
    ),
    (
        {f"{C}.service.name": "bao", f"{C}.caSecretRef": {"name": "prod-tls-ca", "key": "ca.key"}},
        f"{C}.caSecretRef.name",
    ),
    (
        {f"{C}.service.name": "bao", f"{C}.clientCertSecretRef": {"name": "prod-unseal-key"}},
        f"{C}.clientCertSecretRef.name",
    ),
    (
        {
            f"{B}.restoreTest": {
                "schedule": "@daily", "server": {},
                "unseal": {"secretRef": {"name": "prod-unseal-key"}},
            }
        },
        f"{B}.restoreTest.unseal.secretRef.name",
    ),
    (
        {
            f"{B}.restoreTest": {"schedule": "@daily", "server": {}},
            f"{B}.restoreTest.identitySecretRef": {"name": "prod-unseal-key"},
        },
        f"{B}.restoreTest.identitySecretRef.name",
    ),
    ({f"{B}.signing": {"secretRef": {"name": "prod-root-token"}}}, f"{B}.signing.secretRef.name"),
    (
        {
            f"{B}.retention": {"maxCount": 3},
            f"{B}.prune": {"schedule": "@daily", "credentialsSecretRef": {"name": "prod-unseal-key"}},
        },
        f"{B}.prune.credentialsSecretRef.name",
    ),
    (second(credentialsSecretRef={"name": "prod-unseal-key"}), f"{B}.copy.target.credentialsSecretRef.name"),
    (second(endpoint="https://minio.storage.svc"), f"{B}.copy.target.endpoint"),
    (second(proxy="http://proxy.storage.svc:3128"), f"{B}.copy.target.proxy"),
    *(
        (secondary(target={"bucket": "two", field.partition(".")[0]: value}), f"{SECONDARY}.target.{field}")
        for field, value in (
            ("credentialsSecretRef.name", {"name": "prod-unseal-key"}),
            ("endpoint", "https://minio.storage.svc"),
            ("proxy", "http://proxy.storage.svc:3128"),
        )
    ),
    (
        secondary(
            retention={"maxCount": 3},
            prune={"schedule": "@daily", "credentialsSecretRef": {"name": "prod-unseal-key"}},
        ),
        f"{SECONDARY}.prune.credentialsSecretRef.name",
    ),
    # addresses in the internal network
    *(
        ({f"{T}.endpoint": f"https://{host}"}, f"{T}.endpoint")
        for host in (
            "169.254.169.254", "10.0.0.1", "127.1", "2130706433", "0x7f.1", "[::1]", "[fd00:ec2::254]",
            "localhost", "a.b.localhost", "minio", "minio.storage", "minio.storage.svc",
            "minio.storage.svc.cluster.local",
            "10-0-0-1.storage.pod.cluster.local", "METADATA.google.internal.", "kubernetes.default.svc:443",
        )
    ),
    *(
        ({f"{J}.env": [{"name": "AWS_ENDPOINT_URL_S3", **value}]}, f"{J}.env[0].value")
        for value in (
            {"value": "https://169.254.169.254"},
            {"value": "https://minio.storage.svc"},
            {"value": "https://$(TZ).example.com"},
            {"valueFrom": {"configMapKeyRef": {"name": "files", "key": "url"}}},
        )
    ),
    ({f"{T}.proxy": "http://proxy.storage.svc:3128"}, f"{T}.proxy"),
    ({f"{T}.s3.stsEndpoint": "https://10.0.0.1", f"{T}.roleArn": "arn:x"}, f"{T}.s3.stsEndpoint"),
    *(
        ({f"{C}.addresses": [f"https://{host}:8200"]}, f"{C}.addresses[0]")
        for host in (
            "169.254.169.254", "[::1]", "127.0.0.1", "127.1", "0x7f000001", "0.0.0.0", "[fe80::1]",
            "localhost",
            "api.kube-system.svc", "bao.another.svc.cluster.local", "[fd00:ec2::254]", "svc.another.svc",
            "metadata.google.internal", "[::ffff:127.0.0.1]",
        )
    ),
    ({f"{C}.service": {"name": "bao", "namespace": "another"}}, f"{C}.service.namespace"),
]  # fmt: skip

#: Refused changes to a restore's document, each with the reported field.
REFUSED_RESTORES: list[tuple[dict[str, Any], str]] = [
    ({"spec.image": "registry.example/attacker:1"}, "spec.image"),
    ({"spec.jobTemplate.serviceAccountName": "cluster-admin"}, "spec.jobTemplate.serviceAccountName"),
    ({"spec.jobTemplate.volumes": volume(nfs={})}, "spec.jobTemplate.volumes[0].nfs"),
    ({"spec.tokenSecretRef.name": "prod-root-token"}, "spec.tokenSecretRef.name"),
    ({"spec.identitySecretRef": {"name": "prod-unseal-key"}}, "spec.identitySecretRef.name"),
    ({"spec.auth": {"method": "jwt", "role": "r", "audience": "api"}}, "spec.auth.audience"),
    ({S: {"bucket": "b", "endpoint": "https://169.254.169.254"}}, f"{S}.endpoint"),
    (
        {S: {"bucket": "b", "credentialsSecretRef": {"name": "prod-unseal-key"}}},
        f"{S}.credentialsSecretRef.name",
    ),
]

#: Changes that need no permission. The document is in the namespace `default`.
ADMITTED: list[dict[str, Any]] = [
    {},
    {f"{T}.endpoint": "https://s3.eu-central-1.amazonaws.com", f"{T}.proxy": "http://proxy.corp.example:3128"},
    {f"{J}.env": [{"name": "HTTPS_PROXY", "value": "http://p"}, {"name": "AWS_REGION", "value": "eu"}]},
    {f"{J}.volumes": volume(persistentVolumeClaim={"claimName": "backups"})},
    *(mounted_at(path) for path in ("/backups", "/opt/backups", "/etc/ssl/certs", "/data/.hidden")),
    {f"{J}.env": [{"name": "AWS_ENDPOINT_URL", "value": "https://s3.example.com"}]},
    {f"{J}.volumes": token(audience="openbao-internal")},
    {f"{J}": {"labels": {"a": "b"}, "resources": {"limits": {"memory": "1Gi"}}}},
    {f"{B}.tokenSecretRef.name": "backup-token"},
    secondary(fallback=True, target={"bucket": "two", "credentialsSecretRef": {"name": "other-keys"}}),
    {f"{B}.auth": {"method": "jwt", "role": "r", "audience": "openbao-internal"}},
    {f"{B}.auth": {"method": "aws", "role": "r", "audience": "bao.example.com"}},
    {f"{C}.service": {"name": "bao-internal"}, f"{C}.caSecretRef": {"name": "bao-tls-ca"}},
    {f"{C}.service": {"name": "bao", "namespace": "default"}},
    *(
        {f"{C}.addresses": [f"https://{host}:8200"]}
        for host in (
            "bao", "bao.default", "bao.default.svc", "bao-0.bao.default.svc.cluster.local", "10.0.0.5",
            "vault.corp", "vault.corp.example", "[2001:db8::1]",
        )
    ),
    {"spec.network.egressRules": [{}]},
]  # fmt: skip
