"""Authentication, refusals and transient faults of the Azure store, checked against Azurite."""

import base64
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import time_machine
from tests.contracts.storage.operations import KEY as NAME
from tests.contracts.storage.operations import MIB, blocks, keys, read
from tests.harness.certificates import Authority
from tests.harness.process import wait_until
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.azure_identities import CLIENT, SECRET, TENANT, Entra, Machine
from tests.harness.storage.azurite import ACCOUNT, KEY, Azurite

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import (
    BucketNotFoundError,
    ObjectChangedError,
    StorageDeniedError,
    StorageError,
    StorageLoginError,
    StorageUnavailableError,
    StorageUntrustedError,
)
from bao_backup.core.storage.providers import Provider
from bao_backup.ports import Store

pytestmark = pytest.mark.servers

CONTAINER = "by-identity"
ALWAYS = None


@pytest.fixture
def secure(azurite_tls: Azurite) -> Iterator[Azurite]:
    """Azurite over TLS, with a container."""
    azurite_tls.root.make_container(CONTAINER)
    yield azurite_tls
    azurite_tls.root.remove_container(CONTAINER)


@pytest.fixture
def authorities(secure: Azurite) -> dict[str, str]:
    """The contents of a Secret that holds only Azurite's CA certificate."""
    assert secure.ca_file is not None
    return {"caCert": secure.ca_file.read_text()}


@pytest.fixture
def proxy(azurite: Azurite) -> Iterator[FaultyProxy]:
    """A proxy between the store's adapter and Azurite."""
    with FaultyProxy(azurite.url.removesuffix(f"/{ACCOUNT}")) as proxy:
        yield proxy


@pytest.fixture
def through_proxy(proxy: FaultyProxy, container: str) -> Store:
    """The store, opened through the proxy, with only two retries."""
    return opened(f"{proxy.url}/{ACCOUNT}", {"accountKey": KEY}, container, max_retries=2)


def opened(url: str, credentials: Mapping[str, str], container: str = CONTAINER, **changes: Any) -> Store:
    """Open a store on the container, by default with a single retry."""
    settings = Target(
        provider=Provider.AZURE,
        bucket=container,
        endpoint=url,
        part_size=5 * MIB,
        concurrency=2,
        **{"max_retries": 1, **changes},
        azure=AzureOptions(storage_account=ACCOUNT),
    )
    return open_store(settings, credentials)


def does_all(store: Store) -> None:
    """Assert that upload, create, read, head, list and a repeated delete succeed."""
    store.put(NAME, blocks(12))
    store.create(f"{NAME}.json", b"{}")
    assert read(store) == b"".join(blocks(12))
    assert store.head(NAME).size == 12 * MIB
    assert keys(store, "backups") == [NAME, f"{NAME}.json"]
    store.delete(f"{NAME}.json")
    store.delete(f"{NAME}.json")
    assert keys(store) == [NAME]


def acts(store: Store) -> list[Callable[[], object]]:
    """Return one call each of put, create, list, head, get and delete, in that order."""
    return [
        lambda: store.put(NAME, blocks(1)),
        lambda: store.create(NAME, b"x"),
        lambda: keys(store),
        lambda: store.head(NAME),
        lambda: next(store.get(NAME)),
        lambda: store.delete(NAME),
    ]


# --- identities --------------------------------------------------------------------------------


def test_a_connection_string_with_account_endpoint_and_key_is_enough_to_use_the_store(
    secure: Azurite, authorities: dict[str, str]
) -> None:
    """An Azure store opened with it can upload, read, list and delete."""
    text = f"DefaultEndpointsProtocol=https;AccountName={ACCOUNT};AccountKey={KEY};BlobEndpoint={secure.url};"
    does_all(opened("", authorities | {"connectionString": text}))


def test_a_sas_token_authenticates_with_or_without_a_leading_question_mark(
    secure: Azurite, authorities: dict[str, str]
) -> None:
    for mark in ("", "?"):
        does_all(opened(secure.url, authorities | {"sasToken": mark + secure.root.shared_access()}))


def test_a_sas_token_with_an_unescaped_plus_sign_authenticates(
    secure: Azurite, authorities: dict[str, str]
) -> None:
    """Some tools display the signature without its percent-encoding."""
    accesses = (secure.root.shared_access(seconds=seconds) for seconds in range(3600, 7200))
    access = next(each for each in accesses if "%2B" in each)
    does_all(opened(secure.url, authorities | {"sasToken": access.replace("%2B", "+")}))


def test_a_connection_string_with_a_sas_token_instead_of_a_key_authenticates(
    secure: Azurite, authorities: dict[str, str]
) -> None:
    access = secure.root.shared_access()
    text = f"BlobEndpoint={secure.url};AccountName={ACCOUNT};SharedAccessSignature={access}"
    does_all(opened("", authorities | {"connectionString": text}))


