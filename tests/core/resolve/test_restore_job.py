"""How the documents of a restore and its cluster become a Job's settings, and which are refused."""

from datetime import UTC, datetime
from typing import Any

import pytest
from tests.core.documents.samples import document, restore_document

from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.restore import OpenBaoRestore, parse_restore
from bao_backup.core.errors.configuration import DocumentError
from bao_backup.core.resolve.restore_job import (
    restore_problems,
    restore_settings_from_documents,
    restore_template,
)
from bao_backup.core.restore.settings import RestoreSettings, from_environment, to_environment
from bao_backup.core.run.settings import DEFAULT_JWT_FILE
from bao_backup.core.server.auth_methods import AuthMethod

Changes = dict[str, Any]
KEY = "elsewhere/vault/old/2026-11-22T02-00-00Z-1a2b3c4d.snap"
JWT = {"spec.jwtAuthRole": "restore"}
OTHER = {"bucket": "old", "credentialsSecretRef": {"name": "old-keys"}}
OWN = {"bucket": "backups", "pathPrefix": "p", "credentialsSecretRef": {"name": "keys"}}
FILE = {"provider": "file", "path": "/backups"}
DATA = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
MOUNTED = {"volumes": [DATA], "volumeMounts": [{"name": "data", "mountPath": "/backups"}]}
READ_ONLY = {"volumes": [DATA], "volumeMounts": [{"name": "data", "mountPath": "/backups", "readOnly": True}]}
OIDC = {"spec.selfInit": {"oidc": {"enabled": True, "audience": "of-oidc"}}}


def documents(restore: Changes, cluster: Changes) -> tuple[OpenBaoRestore, OpenBaoCluster]:
    """Return a minimal valid restore and its cluster, each parsed with the given changes."""
    return (
        parse_restore(restore_document(JWT | restore), strict=True),
        parse_cluster(document({"spec.backup.target": OWN} | cluster), strict=True),
    )


def settings(restore: Changes | None = None, cluster: Changes | None = None) -> RestoreSettings:
    """Return the settings of the restore's Job."""
    return restore_settings_from_documents(*documents(restore or {}, cluster or {}), audience="by-default")


def test_by_default_a_restores_source_and_safety_backup_use_the_clusters_own_target() -> None:
    found = settings({"spec.source": {"latest": True}})
    assert found.source == found.safety
    assert found.source is not None
    assert (found.source.target.bucket, found.source.prefix) == ("backups", "p/default/prod")
    assert found.source.credentials.folder == "/etc/bao/backup/credentials"


def test_with_another_source_the_safety_backup_uses_the_clusters_own_target() -> None:
    """Each of the two targets has its own credentials folder."""
    found = settings({"spec.source": {"target": OTHER, "key": KEY}})
    assert found.source is not None
    assert found.safety is not None
    assert (found.source.target.bucket, found.safety.target.bucket) == ("old", "backups")
    assert found.source.credentials.folder == "/etc/bao/backup/credentials"
    assert found.safety.credentials.folder == "/etc/bao/backup/safety-credentials"
    assert (found.source.prefix, found.safety.prefix) == ("default/prod", "p/default/prod")


def test_without_spec_backup_the_safety_backup_is_stored_in_the_source_target() -> None:
    found = settings({"spec.source": {"target": OTHER, "key": KEY}}, {"spec.backup": None})
    assert found.safety == found.source


def test_safety_backup_false_leaves_the_safety_target_unset() -> None:
    assert settings({"spec.safetyBackup": False}).safety is None


def test_a_restores_accepted_time_is_its_documents_creation_time() -> None:
    """The time is the same at every start, so a second start can find the first one's safety backup."""
    found = settings({"metadata.creationTimestamp": "2026-11-22T03:00:17Z"})
    assert found.accepted == datetime(2026, 11, 22, 3, 0, 17, tzinfo=UTC)


