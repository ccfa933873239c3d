"""How a document becomes a run's settings outside Kubernetes, where each Secret is a local folder."""

from datetime import timedelta
from typing import Any

import pytest
from tests.core.documents.samples import document

from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.provider_options import Encryption, S3Options
from bao_backup.core.documents.target import SecretName, Target
from bao_backup.core.errors.configuration import DocumentError
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.environment import from_environment, to_environment
from bao_backup.core.run.settings import DEFAULT_JWT_FILE, RunSettings
from bao_backup.core.server.auth_methods import AuthMethod

RUNNABLE = {
    "spec.connection": {"addresses": ["https://bao-0:8200", "https://bao-1:8200"]},
    "spec.backup.tokenSecretRef": {"name": "bao-token"},
}


def settings(**changes: Any) -> RunSettings:
    """Return the settings of a runnable document, with `changes` applied to spec.backup."""
    paths = {f"spec.backup.{name}": value for name, value in changes.items()}
    return settings_from_document(parse_cluster(document({**RUNNABLE, **paths}), strict=True), "/secrets")


def auth(login: dict[str, Any]) -> Auth:
    """Return the resolved login for this value of `spec.backup.auth`."""
    return settings(auth=login, tokenSecretRef=None).bao.auth


def test_a_minimal_document_resolves_to_its_addresses_token_and_the_defaults() -> None:
    found = settings()
    assert (found.namespace, found.name, found.uid) == ("default", "prod", "default/prod")
    assert found.prefix == "default/prod"
    assert found.bao.connection.addresses == ("https://bao-0:8200", "https://bao-1:8200")
    assert (found.bao.connection.ca_file, found.bao.connection.server_name) == ("", "")
    assert found.bao.auth == Auth(method=AuthMethod.TOKEN, file="/secrets/bao-token/token")
    assert found.target == Target(bucket="backups")
    assert found.credentials.folder == ""
    assert (found.verify, found.retention) == (VerifyLevel.HEAD, None)
    assert (found.key, found.slot) == ("", None)


def test_the_fields_of_an_s3_target_are_carried_into_the_settings() -> None:
    found = settings(
        target={
            "bucket": "backups",
            "endpoint": "https://s3.example:9000",
            "pathPrefix": "/clusters/",
            "credentialsSecretRef": {"name": "s3"},
            "partSize": 16777216,
            "concurrency": 7,
            "region": "eu-west-1",
            "usePathStyle": True,
            "insecureSkipVerify": True,
            "s3": {
                "sse": "aws:kms",
                "kmsKeyId": "k",
                "storageClass": "STANDARD_IA",
                "stsEndpoint": "https://sts.example",
                "tags": {"team": "x"},
            },
        }
    )
    assert found.target == Target(
        bucket="backups",
        endpoint="https://s3.example:9000",
        region="eu-west-1",
        use_path_style=True,
        insecure_skip_verify=True,
        storage_class="STANDARD_IA",
        tags={"team": "x"},
        part_size=16777216,
        concurrency=7,
        path_prefix="/clusters/",
        credentials_secret_ref=SecretName(name="s3"),
        s3=S3Options(sts_endpoint="https://sts.example", sse=Encryption.KMS, kms_key_id="k"),
    )
    assert found.credentials.folder == "/secrets/s3"
    assert found.prefix == "clusters/default/prod"


@pytest.mark.parametrize(("container", "bucket"), [("snapshots", "snapshots"), ("", "backups")])
def test_an_azure_target_uses_its_container_or_else_the_bucket_name(container: str, bucket: str) -> None:
    azure = {"storageAccount": "acme", "container": container}
    found = settings(target={"provider": "azure", "bucket": "backups", "azure": azure}).target
    assert (found.provider, found.account, found.bucket) == ("azure", "acme", bucket)


def test_a_file_target_keeps_its_provider_and_path_in_the_settings() -> None:
    found = settings(target={"provider": "file", "path": "/srv/backups"})
    assert (found.target.provider, found.target.path) == ("file", "/srv/backups")


