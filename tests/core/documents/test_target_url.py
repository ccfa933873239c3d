"""Target URLs: parsing, formatting, and errors that show no secret from the URL."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from bao_backup.core.catalog.names import validate_path_prefix
from bao_backup.core.documents.provider_options import AzureOptions, S3Options
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import format_target_url, parse_target_url
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.providers import Provider


def s3(**fields: object) -> Target:
    """Return an S3 target with the bucket `b`."""
    return url_target(bucket="b", **fields)


def url_target(**fields: object) -> Target:
    """Return a target with an empty region, so that the region stored with the credentials applies."""
    return Target(**{"region": "", **fields})  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("text", "target", "prefix"),
    [
        ("s3://b", s3(), ""),
        ("s3://b/", s3(), ""),
        ("S3://b/team-a/backups/", s3(), "team-a/backups"),
        ("s3://b/a%20b/%C3%BC%23%3F", s3(), "a b/ü#?"),
        ("s3://b/p?region=eu-central-1&pathStyle=true", s3(region="eu-central-1", use_path_style=True), "p"),
        ("s3://b?endpoint=https://s3.example:9000", s3(endpoint="https://s3.example:9000"), ""),
        ("s3://b?endpoint=http%3A%2F%2F127.0.0.1%3A9", s3(endpoint="http://127.0.0.1:9"), ""),
        ("s3://b?roleArn=arn:aws:iam::1:role/r+x", s3(role_arn="arn:aws:iam::1:role/r+x"), ""),
        ("s3://b?stsEndpoint=https://sts.example", s3(s3=S3Options(sts_endpoint="https://sts.example")), ""),
        ("s3://b?insecureSkipVerify=1&pathStyle=FALSE", s3(insecure_skip_verify=True), ""),
        ("gs://My_Bucket/x", url_target(provider=Provider.GCS, bucket="My_Bucket"), "x"),
        (
            "azure://c/x?account=acc1",
            url_target(provider=Provider.AZURE, bucket="c", azure=AzureOptions(storage_account="acc1")),
            "x",
        ),
        ("azure://c", url_target(provider=Provider.AZURE, bucket="c"), ""),
        ("file:///srv/backups/", url_target(provider=Provider.FILE, path="/srv/backups"), ""),
        ("file:///srv/a%20b?pathPrefix=/x/y/", url_target(provider=Provider.FILE, path="/srv/a b"), "x/y"),
    ],
)
def test_a_target_url_is_parsed_into_provider_bucket_options_and_path_prefix(
    text: str, target: Target, prefix: str
) -> None:
    assert parse_target_url(text) == replace(target, path_prefix=prefix)


SECRET = "s3cr3tV4lue"


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("", "the URL is empty"),
        ("backups", "must begin with one of s3://"),
        (SECRET, "must begin with one of"),
        (f"https://{SECRET}.example/b", "must begin with one of"),
        (f"s3:{SECRET}", "must begin with one of"),
        (f"s3:/{SECRET}", "must begin with one of"),
        ("s3://", "bucket: expected a bucket name"),
        ("s3://b:9000/x", "bucket: expected a bucket name"),
        (f"s3://user:{SECRET}@b/x", "a user name or password"),
        (f"azure://{SECRET}@b", "a user name or password"),
        (f"s3://b/x#{SECRET}", "has a fragment (#)"),
        (f"s3://b?{SECRET}", "NAME=VALUE pairs"),
        (f"s3://b?secretAccessKey={SECRET}", "the option secretAccessKey is not valid"),
        (f"azure://c?sv=2024-01-01&sig={SECRET}", "the option sv is not valid"),
        (f"s3://b?{SECRET}=", "an option is not valid"),
        (f"s3://b?endpoint=https://user:{SECRET}@s3.example", "endpoint: expected a URL"),
        ("s3://b?endpoint=s3.example", "endpoint: expected a URL"),
        ("s3://b?stsEndpoint=http://sts.example", "stsEndpoint: expected an https URL"),
        (f"s3://b?pathStyle={SECRET}", "pathStyle must be true or false"),
        ("s3://b?region=", "region needs a value"),
        ("s3://b?region=a&region=a", "the option region appears twice"),
        ("gs://b?region=x", "the option region is not valid in gs:// URLs"),
        ("azure://c?account=A/b", "storage account"),
        ("file://host/srv", "three slashes"),
        ("file:///srv/../etc", 'without ".."'),
        ("file://", "path: expected a folder"),
        (
            "file:///srv?endpoint=http://x",
            "not valid in file:// URLs; valid options: pathPrefix",
        ),
        ("s3://b/a//b", "pathPrefix: "),
        ("s3://b/../x", "pathPrefix: "),
        ("s3://b/%00", "pathPrefix: "),
        ("s3://b/%FF", "not valid UTF-8"),
        ("s3://b/x\n", "a control character"),
        ("s3://[b/x", "not a URL"),
    ],
)
def test_an_invalid_target_url_is_refused_with_the_reason_and_without_secrets(text: str, why: str) -> None:
    with pytest.raises(ConfigurationError) as raised:
        parse_target_url(text)
    assert why in raised.value.message
    assert SECRET not in raised.value.message


def _is_prefix(text: str) -> bool:
    try:
        return text.isprintable() and validate_path_prefix(text) == text
    except ConfigurationError:
        return False


PREFIXES = st.one_of(st.just(""), st.text(max_size=40).filter(_is_prefix), st.just("a b/ü/%41/?x=1&y#z/+"))
BUCKETS = st.from_regex(r"[A-Za-z0-9][A-Za-z0-9._-]{0,20}", fullmatch=True)
#: The last path is longer than any generated bucket name, because an endpoint must not end with the bucket.
ENDPOINTS = st.sampled_from(
    ["", "https://s3.example.com", "http://127.0.0.1:9000", "https://[::1]:9000/stores-behind-one-proxy"]
)
VALUES = st.text(st.characters(exclude_categories=("C", "Z")), max_size=20)
S3 = st.builds(
    url_target,
    bucket=BUCKETS,
    endpoint=ENDPOINTS,
    region=VALUES,
    role_arn=VALUES,
    s3=st.sampled_from([None, S3Options(sts_endpoint="https://sts.example.com")]),
    use_path_style=st.booleans(),
    insecure_skip_verify=st.booleans(),
)
ACCOUNTS = st.from_regex(r"[a-z0-9]{1,20}", fullmatch=True)
AZURE = st.builds(
    url_target,
    provider=st.just(Provider.AZURE),
    bucket=BUCKETS,
    endpoint=ENDPOINTS,
    azure=st.none() | st.builds(AzureOptions, storage_account=ACCOUNTS),
)
GCS = st.builds(url_target, provider=st.just(Provider.GCS), bucket=BUCKETS, endpoint=ENDPOINTS)
FILE = st.builds(
    url_target, provider=st.just(Provider.FILE), path=PREFIXES.map(lambda path: f"/{path.strip('/')}")
)


@given(S3 | AZURE | GCS | FILE, PREFIXES)
def test_a_target_survives_formatting_as_a_url_and_parsing(target: Target, prefix: str) -> None:
    target = replace(target, path_prefix=prefix)
    assert parse_target_url(format_target_url(target)) == target


@given(st.text(max_size=60), st.sampled_from(["", "s3://", "gs://b/", "azure://c?", "file:///"]))
def test_arbitrary_text_is_refused_as_a_target_url_or_survives_a_round_trip(text: str, start: str) -> None:
    """Any exception other than a ConfigurationError fails the test."""
    try:
        target = parse_target_url(start + text)
    except ConfigurationError:
        return
    assert parse_target_url(format_target_url(target)) == target
