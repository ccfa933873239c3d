"""The choice of an identity for S3, from settings and variables only."""

from __future__ import annotations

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
#: All that may be in an environment, the first by rank at the top.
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
    """Those of a bucket, with `changes`."""
    return target_with(bucket="bucket", **changes)


def choose(
    environment: Mapping[str, str], credentials: Mapping[str, str] | None = None, **changes: str
) -> Identity:
    """The identity in a region of Europe."""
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
def test_order(environment: dict[str, str], expected: Identity) -> None:
    """Given credentials come first, then services, and the machine's service last."""
    assert choose(environment) == expected


def test_a_secret_comes_first() -> None:
    """The keys that a document names are used whatever the environment holds."""
    assert choose(KEYS | WEB | POD, SECRET) == Keys("id", "hush", None)


def test_a_secret_without_keys() -> None:
    """A Secret may only have a CA and a region, beside a role or the pod's identity."""
    ca = {"caCert": "PEM", "region": "eu-central-1"}
    assert choose(POD, ca) == choose(POD)
    web = choose({}, ca | {"roleTokenFile": "/aws/token"}, role_arn=ROLE)
    assert web == WebIdentity(ROLE, "/aws/token", OF_AMAZON, "bao-backup")


def test_a_role_of_the_document() -> None:
    """The token is at the Job's path, and the session's name can be set."""
    environment = {**WEB, "AWS_ROLE_SESSION_NAME": "prod"}
    assert choose(environment, role_arn=ROLE) == WebIdentity(ROLE, "/env/token", OF_AMAZON, "prod")


def test_a_token_of_the_environment() -> None:
    """A container's token may be in a file, in a variable, or missing."""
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
def test_cannot_work(
    environment: dict[str, str], credentials: dict[str, str], role: str, expected_text: str
) -> None:
    """Half an identity, or two that exclude one another, are refused; no value is repeated."""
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
def test_token_service(
    environment: dict[str, str], changes: dict[str, str], url: str, is_store: bool
) -> None:
    """A store that is not Amazon's is its own token service, unless another one is named."""
    assert choose_token_service(settings(**changes), "eu-central-1", environment) == (url, is_store)


def test_token_service_of_china() -> None:
    """Amazon's regions in China have their own domain."""
    found = choose_token_service(
        settings(endpoint="https://s3.cn-north-1.amazonaws.com.cn"), "cn-north-1", {}
    )
    assert found == ("https://sts.cn-north-1.amazonaws.com.cn/", False)


@pytest.mark.parametrize("region", ["evil.example/", "evil.example#", "a@evil.example:443/", "x y", "\u00fc"])
def test_a_region_that_would_name_another_host(region: str) -> None:
    """Neither the store nor the token service is looked for there."""
    with pytest.raises(ConfigurationError, match="not a valid region name"):
        choose_token_service(settings(), region, {})
    with pytest.raises(ConfigurationError, match="not a valid region name"):
        open_store(settings(region=region), SECRET)
    with pytest.raises(ConfigurationError, match="not a valid region name"):
        open_store(settings(), {**SECRET, "AWS_REGION": region})


def test_a_token_service_in_clear_text() -> None:
    """Plain HTTP would expose the keys, so it is refused with a hint."""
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
def test_container_service(url: str) -> None:
    """Plain HTTP is only allowed to the machine itself."""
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
def test_container_service_elsewhere(variables: dict[str, str]) -> None:
    """The container's token is not sent to other hosts."""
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
def test_instance_service(variables: dict[str, str], url: str) -> None:
    """AWS's variables disable the machine's service, or set its address."""
    assert instance_metadata_url(variables) == url
