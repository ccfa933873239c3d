"""Each backup and restore field of the OpenBao operator either takes effect or is reported as ignored.

The field names are those of the operator's releases 0.6.3 and 0.7.0.
"""

import json

import pytest
from tests.adapters.kubernetes.manifests.expected import OPTIONS, run_of
from tests.core.documents.samples import document, problems_of_restore, restore_document

from bao_backup.adapters.kubernetes.manifests import restore_objects, run_objects
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.restore import parse_restore

B, ROLE = "spec.backup", "arn:aws:iam::123456789012:role/writer"
UID = {"metadata.uid": "0b6d3c52"}
LOGIN = UID | {f"{B}.jwtAuthRole": "usual"}
OIDC = {"spec.selfInit.oidc.enabled": True}
AZURE = {"provider": "azure", "azure.storageAccount": "usual"}

#: Each row has a field of the target, its value, the text that the value adds to the run's manifests, and the
#: other fields that the target needs.
OF_TARGETS = [
    ("provider", "gcs", '"provider":"gcs"', {}),
    ("endpoint", "https://s3.store.example", "https://s3.store.example", {}),
    ("bucket", "other-bucket", "other-bucket", {}),
    ("pathPrefix", "team-a", '"pathPrefix":"team-a"', {}),
    ("credentialsSecretRef.name", "store-keys", "store-keys", {}),
    (
        "workloadIdentity.serviceAccountAnnotations",
        {"example.org/id": "id-7"},
        '"example.org/id": "id-7"',
        {},
    ),
    ("workloadIdentity.podLabels", {"example.org/use": "id-7"}, '"example.org/use": "id-7"', {}),
    ("partSize", 20_971_520, '"partSize":20971520', {}),
    ("concurrency", 7, '"concurrency":7', {}),
    ("insecureSkipVerify", True, '"insecureSkipVerify":true', {}),
    ("region", "eu-north-1", '"region":"eu-north-1"', {}),
    ("usePathStyle", True, '"usePathStyle":true', {}),
    ("roleArn", ROLE, f'"eks.amazonaws.com/role-arn": "{ROLE}"', {}),
    ("s3.region", "eu-north-1", '"region":"eu-north-1"', {"region": "us-east-1"}),
    ("s3.usePathStyle", True, '"usePathStyle":true', {"usePathStyle": False}),
    ("s3.roleArn", ROLE, f'"eks.amazonaws.com/role-arn": "{ROLE}"', {}),
    ("gcs.project", "project-7", "project-7", {"provider": "gcs"}),
    ("azure.storageAccount", "account7", "account7", AZURE),
    ("azure.container", "container-7", '"bucket":"container-7"', AZURE),
]


def below(path, rows):
    """Return the rows with `path` prepended to their field names."""
    return [
        (f"{path}.{field}", value, effect, {f"{path}.{name}": each for name, each in beside.items()})
        for field, value, effect, beside in rows
    ]


