"""Run settings as environment variables, in this program's format and in the OpenBao operator's."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.catalog.backups import Trigger, VerifyLevel
from bao_backup.core.catalog.names import backup_key, cluster_prefix
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.provider_options import Encryption, S3Options
from bao_backup.core.documents.target import ObjectLock, Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.retention.policy import ClassPolicy, RetentionPolicy
from bao_backup.core.run.environment import from_environment, to_environment
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import MIB, CredentialFiles, LockMode

SLOT = datetime(2026, 11, 22, 2, tzinfo=UTC)

words = st.text(st.characters(codec="utf-8", exclude_characters="\0"), max_size=20)
names = st.from_regex(r"[a-z0-9]([-a-z0-9]{0,10}[a-z0-9])?", fullmatch=True)
kinds = st.sampled_from(["", "pre-upgrade", "weekly"])
prefixes = st.sampled_from(["", "a", "/a/b/", "über/uns"])
classes = {
    "max_count": st.integers(0, 99),
    "max_age": st.none() | st.timedeltas(min_value=timedelta(seconds=1), max_value=timedelta(days=9999)),
    "keep_daily": st.integers(0, 99),
    "min_keep": st.integers(0, 9),
}
policies = st.builds(RetentionPolicy, pre_upgrade=st.none() | st.builds(ClassPolicy, **classes), **classes)
auths = st.builds(
    Auth,
    method=st.sampled_from(AuthMethod),
    mount_path=words,
    role=words,
    audience=words,
    file=words,
)
connections = st.builds(
    ConnectionSpec,
    addresses=st.lists(words.filter(bool), min_size=1, max_size=3).map(tuple),
    ca_file=words,
    client_cert_file=words,
    client_key_file=words,
    server_name=words,
    allow_insecure=st.booleans(),
)
baos = st.builds(
    ServerAccess,
    connection=connections,
    auth=auths,
    connect_seconds=st.floats(0.1, 100),
    stall_seconds=st.floats(0.1, 100),
)
buckets = {
    "bucket": words,
    "endpoint": words,
    "region": words,
    "path_prefix": prefixes,
    "use_path_style": st.booleans(),
    "insecure_skip_verify": st.booleans(),
    "role_arn": words,
    "storage_class": words,
    "tags": st.dictionaries(words, words, max_size=2),
    "metadata": st.dictionaries(words, words, max_size=2),
    "object_lock": st.none() | st.builds(ObjectLock, mode=st.sampled_from(LockMode), days=st.integers(1, 9)),
    "part_size": st.integers(5 * MIB, 5 * 1024 * MIB),
    "concurrency": st.integers(1, 10),
    "max_bytes_per_second": st.none() | st.integers(64 * 1024, 2**40),
    "s3": st.none() | st.builds(S3Options, sse=st.none() | st.sampled_from(Encryption), kms_key_id=words),
}
folders = st.builds(Target, provider=st.just(Provider.FILE), path=words, path_prefix=prefixes)
targets = st.builds(Target, **buckets) | folders
files = st.builds(CredentialFiles, folder=words, role_token=words)


@st.composite
def runs(draw: st.DrawFn) -> RunSettings:
    """Draw valid settings of a run."""
    namespace, name, target = draw(names), draw(names), draw(targets)
    kind = draw(kinds)
    key = backup_key(cluster_prefix(target.path_prefix, namespace, name), SLOT, "0123abcd", kind)
    return RunSettings(
        namespace=namespace,
        name=name,
        uid=draw(words),
        kind=kind,
        key=draw(st.sampled_from(["", key])),
        slot=draw(st.none() | st.just(SLOT)),
        trigger=draw(st.sampled_from(Trigger)),
        number=draw(st.integers(1, 50)),
        bao=draw(baos),
        target=target,
        credentials=draw(files),
        verify=draw(st.sampled_from(VerifyLevel)),
        retention=draw(st.none() | policies),
        deadline_seconds=draw(st.floats(1, 1e6)),
    )


OPERATORS = {
    "CLUSTER_NAMESPACE": "bao",
    "CLUSTER_NAME": "prod",
    "CLUSTER_REPLICAS": "3",
    "STATEFULSET_NAME": "prod-blue",
    "BACKUP_PROVIDER": "s3",
    "BACKUP_ENDPOINT": "https://minio.example:9000",
    "BACKUP_BUCKET": "backups",
    "BACKUP_PATH_PREFIX": "clusters",
    "BACKUP_FILENAME_PREFIX": "",
    "BACKUP_KEY": "clusters/bao/prod/2026-11-22T02-00-00Z-0123abcd.snap",
    "BACKUP_REGION": "eu-west-1",
    "BACKUP_USE_PATH_STYLE": "true",
    "BACKUP_PART_SIZE": "16777216",
    "BACKUP_CONCURRENCY": "5",
    "BACKUP_AUTH_METHOD": "jwt",
    "BACKUP_JWT_AUTH_ROLE": "backup",
    "BACKUP_CREDENTIALS_PATH": "/etc/bao/backup/credentials",
    "BACKUP_CREDENTIALS_SECRET_NAME": "s3-credentials",
    "JWT_TOKEN_PATH": "/var/run/secrets/tokens/openbao-token",
    "TLS_CA_PATH": "/etc/bao/tls/ca.crt",
    "OPENBAO_CLIENT_QPS": "10",
}


def refusal(environment: dict[str, str]) -> ConfigurationError:
    """Return the error with which this environment is refused."""
    with pytest.raises(ConfigurationError) as caught:
        from_environment(environment)
    return caught.value


@given(runs())
def test_any_run_settings_survive_a_round_trip_through_environment_variables(settings: RunSettings) -> None:
    """The values contain no NUL, so they can be passed to a process."""
    variables = to_environment(settings)
    assert not [value for value in variables.values() if "\0" in value]
    assert from_environment(variables) == settings


@given(runs())
def test_inherited_operator_variables_do_not_override_the_managers_settings(settings: RunSettings) -> None:
    """A manager's own environment may hold the variables of the OpenBao operator's backup Job.

    The executor inherits them, but still reads the settings that the manager passed.
    """
    around = {**OPERATORS, "BACKUP_FILENAME_PREFIX": "pre-upgrade", "BACKUP_TOKEN_PATH": "/elsewhere"}
    assert from_environment({**around, **to_environment(settings)}) == settings


def test_the_variables_of_the_openbao_operators_job_parse_into_complete_settings() -> None:
    """The Job uses a JWT login, three replicas and an S3 service."""
    settings = from_environment(OPERATORS)
    assert (settings.namespace, settings.name, settings.prefix) == ("bao", "prod", "clusters/bao/prod")
    assert settings.key == OPERATORS["BACKUP_KEY"]
    assert settings.bao.connection.addresses == tuple(
        f"https://prod-blue-{n}.prod.bao.svc:8200" for n in range(3)
    )
    assert settings.bao.connection.ca_file == "/etc/bao/tls/ca.crt"
    auth = settings.bao.auth
    assert (auth.method, auth.role, auth.mount) == (AuthMethod.JWT, "backup", "jwt-operator")
    assert auth.file == "/var/run/secrets/tokens/openbao-token"
    store = settings.target
    assert (store.provider, store.bucket, store.endpoint) == ("s3", "backups", "https://minio.example:9000")
    assert (store.region, store.use_path_style, store.insecure_skip_verify) == ("eu-west-1", True, False)
    assert (store.part_size, store.concurrency) == (16 * MIB, 5)
    assert settings.credentials.folder == "/etc/bao/backup/credentials"
    assert (settings.verify, settings.retention) == (VerifyLevel.HEAD, None)


def test_variables_that_the_operators_job_omits_get_the_operators_defaults() -> None:
    """The defaults include one replica, pods named after the cluster, and the paths of the Job's volumes."""
    settings = from_environment(
        {
            "CLUSTER_NAMESPACE": "bao",
            "CLUSTER_NAME": "prod",
            "BACKUP_BUCKET": "backups",
            "BACKUP_JWT_AUTH_ROLE": "backup",
        }
    )
    assert settings.bao.connection.addresses == ("https://prod-0.prod.bao.svc:8200",)
    assert settings.bao.auth.file == "/var/run/secrets/tokens/openbao-token"
    assert settings.bao.connection.ca_file == "/etc/bao/tls/ca.crt"
    assert (settings.target.provider, settings.target.part_size, settings.target.concurrency) == (
        "s3",
        10 * MIB,
        3,
    )
    assert settings.deadline_seconds == 4 * 3600 - 60


