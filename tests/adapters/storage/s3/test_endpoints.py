"""Endpoints that are built from botocore's data match botocore's own."""

import pytest
from botocore.loaders import Loader
from tests.harness.proxies.forward_proxy import ForwardProxy

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.s3.endpoints import amazon_url, choose_token_service, resolve_with_botocore
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageError

FIPS = {"AWS_USE_FIPS_ENDPOINT": "true"}
DUAL = {"AWS_USE_DUALSTACK_ENDPOINT": "True"}
#: One region of each partition, and one that botocore does not know yet.
REGIONS = [
    *(
        max(name for name in partition["regions"] if not name.endswith("-global"))
        for partition in Loader().load_data("partitions")["partitions"]
    ),
    "xx-new-1",
]


@pytest.mark.parametrize("service", ["s3", "sts"])
def test_the_default_endpoint_of_each_aws_partition_matches_botocores(service):
    usual = [amazon_url(service, region, {}) for region in REGIONS]
    assert usual == [resolve_with_botocore(service, region, {}) for region in REGIONS]


@pytest.mark.parametrize(
    ("region", "variables", "store", "sts"),
    [
        ("eu-central-1", {}, "s3.eu-central-1.amazonaws.com", "sts.eu-central-1.amazonaws.com"),
        ("cn-north-1", {}, "s3.cn-north-1.amazonaws.com.cn", "sts.cn-north-1.amazonaws.com.cn"),
        ("eusc-de-east-1", {}, "s3.eusc-de-east-1.amazonaws.eu", "sts.eusc-de-east-1.amazonaws.eu"),
        ("us-east-2", FIPS, "s3-fips.us-east-2.amazonaws.com", "sts-fips.us-east-2.amazonaws.com"),
        ("us-gov-west-1", FIPS, "s3-fips.us-gov-west-1.amazonaws.com", "sts.us-gov-west-1.amazonaws.com"),
        ("eu-west-1", DUAL, "s3.dualstack.eu-west-1.amazonaws.com", "sts.eu-west-1.api.aws"),
    ],
)
def test_region_fips_and_dual_stack_settings_determine_amazons_s3_and_sts_hosts(
    monkeypatch, region, variables, store, sts
):
    """A proxy that leads nowhere records the host that uploads and our own requests connect to."""
    for name, value in {**variables, "no_proxy": ""}.items():
        monkeypatch.setenv(name, value)
    with ForwardProxy("http://127.0.0.1:9") as proxy:
        target = Target(bucket="backups", region=region, proxy=proxy.url, max_retries=0)
        opened = open_store(target, {"accessKeyId": "id", "secretAccessKey": "secret"})
        for act in (lambda: opened.put("key", iter([b"x"])), opened.describe):
            proxy.destinations.clear()
            with pytest.raises(StorageError):
                act()
            assert set(proxy.destinations) == {("CONNECT", f"backups.{store}:443")}
    for endpoint in ("", f"https://{store}"):
        assert choose_token_service(Target(endpoint=endpoint), region, variables) == (
            f"https://{sts}/",
            False,
        )


def test_fips_in_a_partition_without_it_is_refused_instead_of_falling_back():
    with pytest.raises(ConfigurationError, match="does not support FIPS") as raised:
        amazon_url("s3", "cn-north-1", FIPS)
    assert "AWS_USE_FIPS_ENDPOINT" in raised.value.hint
