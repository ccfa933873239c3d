"""Resolves the URLs of S3 buckets, and of the services that issue credentials for them.

The domains of the AWS partitions come from botocore's data.
"""

import re
from collections.abc import Mapping
from functools import cache
from importlib.util import find_spec
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit, urlunsplit

import msgspec

from bao_backup.adapters.storage.http.connection import ENDPOINT_FIELD, split_endpoint
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_remote_plain_http

STS_ENDPOINT_FIELD = "spec.backup.target.s3.stsEndpoint"
#: The credential service of an ECS task (Amazon ECS Developer Guide, "Task IAM role").
ECS_CREDENTIALS_URL = "http://169.254.170.2"
#: Addresses besides loopback to which plain HTTP is allowed: those of ECS and of EKS Pod Identity
#: (AWS SDKs and Tools Reference Guide, "Container credential provider").
CONTAINER_SERVICE_HOSTS = ("169.254.170.2", "169.254.170.23", "fd00:ec2::23")
#: The metadata service of an EC2 instance (Amazon EC2 User Guide, "Instance metadata").
INSTANCE_METADATA_URL = "http://169.254.169.254"
INSTANCE_METADATA_URL_IPV6 = "http://[fd00:ec2::254]"

#: An endpoint variant's name in botocore's rules -> the variable that enables it.
VARIANT_VARIABLES = {"UseFIPS": "AWS_USE_FIPS_ENDPOINT", "UseDualStack": "AWS_USE_DUALSTACK_ENDPOINT"}
_REGION_PATTERN = re.compile(r"[A-Za-z0-9-]{1,64}")


class TokenService(NamedTuple):
    """The security token service (STS), and whether the store itself provides it."""

    url: str
    is_store: bool


def bucket_url(endpoint: str, bucket: str, *, path_style: bool) -> tuple[str, bool]:
    """Return the endpoint URL for obstore, and whether it has the bucket in its host name.

    The result is ("https://bucket.host", True) in virtual-hosted style, and ("https://host", False) in path
    style. Path style is forced for an IP address, for localhost, and for a bucket name with dots, which a
    wildcard certificate would not match.
    """
    parts = split_endpoint(endpoint)
    host = parts.hostname or ""
    if path_style or "." in bucket or _is_ip_address(host) or host == "localhost":
        return endpoint.rstrip("/"), False
    url = parts._replace(netloc=f"{bucket}.{parts.netloc}")
    return urlunsplit(url).rstrip("/"), True


def choose_token_service(target: Target, region: str, environment: Mapping[str, str]) -> TokenService:
    """Choose the security token service (STS) that exchanges a web identity token for keys.

    An explicitly configured URL comes first. Otherwise, an S3-compatible store (MinIO, Ceph) provides STS at
    its own endpoint, and Amazon S3 uses Amazon's STS in `region`.

    Raises ConfigurationError if the URL does not use https, because the response contains keys.
    """
    configured = {
        "AWS_ENDPOINT_URL_STS": environment.get("AWS_ENDPOINT_URL_STS", "").strip(),
        STS_ENDPOINT_FIELD: target.s3.sts_endpoint if target.s3 else "",
        ENDPOINT_FIELD: "" if _is_amazon_endpoint(target.endpoint) else target.endpoint,
    }
    for name, url in configured.items():
        if not url:
            continue
        if split_endpoint(url, name).scheme != "https":
            raise ConfigurationError(
                f"assume a role with the token service from {name}",
                "the token service URL must use https",
                hint=(
                    "keys would be sent in clear text; "
                    f"use TLS for the store, or set {STS_ENDPOINT_FIELD} to an "
                    "https URL"
                ),
            )
        return TokenService(f"{url.rstrip('/')}/", name == ENDPOINT_FIELD)
    return TokenService(f"{amazon_url('sts', region, environment)}/", False)


def container_credentials_url(environment: Mapping[str, str]) -> str:
    """Return the URL of the container credential service (ECS or EKS Pod Identity), or "".

    Raises ConfigurationError for a URL to which the container's token must not be sent.
    """
    relative = environment.get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "").strip()
    if relative:
        if not relative.startswith("/"):
            raise ConfigurationError(
                "read AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
                "the value must be a path that starts with a slash",
            )
        return ECS_CREDENTIALS_URL + relative
    variable = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
    url = environment.get(variable, "").strip()
    if not url:
        return ""
    try:
        parts = urlsplit(url)
        host = parts.hostname or ""
        _ = parts.port  # raises ValueError for an invalid port
    except ValueError:
        parts = urlsplit("")
        host = ""
    is_usable = host and not parts.username and parts.scheme in ("http", "https")
    if not is_usable or (is_remote_plain_http(url) and host not in CONTAINER_SERVICE_HOSTS):
        raise ConfigurationError(
            f"read {variable}",
            "the value is neither an https URL nor a local address",
            hint="unset the variable, or use https",
        )
    return url


