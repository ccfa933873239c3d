"""Chooses the identity for Google Cloud Storage: configured credentials, else those of the environment.

Sources: Google Cloud documentation, "How Application Default Credentials works", "Service account
credentials"; AIP-4117, "External account credentials".
"""

import base64
import json
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from bao_backup.adapters.storage.credentials.user_login import home_file, is_user_login_allowed
from bao_backup.adapters.storage.gcs.external_account import CredentialSource, Subject, choose_subject
from bao_backup.adapters.storage.http.connection import split_endpoint
from bao_backup.core.decoding import LimitError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.user_input import load_json, read_text

if TYPE_CHECKING:
    from google.auth.crypt import Signer

#: The metadata service of Google's machines and pods. `GCE_METADATA_HOST` can replace it.
METADATA_HOST = "metadata.google.internal"
CREDENTIALS_VARIABLE = "GOOGLE_APPLICATION_CREDENTIALS"
#: The types of the files that gcloud writes for a user.
_USER_CREDENTIAL_TYPES = (
    "authorized_user",
    "external_account_authorized_user",
    "impersonated_service_account",
)
#: The hint for every invalid credentials file.
INVALID_FILE_HINT = "use the complete, unmodified JSON file from Google, not just the private key"
NO_CREDENTIALS_HINT = (
    "add credentials.json to the credentials, "
    f"set {CREDENTIALS_VARIABLE}, or give the pod a workload identity (for a restore Job, with policy store "
    "--for restore)"
)
_URL_FIELDS = ("token_url", "service_account_impersonation_url")
#: The fields of an external account that are passed to google-auth. No field among them can name a program,
#: and the URLs are validated.
_EXTERNAL_ACCOUNT_FIELDS = (
    "audience",
    "subject_token_type",
    "client_id",
    "client_secret",
    "service_account_impersonation",
    "workforce_pool_user_project",
    *_URL_FIELDS,
)


class ServiceAccount(NamedTuple):
    """A service account and one of its keys."""

    email: str
    signer: Signer

    @property
    def description(self) -> str:
        """The identity's name in messages, without the key."""
        return f"a key of the service account {self.email}"


class ExternalAccount(NamedTuple):
    """An identity of another provider that Google trusts. Its token is fetched again each time."""

    #: The `_EXTERNAL_ACCOUNT_FIELDS` of its credentials file.
    info: Mapping[str, Any]
    subject: Subject

    @property
    def description(self) -> str:
        """The identity's name in messages."""
        return "an external account"


class MachineIdentity(NamedTuple):
    """The identity of the machine or pod, from its metadata service."""

    url: str

    @property
    def description(self) -> str:
        """The identity's name in messages."""
        return "the machine's service account"


class GcloudLogin(NamedTuple):
    """A user's `gcloud auth application-default login`. It requires `is_user_login_allowed`."""

    #: The content of its file.
    info: Mapping[str, Any]

    @property
    def description(self) -> str:
        """The identity's name in messages."""
        return "the gcloud login (application default credentials)"


Identity = ServiceAccount | ExternalAccount | GcloudLogin | MachineIdentity


class _Credentials(msgspec.Struct):
    """Google's credentials file: the fields of a service account's key, and of an external account."""

    type: str = ""
    client_email: str = ""
    private_key_id: str = ""
    private_key: str = ""
    token_url: str = ""
    audience: str = ""
    subject_token_type: str = ""
    credential_source: CredentialSource = msgspec.field(default_factory=CredentialSource)
    service_account_impersonation_url: str = ""


def choose_identity(credentials: Mapping[str, str], environment: Mapping[str, str], doing: str) -> Identity:
    """Choose the identity. Sends no request, but reads the file of `GOOGLE_APPLICATION_CREDENTIALS`.

    Args:
        credentials: from `core.storage.settings.find_credentials`.
        environment: Google's variables, and those of AWS for an external account at AWS.
        doing: the action, for errors.

    Raises ConfigurationError for invalid credentials, without repeating them.
    """
    text = credentials.get("credentials.json", "")
    name = "credentials.json"
    file = environment.get(CREDENTIALS_VARIABLE, "").strip()
    if not text and (login := _find_gcloud_login(environment, file, doing)):
        return login
    if not text and file:
        name = f"{CREDENTIALS_VARIABLE}, {file},"
        text = read_text(file, f"{doing} with {name.removesuffix(',')}")
    if text:
        return _parse_credentials_file(text, name, environment, doing)
    host_variable = "GCE_METADATA_HOST" if environment.get("GCE_METADATA_HOST") else "GCE_METADATA_ROOT"
    host = environment.get(host_variable, "").strip() or METADATA_HOST
    split_endpoint(f"http://{host}", host_variable)
    return MachineIdentity(f"http://{host}")


