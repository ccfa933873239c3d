"""Opens a bucket on Amazon S3 or a compatible store, and determines its region.

The region can be ambiguous. The CRD writes us-east-1 into every document that sets none, and AWS_REGION may
be the pod's region rather than the bucket's. `RegionProbingStore` then tries the candidates on first use.
"""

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
from bao_backup.adapters.storage.credentials.reload import CredentialReloader, ReloadedCredentials
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.http.connection import (
    BLACKHOLE_METADATA_URL,
    call_with_retries,
    client_options,
    retry_options,
    split_endpoint,
)
from bao_backup.adapters.storage.object_store.pages import (
    SHORT_PAGE_SIZE,
    ListingPage,
    page_query,
    parse_listing_page,
)
from bao_backup.adapters.storage.object_store.store import CloudStore, ObjectStoreHandle
from bao_backup.adapters.storage.s3.client import Bucket, S3Requests
from bao_backup.adapters.storage.s3.codes import STORE_ERRORS, ChecksumRequiredError
from bao_backup.adapters.storage.s3.endpoints import STS_ENDPOINT_FIELD, amazon_url, bucket_url
from bao_backup.adapters.storage.s3.identity import (
    Identity,
    IssuedKeys,
    Keys,
    choose_identity,
    is_issued_by_store,
)
from bao_backup.adapters.storage.s3.locks import ObjectLocks, expects_locks
from bao_backup.adapters.storage.s3.part_checksums import choose_crc64_client
from bao_backup.adapters.storage.s3.settings import (
    apply_aws_settings,
    find_profile_region,
    load_ca_certificates,
)
from bao_backup.adapters.storage.s3.tiers import S3Tiers
from bao_backup.adapters.storage.s3.unfinished_uploads import UnfinishedUploads
from bao_backup.core.bounds import bounded_time
from bao_backup.core.documents.provider_options import S3Options
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    StorageDeniedError,
    StorageError,
    StorageRegionError,
    StorageUnreachableError,
)
from bao_backup.core.storage.facts import StoreFacts
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.providers.s3 import DEFAULT_REGION
from bao_backup.net.tls import create_tls_context
from bao_backup.ports import Store

if TYPE_CHECKING:
    # The library has these types only for type checkers.
    from obstore.store import RetryConfig, S3Config, S3Credential

    from bao_backup.adapters.storage.s3.deletes import S3Deleter

#: An empty folder that is listed to test a region.
_PROBE_FOLDER = ".bao-backup-region"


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


def open_s3(
    target: Target, credentials: Mapping[str, str], reload: CredentialReloader | None = None
) -> Store:
    """Open a bucket without sending any request.

    `credentials` come from `find_credentials`, and `reload` rereads them. Without credentials, the
    environment's identity and CA bundle are used, as in AWS's tools.

    If the region is unset or us-east-1 (the CRD's default), the bucket may be in the region of the
    credentials, the environment or the AWS profile instead. The returned store then tries those regions on
    first use.

    Raises ConfigurationError if the target or the credentials are invalid.
    """
    location = f"s3://{target.bucket}"
    target, environment = apply_aws_settings(target, credentials, f"open {location}")
    _validate_target(target, f"open {location}")
    region = target.region or credentials.get("region", "")
    profile_region = "" if region else find_profile_region(target, credentials, f"open {location}")
    # A profile that was not selected explicitly may be meant for other buckets, like AWS_REGION.
    selected_profile_region = profile_region if os.environ.get("AWS_PROFILE") else ""
    fallback_region = region or selected_profile_region or DEFAULT_REGION
    store: Store = _open_in_region(fallback_region, target, credentials, reload, environment)
    if region not in {"", DEFAULT_REGION}:
        return store
    # Each candidate wraps the store so far, so the last one is probed first.
    for candidate in dict.fromkeys((profile_region, _configured_region(credentials, environment))):
        if candidate not in {"", fallback_region, DEFAULT_REGION}:
            with suppress(ConfigurationError):  # a variable meant for another program may be no valid region
                preferred = _open_in_region(candidate, target, credentials, reload, environment)
                store = cast("Store", RegionProbingStore(preferred, store, same_host=bool(target.endpoint)))
    return store


