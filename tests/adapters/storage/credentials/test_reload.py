"""If credentials in a Secret are replaced, an open store uses the new ones."""

import os
import time
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from tests.contracts.storage.operations import KEY, MIB, blocks
from tests.harness.storage.azurite import ACCOUNT, Azurite
from tests.harness.storage.gcs_identities import AccountKey
from tests.harness.storage.gcs_uploads import ResumableService
from tests.harness.storage.minio import Minio
from tests.harness.storage.s3 import Keys

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.credentials.reload import RELOAD_INTERVAL, ReloadedCredentials
from bao_backup.adapters.storage.s3.identity import Identity, choose_identity
from bao_backup.adapters.system import read_secret_folder
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.providers import Provider

RIGHTS = [
    *("s3:PutObject", "s3:GetObject", "s3:DeleteObject", "s3:ListBucket"),
    *("s3:AbortMultipartUpload", "s3:ListBucketMultipartUploads", "s3:ListMultipartUploadParts"),
]


def chosen(given: Mapping[str, str]) -> tuple[str, str]:
    """Return the access key and the secret key, or raise if either is missing."""
    if not given.get("accessKeyId") or not given.get("secretAccessKey"):
        raise ConfigurationError("choose", "a half")
    return given["accessKeyId"], given["secretAccessKey"]


def pair(name: str) -> dict[str, str]:
    """Return a Secret's contents with keys derived from `name`."""
    return {"accessKeyId": f"key-{name}", "secretAccessKey": f"secret-{name}"}


def test_credentials_without_a_reload_function_are_kept_and_have_no_reload_time() -> None:
    """This applies to credentials from the environment, which does not change during a process."""
    fresh = ReloadedCredentials(("key", "secret"), chosen, None, pair("a"))
    assert fresh() == ("key", "secret")
    assert fresh.next_reload_time() is None


def test_changed_credentials_are_returned_at_once_and_are_due_for_reload_soon() -> None:
    """A store's Secret changes between two calls. The next reload is due within RELOAD_INTERVAL."""
    there = pair("a")
    fresh = ReloadedCredentials(chosen(there), chosen, lambda: dict(there), there)
    assert fresh() == ("key-a", "secret-a")
    there |= pair("b")
    assert fresh() == ("key-b", "secret-b")
    until = fresh.next_reload_time()
    assert until is not None
    assert timedelta() < until - datetime.now(UTC) <= RELOAD_INTERVAL


def test_a_missing_incomplete_or_half_replaced_secret_keeps_the_old_credentials() -> None:
    """This applies when a store reloads its credentials. A half-replaced Secret differs between two reads."""

    def gone() -> Mapping[str, str]:
        raise ConfigurationError("read", "gone")

    between = iter([pair("b") | {"secretAccessKey": "secret-a"}, pair("b")])
    agains: list[Callable[[], Mapping[str, str]]] = [
        gone,
        lambda: {"accessKeyId": "key-b"},
        lambda: next(between),
    ]
    for again in agains:
        assert ReloadedCredentials(chosen(pair("a")), chosen, again, pair("a"))() == ("key-a", "secret-a")


def test_reloaded_credentials_of_another_identity_type_are_ignored() -> None:
    """If a store was opened with keys and a reload yields a role, it keeps the keys."""
    fresh: ReloadedCredentials[object] = ReloadedCredentials(
        ("key", "secret"), lambda _given: "a role", dict, {}
    )
    assert fresh() == ("key", "secret")


def test_keys_missing_from_the_secret_are_not_replaced_by_keys_from_the_environment(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """While a Secret is replaced, its files may be missing for a moment.

    A region or a CA that is left in it does not count as credentials.
    """
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "key-of-another")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "secret-of-another")
    settings = Target(bucket="bucket")

    def choose(given: Mapping[str, str]) -> Identity:
        return choose_identity(settings, given, "us-east-1", os.environ, "open s3://bucket")

    lefts: list[dict[str, str]] = [{}, {"region": "eu-central-1", "caCert": "a CA"}, {"accessKeyId": ""}]
    for left in lefts:
        assert ReloadedCredentials(choose(pair("a")), choose, left.copy, pair("a"))() == choose(pair("a"))