def instance_metadata_url(environment: Mapping[str, str]) -> str:
    """Return the URL of the instance metadata service, or "" if the environment disables it.

    Raises ConfigurationError if the environment has an invalid URL for it.
    """
    if environment.get("AWS_EC2_METADATA_DISABLED", "").strip().lower() == "true":
        return ""
    variable = "AWS_EC2_METADATA_SERVICE_ENDPOINT"
    url = environment.get(variable, "").strip()
    if url:
        split_endpoint(url, variable)
        return url.rstrip("/")
    mode = environment.get("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "").strip().lower()
    legacy_ipv6 = not mode and environment.get("AWS_IMDS_USE_IPV6", "").strip().lower() == "true"
    return INSTANCE_METADATA_URL_IPV6 if mode == "ipv6" or legacy_ipv6 else INSTANCE_METADATA_URL


def _is_amazon_endpoint(endpoint: str) -> bool:
    return bool(endpoint) and is_amazon_host(split_endpoint(endpoint).hostname or "")


def _is_ip_address(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


class _Domains(msgspec.Struct, rename="camel"):
    dns_suffix: str
    dual_stack_dns_suffix: str


class _Partition(msgspec.Struct, rename="camel"):
    id: str
    outputs: _Domains
    region_regex: str


class _Partitions(msgspec.Struct):
    partitions: tuple[_Partition, ...]


def amazon_url(service: str, region: str, environment: Mapping[str, str]) -> str:
    """Return the AWS endpoint of "s3" or "sts" in a region, without a trailing slash.

    Raises ConfigurationError if the region name is invalid, or the region does not have the FIPS or
    dual-stack endpoint that `environment` selects.
    """
    standard_url = f"https://{service}.{region}.{_dns_suffix(region)}"
    variants = {
        key: environment.get(name, "").strip().lower() == "true" for key, name in VARIANT_VARIABLES.items()
    }
    return resolve_with_botocore(service, region, variants) if any(variants.values()) else standard_url


def resolve_with_botocore(service: str, region: str, variants: Mapping[str, bool]) -> str:
    """Return the endpoint URL of an AWS service from botocore's rules. Raises ConfigurationError.

    `variants` says whether "UseFIPS" and "UseDualStack" are enabled.
    """
    from botocore.endpoint_provider import EndpointProvider  # noqa: PLC0415
    from botocore.exceptions import EndpointResolutionError  # noqa: PLC0415
    from botocore.loaders import Loader  # noqa: PLC0415

    loader = Loader([Loader.BUILTIN_DATA_PATH], include_default_search_paths=False)
    rules = EndpointProvider(
        loader.load_service_model(service, "endpoint-rule-set-1"), loader.load_data("partitions")
    )
    try:
        return str(rules.resolve_endpoint(Region=region, **variants).url)
    except EndpointResolutionError as error:
        names = " and ".join(VARIANT_VARIABLES[key] for key, enabled in variants.items() if enabled)
        doing = f"resolve the {service} endpoint in {region}"
        raise ConfigurationError(
            doing, str(error), hint=f"unset {names}, or set the endpoint explicitly"
        ) from error


def is_amazon_host(host: str) -> bool:
    """Return whether a host belongs to AWS, in any partition."""
    domains = (partition.outputs for partition in _load_partitions())
    return any(
        host.endswith((f".{domain.dns_suffix}", f".{domain.dual_stack_dns_suffix}")) for domain in domains
    )


def _dns_suffix(region: str) -> str:
    """Return the DNS suffix of a region's partition, defaulting to the standard partition."""
    if not _REGION_PATTERN.fullmatch(region):  # it becomes a part of a host name
        doing = "read the bucket's region"
        raise ConfigurationError(
            doing, "the value is not a valid region name", hint='use a name such as "eu-central-1"'
        )
    matches = [partition for partition in _load_partitions() if re.match(partition.region_regex, region)]
    if not matches:
        matches = [partition for partition in _load_partitions() if partition.id == "aws"]
    return matches[0].outputs.dns_suffix


@cache
def _load_partitions() -> tuple[_Partition, ...]:
    """Read the AWS partitions (groups of regions, such as China) from botocore's data file.

    botocore's loader and endpoint rules are not imported, because they would slow the start of every run.
    """
    package = find_spec("botocore")
    if package is None or package.origin is None:
        raise ModuleNotFoundError("botocore is not installed", name="botocore")
    table = Path(package.origin).with_name("data") / "partitions.json"
    return msgspec.json.decode(table.read_bytes(), type=_Partitions).partitions
