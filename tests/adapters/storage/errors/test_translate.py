"""Translation of the storage library's errors, and the checks of endpoints, credentials and redirects."""

import inspect
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import msgspec
import obstore
import pytest
from obstore import exceptions
from obstore.store import S3Store
from tests.adapters.scripted import ScriptedServer, reply
from tests.adapters.storage.errors.answering import ACTS, Answering, open_vendor
from tests.harness.hosts import UNKNOWN_HOST
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.errors.patterns import BY_CLASS, BY_PHRASE
from bao_backup.adapters.storage.errors.translate import MAX_DETAILS_LENGTH, ErrorTranslator
from bao_backup.adapters.storage.s3.codes import STORE_ERRORS
from bao_backup.adapters.storage.s3.endpoints import bucket_url
from bao_backup.core.documents.provider_options import AzureOptions, S3Options
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectExistsError,
    StorageError,
    StorageRegionError,
    StorageUnavailableError,
    StorageUnreachableError,
)
from bao_backup.core.storage.providers import Provider
from bao_backup.ports import Store

TRANSLATOR = ErrorTranslator("s3://bucket", STORE_ERRORS, ("SECRET-KEY-ID", "s3cr3t"))
SETTINGS = Target(bucket="bucket", endpoint="https://127.0.0.1:9", max_retries=0)
KEYS = {"accessKeyId": "id", "secretAccessKey": "secret-value"}


def translated(text: str) -> BaoBackupError:
    """Translate an obstore GenericError with this text, as the failure of an upload."""
    return TRANSLATOR.translate(exceptions.GenericError(text), "upload", "key")


@pytest.mark.parametrize(
    ("status", "reason", "words"),
    [
        (301, "StorageWrongRegion", "region and endpoint"),
        (307, "StorageWrongRegion", "region and endpoint"),
        (401, "StorageLoginFailed", "check the credentials"),
        (403, "StorageDenied", "grant these credentials s3:PutObject"),
        (404, "StorageWrongRegion", "no bucket was found at this address"),
        (408, "StorageUnavailable", "try again later"),
        (499, "StorageUnavailable", "try again later"),
        (409, "StorageFailed", "the state of the bucket or object"),
        (412, "ObjectChanged", "try again"),
        (413, "StorageFailed", "raise any proxy's body limit"),
        (416, "ObjectChanged", "try again"),
        (429, "StorageThrottled", "is throttling requests"),
        (500, "StorageUnavailable", "try again later"),
        (501, "StorageFailed", "check that the store supports the options"),
        (502, "StorageUnavailable", "try again later"),
        (503, "StorageUnavailable", "try again later"),
        (504, "StorageUnavailable", "try again later"),
        (507, "StorageFull", "free up or add space"),
    ],
)
def test_an_http_status_without_an_error_code_maps_to_its_reason_and_hint(
    status: int, reason: str, words: str
) -> None:
    """The status is that of a failed S3 upload.

    There, 404 means that no bucket is at this address, not that an object is missing.
    """
    error = translated(f"Server returned non-2xx status code: {status} Words: ")
    assert error.reason == reason
    assert words in error.message


@pytest.mark.parametrize("act", ["get", "delete"])
@pytest.mark.parametrize("vendor", ["s3", "gs", "azure"])
def test_an_unknown_error_code_is_quoted_in_a_generic_failure_or_denial(vendor: str, act: str) -> None:
    """With such a code, even a 404, 409, 412 or 416 is a generic failure. A 403 is a denial.

    The status alone is not enough to conclude that the object exists, has changed or is gone.
    """
    reasons = {403: "StorageDenied", **dict.fromkeys([400, 404, 409, 412, 416], "StorageFailed")}
    with Answering() as server:
        store = open_vendor(vendor, server.url)
        for status, reason in reasons.items():
            server.reply = HttpResponse(status, "<Error><Code>odd_code-7</Code></Error>")
            with pytest.raises(StorageError) as raised:
                ACTS[act][1](store)
            assert raised.value.reason == reason
            assert raised.value.why.endswith(f"({status} odd_code-7)")
            assert "look up this code" in raised.value.hint


