"""The addresses of Amazon's services in each partition, as botocore knows them."""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import cache
from importlib.util import find_spec
from pathlib import Path

import msgspec

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.values import prepare_for_threads

#: AWS's variables for other endpoints, by their names in botocore's rules.
VARIANTS = {"UseFIPS": "AWS_USE_FIPS_ENDPOINT", "UseDualStack": "AWS_USE_DUALSTACK_ENDPOINT"}
_REGION = re.compile(r"[A-Za-z0-9-]{1,64}")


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
