"""The choice of an identity for S3, from settings and variables only."""

from collections.abc import Mapping
from typing import Any

import pytest
from tests.adapters.storage.targets import target_with

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.s3.endpoints import (
    TokenService,
    choose_token_service,
    container_credentials_url,
    instance_metadata_url,
)
from bao_backup.adapters.storage.s3.identity import (
    ContainerIdentity,
    Identity,
    InstanceIdentity,
    Keys,
    WebIdentity,
    choose_identity,
)
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError

SECRET = {"accessKeyId": "id", "secretAccessKey": "hush"}
#: The identities that an environment can hold, in order of precedence.
KEYS = {"AWS_ACCESS_KEY_ID": "env-id", "AWS_SECRET_ACCESS_KEY": "hush", "AWS_SESSION_TOKEN": "t"}
WEB = {"AWS_ROLE_ARN": "arn:aws:iam::1:role/env", "AWS_WEB_IDENTITY_TOKEN_FILE": "/env/token"}
POD = {
    "AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://169.254.170.23/v1/credentials",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "/pod/token",
}
METADATA = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1:8/"}

OF_AMAZON = TokenService("https://sts.eu-central-1.amazonaws.com/", False)
ROLE = "arn:aws:iam::1:role/x"


def settings(**changes: Any) -> Target:
    """Return a bucket's target with these changes."""
    return target_with(bucket="bucket", **changes)


def choose(
    environment: Mapping[str, str], credentials: Mapping[str, str] | None = None, **changes: str
) -> Identity:
    """Return the identity chosen in eu-central-1 for this environment, Secret and target."""
    return choose_identity(settings(**changes), credentials or {}, "eu-central-1", environment, "open it")


@pytest.mark.parametrize(
    ("environment", "expected"),
    [
        (KEYS | WEB | POD | METADATA, Keys("env-id", "hush", "t")),
        (WEB | POD | METADATA, WebIdentity(WEB["AWS_ROLE_ARN"], "/env/token", OF_AMAZON, "bao-backup")),
        (POD | METADATA, ContainerIdentity("http://169.254.170.23/v1/credentials", "/pod/token", "")),
        (METADATA, InstanceIdentity("http://127.0.0.1:8")),
        ({}, InstanceIdentity("http://169.254.169.254")),
    ],
)
def test_identity_precedence_is_keys_then_web_identity_then_container_then_instance(
    environment: dict[str, str], expected: Identity
) -> None:
    """This is the order in which an S3 store chooses among the identities in AWS_* variables."""
    assert choose(environment) == expected


def test_keys_in_the_secret_take_precedence_over_identities_of_the_environment() -> None:
    """For S3, they win over keys, a web identity role and a container identity in AWS_* variables."""
    assert choose(KEYS | WEB | POD, SECRET) == Keys("id", "hush", None)


def test_a_secret_with_only_a_ca_and_region_leaves_the_role_or_pod_identity_in_use() -> None:
    ca = {"caCert": "PEM", "region": "eu-central-1"}
    assert choose(POD, ca) == choose(POD)
    web = choose({}, ca | {"roleTokenFile": "/aws/token"}, role_arn=ROLE)
    assert web == WebIdentity(ROLE, "/aws/token", OF_AMAZON, "bao-backup")


def test_the_documents_role_is_used_with_token_file_and_session_name_from_variables() -> None:
    """For S3, the document's role takes precedence over AWS_ROLE_ARN."""
    environment = {**WEB, "AWS_ROLE_SESSION_NAME": "prod"}
    assert choose(environment, role_arn=ROLE) == WebIdentity(ROLE, "/env/token", OF_AMAZON, "prod")