def _open_in_region(
    region: str,
    target: Target,
    credentials: Mapping[str, str],
    reload: CredentialReloader | None,
    environment: Mapping[str, str],
) -> CloudStore:
    """Build the store for one region: its credentials, obstore clients and S3-specific operations."""
    location = f"s3://{target.bucket}"
    endpoint = target.endpoint or amazon_url("s3", region, environment)
    url, virtual_hosted = bucket_url(endpoint, target.bucket, path_style=target.use_path_style)

    def choose(current_credentials: Mapping[str, str]) -> Identity:
        return choose_identity(target, current_credentials, region, os.environ, f"open {location}")

    current_identity = ReloadedCredentials(choose(credentials), choose, reload, credentials)
    ca_certificates = load_ca_certificates(credentials, environment)
    translator = ErrorTranslator(location, STORE_ERRORS)
    if virtual_hosted and target.endpoint:
        translator.bucket_host = split_endpoint(url).hostname
    keys = S3CredentialProvider(
        _credential_fetcher(current_identity, target, ca_certificates, translator), translator
    )

    def connect(config: S3Config, retries: RetryConfig | None = None) -> S3Store:
        with translator.translate_errors("open"):
            return S3Store(
                target.bucket,
                config=config,
                client_options=client_options(target, url, ca_certificates),
                retry_config=retries or retry_options(target),
                # With an explicit provider, the library ignores variables such as AWS_SESSION_TOKEN.
                credential_provider=keys,
            )

    config = _build_config(target, region, url, virtual_hosted=virtual_hosted)
    has_verified_tls = url.startswith("https:") and not target.insecure_skip_verify
    # Reading all CAs of the system takes 20 ms, so it is done only when there is a request.
    bucket = Bucket(
        url if virtual_hosted else f"{url}/{target.bucket}",
        region,
        lambda: create_tls_context(ca_certificates, unverified=target.insecure_skip_verify),
        target.proxy,
        target.connect_timeout_seconds,
    )
    requests = S3Requests(bucket, keys.keys, translator)
    tiers = S3Tiers(requests, target, region)
    sse = target.s3.sse if target.s3 else None
    locks = ObjectLocks(requests, target)
    create_deleter = partial(_create_deleter, requests, target, translator, locks)
    checksum_client = cache(lambda: connect(config | {"checksum_algorithm": "SHA256"}))

    def fallback_client(error: StorageError) -> S3Store | None:
        """Return a client that sends checksums if `error` says that the bucket requires them, else None.

        Checksums are not sent by default, because not every store accepts them.
        """
        if not isinstance(error, ChecksumRequiredError) or "checksum_algorithm" in config:
            return None
        locks.expected = True
        return checksum_client()

    handle = ObjectStoreHandle(
        connect(config),
        location,
        translator,
        sweep=UnfinishedUploads(requests, target).sweep,
        delete_if_unchanged=lambda stored: create_deleter().delete_if_unchanged(stored),
        list_page=partial(_list_page, requests, target),
        connect=partial(connect, config),
        short_page=partial(_list_short_page, requests, target),
        lock=locks.after_upload,
        verify_encryption=partial(_verify_encryption, requests, target, str(sse)) if sse else None,
        delete_many=lambda keys, delete_one: create_deleter().delete(keys, delete_one),
        describe=partial(_fetch_facts, requests, target, translator, locks),
        now=partial(_fetch_store_time, requests, target),
        tiers=tiers,
        read_tags=tiers.read_tags,
        exempt=tiers.exempt,
        upload_client=partial(choose_crc64_client, requests, config, connect) if has_verified_tls else None,
        fallback_client=fallback_client,
        check_unlocked=locks.check_unlocked,
    )
    return CloudStore(handle, target)


