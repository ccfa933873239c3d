"""The Google Cloud Storage adapter: authentication, refusals and interrupted reads."""

import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from tests.contracts.storage.operations import KEY, MIB, blocks, keys, read
from tests.harness import build
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpResponse
from tests.harness.ports import free_ports
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.gcs import FakeGcs
from tests.harness.storage.gcs_identities import AccountKey, GoogleMetadata, TokenExchange, external_account
from tests.harness.storage.gcs_uploads import ResumableService

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.gcs.open import INTERFERING_VARIABLES
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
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

ACCOUNT = AccountKey()
BY_KEY = {"credentials.json": ACCOUNT.file}
BUCKET = "proxied"
ALWAYS = None


class Proxied(NamedTuple):
    """A server, a proxy in front of it, and the store's adapter."""

    server: FakeGcs
    proxy: FaultyProxy
    store: Store


@pytest.fixture(scope="module")
def proxied_server(servers_folder: Path) -> Iterator[tuple[FakeGcs, FaultyProxy]]:
    """A server and its proxy. The server only responds through a proxy whose address it was given."""
    (port,) = free_ports(1)
    with FaultyProxy(f"http://127.0.0.1:{port}") as proxy:
        binary, folder = build.binary("fake-gcs-server"), servers_folder / "gcs-proxied"
        with FakeGcs(folder, binary, port, f"127.0.0.1:{proxy.port}") as server:
            server.make_bucket(BUCKET)
            yield server, proxy


@pytest.fixture
def proxied(proxied_server: tuple[FakeGcs, FaultyProxy]) -> Iterator[Proxied]:
    """An empty bucket behind a proxy that has no faults set."""
    server, proxy = proxied_server
    yield Proxied(server, proxy, opened(proxy.url, BY_KEY, BUCKET))
    proxy.set()
    proxy.seen.clear()
    server.empty_bucket(BUCKET)


def opened(url: str, credentials: Mapping[str, str], bucket: str = "bucket", **changes: Any) -> Store:
    """Open a store on the bucket, by default with two retries."""
    settings = Target(
        provider=Provider.GCS, bucket=bucket, endpoint=url, part_size=5 * MIB, **{"max_retries": 2, **changes}
    )
    return open_store(settings, credentials)


def acts(store: Store) -> list[Callable[[], object]]:
    """Return one call each of put, create, list, head, get and delete, in that order."""
    return [
        lambda: store.put(KEY, blocks(1)),
        lambda: store.create(KEY, b"x"),
        lambda: keys(store),
        lambda: store.head(KEY),
        lambda: next(store.get(KEY)),
        lambda: store.delete(KEY),
    ]


# --- identities: the stand-in records the Authorization headers it receives --------------------------


def shown(credentials: Mapping[str, str]) -> set[str]:
    """Upload an object, and return the Authorization headers of our own requests and the library's."""
    with ResumableService() as service:
        opened(service.url, credentials).put("key", blocks(12))
        assert service.objects["key"] == b"".join(blocks(12))
        assert {"POST", "HEAD"} < {each.partition(" ")[0] for each in service.request_summaries}
        return service.shown


def test_a_service_account_key_signs_one_token_for_all_requests_of_an_upload() -> None:
    """The upload goes to Google Cloud Storage. Our own requests and the library's carry the same token."""
    (header,) = shown(BY_KEY)
    assert ACCOUNT.claims(header.removeprefix("Bearer "))["exp"] > time.time() + 3000


def test_without_a_secret_the_key_file_in_google_application_credentials_is_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An upload to Google Cloud Storage succeeds, with one token for all its requests."""
    (tmp_path / "key.json").write_text(ACCOUNT.file)
    monkeypatch.setenv("GOOGLE_APPLICATION_CREDENTIALS", str(tmp_path / "key.json"))
    assert len(shown({})) == 1


def test_workload_identity_fetches_one_metadata_token_for_a_whole_upload(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The upload goes to Google Cloud Storage, and GCE_METADATA_HOST names the metadata service."""
    with GoogleMetadata() as metadata:
        monkeypatch.setenv("GCE_METADATA_HOST", metadata.host)
        assert shown({}) == {"Bearer ya29.hush-1"}
        assert len(metadata.issued) == 1


