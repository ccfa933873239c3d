"""Identities against a real MinIO: web identity roles, and keys issued to a pod or an instance."""

import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlencode
from xml.etree import ElementTree as ET

import pytest
import time_machine
from tests.contracts.storage.operations import KEY, MIB, blocks, keys, read
from tests.harness import client
from tests.harness.openbao.logins import TokenIssuer
from tests.harness.process import wait_until
from tests.harness.storage.identities import STS, InstanceMetadata, OpenIdIssuer, PodIdentityAgent, Temporary
from tests.harness.storage.minio import Minio, OpenId
from tests.harness.storage.s3 import Keys

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import (
    StorageDeniedError,
    StorageError,
    StorageLoginError,
    StorageUntrustedError,
)
from bao_backup.ports import Store

pytestmark = pytest.mark.servers

BUCKET = "of-the-role"
RIGHTS = [
    *("s3:PutObject", "s3:GetObject", "s3:DeleteObject", "s3:ListBucket"),
    *("s3:AbortMultipartUpload", "s3:ListBucketMultipartUploads", "s3:ListMultipartUploadParts"),
]
AUDIENCE = "sts.amazonaws.com"


@pytest.fixture
def roles(minio_roles: Minio) -> Iterator[Minio]:
    """A MinIO with a role that has the permissions of a run."""
    minio_roles.add_policy("of-the-role", RIGHTS, [BUCKET])
    minio_roles.root.make_bucket(BUCKET)
    yield minio_roles
    minio_roles.root.remove_bucket(BUCKET)


@pytest.fixture
def openid(roles: Minio) -> OpenId:
    """MinIO's configuration of the role."""
    assert roles.openid is not None
    return roles.openid


@pytest.fixture
def token_file(tmp_path: Path, issuer: OpenIdIssuer) -> Path:
    """A web identity token for the store, in a file as a pod mounts it."""
    file = tmp_path / "token"
    file.write_text(issuer.tokens.issue(audience=AUDIENCE, seconds=3600) + "\n")
    return file


@pytest.fixture
def authorities(roles: Minio) -> dict[str, str]:
    """A Secret that holds the CA and no keys."""
    assert roles.ca_file is not None
    return {"caCert": roles.ca_file.read_text()}


def opened(
    server: Minio,
    credentials: Mapping[str, str],
    bucket: str = BUCKET,
    role_token_file: str = "",
    **changes: Any,
) -> Store:
    """Open a store on the bucket, with a single retry."""
    settings = Target(
        bucket=bucket,
        endpoint=server.url,
        part_size=5 * MIB,
        concurrency=2,
        max_retries=1,
        **changes,
    )
    return open_store(settings, {**credentials, "AWS_WEB_IDENTITY_TOKEN_FILE": role_token_file})


def does_all(store: Store, server: Minio) -> None:
    """Assert that upload, create, read, head, list, delete and sweep succeed."""
    store.put(KEY, blocks(12))
    store.create(f"{KEY}.json", b"{}")
    assert read(store) == b"".join(blocks(12))
    assert store.head(KEY).size == 12 * MIB
    assert keys(store, "backups") == [KEY, f"{KEY}.json"]
    store.delete(f"{KEY}.json")
    server.root.begin_upload(BUCKET, KEY)
    time.sleep(0.6)
    assert store.sweep(KEY.rpartition("/")[0], 0.5) == 1
    assert server.root.keys_in(BUCKET) == [KEY]


def refusal(store: Store, secrets: Mapping[str, str]) -> StorageError:
    """Return the login error, asserting that head, put and sweep give the same one, without secrets."""
    acts: list[Callable[[], object]] = [
        lambda: store.head(KEY),
        lambda: store.put(KEY, blocks(6)),
        lambda: store.sweep(""),
    ]
    errors: list[StorageLoginError] = []
    for act in acts:
        with pytest.raises(StorageLoginError) as raised:
            act()
        error_text = (
            f"{raised.value!r} {raised.value.message} {raised.value.details} {raised.value.__cause__!r}"
        )
        assert not [name for name, value in secrets.items() if value in error_text]
        errors.append(raised.value)
    assert len({error.message for error in errors}) == 1
    return errors[0]


