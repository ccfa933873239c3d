"""Opens a bucket on Amazon S3 or a compatible store, and determines its region.

The region can be ambiguous. The CRD writes us-east-1 into every document that sets none, and AWS_REGION may
be the pod's region rather than the bucket's. `RegionProbingStore` then tries the candidates on first use.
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

#: An empty folder that is listed to test a region.
_PROBE = ".bao-backup-region"


class S3CredentialProvider(CredentialCache[IssuedKeys]):
    """Caches the keys of one identity. obstore may call it for each signature, from any thread."""

    def __call__(self) -> S3Credential:
        """Return the keys in obstore's format. Raises StorageError if there are none."""
        issued = self.current()
        return {
            "access_key_id": issued.keys.key,
            "secret_access_key": issued.keys.secret,
            "token": issued.keys.token,
            "expires_at": issued.expires,
        }

    def keys(self) -> Keys:
        """Return the currently valid keys. Raises StorageError if there are none."""
        return self.current().keys


def open_s3(target: Target, credentials: Mapping[str, str], again: Again | None = None) -> Store:
    """Open a bucket without sending any request.

    `credentials` come from `find_credentials`, and `reload` rereads them. Without credentials, the
    environment's identity and CA bundle are used, as in AWS's tools.

    Raises:
        ConfigurationError: the target or the credentials are invalid.
    """
    location = f"s3://{target.bucket}"
    target, environment = with_settings(target, credentials, f"open {location}")
    _check(target, f"open {location}")
    region = target.region or credentials.get("region", "")
    profile_region = "" if region else region_of_profile(target, credentials, f"open {location}")
    # A profile that was not selected explicitly may be meant for other buckets, like AWS_REGION.
    selected_profile_region = profile_region if os.environ.get("AWS_PROFILE") else ""
    fallback_region = region or selected_profile_region or DEFAULT_REGION
    store: Store = _open_in(fallback_region, target, credentials, again, environment)
    if region not in {"", DEFAULT_REGION}:
        return store
    # Each candidate wraps the store so far, so the last one is probed first.
    for candidate in dict.fromkeys((profile_region, named_region(credentials, environment))):
        if candidate not in {"", fallback_region, DEFAULT_REGION}:
            with suppress(ConfigurationError):  # a variable meant for another program may be no valid region
                preferred = _open_in(candidate, target, credentials, again, environment)
                store = cast("Store", EitherRegion(preferred, store))
    return store


def _open_in(
    region: str,
    target: Target,
    credentials: Mapping[str, str],
    again: Again | None,
    environment: Mapping[str, str],
) -> CloudStore:
    """Build the store for one region: its credentials, obstore clients and S3-specific operations."""
    location = f"s3://{target.bucket}"
    endpoint = target.endpoint or amazon_url("s3", region, environment)
    url, virtual_hosted = bucket_url(endpoint, target.bucket, path_style=target.use_path_style)

    def choose(current_credentials: Mapping[str, str]) -> Identity:
        return choose_identity(target, current_credentials, region, os.environ, f"open {location}")

    current_identity = ReloadedCredentials(choose(credentials), choose, again, credentials)
    ca_certificates = authorities_of(credentials, environment)
    translator = Translator(location, STORE)
    keys = S3CredentialProvider(_fetching(current_identity, target, ca_certificates, translator), translator)

    def connect(config: S3Config) -> S3Store:
        with translator.doing("open"):
            return S3Store(
                target.bucket,
                config=config,
                client_options=client_options(target, url, ca_certificates),
                retry_config=retry_options(target),
                # With an explicit provider, the library ignores variables such as AWS_SESSION_TOKEN.
                credential_provider=keys,
            )

    config = _config(target, region, url, in_host=virtual_hosted)
    has_verified_tls = url.startswith("https:") and not target.insecure_skip_verify
    # Reading all CAs of the system takes 20 ms, so it is done only when there is a request.
    bucket = Bucket(
        url if virtual_hosted else f"{url}/{target.bucket}",
        region,
        lambda: trusting(ca_certificates, unverified=target.insecure_skip_verify),
        target.proxy,
        target.connect_timeout_seconds,
    )
    requests = S3Requests(bucket, keys.keys, translator)
    tiers = S3Tiers(requests, target, region)
    sse = target.s3.sse if target.s3 else None
    locks = Locks(requests, target)
    create_deleter = partial(_deletes, requests, target, translator, locks)
    checksum_client = cache(lambda: connect(config | {"checksum_algorithm": "SHA256"}))

    def fallback_client(error: StorageError) -> S3Store | None:
        """Return a client that sends checksums if the bucket demands them. Not every store accepts them."""
        if not isinstance(error, ChecksumRequiredError) or "checksum_algorithm" in config:
            return None
        locks.expected = True
        return checksum_client()

    handle = ObjectStoreHandle(
        connect(config),
        location,
        translator,
        sweep=UnfinishedUploads(requests, target).sweep,
        delete_exactly=lambda stored: create_deleter().delete_exactly(stored),
        list_page=partial(_list_page, requests, target),
        short_page=partial(_short_page, requests, target),
        lock=locks.after_upload,
        confirm=partial(_confirm_encryption, requests, target, str(sse)) if sse else None,
        delete_many=lambda keys, delete_one: create_deleter().delete(keys, delete_one),
        describe=partial(_describe, requests, target, translator, locks),
        now=partial(_now, requests, target),
        tiers=tiers,
        exempt=tiers.exempt,
        upload_client=partial(cheaper_client, requests, config, connect) if has_verified_tls else None,
        other_client=fallback_client,
        check_free=locks.check_free,
    )
    return CloudStore(handle, target)


