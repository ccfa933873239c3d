"""Where and when an S3 store fetches temporary keys, and which keys sign its requests."""

import logging
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs

import pytest
import time_machine
from tests.adapters.storage.targets import target_with
from tests.contracts.storage.operations import KEY
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpRequest, HttpResponse
from tests.harness.storage.identities import (
    InstanceMetadata,
    PodIdentityAgent,
    Temporary,
    TokenService,
    refused,
)
from tests.harness.storage.s3 import Keys

from bao_backup.adapters.storage import open_store
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectNotFoundError,
    StorageError,
    StorageLoginError,
    StorageUntrustedError,
)
from bao_backup.ports import Store

ROLE = "arn:aws:iam::123456789012:role/bao-backup"
TOKEN = "hush-of-the-pod"
NO_UPLOADS = '<ListMultipartUploadsResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"/>'


Set = Callable[[Mapping[str, str]], None]


class Bucket(TokenService):
    """An empty bucket that accepts every key, with a token service at the same address."""

    def answer(self, request: HttpRequest) -> HttpResponse:
        if request.method == "POST" and request.target == "/":
            return super().answer(request)
        return HttpResponse(200, NO_UPLOADS) if "uploads=" in request.target else HttpResponse(404)

    @property
    def signers(self) -> list[tuple[str, str]]:
        """The access key and session token of each signed request."""
        return [
            (_key(request.headers["authorization"]), request.headers.get("x-amz-security-token", ""))
            for request in self.requests
            if "authorization" in request.headers
        ]


class Issuer:
    """Issues new keys each time."""

    def __init__(self, seconds: float = 3600) -> None:
        self.seconds = seconds
        self.count = 0

    def __call__(self) -> Temporary:
        """Return the next keys, numbered from 1."""
        self.count += 1
        return Temporary(Keys(f"ASIA{self.count}", "hush-secret"), f"hush-session-{self.count}", self.seconds)


@pytest.fixture
def issuer() -> Issuer:
    """The source of the temporary keys."""
    return Issuer()


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    """The CA of the bucket's certificate."""
    return Authority(tmp_path / "authority")


@pytest.fixture
def bucket(authority: Authority, issuer: Issuer) -> Iterator[Bucket]:
    """A bucket with TLS."""
    with Bucket(issuer, lambda token: token.startswith(TOKEN), authority.server_context("bucket")) as service:
        yield service


@pytest.fixture
def token_file(tmp_path: Path) -> Path:
    """A mounted token."""
    file = tmp_path / "token"
    file.write_text(TOKEN)
    return file


@pytest.fixture
def variables(monkeypatch: pytest.MonkeyPatch, authority: Authority) -> Set:
    """A function that sets environment variables. AWS_CA_BUNDLE is already set."""
    monkeypatch.setenv("AWS_CA_BUNDLE", str(authority.ca_file))

    def set_all(more: Mapping[str, str]) -> None:
        for name, value in more.items():
            monkeypatch.setenv(name, value)

    return set_all


def opened(
    bucket: Bucket,
    credentials: Mapping[str, str] | None = None,
    role: str = "",
    role_token_file: str = "",
    **changes: Any,
) -> Store:
    """Open a store on the bucket, with path-style addressing and no retries."""
    settings = target_with(
        bucket="backups", endpoint=bucket.url, use_path_style=True, max_retries=0, role_arn=role, **changes
    )
    token = {"AWS_WEB_IDENTITY_TOKEN_FILE": role_token_file}
    return open_store(settings, {**(credentials or {}), **token})


def use(store: Store) -> None:
    """Send one request to the empty bucket."""
    with pytest.raises(ObjectNotFoundError):
        store.head(KEY)


def refusal(store: Store, type_: type[StorageError]) -> StorageError:
    """Return the error, asserting that all operations raise this type and message, without secrets."""
    acts: list[Callable[[], object]] = [
        lambda: store.put(KEY, iter([b"x" * 6_000_000] * 3)),
        lambda: store.create(KEY, b"x"),
        lambda: store.head(KEY),
        lambda: list(store.list("")),
        lambda: next(store.get(KEY)),
        lambda: store.delete(KEY),
        lambda: store.sweep(""),
    ]
    errors: list[StorageError] = []
    for act in acts:
        with pytest.raises(StorageError) as raised:
            act()
        assert type(raised.value) is type_, raised.value.message
        assert "hush" not in f"{raised.value!r} {raised.value.message} {raised.value.details}"
        errors.append(raised.value)
    assert len({error.message for error in errors}) == 1
    return errors[0]


# --- where the keys come from ------------------------------------------------------------------


