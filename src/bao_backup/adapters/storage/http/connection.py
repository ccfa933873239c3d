"""Validates a store's connection settings, converts them into obstore's options, and retries requests.

`call_with_retries` covers our own requests, and the transient failures that obstore does not retry.
"""

import random
import ssl
import time
from collections.abc import Callable, Mapping
from datetime import timedelta
from typing import TYPE_CHECKING
from urllib.parse import SplitResult, urlsplit

from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.plain_http import is_remote_plain_http
from bao_backup.net.proxy import proxy_for

if TYPE_CHECKING:
    # The library has these types only for type checkers.
    from obstore.store import ClientConfig, RetryConfig

ENDPOINT_FIELD = "spec.backup.target.endpoint"
#: A port on which nothing listens. It replaces the metadata service, so that the library never uses the
#: machine's identity by itself.
BLACKHOLE_METADATA_URL = "http://127.0.0.1:9"
#: Another closed port, used as the proxy that blocks redirects to other hosts.
BLACKHOLE_PROXY_URL = "http://127.0.0.1:1"
#: Seconds for which a signed request can be sent again. Stores accept it for 15 minutes.
SIGNATURE_LIFETIME_SECONDS = 600

#: The maximum delay between attempts, in seconds. obstore uses the same.
MAX_RETRY_DELAY = 15.0


def split_endpoint(endpoint: str, name: str = ENDPOINT_FIELD) -> SplitResult:
    """Validate an endpoint URL and split it into its parts. obstore would panic on an invalid URL.

    Raises ConfigurationError unless the URL uses http or https and has only a host, port and path. `name` is
    the setting that the URL came from, for that error.
    """
    try:
        parts = urlsplit(endpoint)
        is_usable = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
    except ValueError:
        is_usable = False
    if not is_usable or parts.username or parts.password or parts.query or parts.fragment:
        # The value is not shown: it may contain a password.
        raise ConfigurationError(
            f"read {name}",
            "the value is not a plain http or https URL",
            hint="use the form https://host:port",
        )
    return parts


def reject_variables(names: tuple[str, ...], environment: Mapping[str, str], doing: str) -> None:
    """Reject environment variables that would change obstore's behaviour.

    Raises ConfigurationError if one of them is set.
    """
    for name in names:
        if environment.get(name):
            raise ConfigurationError(
                doing,
                f"{name} is set, and would interfere with the store's settings",
                hint="unset the variable: bao-backup does not use it",
            )


def client_options(target: Target, endpoint: str, ca_certificates: str) -> ClientConfig:
    """Build obstore's client options for an endpoint. `ca_certificates` is PEM text, or empty.

    Raises ConfigurationError for plain HTTP that the target does not allow.
    """
    if is_remote_plain_http(endpoint) and not target.allow_insecure:
        why = "plain HTTP lets anyone on the network path read the credentials and modify the backups"
        hint = (
            "use https, or accept the risk by setting allowInsecure in spec.backup.target "
            "(allowInsecure=true in a target URL)"
        )
        raise ConfigurationError(f"use the store at {endpoint}", why, hint=hint)
    options: ClientConfig = {
        "allow_http": urlsplit(endpoint).scheme == "http",
        "allow_invalid_certificates": target.insecure_skip_verify,
        "connect_timeout": timedelta(seconds=target.connect_timeout_seconds),
        "timeout": timedelta(seconds=target.request_timeout_seconds),
    }
    if ca_certificates:
        options["root_certificate"] = ca_certificates
    if proxy := proxy_for(endpoint, target.proxy):
        if proxy.is_socks:
            why = "SOCKS proxies are not supported for stores"
            hint = "use an HTTP proxy, or add the store to NO_PROXY"
            raise ConfigurationError(f"use the proxy {proxy} from {proxy.source}", why, hint=hint)
        options["proxy_url"] = proxy.url
    elif host := _host_without_proxy(endpoint):
        # Block redirects to other hosts by sending them to a proxy that does not exist.
        options["proxy_url"] = BLACKHOLE_PROXY_URL
        options["proxy_excludes"] = host
    return options


def _host_without_proxy(endpoint: str) -> str:
    """Return the only host that obstore may connect to directly: the endpoint's.

    obstore always follows redirects, so it would send session tokens, and signed URLs in the `referer`
    header, to any host that a response names. `client_options` prevents that with a proxy that does not
    exist, and excludes this host (with its subdomains, for buckets) from the proxy.

    Returns "" for a host with a trailing dot, which obstore cannot exclude.
    """
    host = urlsplit(endpoint).hostname or ""
    return "" if host.endswith(".") else host


def retry_options(target: Target) -> RetryConfig:
    """Build obstore's retry options from the target.

    The target's retry timeout counts from the first failure, but obstore's counts from the start of the first
    attempt. It is therefore extended by one request timeout.

    The extension stops at the lifetime of a signature, because obstore does not sign a request again when it
    retries. Later retries are left to `call_with_retries`.
    """
    configured_timeout = target.retry_timeout_seconds
    seconds = max(
        configured_timeout,
        min(target.request_timeout_seconds + configured_timeout, SIGNATURE_LIFETIME_SECONDS),
    )
    return {
        "max_retries": target.max_retries,
        "retry_timeout": timedelta(seconds=seconds),
        "backoff": {
            "init_backoff": timedelta(seconds=max(target.first_retry_pause, target.min_retry_pause)),
            "max_backoff": timedelta(seconds=MAX_RETRY_DELAY),
            "base": 2,
        },
    }


def validate_ca_certificates(ca_certificates: str, doing: str) -> str:
    """Validate and return CA certificates. obstore would ignore invalid ones, or fail later.

    Raises ConfigurationError if they are not PEM certificates.
    """
    if ca_certificates:
        # The ssl module accepts only ASCII, but the comments of a bundle name CAs in any language.
        ca_certificates = ca_certificates.encode("ascii", "ignore").decode()
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=ca_certificates)
        except (ssl.SSLError, ValueError) as error:
            raise ConfigurationError(doing, "no valid PEM certificate was found") from error
    return ca_certificates


def call_with_retries[T](
    operation: Callable[[], T],
    target: Target,
    wait: Callable[[float], None] = time.sleep,
    now: Callable[[], float] = time.monotonic,
) -> T:
    """Call `operation`, retrying transient errors within the target's retry count and retry timeout.

    The retry timeout starts at the first failure, or after one request timeout if that is earlier. So a
    request that timed out is retried too.

    If `operation` retries internally, its error's `retries` count towards the limit. The final error's
    `retries` is the total. The backoff is exponential, with up to 50% jitter so that clients do not all retry
    at the same time.
    """
    retry_window_start = now() + target.request_timeout_seconds  # moved up by an earlier failure
    retries = 0
    while True:
        try:
            return operation()
        except StorageError as error:
            retry_window_start = min(retry_window_start, now())
            retries += error.retries
            timed_out = now() >= retry_window_start + target.retry_timeout_seconds
            if not error.transient or retries >= target.max_retries or timed_out:
                error.retries = retries
                raise
        backoff = min(MAX_RETRY_DELAY, target.first_retry_pause * 2**retries)
        wait(max(target.min_retry_pause, backoff * random.SystemRandom().uniform(0.5, 1.0)))
        retries += 1
