"""Fetches temporary S3 keys with botocore. The `identity` module chooses their source."""

import os
import re
import ssl
from base64 import urlsafe_b64decode
from collections.abc import Mapping
from datetime import UTC, datetime
from functools import cache, partial
from threading import Lock
from types import SimpleNamespace
from typing import Any

import msgspec
from botocore import UNSIGNED
from botocore.awsrequest import AWSPreparedRequest, AWSResponse
from botocore.config import Config
from botocore.session import Session
from botocore.utils import (
    ContainerMetadataFetcher,
    InstanceMetadataFetcher,
    InstanceMetadataRegionFetcher,
    parse_timestamp,
)

from bao_backup.adapters.storage.credentials.context import RequestContext, read_token
from bao_backup.adapters.storage.credentials.transport import (
    Transport,
    no_credentials_error,
    run_metadata_login,
)
from bao_backup.adapters.storage.credentials.user_login import use_user_login
from bao_backup.adapters.storage.errors.codes import CodeRow, find_row
from bao_backup.adapters.storage.errors.identity import EXPIRED, identity_service_error
from bao_backup.adapters.storage.http.request import HttpResponse
from bao_backup.adapters.storage.s3.codes import (
    INVALID_PARAMETER,
    POD_IDENTITY_CODES,
    POD_ROLE_DENIED,
    ROLE_DENIED,
    TOKEN_SERVICE_CODES,
)
from bao_backup.adapters.storage.s3.identity import (
    NO_CREDENTIALS_HINT,
    ContainerIdentity,
    InstanceIdentity,
    IssuedKeys,
    Keys,
    Profile,
    WebIdentity,
)
from bao_backup.adapters.storage.s3.profile import fetch_profile_keys, read_profile
from bao_backup.adapters.storage.s3.settings import load_ca_certificates
from bao_backup.core.bounds import assume_utc
from bao_backup.core.errors.storage import (
    StorageError,
    StorageLoginError,
    StorageUnavailableError,
    StorageUnreachableError,
)
from bao_backup.net.botocore_logs import hide_botocore_logs

#: Seconds before the metadata service is retried. Kept short: anyone who forgot to set keys waits for it.
METADATA_RETRY_DELAYS = (0.5,)

_CODE_PATTERN = re.compile(r"<Code>([A-Za-z.]{1,64})</Code>")
_INSTANCE_CODE_PATTERN = re.compile(r'"Code"\s*:\s*"(?!Success")([A-Za-z.]{1,64})"')
_REGION_PATTERN = re.compile(r"[a-z0-9-]{1,32}")
#: The agent of EKS quotes the error of its service like this.
_EXCEPTION_PATTERN = re.compile(r"\b([A-Z][A-Za-z]{1,60}Exception)\b")
_INSTANCE_HINT = f"{NO_CREDENTIALS_HINT}; in a container, the instance's metadata hop limit must be 2"
#: Fixed settings that AWS's variables must not override. `CredentialCache` does the retries, and compatible
#: stores validate names differently from Amazon.
_STS_CLIENT_CONFIG = Config(
    signature_version=UNSIGNED,
    retries={"total_max_attempts": 1, "mode": "standard"},
    parameter_validation=False,
    defaults_mode="legacy",
    use_fips_endpoint=False,
    use_dualstack_endpoint=False,
)
#: A botocore session is not thread-safe.
_SESSION_LOCK = Lock()


class _Claims(msgspec.Struct):
    """The expiry of a token, in seconds since 1970."""

    exp: float | None = None


