"""obstore reads the environment itself, but no variable may redirect requests away from the target."""

from contextlib import suppress

import pytest
from tests.adapters.storage.errors.answering import ACTS, Answering, open_vendor

from bao_backup.core.errors.storage import StorageError

#: A placeholder for the URL of a second server.
OTHER = "{other}"
VARIABLES = [
    ("s3", "AWS_ENDPOINT_URL_S3", OTHER),
    ("s3", "AWS_ENDPOINT_URL", OTHER),
    ("s3", "AWS_ENDPOINT", OTHER),
    ("s3", "AWS_PROXY_URL", OTHER),
    ("s3", "AWS_BUCKET", "other"),
    ("s3", "AWS_BUCKET_NAME", "other"),
    ("s3", "AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true"),
    ("gs", "GOOGLE_BASE_URL", OTHER),
    ("gs", "GOOGLE_PROXY_URL", OTHER),
    ("gs", "STORAGE_EMULATOR_HOST", OTHER),
    ("gs", "GOOGLE_BUCKET", "other"),
    ("gs", "GOOGLE_BUCKET_NAME", "other"),
    ("azure", "AZURE_STORAGE_ENDPOINT", OTHER),
    ("azure", "AZURE_ENDPOINT", OTHER),
    ("azure", "AZURE_PROXY_URL", OTHER),
    ("azure", "AZURITE_BLOB_STORAGE_URL", OTHER),
    ("azure", "AZURE_STORAGE_USE_EMULATOR", "true"),
    ("azure", "AZURE_USE_FABRIC_ENDPOINT", "true"),
    ("azure", "AZURE_CONTAINER_NAME", "other"),
]


def requests_at(server, vendor):
    """Read, list and upload, and return the requests that reach the target's server."""
    earlier = len(server.request_lines)
    store = open_vendor(vendor, server.url)
    for act in ("get", "list", "put"):
        with suppress(StorageError):
            ACTS[act][1](store)
    return [request.partition("?")[0] for request in server.request_lines[earlier:]]


@pytest.mark.parametrize(("vendor", "name", "value"), VARIABLES)
def test_endpoint_proxy_and_bucket_variables_do_not_redirect_requests_from_the_target(
    monkeypatch, vendor, name, value
):
    """The variables are vendor-specific ones, such as AWS_PROXY_URL, and the target has its own endpoint."""
    with Answering() as named, Answering() as other:
        expected = requests_at(named, vendor)
        assert len(expected) >= 3
        monkeypatch.setenv(name, value.format(other=other.url))
        assert requests_at(named, vendor) == expected
        assert other.request_lines == []
