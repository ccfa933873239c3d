"""Document validation and the adapters agree on which options each provider supports."""

from pathlib import Path
from typing import Any

import pytest
from tests.core.documents.samples import DELETE, document, problems_of
from tests.harness.storage.azurite import ACCOUNT, KEY
from tests.harness.storage.gcs_identities import AccountKey

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import ObjectLock, Target
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import LockMode

TARGET = "spec.backup.target"
CREDENTIALS = {
    "s3": {"accessKeyId": "a", "secretAccessKey": "secret"},
    "azure": {"accountKey": KEY},
    "gcs": {"credentials.json": AccountKey().file},
    "file": {},
}
# (document field, a sample value, the target settings that it becomes)
OPTIONS: list[tuple[str, Any, dict[str, Any]]] = [
    ("storageClass", "STANDARD", {"storage_class": "STANDARD"}),
    ("tags", {"a": "b"}, {"tags": {"a": "b"}}),
    ("metadata", {"a": "b"}, {"metadata": {"a": "b"}}),
    (
        "objectLock",
        {"mode": "GOVERNANCE", "days": 1},
        {"object_lock": ObjectLock(mode=LockMode.GOVERNANCE, days=1)},
    ),
    ("proxy", "http://proxy:3128", {"proxy": "http://proxy:3128"}),
    ("maxBytesPerSecond", 100_000, {"max_bytes_per_second": 100_000}),
    ("requestTimeoutSeconds", 30, {"request_timeout_seconds": 30}),
    ("connectTimeoutSeconds", 3, {"connect_timeout_seconds": 3}),
    ("maxRetries", 2, {"max_retries": 2}),
    ("retryTimeoutSeconds", 20, {"retry_timeout_seconds": 20}),
]


def document_of(provider: str) -> dict[str, Any]:
    """Return the changes that make the sample document use this provider."""
    needed: dict[str, dict[str, Any]] = {
        "file": {f"{TARGET}.path": "/backups", f"{TARGET}.bucket": DELETE},
        "azure": {f"{TARGET}.azure": {"storageAccount": "account"}},
    }
    return {f"{TARGET}.provider": provider, **needed.get(provider, {})}


@pytest.mark.parametrize("provider", Provider)
def test_each_field_that_a_provider_lists_as_unsupported_is_a_known_option(provider: Provider) -> None:
    """Each such field must be in OPTIONS, the table of target options that the next test tries."""
    assert set(provider.facts.unsupported_fields) <= {field for field, *_ in OPTIONS}


@pytest.mark.parametrize("provider", Provider)
@pytest.mark.parametrize(("field", "value", "options"), OPTIONS, ids=[field for field, *_ in OPTIONS])
def test_an_unsupported_option_is_refused_with_a_reason_and_a_supported_one_opens(
    provider: Provider, field: str, value: object, options: dict[str, Any], tmp_path: Path
) -> None:
    """Validation reports a target option that the storage provider lacks under its path in the document.

    With any other option in the table, the document is valid and the store can be opened.
    """
    problems = problems_of(document({**document_of(provider), f"{TARGET}.{field}": value}))
    why = provider.facts.unsupported_fields.get(field)
    if why is not None:
        assert problems == {f"{TARGET}.{field}": f"expected no value with provider {provider}: {why}"}
        return
    assert problems == {}
    target = Target(
        provider=provider,
        bucket="bucket",
        path=str(tmp_path),
        azure=AzureOptions(storage_account=ACCOUNT),
        **options,
    )
    open_store(target, CREDENTIALS[provider])
