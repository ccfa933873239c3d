"""Options of an Azure target, checked against Azurite.

Locks are checked against a stand-in, because Azurite does not support them.
"""

import locale
import subprocess
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import Any
from xml.etree import ElementTree as ET

import pytest
from tests.contracts.storage.operations import KEY as NAME
from tests.contracts.storage.operations import MIB, blocks, read
from tests.harness import debian
from tests.harness.proxies.calls import Call
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.azure_locks import Immutable, Policy
from tests.harness.storage.azurite import ACCOUNT, KEY, Azurite

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.azure.credentials import Bearer, BlobRequest, authorize_request
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import ObjectLock, Target
from bao_backup.core.errors.storage import ObjectArchivedError, StorageError
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import LockMode
from bao_backup.ports import Store

RECEIPT = f"{NAME}.json"


def opened(url: str, container: str, credentials: dict[str, str] | None = None, **options: Any) -> Store:
    """Open a store on the container with these target options."""
    settings = Target(
        provider=Provider.AZURE,
        bucket=container,
        endpoint=url,
        part_size=5 * MIB,
        max_retries=1,
        **options,
        azure=AzureOptions(storage_account=ACCOUNT),
    )
    return open_store(settings, credentials or {"accountKey": KEY})


@pytest.mark.servers
@pytest.mark.parametrize("key", [NAME, RECEIPT])
def test_snapshot_and_receipt_get_the_targets_access_tier_tags_and_metadata(
    azurite: Azurite, container: str, key: str
) -> None:
    store = opened(
        azurite.url,
        container,
        storage_class="Cool",
        tags={"team": "vault + co/1"},
        metadata={"team": "platform, two", "ticket_1": "a=b;c"},
    )
    store.put(NAME, blocks(6))
    store.create(RECEIPT, b"{}")
    assert read(store, NAME) == b"".join(blocks(6))
    headers = azurite.root.call_api("HEAD", f"/{container}/{key}").headers
    assert headers["x-ms-access-tier"] == "Cool"
    assert (headers["x-ms-meta-team"], headers["x-ms-meta-ticket_1"]) == ("platform, two", "a=b;c")
    tags = ET.fromstring(azurite.root.call_api("GET", f"/{container}/{key}", {"comp": "tags"}).body)
    found = [(tag.findtext("Key"), tag.findtext("Value")) for tag in tags.iter("Tag")]
    assert found == [("team", "vault + co/1")]


# --- locks -------------------------------------------------------------------------------------


def by_key(_azurite: Azurite) -> dict[str, str]:
    """Return credentials with the account key, which signs each request."""
    return {"accountKey": KEY}


def by_signature(azurite: Azurite) -> dict[str, str]:
    """Return credentials with a SAS token, which is sent in the URL."""
    return {"sasToken": azurite.root.shared_access()}


@pytest.mark.servers
@pytest.mark.parametrize("credentials", [by_key, by_signature])
@pytest.mark.parametrize(
    ("mode", "word"), [(LockMode.GOVERNANCE, "Unlocked"), (LockMode.COMPLIANCE, "Locked")]
)
def test_snapshot_and_receipt_are_locked_in_the_configured_mode_for_the_configured_days(
    azurite: Azurite,
    container: str,
    mode: LockMode,
    word: str,
    credentials: Callable[[Azurite], dict[str, str]],
) -> None:
    """On Azure, each upload sets an immutability policy whose period counts from the time of the upload."""
    with Immutable(azurite) as site:
        store = opened(site.url, container, credentials(azurite), object_lock=ObjectLock(mode=mode, days=3))
        before = datetime.now(UTC).replace(microsecond=0)
        every = [store.put(NAME, blocks(6)), store.create(RECEIPT, b"{}")]
        for sent, policy in zip(every, site.policies, strict=True):
            assert sent.locked_until is not None
            assert before <= sent.locked_until - timedelta(days=3) <= datetime.now(UTC)
            until = f"{sent.locked_until:%a, %d %b %Y %H:%M:%S} GMT"
            assert policy == Policy(sent.key, word, until)


@pytest.fixture
def french_dates(tmp_path, monkeypatch):
    """Format dates in French, as in a program that calls `setlocale` and then uses the API."""
    debian.require("locales", "locale-gen")
    subprocess.run(["localedef", "-i", "fr_FR", "-f", "ISO-8859-1", tmp_path / "fr_FR"], check=True)
    monkeypatch.setenv("LOCPATH", str(tmp_path))
    before = locale.setlocale(locale.LC_TIME)
    locale.setlocale(locale.LC_TIME, "fr_FR")
    yield
    locale.setlocale(locale.LC_TIME, before)