@pytest.mark.parametrize("code", ["NotFound", "not_found", "ObjectNotFound", "NoSuchObject"])
def test_alternative_404_codes_of_s3_compatible_stores_map_to_object_not_found(code: str) -> None:
    answer = exceptions.NotFoundError(f"status code: 404 <Code>{code}</Code>")
    assert TRANSLATOR.translate(answer, "read", "key").reason == "ObjectNotFound"


@pytest.mark.parametrize("code", ["ObjectLockedByBucketPolicy", "OddConflict"])
def test_a_create_refused_with_an_unusual_409_raises_exists_only_if_head_finds_it(code: str) -> None:
    """Cloudflare R2 checks its lock before the condition, so only the object's presence shows the cause."""
    there = HttpResponse(200, "x", {"ETag": '"1"', "Last-Modified": "Wed, 25 Nov 2026 02:00:00 GMT"})
    with Answering() as server:
        server.reply = HttpResponse(409, f"<Error><Code>{code}</Code></Error>")
        store = open_vendor("s3", server.url)
        server.first = lambda method, _path: HttpResponse(404) if method == "HEAD" else None
        with pytest.raises(StorageError, match=code) as raised:
            store.create("key", b"x")
        assert not isinstance(raised.value, ObjectExistsError)
        server.first = lambda method, _path: there if method == "HEAD" else None
        with pytest.raises(ObjectExistsError):
            store.create("key", b"x")


#: A phrase in a transport error's debug text -> (the expected reason, a part of the expected message).
FAULTS = {
    "UnknownIssuer": ("StorageUntrusted", "to the credentials as caCert"),
    "BadSignature": ("StorageUntrusted", "outdated"),
    "CaUsedAsEndEntity": ("StorageUntrusted", "CA:FALSE"),
    "UnsupportedCertVersion": ("StorageUntrusted", "version 1"),
    "EkuError": ("StorageUntrusted", "serverAuth"),
    "NotValidForName": ("StorageUntrusted", "use a host name that matches"),
    "ExpiredContext": ("StorageUntrusted", "renew the store's certificate"),
    "NotValidYet": ("StorageUntrusted", "clock"),
    "InvalidCertificate(": ("StorageUntrusted", "failed verification"),
    "127.0.0.1:1,": ("StorageWrongRegion", "does not follow such redirects"),
    "BareRedirect": ("StorageWrongRegion", "another region"),
    "InvalidContentType": ("StorageUnreachable", "does not use TLS on this port"),
    "dns error": ("StorageUnreachable", "the host name does not resolve"),
    "ConnectionRefused": ("StorageUnreachable", "refused"),
    "NetworkUnreachable": ("StorageUnreachable", "no route"),
    "HostUnreachable": ("StorageUnreachable", "no route"),
    "TimedOut": ("StorageUnavailable", "the request timed out"),
    "ConnectionReset": ("StorageUnavailable", "reset"),
    "BrokenPipe": ("StorageUnavailable", "closed unexpectedly"),
    "IncompleteMessage": ("StorageUnavailable", "closed unexpectedly"),
    "UnexpectedEof": ("StorageUnavailable", "closed unexpectedly"),
    "response body error": ("StorageUnavailable", "the response was truncated"),
    "error sending request": ("StorageUnreachable", "the connection failed"),
}


@pytest.mark.parametrize("words", FAULTS)
def test_each_transport_error_phrase_in_the_debug_text_maps_to_its_reason_and_message(words: str) -> None:
    """The debug text is part of the storage library's exception."""
    reason, message = FAULTS[words]
    error = translated(f"HTTP error\n\nDebug source:\n kind: {words} }}")
    assert error.reason == reason
    assert message in error.message


def test_the_tested_transport_phrases_are_exactly_those_of_the_translation_table() -> None:
    """The test table FAULTS must list each phrase by which the storage library's errors are recognized."""
    assert [words for words, _ in BY_PHRASE] == list(FAULTS)


def test_status_599_maps_to_unavailable_and_418_or_unknown_text_to_a_generic_error() -> None:
    """The status or text is that of an exception from the storage library.

    The distinction matters because an unavailable store is worth a retry, whereas a generic error is not.
    """
    assert isinstance(translated("status code: 599 Odd"), StorageUnavailableError)
    assert type(translated("status code: 418 Odd")) is StorageError
    assert type(translated("something else")) is StorageError


