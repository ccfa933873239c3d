"""Opens a bucket on Amazon S3 or a compatible store, from a target and credentials.

Chooses between a target's default region and the region of its credentials.

The CRD writes us-east-1 into each document without a region, so that value says nothing. But AWS_REGION may
be the pod's region, and not the bucket's. So the store decides.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from functools import cache, partial
from typing import TYPE_CHECKING, Any, cast

from msgspec.structs import replace
from obstore.store import S3Store

from bao_backup.adapters.storage.adapter import StoreAdapter
from bao_backup.adapters.storage.credentials.cache import CredentialCache
from bao_backup.adapters.storage.credentials.reload import Again, ReloadedCredentials
from bao_backup.adapters.storage.errors.translate import Translator
from bao_backup.adapters.storage.http.connection import (
    DEAD_URL,
    call_with_retries,
    client_options,
    retry_options,
    split_endpoint,
)
from bao_backup.adapters.storage.object_store.pages import SHORT_PAGE, ListingPage, page_query, read_page
from bao_backup.adapters.storage.object_store.store import CloudStore, ObjectStoreHandle
from bao_backup.adapters.storage.s3.codes import STORE, ChecksumRequiredError
from bao_backup.adapters.storage.s3.endpoints import STS_ENDPOINT, amazon_url, bucket_url
from bao_backup.adapters.storage.s3.identity import (
    Identity,
    IssuedKeys,
    Keys,
    choose_identity,
    is_store,
)
from bao_backup.adapters.storage.s3.locks import Locks, expects_locks
from bao_backup.adapters.storage.s3.part_checksums import cheaper_client
from bao_backup.adapters.storage.s3.requests import Bucket, S3Requests
from bao_backup.adapters.storage.s3.settings import authorities_of, region_of_profile, with_settings
from bao_backup.adapters.storage.s3.tiers import S3Tiers
from bao_backup.adapters.storage.s3.unfinished_uploads import UnfinishedUploads
from bao_backup.core.bounds import bounded_time
from bao_backup.core.documents.provider_options import S3Options
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageDeniedError, StorageError, StorageRegionError
from bao_backup.core.storage.facts import StoreFacts
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.providers.s3 import DEFAULT_REGION
from bao_backup.net.tls import trusting
from bao_backup.ports import Store

if TYPE_CHECKING:
    # The library has these types only for type checkers.
    from obstore.store import S3Config, S3Credential

    from bao_backup.adapters.storage.s3.deletes import Deletes

#: A folder without objects.
_PROBE = ".bao-backup-region"


class S3CredentialProvider(CredentialCache[IssuedKeys]):
    """One identity's keys. The library calls it for each signature or now and then; any thread may."""

    def __call__(self) -> S3Credential:
        """The keys as the library takes them. Raises as `keys`."""
        issued = self.current()
        return {
            "access_key_id": issued.keys.key,
            "secret_access_key": issued.keys.secret,
            "token": issued.keys.token,
            "expires_at": issued.expires,
        }

    def keys(self) -> Keys:
        """The keys that are good now. Raises StorageError where there are none."""
        return self.current().keys


def open_s3(target: Target, credentials: Mapping[str, str], again: Again | None = None) -> Store:
    """Open a bucket; nothing is sent yet. `credentials` are from `core.storage.find_credentials`.

    `again` reads them again.

    Without any, the identity of the environment is used, with its CA, as by AWS's tools.

    Raises:
        ConfigurationError: target or credentials cannot work.
    """
    location = f"s3://{target.bucket}"
    target, environment = with_settings(target, credentials, f"open {location}")
    _check(target, f"open {location}")
    region = target.region or credentials.get("region", "")
    of_profile = "" if region else region_of_profile(target, credentials, f"open {location}")
    # A profile that nobody has named may be meant for other buckets, as AWS_REGION may.
    last = region or (os.environ.get("AWS_PROFILE") and of_profile) or DEFAULT_REGION
    store: Store = _open_in(last, target, credentials, again, environment)
    others = (of_profile, named_region(credentials, environment)) if region in {"", DEFAULT_REGION} else ()
    for preferred in dict.fromkeys(others):
        if preferred not in {"", last, DEFAULT_REGION}:
            with suppress(ConfigurationError):  # a variable that is meant for another program names no region
                store = cast(
                    "Store", EitherRegion(_open_in(preferred, target, credentials, again, environment), store)
                )
    return store