def test_a_relative_container_uri_gives_a_container_identity_with_or_without_a_token() -> None:
    relative = {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/v2/credentials/uuid"}
    url = "http://169.254.170.2/v2/credentials/uuid"
    assert choose(relative) == ContainerIdentity(url, "", "")
    token = {"AWS_CONTAINER_AUTHORIZATION_TOKEN": "hush"}
    assert choose(relative | token) == ContainerIdentity(url, "", "hush")


@pytest.mark.parametrize(
    ("environment", "credentials", "role", "expected_text"),
    [
        ({}, {"accessKeyId": "id"}, "", "only one of accessKeyId and"),
        ({"AWS_SECRET_ACCESS_KEY": "hush"}, {}, "", "only one of accessKeyId and"),
        (WEB, SECRET, ROLE, "both static keys"),
        (KEYS | WEB, {}, ROLE, "both static keys"),
        ({}, {}, ROLE, "without a token file"),
        ({"AWS_ROLE_ARN": ROLE}, {}, "", "without a token file"),
        ({"AWS_EC2_METADATA_DISABLED": "True"}, {}, "", "no credentials were found"),
        ({"AWS_EC2_METADATA_SERVICE_ENDPOINT": "hush"}, {}, "", "no plain|not a plain"),
        ({"AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://hush.example/"}, {}, "", "neither an https URL"),
        (WEB | {"AWS_ENDPOINT_URL_STS": "http://hush.example"}, {}, "", "must use https"),
    ],
)
def test_an_incomplete_conflicting_or_insecure_identity_is_refused_without_a_leak(
    environment: dict[str, str], credentials: dict[str, str], role: str, expected_text: str
) -> None:
    """The identity is that of an S3 store. The message says why, and quotes no secret."""
    with pytest.raises(ConfigurationError, match=expected_text) as raised:
        choose(environment, credentials, role_arn=role)
    assert "hush" not in raised.value.message


@pytest.mark.parametrize(
    ("environment", "changes", "url", "is_store"),
    [
        ({}, {}, "https://sts.eu-central-1.amazonaws.com/", False),
        ({}, {"endpoint": "https://minio.example:9000"}, "https://minio.example:9000/", True),
        ({}, {"endpoint": "https://minio.example/s3/"}, "https://minio.example/s3/", True),
        (
            {},
            {"endpoint": "https://s3.eu-central-1.amazonaws.com"},
            "https://sts.eu-central-1.amazonaws.com/",
            False,
        ),
        (
            {},
            {"endpoint": "https://bucket.vpce-1.s3.eu-central-1.vpce.amazonaws.com"},
            "https://sts.eu-central-1.amazonaws.com/",
            False,
        ),
        ({}, {"endpoint": "https://notamazonaws.com"}, "https://notamazonaws.com/", True),
        (
            {},
            {"endpoint": "https://minio.example", "sts_endpoint": "https://sts.example"},
            "https://sts.example/",
            False,
        ),
        (
            {"AWS_ENDPOINT_URL_STS": "https://env.example"},
            {"endpoint": "https://minio.example", "sts_endpoint": "https://sts.example"},
            "https://env.example/",
            False,
        ),
        (
            {},
            {"endpoint": "http://minio.example", "sts_endpoint": "https://sts.example"},
            "https://sts.example/",
            False,
        ),
    ],
)
def test_a_non_amazon_store_is_its_own_sts_unless_another_endpoint_is_configured(
    environment: dict[str, str], changes: dict[str, str], url: str, is_store: bool
) -> None:
    """Amazon's stores use the regional STS. AWS_ENDPOINT_URL_STS takes precedence over the document."""
    assert choose_token_service(settings(**changes), "eu-central-1", environment) == (url, is_store)


def test_an_s3_endpoint_in_china_uses_the_sts_of_the_chinese_domain() -> None:
    found = choose_token_service(
        settings(endpoint="https://s3.cn-north-1.amazonaws.com.cn"), "cn-north-1", {}
    )
    assert found == ("https://sts.cn-north-1.amazonaws.com.cn/", False)


@pytest.mark.parametrize("region", ["evil.example/", "evil.example#", "a@evil.example:443/", "x y", "\u00fc"])
def test_a_region_that_is_not_a_valid_host_label_is_refused_for_the_store_and_sts(region: str) -> None:
    """The region becomes part of a host name, so it could otherwise redirect requests."""
    with pytest.raises(ConfigurationError, match="not a valid region name"):
        choose_token_service(settings(), region, {})
    with pytest.raises(ConfigurationError, match="not a valid region name"):
        open_store(settings(region=region), SECRET)
    with pytest.raises(ConfigurationError, match="not a valid region name"):
        open_store(settings(), {**SECRET, "AWS_REGION": region})


def test_a_plain_http_store_is_refused_as_sts_with_a_hint_to_set_sts_endpoint() -> None:
    """Plain HTTP would expose the keys."""
    with pytest.raises(ConfigurationError, match="must use https") as raised:
        choose_token_service(settings(endpoint="http://minio.example:9000"), "eu-central-1", {})
    assert "s3.stsEndpoint" in raised.value.hint


@pytest.mark.parametrize(
    "url",
    [
        "http://169.254.170.2/v2/x",
        "http://169.254.170.23/v1/credentials",
        "http://[fd00:ec2::23]/v1/credentials",
        "http://127.0.0.1:81/x?a=b",
        "http://localhost/x",
        "http://[::1]:1/x",
        "https://keys.example/x",
    ],
)
def test_a_container_credentials_url_is_accepted_if_https_loopback_or_an_aws_agent(url: str) -> None:
    assert container_credentials_url({"AWS_CONTAINER_CREDENTIALS_FULL_URI": url}) == url


@pytest.mark.parametrize(
    "variables",
    [
        {"AWS_CONTAINER_CREDENTIALS_FULL_URI": url}
        for url in (
            "http://169.254.169.254/x",
            "http://127.0.0.1.example/x",
            "http://keys.example/x",
            "https://user@keys.example/x",
            "https://[::1/x",
            "https://host:99999/x",
            "file:///etc/passwd",
            "no url",
        )
    ]
    + [{"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "x@evil.example/"}],
    ids=str,
)
def test_a_container_credentials_url_that_is_remote_http_or_malformed_is_refused(
    variables: dict[str, str],
) -> None:
    """The container's token must not be sent to other hosts in clear text."""
    with pytest.raises(ConfigurationError):
        container_credentials_url(variables)


@pytest.mark.parametrize(
    ("variables", "url"),
    [
        ({}, "http://169.254.169.254"),
        ({"AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE": "IPv6"}, "http://[fd00:ec2::254]"),
        ({"AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1:9/"}, "http://127.0.0.1:9"),
        ({"AWS_EC2_METADATA_DISABLED": "true"}, ""),
        ({"AWS_EC2_METADATA_DISABLED": "false"}, "http://169.254.169.254"),
    ],
)
def test_aws_variables_set_the_instance_metadata_url_or_disable_the_service(
    variables: dict[str, str], url: str
) -> None:
    assert instance_metadata_url(variables) == url