def exchange(server: Minio, openid: OpenId, token: str) -> Temporary:
    """Exchange the token at MinIO's STS without the adapter, and return the role's keys."""
    form = {
        "Action": "AssumeRoleWithWebIdentity",
        "Version": "2011-06-15",
        "RoleArn": openid.role,
        "RoleSessionName": "test",
        "WebIdentityToken": token,
    }
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    body = urlencode(form).encode()
    context = server.root.context
    answer = client.request("POST", f"{server.url}/", body=body, headers=headers, context=context)
    given = ET.fromstring(answer.body).find(f".//{{{STS}}}Credentials")
    assert given is not None, answer.body

    def text(name: str) -> str:
        return given.findtext(f"{{{STS}}}{name}", "")

    return Temporary(Keys(text("AccessKeyId"), text("SecretAccessKey")), text("SessionToken"))


# --- a role ------------------------------------------------------------------------------------


def test_a_role_assumed_at_the_stores_own_sts_can_do_all_operations_of_a_run(
    roles: Minio, openid: OpenId, token_file: Path, authorities: dict[str, str]
) -> None:
    """On MinIO, a web identity role can upload, create, read, head, list, delete and sweep."""
    role = {"role_arn": openid.role, "role_token_file": str(token_file)}
    does_all(opened(roles, authorities, **role), roles)


def test_eks_variables_for_role_token_and_ca_are_enough_without_a_secret(
    roles: Minio, openid: OpenId, token_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_ROLE_ARN", openid.role)
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(token_file))
    monkeypatch.setenv("AWS_CA_BUNDLE", str(roles.ca_file))
    does_all(opened(roles, {}), roles)


def test_a_role_login_with_an_unknown_ca_fails_unless_verification_is_off(
    roles: Minio, openid: OpenId, token_file: Path
) -> None:
    """The CA signed the certificate of MinIO, which is also the STS. The hint asks for caCert."""
    role = {"role_arn": openid.role, "role_token_file": str(token_file)}
    with pytest.raises(StorageUntrustedError) as raised:
        opened(roles, {}, **role).head(KEY)
    assert "caCert" in raised.value.hint
    does_all(opened(roles, {}, insecure_skip_verify=True, **role), roles)


def test_a_permission_that_the_role_lacks_raises_denied_rather_than_a_login_error(
    roles: Minio, openid: OpenId, token_file: Path, authorities: dict[str, str]
) -> None:
    roles.add_policy("of-the-role", ["s3:PutObject"], [BUCKET])
    store = opened(roles, authorities, role_arn=openid.role, role_token_file=str(token_file))
    store.put(KEY, blocks(1))
    for act in (lambda: store.delete(KEY), lambda: keys(store), lambda: store.sweep("")):
        with pytest.raises(StorageDeniedError):
            act()


class Wrong(NamedTuple):
    """A token or role that the STS rejects, and the expected reason in the error."""

    says: str
    audience: str = AUDIENCE
    seconds: int = 600
    foreign: bool = False
    role: str = ""


NOT_ACCEPTED = "the role or the token was rejected (400 InvalidParameterValue)"


@pytest.mark.parametrize(
    "wrong",
    [
        Wrong("the token has expired (400 InvalidParameterValue)", seconds=-60),
        Wrong(NOT_ACCEPTED, audience="another"),
        Wrong(NOT_ACCEPTED, foreign=True),
        Wrong(NOT_ACCEPTED, role="arn:minio:iam:::role/x"),
        Wrong(NOT_ACCEPTED, role="no arn"),
    ],
    ids=str,
)
def test_an_expired_or_foreign_token_or_an_unknown_role_raises_a_login_error(
    roles: Minio,
    issuer: OpenIdIssuer,
    openid: OpenId,
    token_file: Path,
    authorities: dict[str, str],
    wrong: Wrong,
) -> None:
    """The token is a web identity token for MinIO's STS.

    A foreign one has another audience or is signed by another key.
    """
    issuing = TokenIssuer(issuer.url) if wrong.foreign else issuer.tokens
    token = issuing.issue(audience=wrong.audience, seconds=wrong.seconds)
    token_file.write_text(token)
    store = opened(roles, authorities, role_arn=wrong.role or openid.role, role_token_file=str(token_file))
    error = refusal(store, {"the token": token})
    assert error.why == wrong.says
    assert roles.url in error.doing