@pytest.mark.parametrize(("account", "token"), [(False, "ya29.hush-federated"), (True, "ya29.hush-account")])
def test_an_upload_uses_the_federated_token_or_that_of_the_impersonated_account(
    authority: Authority, tmp_path: Path, account: bool, token: str
) -> None:
    """The upload goes to Google Cloud Storage, and the credentials are those of an external account."""
    (tmp_path / "token").write_text("of.pod")
    ca = authority.ca_file.read_text()
    with TokenExchange(authority.server_context("sts"), lambda token: token == "of.pod") as exchange:
        given = external_account(exchange.url, str(tmp_path / "token"), account=account)
        assert shown({"credentials.json": given, "caCert": ca}) == {f"Bearer {token}"}
        assert len(exchange.requests) == 1 + account


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("GOOGLE_SKIP_SIGNATURE", "true"),
        ("GOOGLE_BUCKET", "another"),
        ("GOOGLE_BASE_URL", "http://127.0.0.1:9"),
        ("GOOGLE_APPLICATION_CREDENTIALS", "/nowhere"),
    ],
)
def test_library_variables_do_not_override_the_targets_endpoint_or_key(
    name: str, value: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The variables are GOOGLE_* environment variables that the storage library would read itself."""
    monkeypatch.setenv(name, value)
    (header,) = shown(BY_KEY)
    assert ACCOUNT.claims(header.removeprefix("Bearer "))


@pytest.mark.parametrize("name", INTERFERING_VARIABLES)
def test_a_variable_that_cannot_be_overridden_is_refused_without_showing_its_value(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Opening a GCS store fails if an environment variable is set that the library would obey anyway."""
    monkeypatch.setenv(name, "hush")
    with pytest.raises(ConfigurationError, match=f"{name} is set") as raised:
        opened("http://127.0.0.1:9", BY_KEY)
    assert "hush" not in raised.value.message


def test_a_private_ca_is_untrusted_unless_it_is_given_or_verification_is_off(authority: Authority) -> None:
    """The CA signed the GCS store's certificate, and is given as caCert in the Secret."""
    with ResumableService(context=authority.server_context("gcs")) as service:
        opened(service.url, {**BY_KEY, "caCert": authority.ca_file.read_text()}).put("key", blocks(6))
        opened(service.url, BY_KEY, insecure_skip_verify=True).put("key", blocks(6))
        for act in acts(opened(service.url, BY_KEY)):
            with pytest.raises(StorageUntrustedError):
                act()


def test_a_token_near_expiry_is_renewed_during_an_upload_without_restarting_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The GCS store uses two tokens from the metadata service, and the object is complete."""

    def source() -> Iterator[bytes]:
        yield from blocks(11)
        time.sleep(3.2)  # less than a quarter of the token's lifetime is left
        yield from blocks(12, seed=8)

    with GoogleMetadata(4, 3599) as metadata, ResumableService() as service:
        monkeypatch.setenv("GCE_METADATA_HOST", metadata.host)
        opened(service.url, {}).put("key", source())
        assert service.objects["key"] == b"".join([*blocks(11), *blocks(12, seed=8)])
        assert service.shown == {"Bearer ya29.hush-1", "Bearer ya29.hush-2"}


def test_without_any_identity_operations_fail_with_a_login_error_that_suggests_a_key(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Google's metadata service responds with 404. The hint names credentials.json."""
    with GoogleMetadata() as metadata, ResumableService() as service:
        metadata.override = HttpResponse(404)
        monkeypatch.setenv("GCE_METADATA_HOST", metadata.host)
        for act in acts(opened(service.url, {})):
            with pytest.raises(StorageLoginError, match="no credentials were found") as raised:
                act()
            assert "credentials.json" in raised.value.hint
        assert service.request_summaries == []


# --- refusals ------------------------------------------------------------------------------------


@pytest.mark.servers
def test_an_upload_to_a_missing_bucket_raises_bucket_not_found_and_creates_no_bucket(
    fake_gcs: FakeGcs,
) -> None:
    """Only uploads are checked, because of how fake-gcs-server treats a missing bucket in the XML API.

    It responds to a listing with 500, and to a read as if only the object were missing.
    """
    store = opened(fake_gcs.url, BY_KEY, "missing")
    for act in acts(store)[:2]:
        with pytest.raises(BucketNotFoundError):
            act()
    assert "missing" not in str(fake_gcs.call_api("GET", "/storage/v1/b?project=test").json())


@pytest.mark.servers
@pytest.mark.parametrize(
    ("status", "code", "type_"),
    [
        (401, "AuthenticationRequired", StorageLoginError),
        (403, "AccessDenied", StorageDeniedError),
        (404, "NoSuchBucket", BucketNotFoundError),
        (429, "SlowDown", StorageUnavailableError),
        (503, "ServiceUnavailable", StorageUnavailableError),
    ],
)
def test_a_refusal_raises_one_error_type_across_operations_and_does_not_leak_the_token(
    proxied: Proxied, status: int, code: str, type_: type[StorageError]
) -> None:
    """On GCS, the status and error code determine the type. `head` is skipped for a missing bucket."""
    proxied.proxy.set(CallFault(CallFaultKind.ANSWER, times=ALWAYS, status=status, code=code))
    for number, act in enumerate(acts(proxied.store)):
        # A response to HEAD has no body, so a missing bucket looks like a missing object.
        if (code, number) == ("NoSuchBucket", 3):
            continue
        with pytest.raises(type_) as raised:
            act()
        error_text = (
            f"{raised.value!r} {raised.value.message} {raised.value.details} {raised.value.__cause__!r}"
        )
        assert "eyJ" not in error_text


# --- faults in transit -----------------------------------------------------------------------------


@pytest.mark.servers
@pytest.mark.parametrize("kind", [CallFaultKind.RESET, CallFaultKind.CLOSE])
def test_a_download_that_breaks_off_twice_resumes_and_returns_the_whole_object(
    proxied: Proxied, kind: CallFaultKind
) -> None:
    """The download is from Google Cloud Storage."""
    proxied.store.put(KEY, blocks(40))
    proxied.proxy.set(CallFault(kind, Call.GET, times=2, at=0.4))
    assert read(proxied.store) == b"".join(blocks(40))
    assert proxied.proxy.count(Call.GET) > 2


@pytest.mark.servers
def test_a_resumed_download_raises_object_changed_if_the_object_was_replaced(proxied: Proxied) -> None:
    """The rest of a download from Google Cloud Storage must not come from another object."""
    proxied.store.put(KEY, blocks(40, seed=1))
    proxied.proxy.set(CallFault(CallFaultKind.CLOSE, Call.GET, at=0.5))
    chunks = proxied.store.get(KEY)
    first = next(chunks)
    proxied.server.put(BUCKET, KEY, b"".join(blocks(40, seed=2)))
    with pytest.raises(ObjectChangedError):
        b"".join(chunks)
    assert first == b"".join(blocks(40, seed=1))[: len(first)]


@pytest.mark.servers
def test_get_head_list_and_delete_succeed_after_a_single_503(proxied: Proxied) -> None:
    """The store is Google Cloud Storage."""
    proxied.store.create(KEY, b"body")
    for call, act in (
        (Call.GET, lambda: read(proxied.store)),
        (Call.HEAD, lambda: proxied.store.head(KEY)),
        (Call.LIST, lambda: keys(proxied.store)),
        (Call.DELETE, lambda: proxied.store.delete(KEY)),
    ):
        proxied.proxy.set(CallFault(CallFaultKind.ANSWER, call, status=503, code="ServiceUnavailable"))
        act()
        assert proxied.proxy.reached.is_set()


@pytest.mark.servers
def test_a_create_whose_response_is_lost_succeeds_by_recognizing_its_own_object(proxied: Proxied) -> None:
    """The store is Google Cloud Storage."""
    proxied.proxy.set(CallFault(CallFaultKind.LOSE, nth=1))
    assert proxied.store.create(KEY, b"body").etag == proxied.store.head(KEY).etag
    assert proxied.proxy.reached.is_set()
    assert read(proxied.store) == b"body"