def _list_page(requests: S3Requests, target: Target, folder: str, token: str) -> ListingPage:
    """Fetch one page of a listing. Raises ValueError or StorageError."""
    query = page_query(folder, token)
    timeout = target.request_timeout_seconds
    root = call_with_retries(lambda: requests.request_xml("list", "GET", "", query, timeout=timeout), target)
    return parse_listing_page(root)


def _list_short_page(requests: S3Requests, target: Target, folder: str, after: str) -> ListingPage:
    """Fetch the first objects after a key, without retries. Raises ValueError or StorageError."""
    query = page_query(folder, "") | {"start-after": after, "max-keys": str(SHORT_PAGE_SIZE)}
    return parse_listing_page(
        requests.request_xml("list", "GET", "", query, timeout=target.request_timeout_seconds)
    )


def _fetch_store_time(requests: S3Requests, target: Target, folder: str) -> datetime | None:
    """Return the store's time from the `Date` header of a one-key listing, or None if it is invalid."""
    query = page_query(folder, "") | {"max-keys": "1"}
    timeout = target.request_timeout_seconds
    response = call_with_retries(lambda: requests.send("list", "GET", "", query, timeout=timeout), target)
    try:
        return bounded_time(parsedate_to_datetime(response.headers.get("date", "")).astimezone(UTC))
    except ValueError, OverflowError:
        return None


def _create_deleter(
    requests: S3Requests, target: Target, translator: ErrorTranslator, locks: ObjectLocks
) -> S3Deleter:
    from bao_backup.adapters.storage.s3.deletes import S3Deleter  # noqa: PLC0415 - most runs delete nothing

    return S3Deleter(requests, target, translator, locks)


def _fetch_facts(
    requests: S3Requests, target: Target, translator: ErrorTranslator, locks: ObjectLocks
) -> StoreFacts:
    from bao_backup.adapters.storage.s3.facts import BucketFacts  # noqa: PLC0415 - rarely needed

    facts = BucketFacts(requests, target, translator).fetch()
    return replace(facts, locks_expected=locks.expected, locks_unreadable=locks.unreadable)


def _credential_fetcher(
    current_identity: ReloadedCredentials[Identity],
    target: Target,
    ca_certificates: str,
    translator: ErrorTranslator,
) -> Callable[[], IssuedKeys]:
    """Return a function that fetches the current keys. Sends no request yet."""
    identity = current_identity()
    if isinstance(identity, Keys):

        def read_static() -> IssuedKeys:
            keys = current_identity()
            assert isinstance(keys, Keys)  # noqa: S101 - its type never changes
            return IssuedKeys(keys, current_identity.next_reload_time())

        return read_static
    # Imported lazily: static keys do not need botocore.
    from bao_backup.adapters.storage.credentials.context import RequestContext  # noqa: PLC0415
    from bao_backup.adapters.storage.s3.token_services import fetch_keys  # noqa: PLC0415

    # `insecureSkipVerify` applies only to the store: other services are always verified.
    unverified = target.insecure_skip_verify and is_issued_by_store(identity)
    context = RequestContext(
        f"log in to s3://{target.bucket}",
        lambda: create_tls_context(ca_certificates, unverified=unverified),
        translator,
        target.proxy,
    )
    return lambda: fetch_keys(identity, context)


def _validate_target(target: Target, doing: str) -> None:
    if not target.bucket:
        raise ConfigurationError(doing, "spec.backup.target.bucket is empty")
    if target.endpoint:
        split_endpoint(target.endpoint)
    sts_endpoint = target.s3.sts_endpoint if target.s3 else ""
    if sts_endpoint and split_endpoint(sts_endpoint, STS_ENDPOINT_FIELD).scheme != "https":
        raise ConfigurationError(doing, "the token service URL must use https")