def test_operator_variables_for_token_domain_class_and_web_identity_are_parsed() -> None:
    """These are variables of the OpenBao operator's backup Job.

    The class prefix loses its trailing dash, and the token's path defaults to that of its volume.
    """
    settings = from_environment(
        {
            **OPERATORS,
            "BACKUP_AUTH_METHOD": "token",
            "BACKUP_KEY": "",
            "BACKUP_FILENAME_PREFIX": "pre-upgrade-",
            "CLUSTER_REPLICAS": "1",
            "CLUSTER_DOMAIN_SUFFIX": "cluster.local",
            "AWS_ROLE_ARN": "arn:aws:iam::1:role/backup",
            "AWS_WEB_IDENTITY_TOKEN_FILE": "/var/run/secrets/aws/token",
            "BACKUP_INSECURE_SKIP_VERIFY": "True",
        }
    )
    assert settings.bao.auth == Auth(method=AuthMethod.TOKEN, file="/etc/bao/backup/token")
    assert settings.bao.connection.addresses == ("https://prod-blue-0.prod.bao.svc.cluster.local:8200",)
    assert settings.kind == "pre-upgrade"
    assert settings.target.role_arn == "arn:aws:iam::1:role/backup"
    assert settings.credentials.role_token == "/var/run/secrets/aws/token"
    assert settings.target.insecure_skip_verify
    moved = from_environment(
        {**OPERATORS, "BACKUP_AUTH_METHOD": "token", "BACKUP_TOKEN_PATH": "/token/token"}
    )
    assert moved.bao.auth.file == "/token/token"