def test_credentials_from_outside_the_secret_are_reloaded_if_it_holds_only_a_ca() -> None:
    """They may come from a file that a variable names, and that file can change."""
    elsewhere = ["one"]
    only_a_ca = {"caCert": "a CA"}
    fresh = ReloadedCredentials("one", lambda _given: elsewhere[0], only_a_ca.copy, only_a_ca)
    elsewhere[0] = "another"
    assert fresh() == "another"


# --- in the middle of an upload ------------------------------------------------------------------


def write(folder: Path, **files: str) -> None:
    """Write a Secret as it is mounted: one file for each key."""
    folder.mkdir(exist_ok=True)
    for name, value in files.items():
        (folder / name).write_text(value)


def source(exchange: Callable[[], None]) -> Iterator[bytes]:
    """Yield the two halves of an upload, and call `exchange` between them to rotate the credentials."""
    yield from blocks(11)
    exchange()
    yield from blocks(12, seed=8)


BODY = b"".join([*blocks(11), *blocks(12, seed=8)])


@pytest.mark.servers
def test_s3_keys_rotated_during_an_upload_are_used_for_the_rest_and_for_a_sweep(
    minio: Minio, bucket: str, tmp_path: Path
) -> None:
    """The first user is deleted halfway through the upload."""
    users = [minio.add_user(f"fresh-{number}", "secret-of-fresh", RIGHTS, [bucket]) for number in (1, 2)]
    folder = tmp_path / "secret"

    def give(keys: Keys) -> None:
        write(folder, accessKeyId=keys.access_key, secretAccessKey=keys.secret_key)

    def exchange() -> None:
        give(users[1].keys)
        time.sleep(RELOAD_INTERVAL.total_seconds())  # in a real rotation, the old keys stay valid for a while
        minio.remove_user("fresh-1")

    give(users[0].keys)
    settings = Target(bucket=bucket, endpoint=minio.url, part_size=5 * MIB, concurrency=1, max_retries=2)
    store = open_store(settings, read_secret_folder(str(folder)), lambda: read_secret_folder(str(folder)))
    store.put(KEY, source(exchange))
    assert minio.root.get(bucket, KEY) == BODY
    assert store.sweep("") == 0
    fixed = open_store(settings, {"accessKeyId": "fresh-1", "secretAccessKey": "secret-of-fresh"})
    with pytest.raises(StorageError):
        fixed.head(KEY)


@pytest.mark.servers
def test_an_azure_sas_token_that_expires_during_an_upload_is_replaced_by_the_new_one(
    azurite: Azurite, container: str, tmp_path: Path
) -> None:
    """The new token is used both by the library (the upload) and by our own requests (the delete)."""
    folder = tmp_path / "secret"
    seconds = int(RELOAD_INTERVAL.total_seconds()) + 2
    first = azurite.root.shared_access(seconds=seconds)
    write(folder, sasToken=first)

    def exchange() -> None:
        write(folder, sasToken=azurite.root.shared_access(seconds=3600))
        time.sleep(seconds + 1)

    settings = Target(
        provider=Provider.AZURE,
        bucket=container,
        endpoint=azurite.url,
        part_size=5 * MIB,
        max_retries=2,
        azure=AzureOptions(storage_account=ACCOUNT),
    )
    store = open_store(settings, read_secret_folder(str(folder)), lambda: read_secret_folder(str(folder)))
    store.put(KEY, source(exchange))
    assert azurite.root.get(container, KEY) == BODY
    store.delete(KEY)
    with pytest.raises(StorageError):
        open_store(settings, {"sasToken": first}).head(KEY)


def test_a_google_key_replaced_after_opening_the_store_signs_the_next_token(tmp_path: Path) -> None:
    keys, folder = [AccountKey(), AccountKey()], tmp_path / "secret"
    write(folder, **{"credentials.json": keys[0].file})
    with ResumableService() as service:
        settings = Target(provider=Provider.GCS, bucket="bucket", endpoint=service.url)
        store = open_store(settings, read_secret_folder(str(folder)), lambda: read_secret_folder(str(folder)))
        write(folder, **{"credentials.json": keys[1].file})
        store.put("key", blocks(1))
        (header,) = service.shown
        assert keys[1].claims(header.removeprefix("Bearer "))
