"""How a document becomes the settings of a backup Job, and which documents cannot run on Kubernetes."""

from datetime import UTC, datetime
from typing import Any

import pytest
from tests.core.documents.samples import document

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.status import StartRun
from bao_backup.core.errors.configuration import DocumentError
from bao_backup.core.resolve.job import job_problems, job_settings
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.server.auth_methods import AuthMethod

SLOT = datetime(2026, 11, 22, 2, 0, tzinfo=UTC)
KEY = "default/prod/2026-11-22T02-00-00Z-1a2b3c4d.snap"
RUN = StartRun(name="backup-prod", key=KEY, slot=SLOT, trigger=Trigger.MANUAL, number=2)
JWT = {"spec.backup.jwtAuthRole": "backup"}
FILE = {"provider": "file", "path": "/backups"}
DATA = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}


def settings(changes: dict[str, Any] | None = None) -> RunSettings:
    """Return the Job settings for an operator-managed cluster with these changes to its document."""
    parsed = parse_cluster(document(JWT | (changes or {})), strict=True)
    return job_settings(parsed, RUN, audience="by-default")


def problems(changes: dict[str, Any]) -> list[str]:
    """Return the paths of the fields that prevent a run on Kubernetes."""
    return [found.path for found in job_problems(parse_cluster(document(JWT | changes), strict=True))]


def test_a_managed_cluster_gets_one_address_per_replica_and_the_mounted_ca() -> None:
    """The addresses follow from the cluster's name. There are three replicas by default.

    The CA is mounted because the cluster's operator provides it in a Secret.
    """
    found = settings({"spec.replicas": 2})
    assert found.bao.connection.addresses == (
        "https://prod-0.prod.default.svc:8200",
        "https://prod-1.prod.default.svc:8200",
    )
    assert found.bao.connection.ca_file == "/etc/bao/tls/ca.crt"
    assert len(settings().bao.connection.addresses) == 3


def test_job_settings_carry_the_runs_key_slot_trigger_and_attempt_number() -> None:
    found = settings()
    assert (found.key, found.slot, found.trigger, found.number) == (KEY, SLOT, Trigger.MANUAL, 2)
    assert (found.namespace, found.name, found.uid) == ("default", "prod", "default/prod")


@pytest.mark.parametrize(
    ("connection", "ca_file"),
    [
        ({"addresses": ["https://a:1"]}, ""),
        (
            {"addresses": ["https://a:1"], "caSecretRef": {"name": "ca", "key": "x.pem"}},
            "/etc/bao/tls/ca.crt",
        ),
    ],
)
def test_spec_connection_sets_the_addresses_and_a_ca_file_only_with_a_ca_secret(
    connection: dict[str, Any], ca_file: str
) -> None:
    """A backup Job needs no CA file otherwise, since it can use the system's trust store."""
    found = settings({"spec.connection": connection}).bao
    assert (found.connection.addresses, found.connection.ca_file) == (("https://a:1",), ca_file)


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, "by-default"),
        ({"spec.selfInit": {"oidc": {"audience": "of-oidc"}}}, "of-oidc"),
        (
            {
                "spec.backup.jwtAuthRole": None,
                "spec.backup.auth": {"method": "jwt", "role": "r", "audience": "of-auth"},
                "spec.selfInit": {"oidc": {"audience": "of-oidc"}},
            },
            "of-auth",
        ),
    ],
)
def test_the_audience_comes_from_auth_then_self_init_then_the_managers_default(
    changes: dict[str, Any], expected: str
) -> None:
    """This is the audience of the JWT with which a backup Job logs in."""
    assert settings(changes).bao.auth.audience == expected


@pytest.mark.parametrize(
    ("auth", "expected"),
    [
        (
            {"method": "kubernetes", "role": "r", "mountPath": "k8s"},
            Auth(
                method=AuthMethod.KUBERNETES,
                mount_path="k8s",
                role="r",
                audience="by-default",
                file="/var/run/secrets/tokens/openbao-token",
            ),
        ),
        (
            {"method": "token", "secretRef": {"name": "t"}},
            Auth(method=AuthMethod.TOKEN, file="/etc/bao/backup/token/token"),
        ),
        (
            {"method": "approle", "secretRef": {"name": "t"}},
            Auth(method=AuthMethod.APPROLE, file="/etc/bao/backup/login"),
        ),
        (
            {"method": "userpass", "secretRef": {"name": "t"}},
            Auth(method=AuthMethod.USERPASS, file="/etc/bao/backup/login"),
        ),
    ],
)
def test_kubernetes_token_approle_and_userpass_logins_read_files_mounted_in_the_job(
    auth: dict[str, Any], expected: Auth
) -> None:
    """The paths are those of the OpenBao operator, for the methods that it supports."""
    assert settings({"spec.backup.jwtAuthRole": None, "spec.backup.auth": auth}).bao.auth == expected