class _BotocoreTransport:
    """Adapts a `Transport` to botocore's HTTP session interface."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def send(self, request: AWSPreparedRequest, **_event: object) -> AWSResponse:
        response = self._transport.send(request.method, request.url, request.headers, request.body)
        body = SimpleNamespace(stream=lambda: [response.body])
        return AWSResponse(request.url, response.status, response.headers, body)


@hide_botocore_logs()
def fetch_keys(
    identity: WebIdentity | Profile | ContainerIdentity | InstanceIdentity, context: RequestContext
) -> IssuedKeys:
    """Get valid keys from the identity's service.

    Raises StorageLoginError, or another StorageError if the service does not respond.
    """
    match identity:
        case WebIdentity():
            return fetch_web_identity_keys(identity, context)
        case Profile():
            with use_user_login(identity.description, context.translator):
                return _fetch_from_profile(identity, context)
        case ContainerIdentity():
            return fetch_container_keys(identity, context)
        case InstanceIdentity():
            return fetch_instance_keys(identity, context)


def _fetch_from_profile(identity: Profile, context: RequestContext) -> IssuedKeys:
    """Fetch keys with the user's AWS profile, trusting the profile's CA bundle as well."""
    doing = f"{context.doing} with {identity.description}"
    ca_certificates = load_ca_certificates({}, read_profile(doing).variables)

    def profile_tls_context() -> ssl.SSLContext:
        tls_context = context.tls_context()
        if ca_certificates:
            tls_context.load_verify_locations(cadata=ca_certificates)
        return tls_context

    transport = Transport(context._replace(tls_context=profile_tls_context), doing)
    return fetch_profile_keys(identity, doing, _BotocoreTransport(transport).send)


def fetch_web_identity_keys(identity: WebIdentity, context: RequestContext) -> IssuedKeys:
    """Exchange the identity's token for temporary keys of its role (STS AssumeRoleWithWebIdentity)."""
    token = read_token(identity.token_file, context)
    transport = Transport(context, f"{context.doing} as {identity.role} via {identity.service.url}")

    def assume() -> IssuedKeys:
        with _SESSION_LOCK:
            # The request is not signed, and the transport has the CAs: region and `verify` do not matter.
            client = _isolated_session().create_client(
                "sts", "us-east-1", endpoint_url=identity.service.url, verify=True, config=_STS_CLIENT_CONFIG
            )
        client.meta.events.register("before-send", _BotocoreTransport(transport).send)
        credentials = client.assume_role_with_web_identity(
            RoleArn=identity.role, RoleSessionName=identity.session, WebIdentityToken=token
        )["Credentials"]
        return _parse_keys(credentials, "AccessKeyId", "SecretAccessKey", "SessionToken", "Expiration")

    try:
        return transport.run(assume, partial(_assume_role_error, transport, token), "keys")
    except StorageUnreachableError as error:
        hint = "check AWS_ENDPOINT_URL_STS or spec.backup.target.s3.stsEndpoint, DNS and network policies"
        raise StorageUnreachableError(error.doing, error.why, hint=hint, details=error.details) from error


def fetch_container_keys(identity: ContainerIdentity, context: RequestContext) -> IssuedKeys:
    """Fetch this container's keys from its credential agent (Amazon ECS, EKS Pod Identity)."""
    token = read_token(identity.token_file, context) if identity.token_file else identity.token
    doing = f"{context.doing} with the container credentials from {identity.url.partition('?')[0]}"
    transport = Transport(context, doing, is_local=True)

    def query_agent() -> IssuedKeys:
        agent = ContainerMetadataFetcher(_BotocoreTransport(transport), context.wait)
        credentials = agent.retrieve_full_uri(identity.url, {"Authorization": token} if token else None)
        return _parse_keys(credentials, "AccessKeyId", "SecretAccessKey", "Token", "Expiration")

    def to_error(response: HttpResponse) -> StorageError:
        match = _EXCEPTION_PATTERN.search(response.text)
        row = find_row(POD_IDENTITY_CODES, match.group(1) if match else "", response.text)
        # The body is omitted: it may contain a token.
        without_body = response._replace(body=b"")
        return identity_service_error(
            row, POD_ROLE_DENIED, without_body, row.code if row else "", doing, context.translator
        )

    try:
        return transport.run(query_agent, to_error, "keys")
    except StorageUnreachableError as error:
        hint = (
            "check that the credential agent (eks-pod-identity-agent or the ECS agent) is running and "
            "reachable"
        )
        raise StorageUnreachableError(doing, error.why, hint=hint, details=error.details) from error


def fetch_instance_keys(identity: InstanceIdentity, context: RequestContext) -> IssuedKeys:
    """Fetch the keys of this instance's role. Raises StorageLoginError without a metadata service or role."""
    doing = f"{context.doing} with the instance credentials from {identity.url}"
    transport = Transport(context, doing, is_local=True, retry_delays=METADATA_RETRY_DELAYS)

    def query_metadata() -> IssuedKeys:
        fetcher = _create_metadata_fetcher(InstanceMetadataFetcher, identity.url, transport)
        credentials = fetcher.retrieve_iam_role_credentials()
        if (
            not credentials
            and transport.last_response
            and (code := _INSTANCE_CODE_PATTERN.search(transport.last_response.text))
        ):
            why = f"the machine's role returned no credentials ({code[1]})"
            raise StorageLoginError(doing, why, hint="check the role's trust policy")
        return _parse_keys(credentials, "access_key", "secret_key", "token", "expiry_time")

    return run_metadata_login(
        transport, query_metadata, partial(_metadata_service_error, doing), "keys", _INSTANCE_HINT
    )