@pytest.mark.servers
@pytest.mark.system
@pytest.mark.usefixtures("french_dates")
def test_the_dates_of_requests_and_locks_are_english_in_any_locale(azurite, container):
    assert f"{datetime(2027, 1, 5, tzinfo=UTC):%a}" == "mar."
    with Immutable(azurite) as site:
        store = opened(site.url, container, object_lock=ObjectLock(mode=LockMode.GOVERNANCE, days=3))
        stored = store.create(RECEIPT, b"{}")
        assert [each.key for each in store.list("")] == [RECEIPT]
    assert parsedate_to_datetime(site.policies[0].until) == stored.locked_until
    request = BlobRequest("GET", azurite.url)
    _, headers = authorize_request(
        Bearer("token"), ACCOUNT, request, datetime(2027, 2, 5, 1, 2, 3, tzinfo=UTC)
    )
    assert headers["x-ms-date"] == "Fri, 05 Feb 2027 01:02:03 GMT"


@pytest.mark.servers
@pytest.mark.parametrize("heeds", [None, False])
def test_an_upload_fails_and_leaves_no_blob_if_the_service_refuses_or_ignores_the_lock(
    azurite: Azurite, container: str, heeds: bool | None
) -> None:
    """The hint names both causes: no version-level immutability, and a locked default policy."""
    with Immutable(azurite, heeds=False) as site:
        url = azurite.url if heeds is None else site.url
        store = opened(url, container, object_lock=ObjectLock(mode=LockMode.COMPLIANCE, days=1))
        acts: list[Callable[[], object]] = [
            lambda: store.put(NAME, blocks(6)),
            lambda: store.create(RECEIPT, b"{}"),
        ]
        for act in acts:
            with pytest.raises(StorageError) as raised:
                act()
            assert "version-level immutability" in raised.value.hint
            assert "locked default policy" in raised.value.hint
    assert azurite.root.keys_in(container) == []


# --- tiers -------------------------------------------------------------------------------------


@pytest.mark.servers
def test_archived_blobs_are_listed_as_archived_and_a_read_fails_with_rehydrate_commands(azurite, container):
    """The hint has an `az` command for both the snapshot and its receipt."""
    store = opened(azurite.url, container)
    for key in (NAME, RECEIPT, "readable"):
        store.create(key, b"x")
    for key in (NAME, RECEIPT):
        azurite.root.call_api(
            "PUT", f"/{container}/{key}", {"comp": "tier"}, headers={"x-ms-access-tier": "Archive"}
        )
    assert {each.key: each.archived for each in store.list_tiers("")} == {
        NAME: True,
        RECEIPT: True,
        "readable": False,
    }
    with pytest.raises(ObjectArchivedError) as raised:
        read(store, RECEIPT)
    thaw = f"az storage blob set-tier --account-name {ACCOUNT} --container-name {container} --name"
    assert raised.value.hint.endswith(f"{thaw} {NAME} --tier Hot; {thaw} {RECEIPT} --tier Hot")


@pytest.mark.servers
def test_pinning_and_unpinning_change_the_expiry_tag_and_keep_other_tags(azurite, container):
    """On Azure, `exempt` sets the tag to "pinned" and back. It returns False for a blob without the tag."""
    store = opened(azurite.url, container, tags={"team": "a", EXPIRY_TAG: EXPIRY_TAG_EXPIRES})
    store.create(NAME, b"x")
    for until, value in ((FOREVER, "pinned"), (None, EXPIRY_TAG_EXPIRES)):
        assert store.exempt(NAME, until)
        tags = ET.fromstring(azurite.root.call_api("GET", f"/{container}/{NAME}", {"comp": "tags"}).body)
        assert {tag[0].text: tag[1].text for tag in tags.iter("Tag")} == {"team": "a", EXPIRY_TAG: value}
    azurite.root.put(container, "untagged", b"x")
    assert not store.exempt("untagged", FOREVER)


@pytest.mark.servers
def test_the_expiry_tag_is_written_only_if_its_value_changes(azurite, container):
    opened(azurite.url, container, tags={EXPIRY_TAG: EXPIRY_TAG_EXPIRES}).create(NAME, b"x")
    with FaultyProxy(azurite.url.removesuffix(f"/{ACCOUNT}")) as proxy:
        store = opened(f"{proxy.url}/{ACCOUNT}", container)
        for until, writes in ((None, 0), (FOREVER, 1), (FOREVER, 1), (None, 2), (None, 2)):
            assert store.exempt(NAME, until)
            assert proxy.count(Call.PUT) == writes