LOGINS: dict[str, tuple[dict[str, Any], Auth]] = {
    "jwt": (
        {"method": "jwt", "role": "backup", "audience": "bao"},
        Auth(method=AuthMethod.JWT, role="backup", audience="bao", file=DEFAULT_JWT_FILE),
    ),
    "kubernetes, with a file": (
        {"method": "kubernetes", "role": "backup", "mountPath": "k8s/a", "file": "/run/token"},
        Auth(method=AuthMethod.KUBERNETES, mount_path="k8s/a", role="backup", file="/run/token"),
    ),
    "approle, from a Secret": (
        {"method": "approle", "secretRef": {"name": "role"}},
        Auth(method=AuthMethod.APPROLE, file="/secrets/role"),
    ),
    "userpass, from a folder": (
        {"method": "userpass", "file": "/run/login"},
        Auth(method=AuthMethod.USERPASS, file="/run/login"),
    ),
    "token, from a file": (
        {"method": "token", "file": "/run/token"},
        Auth(method=AuthMethod.TOKEN, file="/run/token"),
    ),
    "token, from a Secret": (
        {"method": "token", "secretRef": {"name": "t"}},
        Auth(method=AuthMethod.TOKEN, file="/secrets/t/token"),
    ),
}


@pytest.mark.parametrize(("login", "expected"), LOGINS.values(), ids=LOGINS)
def test_a_login_reads_its_given_file_its_secrets_folder_or_the_default_jwt_file(
    login: dict[str, Any], expected: Auth
) -> None:
    assert auth(login) == expected


def test_jwt_auth_role_alone_gives_a_jwt_login_with_the_self_init_audience() -> None:
    changes = {
        **RUNNABLE,
        "spec.backup.tokenSecretRef": None,
        "spec.backup.jwtAuthRole": "backup",
        "spec.selfInit": {"oidc": {"enabled": True, "audience": "bao"}},
    }
    found = settings_from_document(parse_cluster(document(changes), strict=True), "/secrets").bao.auth
    assert (found.method, found.role, found.audience) == (AuthMethod.JWT, "backup", "bao")


@pytest.mark.parametrize(
    ("connection", "addresses", "ca"),
    [
        ({"service": {"name": "bao"}}, ("https://bao.default.svc:8200",), ""),
        (
            {"service": {"name": "bao", "namespace": "vault", "port": 443}},
            ("https://bao.vault.svc:443",),
            "",
        ),
        ({"addresses": ["https://a:1"], "caFile": "/ca.pem"}, ("https://a:1",), "/ca.pem"),
        (
            {"addresses": ["https://a:1"], "caSecretRef": {"name": "ca", "key": "root.pem"}},
            ("https://a:1",),
            "/secrets/ca/root.pem",
        ),
    ],
)
def test_a_connection_resolves_its_service_to_an_address_and_its_ca_to_a_file(
    connection: dict[str, Any], addresses: tuple[str, ...], ca: str
) -> None:
    parsed = parse_cluster(document({**RUNNABLE, "spec.connection": connection}), strict=True)
    found = settings_from_document(parsed, "/secrets").bao
    assert (found.connection.addresses, found.connection.ca_file) == (addresses, ca)


def test_retention_under_either_field_name_and_verify_reach_the_settings() -> None:
    """The retention policy may be given as `retention` or as `retentionPolicy`."""
    for name in ("retention", "retentionPolicy"):
        found = settings(**{name: {"maxCount": 3, "maxAge": "168h"}}, verify="Full")
        assert found.retention == RetentionPolicy(max_count=3, max_age=timedelta(days=7))
        assert found.verify is VerifyLevel.FULL


@pytest.mark.parametrize(("given", "own"), [(14_400, 14_340), (240, 180), (100, 75), (10, 7.5)])
def test_a_runs_own_deadline_is_shorter_than_active_deadline_seconds(given: int, own: float) -> None:
    """The margin is a minute or a quarter of the time, whichever is less.

    It exists so that the run can stop by itself before it is killed.
    """
    assert settings(activeDeadlineSeconds=given).deadline_seconds == own


def test_a_missing_connection_and_a_missing_login_are_reported_in_one_error() -> None:
    """Outside Kubernetes, the document itself must give both.

    A missing `spec.backup` is reported likewise.
    """
    with pytest.raises(DocumentError) as caught:
        settings_from_document(parse_cluster(document(), strict=True), "/secrets")
    assert [problem.path for problem in caught.value.problems] == ["spec.connection", "spec.backup.auth"]
    with pytest.raises(DocumentError) as caught:
        settings_from_document(parse_cluster(document({"spec.backup": None}), strict=True), "/secrets")
    assert [problem.path for problem in caught.value.problems] == ["spec.connection", "spec.backup"]


def test_settings_survive_a_round_trip_through_the_executors_environment() -> None:
    found = settings(
        retention={"keepDaily": 7, "preUpgrade": {"maxCount": 2}}, verify="Full", activeDeadlineSeconds=99
    )
    assert from_environment(to_environment(found)) == found