def test_static_keys_sign_requests_without_contacting_the_metadata_service(
    bucket: Bucket, variables: Set
) -> None:
    with InstanceMetadata(Issuer()) as metadata:
        variables({"AWS_EC2_METADATA_DISABLED": "", "AWS_EC2_METADATA_SERVICE_ENDPOINT": metadata.url})
        store = opened(bucket, {"accessKeyId": "AKIA", "secretAccessKey": "hush"})
        use(store)
        assert store.sweep("") == 0
        assert metadata.requests == []
    assert bucket.signers == [("AKIA", ""), ("AKIA", "")]
    assert len(bucket.requests) == 2


def test_a_web_identity_token_is_exchanged_on_first_use_and_its_keys_are_reused(
    bucket: Bucket, variables: Set, token_file: Path
) -> None:
    """Opening the S3 store sends no request."""
    variables({"AWS_WEB_IDENTITY_TOKEN_FILE": str(token_file)})
    store = opened(bucket, role=ROLE)
    assert bucket.requests == []
    for _ in range(3):
        use(store)
    assert store.sweep("") == 0
    assert bucket.signers == [("ASIA1", "hush-session-1")] * 4
    assert len(bucket.requests) == 5


def test_a_programs_debug_log_gets_no_token_or_key_but_keeps_its_own_botocore_records(
    bucket, variables, token_file, caplog
):
    caplog.set_level(logging.DEBUG)
    caplog.set_level(logging.DEBUG, "botocore")
    variables({"AWS_WEB_IDENTITY_TOKEN_FILE": str(token_file)})
    assert opened(bucket, role=ROLE).sweep("") == 0
    assert bucket.signers == [("ASIA1", "hush-session-1")]
    assert "hush" not in caplog.text
    logging.getLogger("botocore.auth").debug("a request of the program itself")
    assert caplog.messages[-1] == "a request of the program itself"


def test_aws_endpoint_url_sts_takes_precedence_over_the_documents_sts_endpoint(
    bucket: Bucket, authority: Authority, token_file: Path, variables: Set
) -> None:
    context = authority.server_context("sts")
    with (
        TokenService(Issuer(), lambda _: True, context) as first,
        TokenService(Issuer(), lambda _: True, context) as second,
    ):
        role: dict[str, Any] = {"role": ROLE, "role_token_file": str(token_file), "sts_endpoint": first.url}
        variables({})
        use(opened(bucket, **role))
        assert (len(first.requests), len(second.requests)) == (1, 0)
        variables({"AWS_ENDPOINT_URL_STS": second.url})
        use(opened(bucket, **role))
        assert (len(first.requests), len(second.requests)) == (1, 1)
    assert bucket.signers == [("ASIA1", "hush-session-1")] * 2


def test_without_keys_or_a_role_requests_are_signed_with_the_pod_identitys_keys(
    bucket: Bucket, variables: Set, issuer: Issuer, token_file: Path
) -> None:
    """The S3 store gets these keys from the EKS Pod Identity agent."""
    with PodIdentityAgent(issuer, token_file) as agent:
        variables(agent.variables)
        use(opened(bucket))
        assert agent.paths == ["GET /v1/credentials"]
    assert bucket.signers == [("ASIA1", "hush-session-1")]


def test_without_any_other_identity_requests_are_signed_with_the_instances_keys(
    bucket: Bucket, variables: Set, issuer: Issuer
) -> None:
    """The S3 store gets these keys from EC2's instance metadata service."""
    with InstanceMetadata(issuer) as metadata:
        variables({"AWS_EC2_METADATA_DISABLED": "", "AWS_EC2_METADATA_SERVICE_ENDPOINT": metadata.url})
        use(opened(bucket))
        assert len(metadata.requests) == 3
    assert bucket.signers == [("ASIA1", "hush-session-1")]


def test_without_any_identity_seven_s3_operations_fail_with_no_credentials_and_a_hint(
    bucket: Bucket, variables: Set
) -> None:
    nobody = {"AWS_EC2_METADATA_DISABLED": "", "AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1:9"}
    variables(nobody)
    error = refusal(opened(bucket), StorageLoginError)
    assert error.message.startswith(
        "cannot log in to s3://backups with the instance credentials from http://127.0.0.1:9:"
        " no credentials were found: none are configured, and the instance metadata service provided none:"
        " the connection was refused; set accessKeyId"
    )
    assert bucket.requests == []


# --- renewal and refusal -----------------------------------------------------------------------


def test_role_keys_are_renewed_before_expiry_with_the_current_token_file(
    bucket: Bucket, issuer: Issuer, token_file: Path, variables: Set
) -> None:
    """The S3 store rereads the web identity token file, which has changed since the first login."""
    variables({})
    issuer.seconds = 240  # renewal is due after 180 s
    store = opened(bucket, role=ROLE, role_token_file=str(token_file))
    use(store)
    use(store)
    token_file.write_text(TOKEN + "-rotated")
    time.sleep(0.2)  # the library caches keys for 0.1 s by its own clock
    with time_machine.travel(time.time() + 181):
        use(store)
        assert store.sweep("") == 0
    assert [key for key, _ in bucket.signers] == ["ASIA1", "ASIA1", "ASIA2", "ASIA2"]
    tokens = [parse_qs(request.text)["WebIdentityToken"] for request in bucket.requests if request.body]
    assert tokens == [[TOKEN], [TOKEN + "-rotated"]]