def test_every_exception_class_of_obstore_is_in_the_translation_table() -> None:
    of_library = {each for _, each in inspect.getmembers(exceptions, inspect.isclass)}
    assert of_library <= set(BY_CLASS)


@pytest.mark.parametrize(
    ("type_", "reason"),
    [
        (exceptions.AlreadyExistsError, "ObjectExists"),
        (exceptions.PreconditionError, "ObjectChanged"),
        (exceptions.NotModifiedError, "ObjectChanged"),
        (exceptions.PermissionDeniedError, "StorageDenied"),
        (exceptions.UnauthenticatedError, "StorageLoginFailed"),
        (exceptions.NotFoundError, "ObjectNotFound"),
        (FileNotFoundError, "ObjectNotFound"),
        (exceptions.NotSupportedError, "StorageFailed"),
        (exceptions.GenericError, "StorageFailed"),
        (exceptions.BaseError, "StorageFailed"),
        # These mean that this program called the library wrongly.
        (exceptions.InvalidPathError, "InternalError"),
        (exceptions.JoinError, "InternalError"),
        (exceptions.UnknownConfigurationKeyError, "InternalError"),
        (NotImplementedError, "InternalError"),
        (TypeError, "InternalError"),
        (ValueError, "InternalError"),
    ],
)
def test_an_exception_without_status_or_code_maps_to_a_reason_by_its_class(
    type_: type[Exception], reason: str
) -> None:
    """The exception comes from the storage library, during an upload.

    Programming errors become InternalError, so that they are not blamed on the store.
    """
    error = TRANSLATOR.translate(type_("no status, no code"), "upload", "key")
    assert error.reason == reason
    assert error.doing == "upload s3://bucket/key"


def test_a_create_refused_with_precondition_failed_raises_object_exists() -> None:
    """A create is a special case, since for other requests the same code means an outdated ETag."""
    refused = exceptions.AlreadyExistsError("status code: 412 <Code>PreconditionFailed</Code>")
    assert isinstance(TRANSLATOR.translate(refused, "create", "key"), ObjectExistsError)


class PanicException(BaseException):
    """Like the library's panic, this derives from BaseException and not from Exception."""


@pytest.mark.parametrize("error", [PanicException("panicked"), MemoryError(), TypeError("str")])
def test_a_panic_memory_error_or_type_error_becomes_an_internal_error_naming_its_type(
    error: BaseException,
) -> None:
    """The error is raised during a call of the storage library.

    A panic is not an Exception, so it would otherwise bypass every error handler.
    """
    with pytest.raises(InternalError) as raised, TRANSLATOR.translate_errors("upload", "key"):
        raise error
    assert type(error).__name__ in raised.value.why


@pytest.mark.parametrize("error", [KeyboardInterrupt(), SystemExit(1), InternalError("do", "why")])
def test_keyboard_interrupt_system_exit_and_our_own_errors_pass_through_untranslated(
    error: BaseException,
) -> None:
    """They are raised inside `translate_errors`, which wraps the calls of the storage library."""
    with pytest.raises(type(error)) as raised, TRANSLATOR.translate_errors("upload"):
        raise error
    assert raised.value is error


def test_error_details_hide_keys_signatures_and_tokens_and_are_truncated() -> None:
    """The details are the storage library's own error text, which here quotes a signed S3 request."""
    text = (
        "GET https://host/k?X-Amz-Credential=SECRET-KEY-ID%2F2026&X-Amz-Signature=abc123"
        "&x-amz-security-token=tok&uploadId=42 <AWSAccessKeyId>SECRET-KEY-ID</AWSAccessKeyId>"
        "<StringToSign>AWS4\nline</StringToSign> s3cr3t "
    )
    details = translated(text + "x" * 10_000).details
    for secret in ("SECRET-KEY-ID", "abc123", "tok&", "AWS4", "s3cr3t"):
        assert secret not in details
    assert "uploadId=42" in details
    assert len(details) == MAX_DETAILS_LENGTH


def test_a_real_panic_in_obstore_becomes_an_internal_error() -> None:
    store = S3Store("bucket", endpoint="no url", access_key_id="id", secret_access_key="x")
    with pytest.raises(InternalError), TRANSLATOR.translate_errors("upload"):
        obstore.put(store, "key", b"x")