def _open_in(
    region: str,
    target: Target,
    credentials: Mapping[str, str],
    again: Again | None,
    environment: Mapping[str, str],
) -> CloudStore:
    location = f"s3://{target.bucket}"
    endpoint = target.endpoint or amazon_url("s3", region, environment)
    url, in_host = bucket_url(endpoint, target.bucket, path_style=target.use_path_style)

    def choose(given: Mapping[str, str]) -> Identity:
        return choose_identity(target, given, region, os.environ, f"open {location}")

    fresh = ReloadedCredentials(choose(credentials), choose, again, credentials)
    authorities = authorities_of(credentials, environment)
    translator = Translator(location, STORE)
    keys = S3CredentialProvider(_fetching(fresh, target, authorities, translator), translator)

    def connect(config: S3Config) -> S3Store:
        with translator.doing("open"):
            return S3Store(
                target.bucket,
                config=config,
                client_options=client_options(target, url, authorities),
                retry_config=retry_options(target),
                # With an explicit provider, the library ignores variables such as AWS_SESSION_TOKEN.
                credential_provider=keys,
            )

    config = _config(target, region, url, in_host=in_host)
    verified = url.startswith("https:") and not target.insecure_skip_verify
    # Reading all CAs of the system takes 20 ms, so it is done only when there is a request.
    bucket = Bucket(
        url if in_host else f"{url}/{target.bucket}",
        region,
        lambda: trusting(authorities, unverified=target.insecure_skip_verify),
        target.proxy,
        target.connect_timeout_seconds,
    )
    requests = S3Requests(bucket, keys.keys, translator)
    tiers = S3Tiers(requests, target, region)
    sse = target.s3.sse if target.s3 else None
    locks = Locks(requests, target)
    deletes = partial(_deletes, requests, target, translator, locks)
    with_checksums = cache(lambda: connect(config | {"checksum_algorithm": "SHA256"}))

    def other_client(refusal: StorageError) -> S3Store | None:
        """Not every store accepts checksums, so they are sent once the bucket demands them."""
        if not isinstance(refusal, ChecksumRequiredError) or "checksum_algorithm" in config:
            return None
        locks.expected = True
        return with_checksums()

    place = ObjectStoreHandle(
        connect(config),
        location,
        translator,
        UnfinishedUploads(requests, target).sweep,
        lambda stored: deletes().delete_exactly(stored),
        partial(_list_page, requests, target),
        short_page=partial(_short_page, requests, target),
        lock=locks.after_upload,
        confirm=partial(_confirm_encryption, requests, target, str(sse)) if sse else None,
        delete_many=lambda keys, one: deletes().delete(keys, one),
        describe=partial(_describe, requests, target, translator, locks),
        now=partial(_now, requests, target),
        tiers=tiers,
        exempt=tiers.exempt,
        upload_client=partial(cheaper_client, requests, config, connect) if verified else None,
        other_client=other_client,
        check_free=locks.check_free,
    )
    return CloudStore(place, target)


def _list_page(requests: S3Requests, target: Target, folder: str, token: str) -> ListingPage:
    """A page of the bucket. Raises ValueError or StorageError."""
    query, timeout = page_query(folder, token), target.request_timeout_seconds
    return read_page(
        call_with_retries(lambda: requests.ask("list", "GET", "", query, timeout=timeout), target)
    )


def _short_page(requests: S3Requests, target: Target, folder: str, after: str) -> ListingPage:
    """The first objects after a key, without retries. Raises ValueError or StorageError."""
    query = page_query(folder, "") | {"start-after": after, "max-keys": str(SHORT_PAGE)}
    return read_page(requests.ask("list", "GET", "", query, timeout=target.request_timeout_seconds))


def _now(requests: S3Requests, target: Target, folder: str) -> datetime | None:
    """The header `Date` of a short listing."""
    query, timeout = page_query(folder, "") | {"max-keys": "1"}, target.request_timeout_seconds
    answer = call_with_retries(lambda: requests.send("list", "GET", "", query, timeout=timeout), target)
    try:
        return bounded_time(parsedate_to_datetime(answer.headers.get("date", "")).astimezone(UTC))
    except (ValueError, OverflowError):
        return None


def _deletes(requests: S3Requests, target: Target, translator: Translator, locks: Locks) -> Deletes:
    from bao_backup.adapters.storage.s3.deletes import Deletes  # noqa: PLC0415 - most runs delete nothing

    return Deletes(requests, target, translator, locks)


def _describe(requests: S3Requests, target: Target, translator: Translator, locks: Locks) -> StoreFacts:
    from bao_backup.adapters.storage.s3.facts import BucketFacts  # noqa: PLC0415 - runs do not ask

    facts = BucketFacts(requests, target, translator).ask()
    return replace(facts, locks_expected=locks.expected, locks_unreadable=locks.unreadable)


