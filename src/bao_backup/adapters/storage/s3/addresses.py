"""The URLs of S3 and of the services that issue keys for it."""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import ip_address
from typing import NamedTuple
from urllib.parse import urlsplit, urlunsplit

from bao_backup.adapters.storage.http.connection import ENDPOINT, split_endpoint
from bao_backup.adapters.storage.s3.endpoints import amazon_url, is_amazon
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_exposed

STS_ENDPOINT = "spec.backup.target.s3.stsEndpoint"
#: The service with the keys of a task on Amazon ECS (Amazon ECS Developer Guide, "Task IAM role").
TASK_SERVICE = "http://169.254.170.2"
#: Addresses besides loopback to which plain HTTP is allowed: those of ECS and of EKS Pod Identity
#: (AWS SDKs and Tools Reference Guide, "Container credential provider").
OF_CONTAINERS = ("169.254.170.2", "169.254.170.23", "fd00:ec2::23")
#: The service with the keys of an instance on EC2 (Amazon EC2 User Guide, "Instance metadata").
INSTANCE_SERVICE = "http://169.254.169.254"
INSTANCE_SERVICE_IPV6 = "http://[fd00:ec2::254]"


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
