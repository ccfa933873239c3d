"""google-auth's credentials for an external account, with a subject token from a checked source."""

from __future__ import annotations

from typing import Any, NamedTuple

from google.auth import aws, identity_pool

from bao_backup.adapters.storage.credentials.request import RequestContext, read_token
from bao_backup.adapters.storage.credentials.transport import Transport
from bao_backup.adapters.storage.errors.identity import refused
from bao_backup.adapters.storage.gcs.codes import NOT_GIVEN
from bao_backup.adapters.storage.gcs.external_account import (
    AmazonToken,
    FileToken,
    ServiceToken,
    is_local,
    subject_name,
)
from bao_backup.adapters.storage.gcs.identity import ExternalAccount
from bao_backup.adapters.storage.gcs.request import GoogleRequest
from bao_backup.adapters.storage.http.request import HttpAnswer
from bao_backup.core.errors.storage import StorageError, StorageLoginError


class _Subject(NamedTuple):
    """A token, as google-auth's `SubjectTokenSupplier`."""

    token: str

    def get_subject_token(self, _context: object, _request: object) -> str:
        return self.token


class _Amazon(NamedTuple):
    """Keys and region, as google-auth's `AwsSecurityCredentialsSupplier`."""

    keys: aws.AwsSecurityCredentials
    region: str

    def get_aws_security_credentials(self, _context: object, _request: object) -> aws.AwsSecurityCredentials:
        return self.keys

    def get_aws_region(self, _context: object, _request: object) -> str:
        return self.region


def federated(account: ExternalAccount, asking: RequestContext, scope: str) -> Any:
    """The credentials, with a new subject token. Raises StorageError if there is none."""
    subject = account.subject
    if isinstance(subject, AmazonToken):
        token = _of_amazon(account, subject, asking)
    elif isinstance(subject, FileToken) and not subject.field:
        token = read_token(subject.file, asking)
    else:
        token = _of_source(account, subject, asking)
    asking.translator.hide(token, account.options.get("client_secret"))
    settings = {
        **account.options,
        "audience": account.audience,
        "subject_token_type": account.token_type,
        "token_url": account.token_url,
        "service_account_impersonation_url": account.impersonation_url or None,
        "subject_token_supplier": _Subject(token),
    }
    return identity_pool.Credentials.from_info(settings, scopes=[scope])


def _of_source(account: ExternalAccount, subject: FileToken | ServiceToken, asking: RequestContext) -> str:
    """The token of a service, or in a file of JSON."""
    doing = f"{asking.doing} with {subject_name(subject)}"
    source: dict[str, object] = {}
    if subject.field:
        source["format"] = {"type": "json", "subject_token_field_name": subject.field}
    if isinstance(subject, FileToken):
        source["file"] = subject.file
    else:
        source |= {"url": subject.url, "headers": dict(subject.headers)}
        asking.translator.hide(*subject.headers.values())
    transport = Transport(asking, doing, nearby=isinstance(subject, ServiceToken) and is_local(subject.url))
    reader = identity_pool.Credentials(account.audience, account.token_type, credential_source=source)

    def refusal(answer: HttpAnswer) -> StorageError:
        # The answer is not shown: it may contain a token.
        return refused(None, NOT_GIVEN, answer._replace(body=b""), "", doing, asking.translator)

    def read() -> str:
        return transport.checked(reader.retrieve_subject_token(GoogleRequest(transport)).strip())

    try:
        return transport.run(read, refusal, "token")
    except StorageLoginError:
        if isinstance(subject, ServiceToken):
            raise
    hint = f"mount it there; the token is expected in the field {subject.field} of JSON"
    raise StorageLoginError(doing, "the token file cannot be read, or contains no token", hint=hint)


def _of_amazon(account: ExternalAccount, subject: AmazonToken, asking: RequestContext) -> str:
    """A signed request for our identity at AWS. google-auth's own source knows neither IRSA nor pods."""
    from bao_backup.adapters.storage.s3.identity import Keys  # noqa: PLC0415 - botocore is rarely needed
    from bao_backup.adapters.storage.s3.token_services import fetch, instance_region  # noqa: PLC0415

    identity = subject.identity
    keys = identity if isinstance(identity, Keys) else fetch(identity, asking).keys
    asking.translator.hide(*keys)
    region = subject.region or instance_region(subject.metadata, asking)
    supplier = _Amazon(aws.AwsSecurityCredentials(*keys), region)
    signer = aws.Credentials(account.audience, account.token_type, aws_security_credentials_supplier=supplier)
    signer._cred_verification_url = subject.url  # noqa: SLF001 - with a supplier, no argument sets it
    return str(signer.retrieve_subject_token(None))