def test_a_store_recovers_without_reopening_when_its_expired_token_file_is_renewed(
    roles: Minio, issuer: OpenIdIssuer, openid: OpenId, token_file: Path, authorities: dict[str, str]
) -> None:
    token_file.write_text(issuer.tokens.issue(audience=AUDIENCE, seconds=-60))
    store = opened(roles, authorities, role_arn=openid.role, role_token_file=str(token_file))
    with pytest.raises(StorageLoginError, match="the token has expired"):
        store.put(KEY, blocks(1))
    token_file.write_text(issuer.tokens.issue(audience=AUDIENCE))
    store.put(KEY, blocks(1))


# --- keys issued to a pod or an instance -------------------------------------------------------


def test_keys_fetched_once_from_the_pod_identity_agent_serve_all_operations_of_a_run(
    roles: Minio,
    issuer: OpenIdIssuer,
    openid: OpenId,
    token_file: Path,
    authorities: dict[str, str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    given = exchange(roles, openid, issuer.tokens.issue(audience=AUDIENCE))
    with PodIdentityAgent(lambda: given, token_file) as agent:
        for name, value in agent.variables.items():
            monkeypatch.setenv(name, value)
        does_all(opened(roles, authorities), roles)
        assert agent.paths == ["GET /v1/credentials"]


def test_keys_fetched_once_from_instance_metadata_serve_all_operations_of_a_run(
    roles: Minio,
    issuer: OpenIdIssuer,
    openid: OpenId,
    authorities: dict[str, str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    given = exchange(roles, openid, issuer.tokens.issue(audience=AUDIENCE))
    with InstanceMetadata(lambda: given) as metadata:
        monkeypatch.delenv("AWS_EC2_METADATA_DISABLED")
        monkeypatch.setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", metadata.url)
        does_all(opened(roles, authorities), roles)
        assert len(metadata.requests) == 3


def test_an_upload_continues_with_renewed_keys_after_the_old_ones_are_revoked(
    minio: Minio, bucket: str, token_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The S3 keys come from the EKS Pod Identity agent, and near their expiry halfway through the upload."""
    users = [minio.add_user(f"rotated-{number}", "secret-of-rotated", RIGHTS, [bucket]) for number in (1, 2)]
    given = iter([Temporary(users[0].keys, seconds=240), Temporary(users[1].keys)])

    def count_parts() -> int:
        queries = [{"uploadId": each.upload_id} for each in minio.root.uploads(bucket, KEY)]
        return sum(
            minio.root.call_api("GET", f"/{bucket}/{KEY}", query).body.count(b"<Part>") for query in queries
        )

    def source() -> Iterator[bytes]:
        yield from blocks(11)
        wait_until("both parts", count_parts, equals=2, seconds=30)
        clock.shift(181)  # less than a quarter of the keys' lifetime is left
        time.sleep(0.2)  # the library caches keys for 0.1 s by its own clock
        minio.remove_user("rotated-1")
        yield from blocks(12, seed=8)

    with (
        time_machine.travel(time.time()) as clock,
        PodIdentityAgent(lambda: next(given), token_file) as agent,
    ):
        for name, value in agent.variables.items():
            monkeypatch.setenv(name, value)
        store = opened(minio, {}, bucket)
        store.put(KEY, source())
        assert len(agent.requests) == 2
    assert minio.root.get(bucket, KEY) == b"".join([*blocks(11), *blocks(12, seed=8)])