def test_a_restores_key_expectations_and_force_reach_the_executors_environment() -> None:
    """The expectations are the backup's digest, size, cluster id and version."""
    source = {
        "key": KEY,
        "expectedDigest": "sha256:" + "ab" * 32,
        "expectedSize": 7,
        "expectedClusterID": "id",
        "expectedVersion": "2.4.4",
    }
    changes = {"spec.source": source, "spec.force": True, "spec.activeDeadlineSeconds": 100}
    found = settings(changes, {"metadata.uid": "u-1"})
    assert (found.choice.key, found.choice.sha256, found.choice.size) == (KEY, "ab" * 32, 7)
    assert (found.choice.cluster_id, found.choice.version) == ("id", "2.4.4")
    assert (found.uid, found.restore, found.force, found.deadline_seconds) == ("u-1", "back", True, 75)
    assert from_environment(to_environment(found)) == found


LOGINS: dict[str, tuple[Changes, Changes, Auth]] = {
    "the restore's role": (
        {},
        OIDC | {"spec.restore": {"jwtAuthRole": "of-cluster"}},
        Auth(method=AuthMethod.JWT, role="restore", audience="of-oidc", file=DEFAULT_JWT_FILE),
    ),
    "the restore's auth": (
        {"spec.jwtAuthRole": "", "spec.auth": {"method": "kubernetes", "role": "r", "audience": "a"}},
        OIDC,
        Auth(method=AuthMethod.KUBERNETES, role="r", audience="a", file=DEFAULT_JWT_FILE),
    ),
    "the restore's token": (
        {"spec.jwtAuthRole": "", "spec.tokenSecretRef": {"name": "t"}},
        OIDC,
        Auth(method=AuthMethod.TOKEN, file="/etc/bao/backup/token/token"),
    ),
    "the cluster's role for restores": (
        {"spec.jwtAuthRole": ""},
        OIDC | {"spec.restore": {"jwtAuthRole": "of-cluster"}},
        Auth(method=AuthMethod.JWT, role="of-cluster", audience="of-oidc", file=DEFAULT_JWT_FILE),
    ),
    "the cluster's role of the method kubernetes": (
        {"spec.jwtAuthRole": ""},
        OIDC | {"spec.restore": {"kubernetesAuth": {"role": "of-cluster", "mountPath": "ours"}}},
        Auth(
            method=AuthMethod.KUBERNETES,
            mount_path="ours",
            role="of-cluster",
            audience="of-oidc",
            file=DEFAULT_JWT_FILE,
        ),
    ),
    "no Secret, file or audience of spec.restore, which no allowlist inspects": (
        {"spec.jwtAuthRole": ""},
        {
            "spec.restore": {
                "kubernetesAuth": {"role": "r", "audience": "api", "file": "/f", "secretRef": {"name": "s"}}
            }
        },
        Auth(method=AuthMethod.KUBERNETES, role="r", audience="by-default", file=DEFAULT_JWT_FILE),
    ),
    "the restore's JWT role, whichever method the cluster's has": (
        {},
        {"spec.restore": {"kubernetesAuth": {"role": "of-cluster", "mountPath": "ours"}}},
        Auth(method=AuthMethod.JWT, role="restore", audience="by-default", file=DEFAULT_JWT_FILE),
    ),
    "the role that its operator made": (
        {"spec.jwtAuthRole": ""},
        {"spec.selfInit": {"oidc": {"enabled": True}}},
        Auth(
            method=AuthMethod.JWT,
            role="openbao-operator-restore",
            audience="by-default",
            file=DEFAULT_JWT_FILE,
        ),
    ),
}


@pytest.mark.parametrize(("restore", "cluster", "expected"), LOGINS.values(), ids=LOGINS)
def test_the_login_comes_from_the_restore_then_spec_restore_then_self_init(
    restore: Changes, cluster: Changes, expected: Auth
) -> None:
    """A restore never uses the login for backups, which may only read."""
    found = settings(restore, cluster | {"spec.backup.jwtAuthRole": "backup"}).bao.auth
    assert (found.method, found.role, found.audience) == (expected.method, expected.role, expected.audience)
    assert (found.file, found.mount, found.secret) == (expected.file, expected.mount, "")


