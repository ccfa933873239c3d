"""Checks the source of an external account's subject token: a file, a service, or an identity at AWS.

Source: AIP-4117, "External account credentials". A configuration may also name a program that prints a token.
This is refused: anyone who can write the configuration could execute any program.
"""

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
_DEFAULT_STS_REGION = "us-east-1"
#: A valid header. RFC 9110, section 5.1, allows some more names.
_HEADER_PATTERN = re.compile(r"[A-Za-z0-9_-]{1,64}\n[ -~]*")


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

    @property
    def description(self) -> str:
        """The source's name in errors, without the URL's query."""
        return f"the token in {self.file}" if self.file else f"the token from {self.url.partition('?')[0]}"


class AmazonToken(NamedTuple):
    """The source of an AWS subject token: a signed request for our identity, which Google sends to AWS."""

    url: str
    identity: AmazonIdentity
    #: Empty: fetch it from the instance metadata service at `metadata_url`.
    region: str
    metadata_url: str
    description: str = "the AWS identity"


Subject = CredentialSource | AmazonToken


def choose_subject(
    source: CredentialSource, name: str, environment: Mapping[str, str], doing: str
) -> Subject:
    """Validate an external account's `credential_source`, and return where its subject token comes from.

    The subject token is another provider's proof of identity, which Google exchanges for an access token.
    This reads no token and sends no request.

    Raises ConfigurationError, in which `name` identifies the credentials file and `doing` the action.
    """
    if source.executable is not None:
        why = f"{name}: credential_source is an executable, which bao-backup does not run"
        raise ConfigurationError(
            doing,
            why,
            hint="have the executable write its token to a file, and use that file as credential_source",
        )
    problem = _find_aws_source_problem(source) if source.environment_id else _find_source_problem(source)
    if problem:
        raise ConfigurationError(
            doing, f"{name}: credential_source {problem}", hint="generate the credentials file again"
        )
    return _build_aws_subject(source, environment, doing) if source.environment_id else source


def is_local_url(url: str) -> bool:
    """Return whether a URL's host is localhost, or a loopback or link-local address."""
    host = _split_url(url).hostname or ""
    try:
        address = ip_address(host)
    except ValueError:
        return host == "localhost"
    return address.is_loopback or address.is_link_local


def _find_source_problem(source: CredentialSource) -> str:
    """Return what is wrong with a `credential_source` that names a file or URL, or "" if it is valid.

    The message never quotes the source's values, which may be secret.
    """
    token_format = source.format
    parts = _split_url(source.url)
    if token_format.type != "text" and not (
        token_format.type == "json" and token_format.subject_token_field_name
    ):
        return "has a format that is neither text nor json with subject_token_field_name"
    if source.file:
        return ""
    if not source.url:
        return "has no file, url or environment_id"
    is_secure = parts.scheme == "https" or (parts.scheme == "http" and is_local_url(source.url))
    if not (parts.hostname and is_secure) or parts.username or parts.fragment:
        return "has a url that is neither https nor local to this machine"
    has_valid_headers = all(_HEADER_PATTERN.fullmatch("\n".join(header)) for header in source.headers.items())
    return "" if has_valid_headers else "has an invalid header"


def _find_aws_source_problem(source: CredentialSource) -> str:
    """Return what is wrong with a `credential_source` for AWS, or "" if it is valid."""
    parts = _split_url(source.regional_cred_verification_url)
    if parts.scheme != "https" or not (parts.hostname or "").startswith("sts.") or parts.username:
        return "has a regional_cred_verification_url that is not an AWS STS URL"
    return "" if source.environment_id == "aws1" else "has an environment_id other than aws1"


def _split_url(url: str) -> SplitResult:
    """Split a URL. An invalid one gives empty parts."""
    try:
        parts = urlsplit(url)
        return parts if parts.port != 0 else urlsplit("")
    except ValueError:
        return urlsplit("")


def _build_aws_subject(source: CredentialSource, environment: Mapping[str, str], doing: str) -> AmazonToken:
    """Build an AWS subject token source, choosing the identity by the rules of `s3.identity`."""
    # Imported lazily: using an AWS identity for Google Cloud is rare.
    from bao_backup.adapters.storage.s3.endpoints import instance_metadata_url  # noqa: PLC0415
    from bao_backup.adapters.storage.s3.identity import choose_identity  # noqa: PLC0415

    region = environment.get("AWS_REGION", "").strip() or environment.get("AWS_DEFAULT_REGION", "").strip()
    metadata_url = instance_metadata_url(environment)
    if not region and not metadata_url:
        raise ConfigurationError(doing, "the AWS region is unknown", hint="set AWS_REGION")
    identity = choose_identity(Target(), {}, region or _DEFAULT_STS_REGION, environment, doing)
    return AmazonToken(source.regional_cred_verification_url, identity, region, metadata_url)