OF_CLUSTERS = [
    *below(f"{B}.target", OF_TARGETS),
    (f"{B}.image", "registry.example/own:1", "registry.example/own:1", {}),
    (f"{B}.jwtAuthRole", "role-7", '"role":"role-7"', {}),
    (f"{B}.tokenSecretRef.name", "token-7", "token-7", {f"{B}.jwtAuthRole": "", **OIDC}),
    (f"{B}.retention.maxCount", 17, '"maxCount":17', {}),
    (f"{B}.retention.maxAge", "168h", '"maxAge":"P7D"', {}),
    ("spec.selfInit.oidc.audience", "audience-7", "audience-7", {}),
    ("spec.replicas", 5, "prod-4.prod", {}),
]
OF_RESTORES = [
    *below("spec.source.target", OF_TARGETS),
    ("spec.source.key", "a/other.snap", "a/other.snap", {}),
    ("spec.source.expectedClusterID", "cluster-7", "cluster-7", {}),
    ("spec.source.expectedVersion", "2.7.7", "2.7.7", {}),
    ("spec.source.expectedDigest", f"sha256:{'7' * 64}", "7" * 64, {}),
    ("spec.source.expectedSize", 7777, '"size":7777', {}),
    ("spec.image", "registry.example/own:1", "registry.example/own:1", {}),
    ("spec.jwtAuthRole", "role-7", '"role":"role-7"', {}),
    ("spec.tokenSecretRef.name", "token-7", "token-7", {}),
    ("spec.force", True, '"force":true', {}),
]
RESTORE = UID | {"spec.source": {"key": "a/b.snap", "target": {"bucket": "backups"}}}
#: With `server`, bao-backup runs the drills. These fields configure the OpenBao operator's own restore test.
OF_RESTORE_TESTS = {
    "namespace": "drills",
    "clusterTemplate": {"version": "2.7.2"},
    "maxSnapshotSizeBytes": 1 << 33,
    "credentialsSecretRef": {"name": "reader"},
    "serviceAccountName": "reader",
    "roleArn": ROLE,
    "workloadIdentity": {"podLabels": {"a": "b"}},
    "cleanupAfterSeconds": 60,
}
DRILLS = {f"{B}.restoreTest": {"schedule": "@weekly", "server": {"image": "registry.example/bao:2"}}}
#: Each row has a field, its value, and the other fields that the document needs.
IGNORED_IN_CLUSTERS = [
    (f"{B}.restoreTest", {"everySuccessfulBackups": 7, **OF_RESTORE_TESTS}, {}),
    *((f"{B}.restoreTest.{name}", value, DRILLS) for name, value in OF_RESTORE_TESTS.items()),
    (f"{B}.tokenSecretRef", {"name": "token-7"}, {}),
    ("spec.upgrade.preUpgradeSnapshot", True, {}),
    ("spec.upgrade.blueGreen.preUpgradeSnapshot", True, {}),
    ("spec.operatorImageVerification", {"enabled": True, "failurePolicy": "Block"}, {}),
    ("spec.workloadHardening.appArmorEnabled", True, {}),
    ("spec.tls.acme", {"directoryURL": "https://ca.example"}, {"spec.tls.mode": "ACME"}),
]
IGNORED_IN_RESTORES = [
    ("spec.targetLifecycle", "Retain", {}),
    ("spec.cleanupAfterSeconds", 0, {}),
    ("spec.serviceAccountName", "reader", {}),
    ("spec.source.maxSnapshotSizeBytes", 1 << 33, {}),
    ("spec.tokenSecretRef", {"name": "token-7"}, {"spec.jwtAuthRole": "role-7"}),
]


def backup_with(changes):
    """Return a backup run's manifests as JSON text, and the fields that are reported as ignored."""
    cluster = parse_cluster(document(LOGIN | changes), strict=True)
    assert cluster.warnings == ()
    return json.dumps(run_objects(cluster, run_of(cluster), OPTIONS)).replace('\\"', '"'), cluster.ignored


def restore_with(changes):
    """Return a restore run's manifests as JSON text, and the fields that are reported as ignored."""
    restore = parse_restore(restore_document(RESTORE | changes), strict=True)
    cluster = parse_cluster(document(UID | OIDC), strict=True)
    objects = restore_objects(restore, cluster, "restore-back", OPTIONS)
    return json.dumps(objects).replace('\\"', '"'), restore.ignored


def cases(of_clusters, of_restores):
    """Return the rows of both kinds as parameters, each with the function that builds its manifests."""
    kinds = ((backup_with, of_clusters), (restore_with, of_restores))
    return [pytest.param(make, *row, id=row[0]) for make, rows in kinds for row in rows]


@pytest.mark.parametrize(("make", "field", "value", "effect", "beside"), cases(OF_CLUSTERS, OF_RESTORES))
def test_a_supported_field_appears_in_the_runs_manifests_and_is_not_ignored(
    make, field, value, effect, beside
) -> None:
    """The fields are those of the OpenBao operator that configure a backup run or a restore run."""
    objects, ignored = make(beside | {field: value})
    assert effect in objects
    assert effect not in make(beside)[0]
    assert ignored == ()


