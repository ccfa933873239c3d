"""The URLs of S3 and of the services that issue keys for it.

The addresses of Amazon's services in each partition, as botocore knows them.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import cache
from importlib.util import find_spec
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit, urlunsplit

import msgspec

from bao_backup.adapters.storage.http.connection import ENDPOINT, split_endpoint
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_exposed
from bao_backup.core.values import prepare_for_threads

STS_ENDPOINT = "spec.backup.target.s3.stsEndpoint"
#: The service with the keys of a task on Amazon ECS (Amazon ECS Developer Guide, "Task IAM role").
TASK_SERVICE = "http://169.254.170.2"
#: Addresses besides loopback to which plain HTTP is allowed: those of ECS and of EKS Pod Identity
#: (AWS SDKs and Tools Reference Guide, "Container credential provider").
OF_CONTAINERS = ("169.254.170.2", "169.254.170.23", "fd00:ec2::23")
#: The service with the keys of an instance on EC2 (Amazon EC2 User Guide, "Instance metadata").
INSTANCE_SERVICE = "http://169.254.169.254"
INSTANCE_SERVICE_IPV6 = "http://[fd00:ec2::254]"

#: AWS's variables for other endpoints, by their names in botocore's rules.
VARIANTS = {"UseFIPS": "AWS_USE_FIPS_ENDPOINT", "UseDualStack": "AWS_USE_DUALSTACK_ENDPOINT"}
_REGION = re.compile(r"[A-Za-z0-9-]{1,64}")


class TokenService(NamedTuple):
    """The security token service (STS), and whether the store itself provides it."""

    url: str
    is_store: bool


def bucket_url(endpoint: str, bucket: str, *, path_style: bool) -> tuple[str, bool]:
    """The bucket's URL for the library, and whether the bucket is part of the host.

    An IP address, and a bucket whose name has dots (no certificate fits it), need the path style.
    """
    parts = split_endpoint(endpoint)
    host = parts.hostname or ""
    if path_style or "." in bucket or _is_address(host) or host == "localhost":
        return endpoint.rstrip("/"), False
    url = parts._replace(netloc=f"{bucket}.{parts.netloc}")
    return urlunsplit(url).rstrip("/"), True


def token_service(target: Target, region: str, environment: Mapping[str, str]) -> TokenService:
    """Choose the token service: the configured one, the store's own, or Amazon's in the region.

    Compatible stores with web identity (MinIO, Ceph) provide it at their own address.

    Raises ConfigurationError if it is not an https URL: its answer contains keys.
    """
    configured = {
        "AWS_ENDPOINT_URL_STS": environment.get("AWS_ENDPOINT_URL_STS", "").strip(),
        STS_ENDPOINT: target.s3.sts_endpoint if target.s3 else "",
        ENDPOINT: "" if _is_amazon(target.endpoint) else target.endpoint,
    }
    for name, url in configured.items():
        if not url:
            continue
        if split_endpoint(url, name).scheme != "https":
            raise ConfigurationError(
                f"assume a role with the token service from {name}",
                "the token service URL must use https",
                hint=(
                    f"keys would be sent in clear text; use TLS for the store, or set {STS_ENDPOINT} to an "
                    "https URL"
                ),
            )
        return TokenService(f"{url.rstrip('/')}/", name == ENDPOINT)
    return TokenService(f"{amazon_url('sts', region, environment)}/", False)


def container_service(environment: Mapping[str, str]) -> str:
    """The URL of the container's keys on ECS or with EKS Pod Identity. Empty elsewhere.

    Raises ConfigurationError for a URL to which the container's token must not be sent.
    """
    relative = environment.get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "").strip()
    if relative:
        if not relative.startswith("/"):
            raise ConfigurationError(
                "read AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
                "the value must be a path that starts with a slash",
            )
        return TASK_SERVICE + relative
    name = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
    url = environment.get(name, "").strip()
    if not url:
        return ""
    try:
        parts = urlsplit(url)
        host, _ = parts.hostname or "", parts.port
    except ValueError:
        parts, host = urlsplit(""), ""
    usable = host and not parts.username and parts.scheme in ("http", "https")
    if not usable or (is_exposed(url) and host not in OF_CONTAINERS):
        raise ConfigurationError(
            f"read {name}",
            "the value is neither an https URL nor a local address",
            hint="unset the variable, or use https",
        )
    return url


def instance_service(environment: Mapping[str, str]) -> str:
    """The URL of the instance metadata service. Empty if the environment disables it.

    Raises ConfigurationError if the environment has an invalid URL for it.
    """
    if environment.get("AWS_EC2_METADATA_DISABLED", "").strip().lower() == "true":
        return ""
    name = "AWS_EC2_METADATA_SERVICE_ENDPOINT"
    url = environment.get(name, "").strip()
    if url:
        split_endpoint(url, name)
        return url.rstrip("/")
    mode = environment.get("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "").strip().lower()
    older = not mode and environment.get("AWS_IMDS_USE_IPV6", "").strip().lower() == "true"
    return INSTANCE_SERVICE_IPV6 if mode == "ipv6" or older else INSTANCE_SERVICE


def _is_amazon(endpoint: str) -> bool:
    return bool(endpoint) and is_amazon(split_endpoint(endpoint).hostname or "")


def _is_address(host: str) -> bool:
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


prepare_for_threads(_Partitions)


def amazon_url(service: str, region: str, environment: Mapping[str, str]) -> str:
    """The URL of "s3" or "sts" in a region, without a final slash.

    Raises ConfigurationError if the region is not a name, or lacks the endpoint that `environment` asks for.
    """
    usual = f"https://{service}.{region}.{_domain(region)}"
    wanted = {key: environment.get(name, "").strip().lower() == "true" for key, name in VARIANTS.items()}
    return resolve(service, region, wanted) if any(wanted.values()) else usual


def resolve(service: str, region: str, variants: Mapping[str, bool]) -> str:
    """The URL by botocore's rules. `variants` has names of `VARIANTS`. Raises ConfigurationError."""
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
        names = " and ".join(VARIANTS[key] for key, wanted in variants.items() if wanted)
        doing = f"resolve the {service} endpoint in {region}"
        raise ConfigurationError(
            doing, str(error), hint=f"unset {names}, or set the endpoint explicitly"
        ) from error


def is_amazon(host: str) -> bool:
    """Whether this is a host of Amazon's services, in any partition."""
    domains = (each.outputs for each in _partitions())
    return any(host.endswith((f".{each.dns_suffix}", f".{each.dual_stack_dns_suffix}")) for each in domains)


def _domain(region: str) -> str:
    if not _REGION.fullmatch(region):  # it becomes a part of a host name
        doing = "read the bucket's region"
        raise ConfigurationError(
            doing, "the value is not a valid region name", hint='use a name such as "eu-central-1"'
        )
    found = [each for each in _partitions() if re.match(each.region_regex, region)]
    return (found or [each for each in _partitions() if each.id == "aws"])[0].outputs.dns_suffix


@cache
def _partitions() -> tuple[_Partition, ...]:
    """Read botocore's table without importing botocore, which would slow the start of every run."""
    package = find_spec("botocore")
    if package is None or package.origin is None:
        raise ModuleNotFoundError("botocore is not installed", name="botocore")
    table = Path(package.origin).with_name("data") / "partitions.json"
    return msgspec.json.decode(table.read_bytes(), type=_Partitions).partitions