def _list_page(requests: S3Requests, target: Target, folder: str, token: str) -> ListingPage:
    """Fetch one page of a listing. Raises ValueError or StorageError."""
    query = page_query(folder, token)
    timeout = target.request_timeout_seconds
    root = call_with_retries(lambda: requests.ask("list", "GET", "", query, timeout=timeout), target)
    return read_page(root)


def _short_page(requests: S3Requests, target: Target, folder: str, after: str) -> ListingPage:
    """Fetch the first objects after a key, without retries. Raises ValueError or StorageError."""
    query = page_query(folder, "") | {"start-after": after, "max-keys": str(SHORT_PAGE)}
    return read_page(requests.ask("list", "GET", "", query, timeout=target.request_timeout_seconds))


def _now(requests: S3Requests, target: Target, folder: str) -> datetime | None:
    """Return the store's time from the `Date` header of a one-key listing, or None if it is invalid."""
    query = page_query(folder, "") | {"max-keys": "1"}
    timeout = target.request_timeout_seconds
    response = call_with_retries(lambda: requests.send("list", "GET", "", query, timeout=timeout), target)
    try:
        return bounded_time(parsedate_to_datetime(response.headers.get("date", "")).astimezone(UTC))
    except (ValueError, OverflowError):
        return None


def _deletes(requests: S3Requests, target: Target, translator: Translator, locks: Locks) -> Deletes:
    from bao_backup.adapters.storage.s3.deletes import Deletes  # noqa: PLC0415 - most runs delete nothing

    return Deletes(requests, target, translator, locks)


def _describe(requests: S3Requests, target: Target, translator: Translator, locks: Locks) -> StoreFacts:
    from bao_backup.adapters.storage.s3.facts import BucketFacts  # noqa: PLC0415 - rarely needed

    facts = BucketFacts(requests, target, translator).ask()
    return replace(facts, locks_expected=locks.expected, locks_unreadable=locks.unreadable)


def _fetching(
    fresh: ReloadedCredentials[Identity], target: Target, authorities: str, translator: Translator
) -> Callable[[], IssuedKeys]:
    """Return a function that fetches the current keys. Sends no request yet."""
    identity = fresh()
    if isinstance(identity, Keys):

        def read_static() -> IssuedKeys:
            keys = fresh()
            assert isinstance(keys, Keys)  # noqa: S101 - its type never changes
            return IssuedKeys(keys, fresh.until())

        return read_static
    # Only loaded if there are no keys.
    from bao_backup.adapters.storage.credentials.request import RequestContext  # noqa: PLC0415
    from bao_backup.adapters.storage.s3.token_services import fetch  # noqa: PLC0415

    # `insecureSkipVerify` applies only to the store: other services are always verified.
    unverified = target.insecure_skip_verify and is_store(identity)
    context = RequestContext(
        f"log in to s3://{target.bucket}",
        lambda: trusting(authorities, unverified=unverified),
        translator,
        target.proxy,
    )
    return lambda: fetch(identity, context)


def _check(target: Target, doing: str) -> None:
    if not target.bucket:
        raise ConfigurationError(doing, "spec.backup.target.bucket is empty")
    if target.endpoint:
        split_endpoint(target.endpoint)
    sts_endpoint = target.s3.sts_endpoint if target.s3 else ""
    if sts_endpoint and split_endpoint(sts_endpoint, STS_ENDPOINT).scheme != "https":
        raise ConfigurationError(doing, "the token service URL must use https")


def _config(target: Target, region: str, url: str, *, in_host: bool) -> S3Config:
    config: S3Config = {
        "region": region,
        # Some compatible stores cannot delete several objects at once, and only single deletes report the
        # reason.
        "disable_bulk_delete": True,
        "metadata_endpoint": DEAD_URL,
        "unsigned_payload": False,  # regardless of AWS_UNSIGNED_PAYLOAD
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

    def fetch_algorithm() -> str:
        response = requests.send("inspect", "HEAD", stored.key, {}, timeout=target.request_timeout_seconds)
        requests.parsed(response, "inspect", stored.key)
        return response.headers.get("x-amz-server-side-encryption", "")

    actual = call_with_retries(fetch_algorithm, target)
    if actual != wanted:
        why = f"{wanted} encryption was requested, but the store reports {actual or 'no encryption'}"
        hint = "use a store that supports encryption, or remove spec.backup.target.s3.sse"
        raise StorageError(requests.named("upload", stored.key), why, hint=hint)


def _login_in_words(target: Target, credentials: Mapping[str, str], doing: str) -> str:
    return choose_identity(target, credentials, target.region, os.environ, doing).in_words


ADAPTER = StoreAdapter(open_s3, _login_in_words)


def named_region(credentials: Mapping[str, str], environment: Mapping[str, str]) -> str:
    """Return the region from the credentials, else from the environment, else ""."""
    candidates = (
        credentials.get("region"),
        environment.get("AWS_REGION"),
        environment.get("AWS_DEFAULT_REGION"),
    )
    return next((region.strip() for region in candidates if region and region.strip()), "")


class EitherRegion:
    """Delegates to `preferred`, or to `default` if the bucket responds only there. Probes on first use."""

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
    """Return the store whose region the bucket accepts, trying `preferred` first.

    If both fail, return `preferred`, unless its error merely reports the wrong region.
    """
    error = _failure(preferred)
    if error is None:
        return preferred
    return default if isinstance(error, StorageRegionError) or _failure(default) is None else preferred


def _failure(store: Store) -> StorageError | None:
    """List an empty folder, and return the error, or None if the bucket accepts the signature.

    "Access denied" counts as accepted, because stores check the region before permissions.
    """
    try:
        next(store.list_tiers(_PROBE), None)
    except StorageError as error:
        return None if isinstance(error, StorageDeniedError) else error
    return None
