"""google-auth's credentials for an external account, with a subject token from a checked source."""

from types import SimpleNamespace
from typing import Any

from google.auth import aws, identity_pool

from bao_backup.adapters.storage.credentials.context import RequestContext, read_token
from bao_backup.adapters.storage.credentials.transport import Transport
from bao_backup.adapters.storage.errors.identity import identity_service_error
from bao_backup.adapters.storage.gcs.codes import TOKEN_DENIED
from bao_backup.adapters.storage.gcs.external_account import AmazonToken, CredentialSource, is_local_url
from bao_backup.adapters.storage.gcs.identity import ExternalAccount
from bao_backup.core.decoding import LimitError
from bao_backup.core.errors.storage import StorageLoginError
from bao_backup.user_input import load_json, read_text


def create_federated_credentials(account: ExternalAccount, context: RequestContext, scope: str) -> Any:
    """Create google-auth credentials with a fresh subject token. Raises StorageError if there is none."""
    subject = account.subject
    token = (
        _sign_aws_subject_token(account, subject, context)
        if isinstance(subject, AmazonToken)
        else _read_subject_token(subject, context)
    )
    context.translator.add_secrets(token, account.info.get("client_secret"))
    supplier = SimpleNamespace(get_subject_token=lambda *_: token)
    return identity_pool.Credentials.from_info(
        {**account.info, "subject_token_supplier": supplier}, scopes=[scope]
    )


def _read_subject_token(source: CredentialSource, context: RequestContext) -> str:
    """Read the token that Google exchanges for an access token, from a file or URL.

    The content is either the token itself, or JSON with the token in one field. This is not left to
    google-auth, which would read the file without a size limit.
    """
    doing = f"{context.doing} with {source.description}"
    field = source.format.subject_token_field_name
    transport = Transport(context, doing, is_local=is_local_url(source.url))
    if source.file and source.format.type == "text":
        return read_token(source.file, context)
    if source.file:
        try:
            return transport.validate_token(
                _read_json_field(read_text(source.file, doing, error_type=StorageLoginError), field)
            )
        except StorageLoginError:
            hint = f"mount the token at that path; it must be in the JSON field {field}"
            raise StorageLoginError(
                doing, "the token file is unreadable or contains no token", hint=hint
            ) from None
    context.translator.add_secrets(*source.headers.values())
    response = transport.send("GET", source.url, source.headers)
    if response.status != 200:  # the body is omitted: it may contain a token
        raise identity_service_error(
            None, TOKEN_DENIED, response._replace(body=b""), "", doing, context.translator
        )
    return transport.validate_token(
        response.text.strip() if source.format.type == "text" else _read_json_field(response.text, field)
    )


def _read_json_field(text: str, name: str) -> object:
    """Return the stripped string in a field of a JSON object, or None if there is no such string."""
    try:
        return load_json(text)[name].strip()
    except LimitError, ValueError, LookupError, TypeError, AttributeError:
        return None


def _sign_aws_subject_token(account: ExternalAccount, subject: AmazonToken, context: RequestContext) -> str:
    """Return a signed AWS identity request as the subject token.

    google-auth's own AWS source supports neither IRSA nor EKS Pod Identity.
    """
    from bao_backup.adapters.storage.s3.identity import Keys  # noqa: PLC0415 - botocore is rarely needed
    from bao_backup.adapters.storage.s3.token_services import fetch_instance_region, fetch_keys  # noqa: PLC0415

    identity = subject.identity
    keys = identity if isinstance(identity, Keys) else fetch_keys(identity, context).keys
    context.translator.add_secrets(*keys)
    region = subject.region or fetch_instance_region(subject.metadata_url, context)
    supplier = SimpleNamespace(
        get_aws_security_credentials=lambda *_: aws.AwsSecurityCredentials(*keys),
        get_aws_region=lambda *_: region,
    )
    audience = account.info["audience"]
    token_type = account.info["subject_token_type"]
    signer = aws.Credentials(audience, token_type, aws_security_credentials_supplier=supplier)
    signer._cred_verification_url = subject.url  # noqa: SLF001 - with a supplier, no argument sets it
    return str(signer.retrieve_subject_token(None))