def _build_config(target: Target, region: str, url: str, *, virtual_hosted: bool) -> S3Config:
    config: S3Config = {
        "region": region,
        # Some compatible stores cannot delete several objects at once, and only single deletes report the
        # reason.
        "disable_bulk_delete": True,
        "metadata_endpoint": BLACKHOLE_METADATA_URL,
        "unsigned_payload": False,  # regardless of AWS_UNSIGNED_PAYLOAD
        "endpoint": url,
        "virtual_hosted_style_request": virtual_hosted,
    }
    options = target.s3 or S3Options()
    if options.sse:
        config["server_side_encryption"] = options.sse
    if options.checksum or expects_locks(target):
        # Amazon requires a checksum for each object in a bucket with locks.
        config["checksum_algorithm"] = options.checksum or "SHA256"
    if target.kms_key:
        config["sse_kms_key_id"] = target.kms_key
    # obstore prefers AWS_ENDPOINT_URL_S3 to "endpoint". Its types lack the key that overrides the variable.
    return cast("S3Config", {**config, "aws_endpoint_url_s3": url})


def _verify_encryption(requests: S3Requests, target: Target, expected: str, stored: Stored) -> None:
    """Raise StorageError unless the store encrypted an object with the algorithm `expected`.

    Some stores silently ignore a request for server-side encryption. Source: Amazon S3 API Reference,
    "HeadObject".
    """

    def fetch_algorithm() -> str:
        response = requests.send("inspect", "HEAD", stored.key, {}, timeout=target.request_timeout_seconds)
        requests.parse_response(response, "inspect", stored.key)
        return response.headers.get("x-amz-server-side-encryption", "")

    actual = call_with_retries(fetch_algorithm, target)
    if actual != expected:
        why = f"{expected} encryption was requested, but the store reports {actual or 'no encryption'}"
        hint = "use a store that supports encryption, or remove spec.backup.target.s3.sse"
        raise StorageError(requests.format_action("upload", stored.key), why, hint=hint)


def _describe_login(target: Target, credentials: Mapping[str, str], doing: str) -> str:
    return choose_identity(target, credentials, target.region, os.environ, doing).description


ADAPTER = StoreAdapter(open_s3, _describe_login)


def _configured_region(credentials: Mapping[str, str], environment: Mapping[str, str]) -> str:
    """Return the region from the credentials, else from the environment, else ""."""
    candidates = (
        credentials.get("region"),
        environment.get("AWS_REGION"),
        environment.get("AWS_DEFAULT_REGION"),
    )
    return next((region.strip() for region in candidates if region and region.strip()), "")


class RegionProbingStore:
    """A store whose region is chosen on first use.

    `preferred` and `default` are the same bucket, opened in two regions. All calls are delegated to the one
    that `_choose_region` selects.
    """

    def __init__(self, preferred: Store, default: Store, *, same_host: bool) -> None:
        self.location = preferred.location
        self._same_host = same_host
        self._stores = (preferred, default)
        self._chosen: Store | None = None
        self._lock = threading.Lock()

    def __getattr__(self, name: str) -> Any:
        with self._lock:
            if self._chosen is None:
                self._chosen = _choose_region(*self._stores, same_host=self._same_host)
        return getattr(self._chosen, name)


def _choose_region(preferred: Store, default: Store, *, same_host: bool) -> Store:
    """Of two stores for the same bucket in different regions, return the one with the right region.

    `preferred` is probed first. If that fails, `default` is returned if the error reports a wrong region, or
    if a probe of `default` succeeds. Otherwise the result is still `preferred`.
    """
    error = _probe_region(preferred)
    if error is None:
        return preferred
    if same_host and isinstance(error, StorageUnreachableError):
        return preferred  # a second probe would only double the wait
    return default if isinstance(error, StorageRegionError) or _probe_region(default) is None else preferred


def _probe_region(store: Store) -> StorageError | None:
    """Test a store's region by listing an empty folder. Return the error, or None if the region is right.

    "Access denied" also means that the region is right, because stores check the region before permissions.
    """
    try:
        next(store.list_tiers(_PROBE_FOLDER), None)
    except StorageError as error:
        return None if isinstance(error, StorageDeniedError) else error
    return None