def test_a_client_secret_is_exchanged_once_for_a_token_that_all_operations_use(
    secure: Azurite, authorities: dict[str, str], authority: Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    """On Azure, one token from Entra ID serves an upload, a create, a read, a head, a listing and deletes."""
    with Entra(authority.server_context("entra")) as entra:
        monkeypatch.setenv("AZURE_AUTHORITY_HOST", entra.url)
        application = {"tenantId": TENANT, "clientId": CLIENT, "clientSecret": SECRET}
        does_all(opened(secure.url, authorities | application))
        assert [path for path in entra.paths if path.startswith("POST")] == [f"POST {Entra.PATH}"]


def test_workload_identity_variables_alone_authenticate_with_one_token_request(
    secure: Azurite,
    authorities: dict[str, str],
    authority: Authority,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """On Azure, the Secret holds only a CA, and the AZURE_* variables name the pod's token file."""
    (tmp_path / "token").write_text("token.of.pod\n")
    with Entra(authority.server_context("entra"), lambda proof: proof == "token.of.pod") as entra:
        variables = {
            "AZURE_AUTHORITY_HOST": entra.url,
            "AZURE_TENANT_ID": TENANT,
            "AZURE_CLIENT_ID": CLIENT,
            "AZURE_FEDERATED_TOKEN_FILE": str(tmp_path / "token"),
        }
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        does_all(opened(secure.url, authorities))
        assert len(entra.requests) == 1


def test_without_credentials_the_managed_identity_is_used_with_one_token_request(
    secure: Azurite, authorities: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    with Machine() as machine:
        monkeypatch.setenv("AZURE_POD_IDENTITY_AUTHORITY_HOST", machine.url)
        does_all(opened(secure.url, authorities))
        assert len(machine.requests) == 1


def test_client_id_in_the_secret_selects_the_managed_identity_on_a_vm_and_app_service(
    secure: Azurite, authorities: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    which = authorities | {"clientId": CLIENT}
    with Machine(client=CLIENT) as machine:
        monkeypatch.setenv("AZURE_POD_IDENTITY_AUTHORITY_HOST", machine.url)
        does_all(opened(secure.url, which))
        assert len(machine.requests) == 1
    monkeypatch.setenv("AZURE_POD_IDENTITY_AUTHORITY_HOST", "http://127.0.0.1:9")
    with Machine("header-of-the-container", client=CLIENT) as service:
        monkeypatch.setenv("IDENTITY_ENDPOINT", f"{service.url}/msi/token")
        monkeypatch.setenv("IDENTITY_HEADER", "header-of-the-container")
        does_all(opened(secure.url, which))
        assert len(service.requests) == 1


def test_without_any_identity_operations_fail_with_a_login_error_that_suggests_a_key(
    secure: Azurite, authorities: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The Azure metadata service has no matching managed identity. The hint names accountKey."""
    with Machine(client="another") as machine:
        monkeypatch.setenv("AZURE_POD_IDENTITY_AUTHORITY_HOST", machine.url)
        for act in acts(opened(secure.url, authorities)):
            with pytest.raises(StorageLoginError, match="no credentials were found") as raised:
                act()
            assert "accountKey" in raised.value.hint


def test_a_token_near_expiry_is_renewed_during_an_upload_without_restarting_it(
    secure: Azurite, authorities: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The Azure store fetches a second managed identity token halfway, and the blob is complete."""

    def source() -> Iterator[bytes]:
        yield from blocks(11)
        wait_until("a first block", lambda: NAME in secure.root.unfinished(CONTAINER), seconds=30)
        clock.shift(215)  # to the present: less than a quarter of the token's lifetime is left
        time.sleep(0.2)  # the library caches a token for 0.1 s by its own clock
        yield from blocks(12, seed=8)

    with time_machine.travel(time.time() - 215) as clock, Machine(lives=(280, 3600)) as machine:
        monkeypatch.setenv("AZURE_POD_IDENTITY_AUTHORITY_HOST", machine.url)
        opened(secure.url, authorities).put(NAME, source())
        assert len(machine.requests) == 2
    assert secure.root.get(CONTAINER, NAME) == b"".join([*blocks(11), *blocks(12, seed=8)])


# --- refusals ----------------------------------------------------------------------------------


def test_a_missing_container_raises_bucket_not_found_and_is_not_created(azurite: Azurite) -> None:
    """On Azure, this holds for put, create, list, get and delete. A response to HEAD has no error code."""
    store = opened(azurite.url, {"accountKey": KEY}, "missing")
    for act in (acts(store)[index] for index in (0, 1, 2, 4, 5)):
        with pytest.raises(BucketNotFoundError):
            act()
    assert azurite.root.request("GET", "/missing", {"restype": "container"}).status == 404


def test_a_wrong_account_key_raises_a_login_error_that_does_not_contain_the_key(
    azurite: Azurite, container: str
) -> None:
    """On Azure, `head` raises StorageDeniedError instead, because a response to HEAD has no details."""
    wrong = base64.b64encode(b"another account's key, as long as the right one is, to the byte..").decode()
    for number, act in enumerate(acts(opened(azurite.url, {"accountKey": wrong}, container))):
        with pytest.raises(StorageDeniedError if number == 3 else StorageLoginError) as raised:
            act()
        assert wrong not in f"{raised.value!r} {raised.value.details}"


def test_a_read_only_sas_token_is_denied_writes_and_the_error_hides_the_signature(
    azurite: Azurite, container: str
) -> None:
    azurite.root.put(container, NAME, b"body")
    access = azurite.root.shared_access("rl")
    store = opened(azurite.url, {"sasToken": access}, container)
    assert read(store) == b"body"
    for act in (acts(store)[index] for index in (0, 1, 5)):
        with pytest.raises(StorageDeniedError) as raised:
            act()
        error_text = (
            f"{raised.value!r} {raised.value.message} {raised.value.details} {raised.value.__cause__!r}"
        )
        assert access.partition("sig=")[2] not in error_text
    assert azurite.root.keys_in(container) == [NAME]


@pytest.mark.parametrize("tags", [{}, {"team": "a"}])
def test_a_denied_write_names_the_action_for_tags_only_if_it_has_tags(azurite, container, tags):
    store = opened(azurite.url, {"sasToken": azurite.root.shared_access("rl")}, container, tags=tags)
    for write in acts(store)[:2]:
        with pytest.raises(StorageDeniedError) as raised:
            write()
        assert ("blobs/write" in raised.value.hint, "tags/write" in raised.value.hint) == (True, bool(tags))


def test_an_expired_sas_token_raises_a_login_error_except_that_head_is_denied(
    azurite: Azurite, container: str
) -> None:
    access = azurite.root.shared_access(seconds=-60)
    for number, act in enumerate(acts(opened(azurite.url, {"sasToken": access}, container))):
        with pytest.raises(StorageDeniedError if number == 3 else StorageLoginError):
            act()


def test_a_private_ca_is_untrusted_unless_it_is_given_or_verification_is_off(
    secure: Azurite, authorities: dict[str, str]
) -> None:
    """The CA signed the Azure store's certificate, and is given as caCert in the Secret."""
    does_all(opened(secure.url, authorities | {"accountKey": KEY}))
    does_all(opened(secure.url, {"accountKey": KEY}, insecure_skip_verify=True))
    for act in acts(opened(secure.url, {"accountKey": KEY})):
        with pytest.raises(StorageUntrustedError):
            act()


# --- faults in transit -------------------------------------------------------------------------


def test_put_get_delete_and_head_succeed_after_a_single_503(through_proxy: Store, proxy: FaultyProxy) -> None:
    """The Azure adapter sends deletes itself, without the library, and must retry those too."""
    for call in (Call.PUT, Call.GET, Call.DELETE, Call.HEAD):
        proxy.set(CallFault(CallFaultKind.ANSWER, call, status=503, code="ServerBusy"))
        does_all(through_proxy)
        assert proxy.reached.is_set()
        proxy.set()
        through_proxy.delete(NAME)


def test_a_store_that_keeps_responding_503_raises_storage_unavailable(
    through_proxy: Store, proxy: FaultyProxy
) -> None:
    """On Azure, this holds for put, create, list, head, get and delete."""
    proxy.set(CallFault(CallFaultKind.ANSWER, times=ALWAYS, status=503, code="ServerBusy"))
    for act in acts(through_proxy):
        with pytest.raises(StorageUnavailableError):
            act()


@pytest.mark.parametrize("kind", [CallFaultKind.RESET, CallFaultKind.CLOSE])
def test_a_download_that_breaks_off_twice_resumes_and_returns_the_whole_blob(
    through_proxy: Store, proxy: FaultyProxy, kind: CallFaultKind
) -> None:
    through_proxy.put(NAME, blocks(40))
    proxy.set(CallFault(kind, Call.GET, times=2, at=0.4))
    assert read(through_proxy) == b"".join(blocks(40))
    assert proxy.count(Call.GET) > 2


def test_a_resumed_download_raises_object_changed_if_the_blob_was_replaced(
    through_proxy: Store, proxy: FaultyProxy, azurite: Azurite, container: str
) -> None:
    """The rest of the download must not come from another object."""
    through_proxy.put(NAME, blocks(40, seed=1))
    proxy.set(CallFault(CallFaultKind.CLOSE, Call.GET, at=0.5))
    chunks = through_proxy.get(NAME)
    first = next(chunks)
    azurite.root.put(container, NAME, b"".join(blocks(40, seed=2)))
    with pytest.raises(ObjectChangedError):
        b"".join(chunks)
    assert first == b"".join(blocks(40, seed=1))[: len(first)]


def test_errors_do_not_contain_the_account_key_even_if_the_response_does(
    through_proxy: Store, proxy: FaultyProxy
) -> None:
    """The Azure store gets a 403 whose body repeats the key."""
    proxy.set(CallFault(CallFaultKind.ANSWER, times=ALWAYS, status=403, code=f"X</Code>{KEY}<Code>"))
    for act in acts(through_proxy):
        with pytest.raises(StorageError) as raised:
            act()
        error_text = (
            f"{raised.value!r} {raised.value.message} {raised.value.details} {raised.value.__cause__!r}"
        )
        assert KEY not in error_text