# --- opening -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "endpoint",
    [
        *(
            "minio:9000",
            "no url",
            "ftp://host",
            "https://",
            "https://user:hunter2@host",
            "https://host:99999",
        ),
        *("https://host?hunter2=1", "https://[::1", "https://host#hunter2", "s3://host"),
    ],
)
def test_an_invalid_endpoint_is_refused_without_showing_a_password_in_it(endpoint: str) -> None:
    """Opening an S3 store raises ConfigurationError."""
    settings = Target(bucket="bucket", endpoint=endpoint)
    with pytest.raises(ConfigurationError) as raised:
        open_store(settings, KEYS)
    assert "hunter2" not in raised.value.message


@pytest.mark.parametrize(
    ("endpoint", "bucket", "path_style", "url", "in_host"),
    [
        ("https://s3.example.com", "snaps", False, "https://snaps.s3.example.com", True),
        ("https://s3.example.com:9000/", "snaps", False, "https://snaps.s3.example.com:9000", True),
        ("https://s3.example.com/", "snaps", True, "https://s3.example.com", False),
        ("https://s3.example.com", "my.snaps", False, "https://s3.example.com", False),
        ("http://10.0.0.1:9000", "snaps", False, "http://10.0.0.1:9000", False),
        ("http://[::1]:9000", "snaps", False, "http://[::1]:9000", False),
        ("http://localhost:9000", "snaps", False, "http://localhost:9000", False),
    ],
)
def test_the_bucket_goes_in_the_host_name_unless_path_style_is_set_or_required(
    endpoint: str, bucket: str, path_style: bool, url: str, in_host: bool
) -> None:
    """Path style is required if the bucket's name has a dot, or the host is an IP address or localhost."""
    assert bucket_url(endpoint, bucket, path_style=path_style) == (url, in_host)


@pytest.mark.parametrize(
    ("change", "credentials"),
    [
        ({}, {"accessKeyId": "id"}),
        ({}, {"secretAccessKey": "secret-value"}),
        ({"roleArn": "arn:aws:iam::1:role/x"}, {**KEYS, "AWS_WEB_IDENTITY_TOKEN_FILE": "/token"}),
        ({"roleArn": "arn:aws:iam::1:role/x"}, {}),
        ({"bucket": ""}, KEYS),
        ({"s3": {"stsEndpoint": "http://sts"}}, KEYS),
        ({}, {**KEYS, "caCert": "/etc/ca.crt"}),
        ({}, {**KEYS, "caCert": "-----BEGIN CERTIFICATE-----\nnonsense\n-----END CERTIFICATE-----"}),
    ],
    ids=str,
)
def test_unusable_s3_settings_or_credentials_are_refused_on_opening_without_a_leak(
    change: dict[str, Any], credentials: dict[str, str]
) -> None:
    settings = msgspec.convert({"provider": "s3", "bucket": "bucket", **change}, Target)
    with pytest.raises(ConfigurationError) as raised:
        open_store(settings, credentials)
    assert "secret-value" not in raised.value.message


def test_opening_without_credentials_fails_when_the_metadata_service_is_disabled() -> None:
    """The store is S3, and the tests' environment switches off EC2's instance metadata service."""
    with pytest.raises(ConfigurationError, match="no credentials were found"):
        open_store(SETTINGS, {})


def test_a_role_whose_token_file_is_missing_fails_with_an_error_about_that_file() -> None:
    """The role is the web identity role of an S3 store.

    Failing matters because the store would otherwise act under another identity.
    """
    settings = msgspec.structs.replace(
        SETTINGS,
        s3=S3Options(sts_endpoint="https://127.0.0.1:9"),
        role_arn="arn:aws:iam::1:role/x",
    )
    with pytest.raises(StorageError, match="token file"):
        open_store(settings, {"AWS_WEB_IDENTITY_TOKEN_FILE": "/nowhere/token"}).head("key")


def _attempts(settings: Target) -> list[Callable[[], object]]:
    store = open_store(settings, KEYS)
    return [lambda: store.head("key"), lambda: list(store.list("")), lambda: store.sweep("")]


