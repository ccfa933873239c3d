"""Fetches temporary S3 keys with botocore, from the source that `identity` has chosen."""

from __future__ import annotations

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

from bao_backup.adapters.storage.credentials.request import RequestContext, read_token
from bao_backup.adapters.storage.credentials.transport import Transport, none_found, of_machine
from bao_backup.adapters.storage.credentials.user_login import using
from bao_backup.adapters.storage.errors.codes import CodeRow, find_row
from bao_backup.adapters.storage.errors.identity import EXPIRED, refused
from bao_backup.adapters.storage.http.request import HttpAnswer
from bao_backup.adapters.storage.s3.codes import PARAMETER, POD_IDENTITY, POD_ROLE, ROLE, TOKEN_SERVICE
from bao_backup.adapters.storage.s3.identity import (
    REMEDY,
    ContainerIdentity,
    InstanceIdentity,
    IssuedKeys,
    Keys,
    Profile,
    WebIdentity,
)
from bao_backup.adapters.storage.s3.profile import fetch_profile, read_profile
from bao_backup.adapters.storage.s3.settings import authorities_of
from bao_backup.core.errors.storage import (
    StorageError,
    StorageLoginError,
    StorageUnavailableError,
    StorageUnreachableError,
)

#: Seconds before the metadata service is retried. Kept short: anyone who forgot to set keys waits for it.
INSTANCE_PAUSES = (0.5,)