def test_a_restore_inherits_the_backup_job_template_but_not_its_service_account() -> None:
    """The account is left out, since its role may only read.

    A restore's own `jobTemplate` takes precedence.
    """
    borrowed = {"spec.backup.jobTemplate": MOUNTED | {"serviceAccountName": "backups"}}
    found = restore_template(*documents({}, borrowed))
    assert (found.volumes, found.service_account_name) == ((DATA,), "")
    own = restore_template(
        *documents({"spec.jobTemplate": {"serviceAccountName": "restores", "volumes": []}}, borrowed)
    )
    assert (own.volumes, own.service_account_name) == ((), "restores")


IDENTITY = {"workloadIdentity": {"serviceAccountAnnotations": {"a/b": "one"}}}
OTHER_IDENTITY = {"workloadIdentity": {"serviceAccountAnnotations": {"a/b": "other"}}}
REFUSED: dict[str, tuple[Changes, Changes, str]] = {
    "no login": ({"spec.jwtAuthRole": ""}, {"spec.backup.jwtAuthRole": "backup"}, "spec.auth"),
    "no source": ({}, {"spec.backup": None}, "spec.source.target"),
    "a file with the token": (
        {"spec.jwtAuthRole": "", "spec.auth": {"method": "token", "file": "/token"}},
        {},
        "spec.auth.file",
    ),
    "a file with the CA": (
        {},
        {"spec.connection": {"addresses": ["https://a:1"], "caFile": "/ca"}},
        "spec.connection.caFile",
    ),
    "a variable of ours": (
        {"spec.jobTemplate": {"env": [{"name": "RESTORE_CONFIG", "value": "x"}]}},
        {},
        "spec.jobTemplate.env[0].name",
    ),
    "a folder on no volume": (
        {"spec.source": {"target": FILE, "latest": True}, "spec.safetyBackup": False},
        {},
        "spec.jobTemplate.volumeMounts",
    ),
    "a safety backup to where nothing can be written": (
        {"spec.jobTemplate": READ_ONLY},
        {"spec.backup.target": FILE},
        "spec.jobTemplate.volumeMounts",
    ),
    "annotations of somebody else's account": (
        {
            "spec.source": {"target": OTHER | IDENTITY, "key": KEY},
            "spec.jobTemplate": {"serviceAccountName": "mine"},
        },
        {},
        "spec.source.target.workloadIdentity.serviceAccountAnnotations",
    ),
    "two identities": (
        {"spec.source": {"target": OTHER | IDENTITY, "key": KEY}},
        {"spec.backup.target": OWN | OTHER_IDENTITY},
        "spec.source.target.workloadIdentity",
    ),
}


@pytest.mark.parametrize(("restore", "cluster", "path"), REFUSED.values(), ids=REFUSED)
def test_a_restore_that_cannot_run_as_a_job_is_refused_with_the_field_path(
    restore: Changes, cluster: Changes, path: str
) -> None:
    assert [problem.path for problem in restore_problems(*documents(restore, cluster))] == [path]
    with pytest.raises(DocumentError) as caught:
        settings(restore, cluster)
    assert [problem.path for problem in caught.value.problems] == [path]


@pytest.mark.parametrize(
    ("restore", "cluster"),
    [
        ({}, {}),
        ({"spec.safetyBackup": False, "spec.jobTemplate": READ_ONLY}, {"spec.backup.target": FILE}),
        ({}, {"spec.backup.target": FILE, "spec.backup.jobTemplate": MOUNTED}),
        ({"spec.source": {"target": OTHER | IDENTITY, "key": KEY}}, {}),
        (
            {"spec.source": {"target": OTHER | IDENTITY, "key": KEY}, "spec.safetyBackup": False},
            {"spec.backup.target": OWN | OTHER_IDENTITY},
        ),
        ({"spec.jobTemplate": {"serviceAccountName": "mine"}}, {"spec.backup.target": OWN | IDENTITY}),
        ({}, {"spec.backup.auth": {"method": "token", "file": "/token"}}),
    ],
)
def test_usable_mounts_and_identities_cause_no_restore_job_problems(
    restore: Changes, cluster: Changes
) -> None:
    """A token file in the cluster's backup login is no problem either, since a restore does not use it."""
    assert restore_problems(*documents(restore, cluster)) == ()