def test_if_expired_keys_cannot_be_renewed_seven_s3_operations_fail_with_the_sts_error(
    bucket: Bucket, issuer: Issuer, token_file: Path, variables: Set
) -> None:
    variables({})
    issuer.seconds = 240
    store = opened(bucket, role=ROLE, role_token_file=str(token_file))
    use(store)
    token_file.write_text("hush, not the right one")
    time.sleep(0.2)  # the library caches keys for 0.1 s by its own clock
    with time_machine.travel(time.time() + 241):
        error = refusal(store, StorageLoginError)
    assert "the token was rejected (400 InvalidIdentityToken)" in error.why


def test_an_sts_refusal_fails_seven_s3_operations_and_names_the_role_and_the_sts_url(
    bucket: Bucket, token_file: Path, variables: Set
) -> None:
    variables({})
    bucket.override = refused("AccessDenied", 403)
    error = refusal(opened(bucket, role=ROLE, role_token_file=str(token_file)), StorageLoginError)
    assert error.doing == f"log in to s3://backups as {ROLE} via {bucket.url}/"
    assert error.why == "permission to assume the role was denied (403 AccessDenied)"
    assert bucket.signers == []


# --- trusted CAs -------------------------------------------------------------------------------


def test_a_ca_in_a_secret_without_keys_is_trusted_for_both_the_bucket_and_sts(
    bucket: Bucket, authority: Authority, token_file: Path, variables: Set
) -> None:
    variables({"AWS_CA_BUNDLE": ""})
    credentials = {"caCert": authority.ca_file.read_text()}
    use(opened(bucket, credentials, ROLE, role_token_file=str(token_file)))


def test_the_secrets_ca_and_aws_ca_bundle_are_both_trusted(
    bucket: Bucket, authority: Authority, tmp_path: Path, token_file: Path, variables: Set
) -> None:
    other = Authority(tmp_path / "other")
    for in_secret, in_bundle in ((other, authority), (authority, other)):
        variables({"AWS_CA_BUNDLE": str(in_bundle.ca_file)})
        credentials = {"caCert": in_secret.ca_file.read_text()}
        use(opened(bucket, credentials, ROLE, role_token_file=str(token_file)))


@pytest.mark.parametrize("named_twice", [False, True])
def test_a_ca_in_ssl_cert_file_is_trusted_with_or_without_aws_ca_bundle(
    bucket: Bucket, authority: Authority, token_file: Path, variables: Set, named_twice: bool
) -> None:
    """SSL_CERT_FILE names the system's CAs, as for other programs. Often both variables name one file."""
    ca = str(authority.ca_file)
    variables({"AWS_CA_BUNDLE": ca if named_twice else "", "SSL_CERT_FILE": ca})
    use(opened(bucket, role=ROLE, role_token_file=str(token_file)))


def test_an_sts_with_an_unknown_ca_is_untrusted_and_gets_no_token(
    bucket: Bucket, token_file: Path, variables: Set
) -> None:
    """`insecureSkipVerify` lifts this for the store's own STS, but not for one that `stsEndpoint` names."""
    variables({"AWS_CA_BUNDLE": ""})
    role: dict[str, Any] = {"role": ROLE, "role_token_file": str(token_file)}
    error = refusal(opened(bucket, **role), StorageUntrustedError)
    assert "caCert" in error.hint
    assert bucket.requests == []
    use(opened(bucket, insecure_skip_verify=True, **role))
    elsewhere = opened(bucket, insecure_skip_verify=True, sts_endpoint=bucket.url, **role)
    refusal(elsewhere, StorageUntrustedError)


@pytest.mark.parametrize("content", [None, "", "no PEM", "-----BEGIN CERTIFICATE-----\nx\n"])
def test_a_missing_or_invalid_ca_bundle_is_refused_with_its_path(
    bucket: Bucket, tmp_path: Path, variables: Set, content: str | None
) -> None:
    file = tmp_path / "bundle.pem"
    if content is not None:
        file.write_text(content)
    variables({"AWS_CA_BUNDLE": str(file)})
    with pytest.raises(ConfigurationError, match=r"/bundle\.pem \(ca_bundle or AWS_CA_BUNDLE\)"):
        opened(bucket, {"accessKeyId": "AKIA", "secretAccessKey": "hush"})


def _key(authorization: str) -> str:
    return authorization.partition("Credential=")[2].partition("/")[0]
