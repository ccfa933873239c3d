"""Matching a backup's URL to the target whose store it names."""

import pytest

from bao_backup.core.documents.backup_url import matches_target, other_store_error
from bao_backup.core.documents.target_url import parse_target_url

PREFIX = "team/default/prod"
KEY = f"{PREFIX}/2026-11-21T02-00-00Z-5c7ad90e.snap"
MINIO = "s3://bucket?endpoint=https://one.example"
AZURE = "azure://container?account=account"


@pytest.mark.parametrize(
    ("text", "target", "fits"),
    [
        (f"s3://bucket/{KEY}", "s3://bucket", True),
        (f"s3://bucket/{KEY}.json?region=eu", "s3://bucket", True),
        (f"s3://bucket/{KEY}", MINIO, True),
        (f"s3://bucket/{KEY}?endpoint=https://One.example/&pathStyle=true", MINIO, True),
        (f"https://one.example/bucket/{KEY}", MINIO, True),
        (f"azure://container/{KEY}", AZURE, True),
        (f"azure://account/container/{KEY}", AZURE, True),
        (f"azure://account/container/{KEY}", "azure://container", True),
        (f"file:///backups//{KEY}", "file:///backups", True),
        (f"file:///my%20backups/{KEY}", "file:///my%20backups", True),
        (f"file:///my backups/{KEY}", "file:///my%20backups", True),
        (f"/backups/{KEY}", "file:///backups", True),
        *((name, "s3://bucket", True) for name in (KEY, f"/{KEY}", "5c7", "latest", "s3://other/x.snap")),
        (f"s3://offsite/{KEY}", "s3://bucket", False),
        (f"s3://my-bucket/{KEY}.json", "s3://bucket", False),
        (f"s3://bucket/{KEY}?endpoint=https://two.example", MINIO, False),
        (f"s3://bucket/{KEY}?endpoint=https://two.example", "s3://bucket", False),
        (f"gs://bucket/{KEY}", "s3://bucket", False),
        (f"azure://other/container/{KEY}", AZURE, False),
        (f"azure://container/{KEY}?account=other", AZURE, False),
        (f"file:///mnt/backups/{KEY}", "file:///backups", False),
        (f"/mnt/backups/{KEY}", "file:///backups", False),
        (f"/mnt/bucket/{KEY}", "s3://bucket", False),
        (f"s3://backups/{KEY}", "file:///backups", False),
    ],
)
def test_a_backup_url_matches_only_a_target_in_the_same_store(text, target, fits):
    """A name that is not a backup's URL, such as a key, an ID or `latest`, is not refused as a mismatch."""
    assert matches_target(text, PREFIX, parse_target_url(target)) is fits


def test_the_error_for_a_backup_url_in_another_store_names_both_endpoints():
    """Buckets on two servers may have the same name."""
    url = f"s3://bucket/{KEY}?endpoint=https://two.example"
    assert other_store_error(url, PREFIX, parse_target_url(MINIO)).why == (
        "its URL names s3://bucket at https://two.example, "
        "but the selected target is s3://bucket at https://one.example"
    )


@pytest.mark.parametrize(
    "url", [f"s3://key:hunter2@bucket/{KEY}", f"s3://bucket/{KEY}?endpoint=https://key:hunter2@two.example"]
)
def test_the_error_for_a_backup_url_in_another_store_omits_a_password_in_the_url(url):
    """Other tools accept credentials in a URL, so users may type them."""
    assert "hunter2" not in other_store_error(url, PREFIX, parse_target_url(MINIO)).message