def test_a_refused_connection_or_unknown_host_quickly_raises_unreachable() -> None:
    """The S3 store's head, list and sweep all fail, within 20 seconds in total.

    For an unknown host, the error names the host with the bucket in it, and suggests usePathStyle.
    """
    begun = time.monotonic()
    for endpoint in ("http://127.0.0.1:9", f"http://{UNKNOWN_HOST}"):
        settings = Target(
            bucket="bucket", endpoint=endpoint, max_retries=1, retry_timeout_seconds=1, allow_insecure=True
        )
        for act in _attempts(settings):
            with pytest.raises(StorageUnreachableError) as raised:
                act()
            is_named = endpoint.endswith(UNKNOWN_HOST)
            assert (f"bucket.{UNKNOWN_HOST}" in raised.value.why) is is_named
            assert ("usePathStyle" in raised.value.hint) is is_named
    assert time.monotonic() - begun < 20


@pytest.mark.parametrize("vendor", ["s3", "gs", "azure"])
def test_a_remote_http_endpoint_is_refused_unless_allow_insecure_is_set(vendor: str) -> None:
    """Plain HTTP would expose request signatures, bearer tokens, SAS tokens and the downloaded backups."""
    with pytest.raises(ConfigurationError, match="plain HTTP lets anyone on the network path") as caught:
        open_vendor(vendor, "http://store.invalid:9000")
    assert "allowInsecure" in caught.value.hint
    open_vendor(vendor, "http://store.invalid:9000", allow_insecure=True)


def test_a_sweep_fails_on_a_redirect_instead_of_following_it() -> None:
    """The session token must only be sent to the configured host."""
    path = "/bucket/?uploads="
    with ScriptedServer({}) as elsewhere, ScriptedServer({}) as server:
        server.scripts[path] = reply(307, b"", f"Location: {elsewhere.url}{path}")
        settings = msgspec.structs.replace(SETTINGS, endpoint=server.url)
        store = open_store(settings, {**KEYS, "sessionToken": "session-token"})
        with pytest.raises(StorageError, match=r"at another endpoint \(307\)"):
            store.sweep("backups")
        assert [seen.path for seen in server.seen] == [path]
        assert elsewhere.seen == []


LIBRARY_OPERATIONS: dict[str, Callable[[Store], object]] = {
    "head": lambda store: store.head("folder/key"),
    "get": lambda store: b"".join(store.get("folder/key")),
    "list": lambda store: list(store.list("folder")),
    "create": lambda store: store.create("folder/key", b"body"),
    "put": lambda store: store.put("folder/key", iter([b"body"])),
    "put in parts": lambda store: store.put("folder/key", iter([bytes(6 * 1024 * 1024)] * 2)),
}


def of_kind(provider: str, url: str) -> Store:
    """Open a store of this provider at the URL, with a SAS or session token that a redirect could leak."""
    if provider == "azure":
        settings = Target(
            provider=Provider.AZURE,
            bucket="bucket",
            endpoint=f"{url}/acme",
            azure=AzureOptions(storage_account="acme"),
        )
        return open_store(msgspec.structs.replace(settings, max_retries=0), {"sasToken": "sv=1&sig=c2lnbmF0"})
    settings = msgspec.structs.replace(SETTINGS, endpoint=url, part_size=5 * 1024 * 1024)
    return open_store(settings, {**KEYS, "sessionToken": "session-token"})


@pytest.mark.parametrize("act", LIBRARY_OPERATIONS)
@pytest.mark.parametrize("provider", ["s3", "azure"])
def test_a_redirect_to_another_host_raises_a_region_error_and_is_not_followed(
    provider: str, act: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The redirect comes from an S3 or Azure store.

    The library would otherwise send the session token and, as `referer`, the signed URL to that host.
    """
    for name in ("http_proxy", "https_proxy", "all_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)
    with redirecting_to("127.0.0.2") as (url, elsewhere):
        with pytest.raises(StorageRegionError) as raised:
            LIBRARY_OPERATIONS[act](of_kind(provider, url))
        assert elsewhere == []
    assert raised.value.message.count("\n") == 0


@contextmanager
def redirecting_to(host: str) -> Iterator[tuple[str, list[HttpRequest]]]:
    """A server that redirects every request to `host`. Yields its URL, and the requests at the other host."""

    def redirect(request: HttpRequest) -> HttpResponse:
        return HttpResponse(307, headers={"location": f"{elsewhere.url}{request.target}"})

    with HttpServer(lambda _request: HttpResponse(), host=host) as elsewhere, HttpServer(redirect) as server:
        yield server.url, elsewhere.requests
