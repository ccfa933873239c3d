"""Checks the source of an external account's subject token: a file, a service, or an identity at AWS.

Source: AIP-4117, "External account credentials". A configuration may also name a program that prints a token.
This is refused: anyone who can write the configuration could execute any program.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from ipaddress import ip_address
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import SplitResult, urlsplit

import msgspec

from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError

if TYPE_CHECKING:
    from bao_backup.adapters.storage.s3.identity import Identity as AmazonIdentity

#: The region of the token service if none is configured. EKS always sets one.
_ANY_REGION = "us-east-1"
#: The valid names of headers. RFC 9110, section 5.1, allows some more.
_HEADER = re.compile(r"[A-Za-z0-9_-]{1,64}")


class FileToken(NamedTuple):
    """A token in a file, which is read again each time: plain, or in a field of JSON."""

    file: str
    field: str = ""


class ServiceToken(NamedTuple):
    """A token from a service: plain, or in a field of JSON."""

    url: str
    headers: Mapping[str, str]
    field: str = ""


class AmazonToken(NamedTuple):
    """A signed request to AWS for our identity. Google sends it."""

    url: str
    identity: AmazonIdentity
    #: Empty: use the machine's metadata service, at `metadata`.
    region: str
    metadata: str


Subject = FileToken | ServiceToken | AmazonToken


class _Format(msgspec.Struct):
    type: str = "text"
    subject_token_field_name: str = ""


class CredentialSource(msgspec.Struct):
    """`credential_source` in Google's configuration file."""

    file: str = ""
    url: str = ""
    headers: dict[str, str] = msgspec.field(default_factory=dict)
    format: _Format = msgspec.field(default_factory=_Format)
    environment_id: str = ""
    regional_cred_verification_url: str = ""
    executable: dict[str, object] | None = None


def choose_subject(
    source: CredentialSource, name: str, environment: Mapping[str, str], doing: str
) -> Subject:
    """Choose the source of the subject token. Reads no token, and sends no request.

    Args:
        source: `credential_source` from the configuration.
        name: the name of the configuration, for errors.
        environment: AWS's own variables.
        doing: the action, for errors.

    Raises ConfigurationError if there is no supported source.
    """
    if source.executable is not None:
        raise ConfigurationError(
            doing,
            f"{name}: its credential_source is a program, and bao-backup runs none",
            hint="let that program write its token into a file, and name the file",
        )
    if source.environment_id:
        return _of_amazon(source, name, environment, doing)
    field = _field(source.format, name, doing)
    if source.file:
        return FileToken(source.file, field)
    if source.url:
        _check_url(source.url, name, doing)
        _check_headers(source.headers, name, doing)
        return ServiceToken(source.url, source.headers, field)
    raise ConfigurationError(
        doing,
        f"{name}: its credential_source names neither file, url nor environment_id",
        hint="create it again",
    )


def subject_name(subject: Subject) -> str:
    """Name the subject for errors, without its token and without a query."""
    match subject:
        case FileToken():
            return f"the token in {subject.file}"
        case ServiceToken():
            return f"the token of {subject.url.partition('?')[0]}"
        case AmazonToken():
            return "the identity at AWS"


# --- a file, a service ---------------------------------------------------------------------------


def _field(format_: _Format, name: str, doing: str) -> str:
    """The JSON field with the token. Empty for a plain token."""
    if format_.type == "text":
        return ""
    if format_.type != "json" or not format_.subject_token_field_name:
        raise ConfigurationError(
            doing,
            f"{name}: the format of its credential_source is neither text nor json with"
            " subject_token_field_name",
            hint="create it again",
        )
    return format_.subject_token_field_name


def _check_url(url: str, name: str, doing: str) -> None:
    """Require https or an address of this machine: plain HTTP would expose the token."""
    parts = _parts(url)
    near = parts.scheme == "http" and is_local(url)
    if not parts.hostname or parts.username or parts.fragment or not (parts.scheme == "https" or near):
        # The URL is not shown: it may contain a password.
        raise ConfigurationError(
            doing, f"{name}: the url of its credential_source is neither https nor of this machine"
        )


def _check_headers(headers: Mapping[str, str], name: str, doing: str) -> None:
    for header, value in headers.items():
        if not _HEADER.fullmatch(header) or not value.isascii() or not value.isprintable():
            raise ConfigurationError(doing, f"{name}: a header of its credential_source is invalid")


def _parts(url: str) -> SplitResult:
    try:
        parts = urlsplit(url)
        return parts if parts.port != 0 else urlsplit("")
    except ValueError:
        return urlsplit("")


def is_local(url: str) -> bool:
    """Whether this is a service of the machine itself."""
    host = _parts(url).hostname or ""
    try:
        address = ip_address(host)
    except ValueError:
        return host == "localhost"
    return address.is_loopback or address.is_link_local


# --- AWS -----------------------------------------------------------------------------------------


def _of_amazon(
    source: CredentialSource, name: str, environment: Mapping[str, str], doing: str
) -> AmazonToken:
    """Use the AWS identity by the rules of `s3_identity`, with the URLs of this configuration."""
    # Loaded late: identities of one cloud for another are rare.
    from bao_backup.adapters.storage.s3.addresses import instance_service  # noqa: PLC0415
    from bao_backup.adapters.storage.s3.identity import choose_identity  # noqa: PLC0415

    parts = _parts(source.regional_cred_verification_url)
    if source.environment_id != "aws1":
        raise ConfigurationError(
            doing, f"{name}: the environment_id of its credential_source is not aws1", hint="create it again"
        )
    if parts.scheme != "https" or not (parts.hostname or "").startswith("sts.") or parts.username:
        raise ConfigurationError(
            doing, f"{name}: its regional_cred_verification_url is not a URL of AWS's token service"
        )
    region = environment.get("AWS_REGION", "").strip() or environment.get("AWS_DEFAULT_REGION", "").strip()
    metadata = instance_service(environment)
    if not region and not metadata:
        raise ConfigurationError(doing, "the AWS region is unknown", hint="set AWS_REGION")
    identity = choose_identity(Target(), {}, region or _ANY_REGION, environment, doing)
    return AmazonToken(source.regional_cred_verification_url, identity, region, metadata)
