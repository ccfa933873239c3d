"""The options for connections to stores: URL, trusted CAs, timeouts and retries.

Retries requests to a store after temporary failures: our own, and those that the library gives up.
"""

from __future__ import annotations

import random
import ssl
import time
from collections.abc import Callable, Mapping
from datetime import timedelta
from typing import TYPE_CHECKING, TypeVar
from urllib.parse import SplitResult, urlsplit

from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.plain_http import is_exposed
from bao_backup.net.proxy import proxy_for

if TYPE_CHECKING:
    # The library has these types only for type checkers.
    from obstore.store import ClientConfig, RetryConfig

ENDPOINT = "spec.backup.target.endpoint"
#: A port on which nothing listens. It replaces the metadata service, so that the library never uses the
#: machine's identity by itself.
DEAD_URL = "http://127.0.0.1:9"
#: Another such port. Redirects to other hosts end there.
NOWHERE = "http://127.0.0.1:1"
#: Seconds for which a signed request can be sent again. Stores accept it for 15 minutes.
SIGNATURE_LIFE = 600

T = TypeVar("T")
#: The longest pause between attempts, in seconds. The library has the same.
LONGEST = 15.0


def split_endpoint(endpoint: str, name: str = ENDPOINT) -> SplitResult:
    """Split an endpoint into its parts. The library would panic for an invalid URL.

    Raises: ConfigurationError: it is not an http or https URL, or has more than host, port and path.
    """
    try:
        parts = urlsplit(endpoint)
        usable = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
    except ValueError:
        usable = False
    if not usable or parts.username or parts.password or parts.query or parts.fragment:
        # The value is not shown: it may contain a password.
        raise ConfigurationError(
            f"read {name}",
            "the value is not a plain http or https URL",
            hint="use the form https://host:port",
        )
    return parts


def refuse_variables(names: tuple[str, ...], environment: Mapping[str, str], doing: str) -> None:
    """Refuse environment variables that would change the library's behaviour.

    Raises ConfigurationError if one of them is set.
    """
    for name in names:
        if environment.get(name):
            raise ConfigurationError(
                doing,
                f"{name} is set, and would interfere with the store's settings",
                hint="unset the variable: bao-backup does not use it",
            )


def client_options(target: Target, endpoint: str, authorities: str) -> ClientConfig:
    """The client options of the library for this endpoint. `authorities` are CAs in PEM, or empty.

    Raises ConfigurationError for plain HTTP that the target does not allow.
    """
    if is_exposed(endpoint) and not target.allow_insecure:
        why = "plain HTTP lets anyone on the network path read the credentials and modify the backups"
        hint = (
            "use https, or accept the risk by setting allowInsecure in spec.backup.target or in the target "
            "URL"
        )
        raise ConfigurationError(f"use the store at {endpoint}", why, hint=hint)
    client: ClientConfig = {
        "allow_http": urlsplit(endpoint).scheme == "http",
        "allow_invalid_certificates": target.insecure_skip_verify,
        "connect_timeout": timedelta(seconds=target.connect_timeout_seconds),
        "timeout": timedelta(seconds=target.request_timeout_seconds),
    }
    if authorities:
        client["root_certificate"] = authorities
    if proxy := proxy_for(endpoint, target.proxy):
        if proxy.socks:
            why, hint = (
                "SOCKS proxies are not supported for stores",
                "use an HTTP proxy, or add the store to NO_PROXY",
            )
            raise ConfigurationError(f"use the proxy {proxy} from {proxy.source}", why, hint=hint)
        client["proxy_url"] = proxy.url
    elif host := _host_without_proxy(endpoint):
        client["proxy_url"], client["proxy_excludes"] = NOWHERE, host
    return client


def _host_without_proxy(endpoint: str) -> str:
    """The endpoint's host. Empty if the library cannot exclude it from a proxy.

    The library always follows redirects: it would send session tokens, and signed URLs in the header
    `referer`, to any host that an answer names. So all hosts except the store's (and its subdomains, for
    buckets) get a proxy that does not exist.
    """
    host = urlsplit(endpoint).hostname or ""
    return "" if host.endswith(".") else host


def retry_options(target: Target) -> RetryConfig:
    """How often and how long the library retries a request.

    Its time counts from the first attempt, so one timeout is added. It retries with the first signature:
    later retries are left to `call_with_retries`.
    """
    wanted = target.retry_timeout_seconds
    seconds = max(wanted, min(target.request_timeout_seconds + wanted, SIGNATURE_LIFE))
    return {
        "max_retries": target.max_retries,
        "retry_timeout": timedelta(seconds=seconds),
        "backoff": {
            "init_backoff": timedelta(seconds=target.first_retry_pause),
            "max_backoff": timedelta(seconds=LONGEST),
            "base": 2,
        },
    }


def checked_authorities(authorities: str, doing: str) -> str:
    """Return the CAs if they are valid. The library would ignore invalid ones, or fail later.

    Raises ConfigurationError if they are not PEM certificates.
    """
    if authorities:
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=authorities)
        except (ssl.SSLError, ValueError) as error:
            raise ConfigurationError(doing, "no valid PEM certificate was found") from error
    return authorities


def call_with_retries(
    act: Callable[[], T],
    target: Target,
    wait: Callable[[float], None] = time.sleep,
    now: Callable[[], float] = time.monotonic,
) -> T:
    """Call `act`, and retry it after transient errors, as often and as long as the target allows.

    The time counts from the first failure, so that a request that timed out is retried, too. Retries that
    `act` made by itself count, and the last error has the number of all. The pauses are doubled, with a
    random reduction of up to one half, so that many clients do not retry together.
    """
    first_failure, retries = now() + target.request_timeout_seconds, 0
    while True:
        try:
            return act()
        except StorageError as error:
            first_failure = min(first_failure, now())
            retries += error.retries
            late = now() >= first_failure + target.retry_timeout_seconds
            if not error.transient or retries >= target.max_retries or late:
                error.retries = retries
                raise
        wait(min(LONGEST, target.first_retry_pause * 2**retries) * random.uniform(0.5, 1.0))  # noqa: S311
        retries += 1