@pytest.mark.parametrize(
    ("make", "field", "value", "beside"), cases(IGNORED_IN_CLUSTERS, IGNORED_IN_RESTORES)
)
def test_an_unsupported_field_is_listed_as_ignored_and_changes_no_manifest(
    make, field, value, beside
) -> None:
    """The fields are the OpenBao operator's. `tokenSecretRef` is ignored only because a JWT role is set."""
    assert make(beside | {field: value}) == (make(beside)[0], (field,))


def test_the_schedule_paused_restore_role_and_lock_override_fields_are_not_ignored() -> None:
    """The manager reads such fields to decide whether and when a run starts.

    `clusterTemplate`, which requests a restore into a new cluster, is refused instead of ignored.
    """
    role = {"spec.restore.jwtAuthRole": "role-7"}
    cluster = parse_cluster(
        document({f"{B}.schedule": "7 7 * * *", "spec.paused": True} | UID | role), strict=True
    )
    assert (cluster.spec.backup.schedule, cluster.spec.paused, cluster.ignored) == ("7 7 * * *", True, ())
    changes = RESTORE | {"spec.force": True, "spec.overrideOperationLock": True}
    restore = parse_restore(restore_document(changes), strict=True)
    assert (restore.spec.cluster, restore.spec.override_operation_lock, restore.ignored) == ("prod", True, ())
    assert "role-7" in json.dumps(restore_objects(restore, cluster, "restore-back", OPTIONS))
    assert list(problems_of_restore(restore_document({"spec.clusterTemplate": {}}))) == [
        "spec.clusterTemplate"
    ]


@pytest.mark.parametrize(
    ("name", "outer", "inner"),
    [("region", "eu-north-1", ""), ("usePathStyle", True, False), ("roleArn", ROLE, "")],
)
def test_an_empty_value_under_s3_resets_the_top_level_option_to_its_default(name, outer, inner) -> None:
    """The OpenBao operator behaves the same way."""
    inside = {f"{B}.target.s3.{name}": inner}
    assert backup_with({f"{B}.target.{name}": outer} | inside) == backup_with({f"{B}.target.s3": {}})


@pytest.mark.parametrize(
    "off",
    [
        {"spec.upgrade": {"preUpgradeSnapshot": False, "blueGreen": {"preUpgradeSnapshot": False}}},
        {"spec.operatorImageVerification": {"enabled": False, "failurePolicy": "Block"}},
        {"spec.tls": {"enabled": True, "mode": "External"}},
    ],
)
def test_a_disabled_unsupported_feature_is_not_listed_as_ignored(off) -> None:
    """Nobody expects a disabled feature to have an effect."""
    assert backup_with(off)[1] == ()


def test_lenient_parsing_lists_unknown_fields_as_ignored_in_a_short_printable_list() -> None:
    """Later releases of the OpenBao operator may add fields, and its CRD preserves them."""
    later = {f"{B}.compression": "zstd", f"{B}.target.s3.accelerate": True}
    assert parse_cluster(document(later), strict=False).ignored == (
        f"{B}.target.s3.accelerate",
        f"{B}.compression",
    )
    assert parse_restore(restore_document({"spec.source.versionId": "7"}), strict=False).ignored == (
        "spec.source.versionId",
    )
    many = parse_cluster(document({f"{B}.{number}\n{'x' * 999}": 1 for number in range(99)}), strict=False)
    assert len(", ".join(many.ignored)) < 2500
    assert "".join(many.ignored).isprintable()


def test_the_openbao_operators_server_fields_give_no_warning_and_are_not_reported() -> None:
    """None of them may be mistaken for a misspelled field of bao-backup."""
    of_spec = """version image serviceAccount podMetadata imagePullSecrets observability resources
        readReplicas maintenance runtime probes tls storage service ingress configuration
        reconcilePolicies controllerJWTMode recoveryKeys gateway initContainer audit auditFileStorage
        plugins telemetry unseal imageVerification securityContext upgrade.image upgrade.jwtAuthRole
        upgrade.strategy upgrade.requests upgrade.blueGreen.autoPromote upgrade.blueGreen.verification
        upgrade.blueGreen.maxJobFailures upgrade.blueGreen.autoRollback selfInit.enabled
        selfInit.requests"""
    assert backup_with({f"spec.{name}": {"any": 1} for name in of_spec.split()})[1] == ()