def _find_gcloud_login(environment: Mapping[str, str], file: str, doing: str) -> GcloudLogin | None:
    """Return the user's gcloud login, or None if there is none or user logins are not allowed.

    `file` is the value of GOOGLE_APPLICATION_CREDENTIALS. If it is empty, gcloud's default file is read.
    """
    if not is_user_login_allowed(environment):
        return None
    folder = environment.get("CLOUDSDK_CONFIG")
    config_folder = Path(folder) if folder else home_file(environment, ".config", "gcloud")
    try:
        info = load_json(read_text(file or config_folder / "application_default_credentials.json", doing))
        credential_type = info.get("type")
        source = info.get("source_credentials", {}).get("credential_source", {})
    except ConfigurationError, LimitError, ValueError, AttributeError:
        return None  # errors in an explicitly named file are reported when it is read
    if source:
        # An external account impersonates a service account. This call only validates its token source.
        choose_subject(_parse_credential_source(source, doing), "the gcloud login", environment, doing)
    return GcloudLogin(info) if credential_type in _USER_CREDENTIAL_TYPES else None


def _parse_credential_source(source: object, doing: str) -> CredentialSource:
    try:
        return msgspec.convert(source, type=CredentialSource)
    except msgspec.MsgspecError:
        why = "the gcloud login has an invalid credential_source"
        raise ConfigurationError(doing, why, hint=INVALID_FILE_HINT) from None


def _parse_credentials_file(
    text: str, name: str, environment: Mapping[str, str], doing: str
) -> ServiceAccount | ExternalAccount:
    """Parse a Google credentials file: a service account key, or an external account configuration.

    Raises ConfigurationError, in which `name` identifies the file.
    """
    try:
        info = _parse_json_or_base64(text)
        credentials = msgspec.convert(info, type=_Credentials)
    except msgspec.MsgspecError, ValueError, RecursionError:
        # The cause could show a part of the credentials.
        raise ConfigurationError(
            doing, f"{name} is not a JSON credentials file", hint=INVALID_FILE_HINT
        ) from None
    match credentials.type:
        case "service_account":
            return _load_service_account(credentials, name, doing)
        case "external_account":
            subject = choose_subject(credentials.credential_source, name, environment, doing)
            _validate_external_account(credentials, name, doing)
            return ExternalAccount(
                {field: info[field] for field in _EXTERNAL_ACCOUNT_FIELDS if info.get(field)}, subject
            )
    raise ConfigurationError(
        doing,
        f"{name} has an unknown type",
        hint="use a service account key or an external account configuration",
    )


def _parse_json_or_base64(text: str) -> Any:
    """Parse JSON that may be wrapped in base64. Raises ValueError.

    Newlines inside strings are accepted, because some editors and terminals insert them.
    """
    try:
        return json.loads(text, strict=False)
    except ValueError:
        decoded = base64.b64decode("".join(text.split()), validate=True)
        return json.loads(decoded, strict=False)


def _load_service_account(credentials: _Credentials, name: str, doing: str) -> ServiceAccount:
    if not credentials.client_email:
        raise ConfigurationError(doing, f"{name} has no client_email", hint=INVALID_FILE_HINT)
    email = "".join(credentials.client_email.split())
    key_id = "".join(credentials.private_key_id.split())
    try:
        # A PEM contains no backslash. Templates and shells sometimes escape newlines twice.
        return ServiceAccount(email, _create_signer(credentials.private_key.replace("\\n", "\n"), key_id))
    except ValueError as error:
        raise ConfigurationError(doing, f"{name}: {error}", hint=INVALID_FILE_HINT) from None


def _create_signer(pem: str, key_id: str) -> Signer:
    """Create a signer from an RSA private key in PEM. Raises a ValueError that omits the key."""
    from cryptography.exceptions import UnsupportedAlgorithm  # noqa: PLC0415 - only for a key
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey  # noqa: PLC0415
    from cryptography.hazmat.primitives.serialization import load_pem_private_key  # noqa: PLC0415
    from google.auth.crypt import RSASigner  # noqa: PLC0415

    try:
        key = load_pem_private_key(pem.encode(), None)
    except ValueError, TypeError, UnsupportedAlgorithm:
        raise ValueError("the private key is incomplete or invalid") from None
    if not isinstance(key, RSAPrivateKey) or key.key_size < 2048:
        raise ValueError("the private key is not an RSA key of a supported size")
    return RSASigner(key, key_id)


def _validate_external_account(credentials: _Credentials, name: str, doing: str) -> None:
    """Raise ConfigurationError if a required field is missing or a URL does not use https."""
    if not credentials.audience or not credentials.subject_token_type:
        raise ConfigurationError(
            doing,
            f"{name} is missing audience or subject_token_type",
            hint="generate the credentials file again",
        )
    for field in _URL_FIELDS:
        url = getattr(credentials, field)
        if (url or field == "token_url") and split_endpoint(url, f"{field} of {name}").scheme != "https":
            raise ConfigurationError(
                doing, f"{field} of {name} must use https, because a token is sent to it"
            )