def test_a_targets_secret_and_role_arn_set_the_credentials_folder_and_role_token() -> None:
    by_keys = settings({"spec.backup.target.credentialsSecretRef": {"name": "keys"}})
    assert (by_keys.credentials.folder, by_keys.credentials.role_token) == ("/etc/bao/backup/credentials", "")
    by_role = settings({"spec.backup.target.roleArn": "arn:aws:iam::1:role/a"})
    assert (by_role.credentials.folder, by_role.credentials.role_token) == ("", "/var/run/secrets/aws/token")
    # A Secret next to a role holds a CA; the executor refuses access keys in it.
    both = settings(
        {
            "spec.backup.target.roleArn": "arn:aws:iam::1:role/a",
            "spec.backup.target.credentialsSecretRef": {"name": "ca"},
        }
    )
    assert (both.credentials.folder, both.credentials.role_token) == (
        "/etc/bao/backup/credentials",
        "/var/run/secrets/aws/token",
    )
    ambient = settings()
    assert (ambient.credentials.folder, ambient.credentials.role_token) == ("", "")


def test_a_unix_socket_address_is_refused_on_kubernetes() -> None:
    """The socket exists on one machine only, and not in the Job's pod."""
    connection = {"addresses": ["https://bao:8200", "unix:///run/openbao.sock"]}
    assert problems({"spec.connection": connection}) == ["spec.connection.addresses[1]"]


def test_a_client_certificate_is_read_from_its_secret_and_a_file_path_is_refused() -> None:
    """The file names are those of a Secret of the type kubernetes.io/tls."""
    connection = {"addresses": ["https://bao:8200"], "clientCertSecretRef": {"name": "client-tls"}}
    found = settings({"spec.connection": connection}).bao
    assert found.connection.client_cert_file == "/etc/bao/client-tls/tls.crt"
    assert found.connection.client_key_file == "/etc/bao/client-tls/tls.key"
    files = {"clientCertFile": "/client.crt", "clientKeyFile": "/client.key"}
    connection = {"addresses": ["https://bao:8200"], **files}
    assert problems({"spec.connection": connection}) == ["spec.connection.clientCertFile"]


def test_a_jobs_target_verify_retention_and_deadline_match_those_of_a_local_run() -> None:
    changes = {
        "spec.backup.verify": "Full",
        "spec.backup.retention": {"maxCount": 3, "maxAge": "168h"},
        "spec.backup.activeDeadlineSeconds": 600,
        "spec.backup.target": {
            "bucket": "b",
            "pathPrefix": "p",
            "partSize": 16777216,
            "s3": {"sse": "AES256"},
        },
        "spec.connection": {"addresses": ["https://a:1"]},
    }
    there = settings(changes)
    here = settings_from_document(parse_cluster(document(JWT | changes), strict=True), "/secrets")
    for name in ("target", "prefix", "verify", "retention", "deadline_seconds"):
        assert getattr(there, name) == getattr(here, name)


def template(**fields: Any) -> dict[str, Any]:
    """Return the document change that sets `jobTemplate` to these fields."""
    return {"spec.backup.jobTemplate": fields}