_CODE = re.compile(r"<Code>([A-Za-z.]{1,64})</Code>")
_INSTANCE_CODE = re.compile(r'"Code"\s*:\s*"(?!Success")([A-Za-z.]{1,64})"')
_REGION = re.compile(r"[a-z0-9-]{1,32}")
#: The agent of EKS quotes the error of its service like this.
_EXCEPTION = re.compile(r"\b([A-Z][A-Za-z]{1,60}Exception)\b")
_INSTANCE_REMEDY = f"{REMEDY}; in a container, the instance's metadata hop limit must be 2"
#: Fixed settings that AWS's variables must not override. `CredentialCache` does the retries, and compatible
#: stores validate names differently from Amazon.
_CLIENT = Config(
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


class _Http:
    """Adapts a `Transport` to botocore's HTTP session interface."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def send(self, request: AWSPreparedRequest, **_event: object) -> AWSResponse:
        response = self._transport.send(request.method, request.url, request.headers, request.body)
        body = SimpleNamespace(stream=lambda: [response.body])
        return AWSResponse(request.url, response.status, response.headers, body)


def fetch(
    identity: WebIdentity | Profile | ContainerIdentity | InstanceIdentity, asking: RequestContext
) -> IssuedKeys:
    """Get valid keys from the identity's service.

    Raises StorageLoginError, or another StorageError if the service does not respond.
    """
    match identity:
        case WebIdentity():
            return by_web_identity(identity, asking)
        case Profile():
            with using(identity.in_words, asking.translator):
                return _by_profile(identity, asking)
        case ContainerIdentity():
            return by_container(identity, asking)
        case InstanceIdentity():
            return by_instance(identity, asking)


def _by_profile(identity: Profile, asking: RequestContext) -> IssuedKeys:
    doing = f"{asking.doing} with {identity.in_words}"
    ca_certificates = authorities_of({}, read_profile(doing).variables)

    def profile_tls_context() -> ssl.SSLContext:
        tls_context = asking.context()
        if ca_certificates:
            tls_context.load_verify_locations(cadata=ca_certificates)
        return tls_context

    transport = Transport(asking._replace(context=profile_tls_context), doing)
    return fetch_profile(identity, doing, _Http(transport).send)


def by_web_identity(identity: WebIdentity, asking: RequestContext) -> IssuedKeys:
    """Exchange the token in the file for keys of the role."""
    token = read_token(identity.token_file, asking)
    transport = Transport(asking, f"{asking.doing} as {identity.role} via {identity.service.url}")

    def assume() -> IssuedKeys:
        with _SESSION_LOCK:
            # The request is not signed, and the transport has the CAs: region and `verify` do not matter.
            client = _session().create_client(
                "sts", "us-east-1", endpoint_url=identity.service.url, verify=True, config=_CLIENT
            )
        client.meta.events.register("before-send", _Http(transport).send)
        credentials = client.assume_role_with_web_identity(
            RoleArn=identity.role, RoleSessionName=identity.session, WebIdentityToken=token
        )["Credentials"]
        return _issued(credentials, "AccessKeyId", "SecretAccessKey", "SessionToken", "Expiration")

    try:
        return transport.run(assume, partial(_role_refused, transport, token), "keys")
    except StorageUnreachableError as error:
        hint = "check AWS_ENDPOINT_URL_STS or spec.backup.target.s3.stsEndpoint, DNS and network policies"
        raise StorageUnreachableError(error.doing, error.why, hint=hint, details=error.details) from error


def by_container(identity: ContainerIdentity, asking: RequestContext) -> IssuedKeys:
    """Fetch this container's keys from its credential agent (Amazon ECS, EKS Pod Identity)."""
    token = read_token(identity.token_file, asking) if identity.token_file else identity.token
    doing = f"{asking.doing} with the container credentials from {identity.url.partition('?')[0]}"
    transport = Transport(asking, doing, nearby=True)

    def query_agent() -> IssuedKeys:
        agent = ContainerMetadataFetcher(_Http(transport), asking.wait)
        credentials = agent.retrieve_full_uri(identity.url, {"Authorization": token} if token else None)
        return _issued(credentials, "AccessKeyId", "SecretAccessKey", "Token", "Expiration")

    def to_error(response: HttpAnswer) -> StorageError:
        match = _EXCEPTION.search(response.text)
        row = find_row(POD_IDENTITY, match.group(1) if match else "", response.text)
        # The body is omitted: it may contain a token.
        without_body = response._replace(body=b"")
        return refused(row, POD_ROLE, without_body, row.code if row else "", doing, asking.translator)

    try:
        return transport.run(query_agent, to_error, "keys")
    except StorageUnreachableError as error:
        hint = (
            "check that the credential agent (eks-pod-identity-agent or the ECS agent) is running and "
            "reachable"
        )
        raise StorageUnreachableError(doing, error.why, hint=hint, details=error.details) from error


def by_instance(identity: InstanceIdentity, asking: RequestContext) -> IssuedKeys:
    """Fetch the keys of this instance's role. Raises StorageLoginError without a metadata service or role."""
    doing = f"{asking.doing} with the instance credentials from {identity.url}"
    transport = Transport(asking, doing, nearby=True, pauses=INSTANCE_PAUSES)

    def query_metadata() -> IssuedKeys:
        fetcher = _metadata(InstanceMetadataFetcher, identity.url, transport)
        credentials = fetcher.retrieve_iam_role_credentials()
        if not credentials and transport.answer and (code := _INSTANCE_CODE.search(transport.answer.text)):
            why = f"the machine's role returned no credentials ({code[1]})"
            raise StorageLoginError(doing, why, hint="check the role's trust policy")
        return _issued(credentials, "access_key", "secret_key", "token", "expiry_time")

    return of_machine(transport, query_metadata, partial(_machine_refused, doing), "keys", _INSTANCE_REMEDY)


def instance_region(url: str, asking: RequestContext) -> str:
    """Fetch this instance's region from its metadata service. Raises StorageError."""
    doing = f"{asking.doing} in the instance's region from {url}"
    transport = Transport(asking, doing, nearby=True, pauses=INSTANCE_PAUSES)
    fetcher = _metadata(InstanceMetadataRegionFetcher, url, transport)
    to_error = partial(_machine_refused, doing)
    region = of_machine(transport, fetcher.retrieve_region, to_error, "region", _INSTANCE_REMEDY)
    if not isinstance(region, str) or not _REGION.fullmatch(region):
        raise StorageLoginError(doing, "the response is not a region name", hint="set AWS_REGION")
    return region


@cache
def _session() -> Session:
    """Return a botocore session that reads no profile. It is cached because it loads large tables."""
    # Each tuple is (config file key, environment variable, default, converter).
    empty_file = (None, None, os.devnull, None)
    unset = (None, None, None, None)
    files = dict.fromkeys(("config_file", "credentials_file"), empty_file)
    return Session(files | dict.fromkeys(("profile", "data_path", "csm_enabled"), unset))


def _metadata(kind: Any, url: str, transport: Transport) -> Any:
    """Create a botocore metadata fetcher that uses `transport`, and only IMDSv2."""
    config = {
        "ec2_metadata_v1_disabled": True,
        # botocore adds up to 600 s to this, and postpones an expiry that is nearer than the sum.
        # `CredentialCache` needs the true one.
        "ec2_credential_refresh_window": -600,
    }
    fetcher = kind(base_url=url, env={}, config=config)
    fetcher._session = _Http(transport)  # noqa: SLF001 - its own would go through a proxy
    return fetcher


def _machine_refused(doing: str, answer: HttpAnswer) -> StorageError:
    if answer.status == 429 or answer.status >= 500:
        return StorageUnavailableError(doing, f"the credential service is unavailable ({answer.status})")
    why = "no role is attached to the machine" if answer.status == 404 else "access was refused"
    return none_found(doing, f"{why} ({answer.status})", _INSTANCE_REMEDY)


def _role_refused(transport: Transport, token: str, answer: HttpAnswer) -> StorageError:
    match = _CODE.search(answer.text)
    code = match.group(1) if match else ""
    row = find_row(TOKEN_SERVICE, code, answer.text)
    meaning = row.meaning if row else ROLE
    if answer.status < 500 and meaning in (ROLE, PARAMETER) and _has_expired(token):
        row = CodeRow(answer.status, code, EXPIRED)  # MinIO has no special code for an expired token
    return refused(row, ROLE, answer, code, transport.doing, transport.asking.translator)


def _has_expired(token: str) -> bool:
    """Return whether a JWT (RFC 7519) has expired. False for any other kind of token."""
    payload = token.split(".")[1] if token.count(".") == 2 else ""
    try:
        claims = msgspec.json.decode(urlsafe_b64decode(payload + "=" * (-len(payload) % 4)), type=_Claims)
    except (ValueError, msgspec.MsgspecError):
        return False
    return claims.exp is not None and claims.exp < datetime.now(UTC).timestamp()


def _issued(given: Mapping[str, Any], key: str, secret: str, token: str, end: str) -> IssuedKeys:
    """Extract the keys from a botocore result, given its field names. Raises KeyError or ValueError."""
    keys = Keys(given[key].strip(), given[secret].strip(), (given.get(token) or "").strip() or None)
    if not keys.key or not keys.secret:
        raise ValueError("no keys")
    expires = given.get(end) or None
    if expires is None:
        return IssuedKeys(keys, None)
    if not isinstance(expires, datetime):
        expires = parse_timestamp(expires)
    return IssuedKeys(keys, expires.replace(tzinfo=expires.tzinfo or UTC).astimezone(UTC))
