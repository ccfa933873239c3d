"""Environment variables that the library would read for Azure."""

from collections.abc import Iterator

import pytest
from tests.harness.http_server import HttpRequest, HttpResponse
from tests.harness.storage.identities import Service

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.azure.open import INTERFERING_VARIABLES
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.storage.providers import Provider
from bao_backup.ports import Store


class Empty(Service):
    """A storage account that responds to every request with 404."""

    def answer(self, _request: HttpRequest) -> HttpResponse:
        return HttpResponse(404)


@pytest.fixture
def empty() -> Iterator[Empty]:
    """A running empty account."""
    with Empty() as service:
        yield service


def opened(url: str) -> Store:
    """Open a store on a container at this URL, with an account key and no retries."""
    settings = Target(
        provider=Provider.AZURE,
        bucket="bucket",
        endpoint=f"{url}/acme",
        max_retries=0,
        azure=AzureOptions(storage_account="acme"),
    )
    return open_store(settings, {"accountKey": "a2V5"})


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("AZURE_STORAGE_USE_EMULATOR", "true"),
        ("AZURE_SKIP_SIGNATURE", "true"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "another"),
        ("AZURE_CONTAINER_NAME", "another"),
        ("AZURE_STORAGE_ENDPOINT", "http://127.0.0.1:9"),
        ("AZURE_STORAGE_ACCOUNT_KEY", "no key"),
        ("AZURE_STORAGE_SAS_TOKEN", "no signature"),
        ("AZURE_STORAGE_TOKEN", "another"),
        ("AZURE_CREDENTIAL_TYPE", "client_secret"),
    ],
)
def test_library_variables_do_not_override_the_targets_account_container_or_key(
    empty: Empty, name: str, value: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The variables are AZURE_* environment variables that the storage library would read itself."""
    monkeypatch.setenv(name, value)
    with pytest.raises(ObjectNotFoundError):
        opened(empty.url).head("key")
    (request,) = empty.requests
    assert request.target == "/acme/bucket/key"
    assert request.headers["authorization"].startswith("SharedKey acme:")


@pytest.mark.parametrize("name", INTERFERING_VARIABLES)
def test_a_variable_that_cannot_be_overridden_is_refused_without_showing_its_value(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Opening an Azure store fails if an environment variable is set that the library would obey anyway."""
    monkeypatch.setenv(name, "hush")
    with pytest.raises(ConfigurationError, match=f"{name} is set") as raised:
        opened("http://127.0.0.1:9")
    assert "hush" not in raised.value.message