REFUSED: dict[str, tuple[dict[str, Any], str]] = {
    "a file with the JWT": (
        {"spec.backup.jwtAuthRole": None, "spec.backup.auth": {"method": "jwt", "role": "r", "file": "/jwt"}},
        "spec.backup.auth.file",
    ),
    "a file with the token": (
        {"spec.backup.jwtAuthRole": None, "spec.backup.auth": {"method": "token", "file": "/token"}},
        "spec.backup.auth.file",
    ),
    "a file with the CA": (
        {"spec.connection": {"addresses": ["https://a:1"], "caFile": "/ca"}},
        "spec.connection.caFile",
    ),
    "a drill without an image": (
        {"spec.backup.restoreTest": {"schedule": "@weekly", "server": {}}},
        "spec.backup.restoreTest.server.image",
    ),
    "a folder on no volume": ({"spec.backup.target": FILE}, "spec.backup.jobTemplate.volumeMounts"),
    "a folder beside the volume": (
        {
            "spec.backup.target": FILE,
            **template(volumes=[DATA], volumeMounts=[{"name": "data", "mountPath": "/backups2"}]),
        },
        "spec.backup.jobTemplate.volumeMounts",
    ),
    "a folder that cannot be written to": (
        {
            "spec.backup.target": FILE,
            **template(
                volumes=[DATA], volumeMounts=[{"name": "data", "mountPath": "/backups", "readOnly": True}]
            ),
        },
        "spec.backup.jobTemplate.volumeMounts",
    ),
    "annotations of somebody else's account": (
        {
            "spec.backup.target.workloadIdentity": {"serviceAccountAnnotations": {"a/b": "c"}},
            **template(serviceAccountName="backups"),
        },
        "spec.backup.target.workloadIdentity.serviceAccountAnnotations",
    ),
    "a variable of ours": (
        template(env=[{"name": "A"}, {"name": "BACKUP_KEY", "value": "x"}]),
        "spec.backup.jobTemplate.env[1].name",
    ),
    "another configuration": (
        template(env=[{"name": "BAO_BACKUP_CONFIG", "value": "/x"}]),
        "spec.backup.jobTemplate.env[0].name",
    ),
    "another role": (
        {
            "spec.backup.target.roleArn": "arn:aws:iam::1:role/a",
            **template(env=[{"name": "AWS_ROLE_ARN", "value": "x"}]),
        },
        "spec.backup.jobTemplate.env[0].name",
    ),
    "a volume of ours": (
        template(volumes=[{"name": "bao-ca", "emptyDir": {}}]),
        "spec.backup.jobTemplate.volumes[0].name",
    ),
    "a volume without a name": (
        template(volumes=[{"emptyDir": {}}]),
        "spec.backup.jobTemplate.volumes[0].name",
    ),
    "a folder of the node": (
        template(volumes=[{"name": "root", "hostPath": {"path": "/"}}]),
        "spec.backup.jobTemplate.volumes[0].hostPath",
    ),
    "a mount of no volume": (
        template(volumes=[DATA], volumeMounts=[{"name": "other", "mountPath": "/x"}]),
        "spec.backup.jobTemplate.volumeMounts[0].name",
    ),
    **{
        f"a mount at {path!r}": (
            template(volumes=[DATA], volumeMounts=[{"name": "data", "mountPath": path}]),
            "spec.backup.jobTemplate.volumeMounts[0].mountPath",
        )
        for path in (
            "",
            None,
            "x",
            "/",
            "/etc",
            "/etc/bao/tls",
            "/tmp",
            "//tmp/x",
            "/var/run",
            "/run",
            "/a/../tmp",
        )
    },
}


@pytest.mark.parametrize(("changes", "path"), REFUSED.values(), ids=REFUSED)
def test_a_setting_unusable_in_a_backup_job_is_refused_with_its_field_path(
    changes: dict[str, Any], path: str
) -> None:
    assert problems(changes) == [path]
    with pytest.raises(DocumentError) as caught:
        settings(changes)
    assert [problem.path for problem in caught.value.problems] == [path]


@pytest.mark.parametrize(
    "changes",
    [
        {},
        template(env=[{"name": "BAO_BACKUP_VERBOSE", "value": "1"}, {"name": "AWS_ROLE_ARN", "value": "x"}]),
        template(volumes=[DATA], volumeMounts=[{"name": "data", "mountPath": "/etc/baobab"}]),
        {
            "spec.backup.target": {"provider": "file", "path": "/backups/deep/er"},
            **template(volumes=[DATA], volumeMounts=[{"name": "data", "mountPath": "/backups"}]),
        },
        {"spec.backup": None},
        {"spec.backup.jwtAuthRole": None},
    ],
)
def test_harmless_job_templates_and_mounted_folder_targets_have_no_job_problems(
    changes: dict[str, Any],
) -> None:
    """A document without `spec.backup` or without a login has none either, since preflight covers those."""
    assert problems(changes) == []


@pytest.mark.parametrize(
    ("changes", "path"),
    [({"spec.backup": None}, "spec.backup"), ({"spec.backup.jwtAuthRole": None}, "spec.backup.auth")],
)
def test_job_settings_without_spec_backup_or_a_login_fail_naming_the_missing_field(
    changes: dict[str, Any], path: str
) -> None:
    with pytest.raises(DocumentError) as caught:
        settings(changes)
    assert [problem.path for problem in caught.value.problems] == [path]