def fetch_instance_region(url: str, context: RequestContext) -> str:
    """Fetch this instance's region from its metadata service. Raises StorageError."""
    doing = f"{context.doing} in the instance's region from {url}"
    transport = Transport(context, doing, is_local=True, retry_delays=METADATA_RETRY_DELAYS)
    fetcher = _create_metadata_fetcher(InstanceMetadataRegionFetcher, url, transport)
    to_error = partial(_metadata_service_error, doing)
    region = run_metadata_login(transport, fetcher.retrieve_region, to_error, "region", _INSTANCE_HINT)
    if not isinstance(region, str) or not _REGION_PATTERN.fullmatch(region):
        raise StorageLoginError(doing, "the response is not a region name", hint="set AWS_REGION")
    return region


@cache
def _isolated_session() -> Session:
    """Return a botocore session that reads no profile. It is cached because it loads large tables."""
    # Each tuple is (config file key, environment variable, default, converter).
    empty_file = (None, None, os.devnull, None)
    unset = (None, None, None, None)
    files = dict.fromkeys(("config_file", "credentials_file"), empty_file)
    return Session(files | dict.fromkeys(("profile", "data_path", "csm_enabled"), unset))


def _create_metadata_fetcher(fetcher_class: Any, url: str, transport: Transport) -> Any:
    """Create a botocore metadata fetcher that uses `transport`, and only IMDSv2."""
    config = {
        "ec2_metadata_v1_disabled": True,
        # botocore postpones an expiry that falls within this window plus up to 600 s of jitter. The negative
        # window disables that, because `CredentialCache` needs the true expiry.
        "ec2_credential_refresh_window": -600,
    }
    fetcher = fetcher_class(base_url=url, env={}, config=config)
    fetcher._session = _BotocoreTransport(transport)  # noqa: SLF001 - its own would go through a proxy
    return fetcher


def _metadata_service_error(doing: str, response: HttpResponse) -> StorageError:
    if response.status == 429 or response.status >= 500:
        return StorageUnavailableError(doing, f"the credential service is unavailable ({response.status})")
    why = "no role is attached to the machine" if response.status == 404 else "access was refused"
    return no_credentials_error(doing, f"{why} ({response.status})", _INSTANCE_HINT)


def _assume_role_error(transport: Transport, token: str, response: HttpResponse) -> StorageError:
    """Translate an error response of STS to the web identity token `token`."""
    match = _CODE_PATTERN.search(response.text)
    code = match.group(1) if match else ""
    row = find_row(TOKEN_SERVICE_CODES, code, response.text)
    meaning = row.meaning if row else ROLE_DENIED
    if response.status < 500 and meaning in (ROLE_DENIED, INVALID_PARAMETER) and _has_expired(token):
        row = CodeRow(response.status, code, EXPIRED)  # MinIO has no special code for an expired token
    return identity_service_error(
        row, ROLE_DENIED, response, code, transport.doing, transport.context.translator
    )


def _has_expired(token: str) -> bool:
    """Return whether a JWT (RFC 7519) has expired. False for any other kind of token."""
    payload = token.split(".")[1] if token.count(".") == 2 else ""
    try:
        claims = msgspec.json.decode(urlsafe_b64decode(payload + "=" * (-len(payload) % 4)), type=_Claims)
    except ValueError, msgspec.MsgspecError:
        return False
    return claims.exp is not None and claims.exp < datetime.now(UTC).timestamp()


def _parse_keys(
    result: Mapping[str, Any], key_field: str, secret_field: str, token_field: str, expiry_field: str
) -> IssuedKeys:
    """Extract the keys from a botocore result, given its field names. Raises KeyError or ValueError."""
    keys = Keys(
        result[key_field].strip(),
        result[secret_field].strip(),
        (result.get(token_field) or "").strip() or None,
    )
    if not keys.key or not keys.secret:
        raise ValueError("no keys")
    expires = result.get(expiry_field) or None
    if expires is None:
        return IssuedKeys(keys, None)
    if not isinstance(expires, datetime):
        expires = parse_timestamp(expires)
    return IssuedKeys(keys, assume_utc(expires).astimezone(UTC))