def test_operator_azure_variables_set_the_account_and_use_the_container_as_bucket() -> None:
    """These are variables of the OpenBao operator's backup Job.

    Without a container, BACKUP_BUCKET applies.
    """
    azure = {
        "BACKUP_PROVIDER": "azure",
        "BACKUP_AZURE_STORAGE_ACCOUNT": "acme",
        "BACKUP_AZURE_CONTAINER": "snapshots",
    }
    store = from_environment({**OPERATORS, **azure}).target
    assert (store.provider, store.account, store.bucket) == ("azure", "acme", "snapshots")
    store = from_environment({**OPERATORS, **azure, "BACKUP_AZURE_CONTAINER": ""}).target
    assert store.bucket == "backups"


def test_all_invalid_and_missing_variables_are_named_in_a_single_error() -> None:
    """An executor reads its settings from these variables. Each further error would cost another Job."""
    wrong = {
        "CLUSTER_NAMESPACE": "Not A Name",
        "CLUSTER_REPLICAS": "many",
        "BACKUP_FILENAME_PREFIX": "Pre_Upgrade",
        "BACKUP_PATH_PREFIX": "../up",
        "BACKUP_USE_PATH_STYLE": "perhaps",
        "BACKUP_INSECURE_SKIP_VERIFY": "2",
        "BACKUP_PART_SIZE": "1",
        "BACKUP_CONCURRENCY": "11",
        "BACKUP_AUTH_METHOD": "smile",
    }
    error = refusal(wrong)
    assert error.exit_code == 1
    for name in (*wrong, "CLUSTER_NAME is not set", "BACKUP_BUCKET is not set", "BACKUP_JWT_AUTH_ROLE"):
        assert name in error.why
    assert "BACKUP_PART_SIZE is '1', expected a whole number from 5242880 to 5368709120" in error.why


@pytest.mark.parametrize(
    "key",
    [
        "foo.snap",
        "clusters/bao/other/2026-11-22T02-00-00Z-0123abcd.snap",
        "clusters/bao/prod/2026-11-22T02:00:00Z-0123abcd.snap",
        "clusters/bao/prod/2026-02-31T02-00-00Z-0123abcd.snap",
    ],
)
def test_a_backup_key_with_the_wrong_prefix_or_format_is_refused(key: str) -> None:
    """A backup with such a key would never be listed, verified or removed."""
    assert "BACKUP_KEY is" in refusal({**OPERATORS, "BACKUP_KEY": key}).why


def test_secrets_in_the_environment_appear_neither_in_the_settings_nor_in_errors() -> None:
    """The executor's environment may contain secrets, which other code reads when it needs them."""
    secrets = {
        "AWS_ACCESS_KEY_ID": "AKIAHUSHHUSH",
        "AWS_SECRET_ACCESS_KEY": "hush-hush-1",
        "AWS_SESSION_TOKEN": "hush-hush-2",
        "VAULT_TOKEN": "hvs.hush-hush-3",
        "BAO_TOKEN": "s.hush-hush-4",
    }
    settings = from_environment({**OPERATORS, **secrets})
    error = refusal({**OPERATORS, **secrets, "BACKUP_BUCKET": "", "BACKUP_CONCURRENCY": "x"})
    output = msgspec.json.encode(settings).decode() + repr(to_environment(settings)) + error.message
    assert not [value for value in secrets.values() if value in output]