def _fetching(
    fresh: ReloadedCredentials[Identity], target: Target, authorities: str, translator: Translator
) -> Callable[[], IssuedKeys]:
    """A function that gets the current keys. Sends no request yet."""
    identity = fresh()
    if isinstance(identity, Keys):

        def read() -> IssuedKeys:
            found = fresh()
            assert isinstance(found, Keys)  # noqa: S101 - it never changes its kind
            return IssuedKeys(found, fresh.until())

        return read
    # Only loaded if there are no keys.
    from bao_backup.adapters.storage.credentials.request import RequestContext  # noqa: PLC0415
    from bao_backup.adapters.storage.s3.token_services import fetch  # noqa: PLC0415

    # `insecureSkipVerify` is about the store alone: other services are always verified.
    unverified = target.insecure_skip_verify and is_store(identity)
    asking = RequestContext(
        f"log in to s3://{target.bucket}",
        lambda: trusting(authorities, unverified=unverified),
        translator,
        target.proxy,
    )
    return lambda: fetch(identity, asking)


def _check(target: Target, doing: str) -> None:
    if not target.bucket:
        raise ConfigurationError(doing, "spec.backup.target.bucket is empty")
    if target.endpoint:
        split_endpoint(target.endpoint)
    service = target.s3.sts_endpoint if target.s3 else ""
    if service and split_endpoint(service, STS_ENDPOINT).scheme != "https":
        raise ConfigurationError(doing, "the token service URL must use https")


def _config(target: Target, region: str, url: str, *, in_host: bool) -> S3Config:
    config: S3Config = {
        "region": region,
        # Some compatible stores cannot delete several objects at once, and only single deletes report the
        # reason.
        "disable_bulk_delete": True,
        "metadata_endpoint": DEAD_URL,
        "unsigned_payload": False,  # whatever AWS_UNSIGNED_PAYLOAD says
        "endpoint": url,
        "virtual_hosted_style_request": in_host,
    }
    options = target.s3 or S3Options()
    if options.sse:
        config["server_side_encryption"] = options.sse
    if options.checksum or expects_locks(target):
        # Amazon requires a checksum for each object in a bucket with locks.
        config["checksum_algorithm"] = options.checksum or "SHA256"
    if target.kms_key:
        config["sse_kms_key_id"] = target.kms_key
    return config


def _confirm_encryption(requests: S3Requests, target: Target, wanted: str, stored: Stored) -> None:
    """Check how the store encrypted an object: some stores ignore the request. Raises StorageError.

    Source: Amazon S3 API Reference, "HeadObject".
    """

    def ask() -> str:
        answer = requests.send("inspect", "HEAD", stored.key, {}, timeout=target.request_timeout_seconds)
        requests.parsed(answer, "inspect", stored.key)
        return answer.headers.get("x-amz-server-side-encryption", "")

    found = call_with_retries(ask, target)
    if found != wanted:
        why = f"{wanted} encryption was requested, but the store reports {found or 'no encryption'}"
        hint = "use a store that supports encryption, or remove spec.backup.target.s3.sse"
        raise StorageError(requests.named("upload", stored.key), why, hint=hint)


def _login_in_words(target: Target, credentials: Mapping[str, str], doing: str) -> str:
    return choose_identity(target, credentials, target.region, os.environ, doing).in_words


ADAPTER = StoreAdapter(open_s3, _login_in_words)


def named_region(credentials: Mapping[str, str], environment: Mapping[str, str]) -> str:
    """The region of the Secret, or else of the environment. Empty if neither has one."""
    named = (credentials.get("region"), environment.get("AWS_REGION"), environment.get("AWS_DEFAULT_REGION"))
    return next((region.strip() for region in named if region and region.strip()), "")


class EitherRegion:
    """Stands for `preferred`, or for `default` if the bucket responds only there. Asks at the first use."""

    def __init__(self, preferred: Store, default: Store) -> None:
        self.location = preferred.location
        self._stores = (preferred, default)
        self._chosen: Store | None = None
        self._choosing = threading.Lock()

    def __getattr__(self, name: str) -> Any:
        with self._choosing:
            if self._chosen is None:
                self._chosen = _choose(*self._stores)
        return getattr(self._chosen, name)


def _choose(preferred: Store, default: Store) -> Store:
    """If neither responds, the one whose error tells more than that its region is wrong."""
    error = _failure(preferred)
    if error is None:
        return preferred
    return default if isinstance(error, StorageRegionError) or _failure(default) is None else preferred


def _failure(store: Store) -> StorageError | None:
    """None if the bucket accepts the signature. Stores check the region before the rights."""
    try:
        next(store.list_tiers(_PROBE), None)
    except StorageError as error:
        return None if isinstance(error, StorageDeniedError) else error
    return None
