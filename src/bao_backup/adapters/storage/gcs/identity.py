"""Chooses the identity for Google Cloud Storage: configured credentials, else those of the environment.

Sources: Google Cloud documentation, "How Application Default Credentials works", "Service account
credentials"; AIP-4117, "External account credentials".
"""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from bao_backup.adapters.storage.credentials.user_login import (
    has_library,
    home_file,
    is_allowed,
    load_library,
)
from bao_backup.adapters.storage.gcs.external_account import CredentialSource, Subject, choose_subject
from bao_backup.adapters.storage.http.connection import split_endpoint
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import ExtraMissingError

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

#: The metadata service of Google's machines and pods. `GCE_METADATA_HOST` can replace it.
METADATA_HOST = "metadata.google.internal"
VARIABLE = "GOOGLE_APPLICATION_CREDENTIALS"
EXTRA = "install the extra, as pip install '/path/to/bao-backup[gcp]', or use a workload identity"
#: The types of the files that gcloud writes for a person.
_OF_PEOPLE = ("authorized_user", "external_account_authorized_user", "impersonated_service_account")
#: The hint for every invalid credentials file.
WHOLE_FILE = "give the JSON file as Google made it: whole and unchanged, and not the private key alone"
REMEDY = (
    f"give credentials.json beside it, or {VARIABLE}, or a workload identity to the pod; gcloud's login needs"
    " the extra gcp"
)


class ServiceAccount(NamedTuple):
    """A service account and one of its keys."""

    email: str
    key_id: str
    key: RSAPrivateKey

    @property
    def in_words(self) -> str:
        """For people, without the key."""
        return f"a key of the service account {self.email}"


class ExternalAccount(NamedTuple):
    """An identity of another provider that Google trusts. Its token is fetched again each time."""

    token_url: str
    audience: str
    token_type: str
    subject: Subject
    #: The service account to impersonate. Empty: none.
    impersonation_url: str

    @property
    def in_words(self) -> str:
        """For people."""
        return "an external account"


class Machine(NamedTuple):
    """The identity of the machine or pod, from its metadata service."""

    url: str

    @property
    def in_words(self) -> str:
        """For people."""
        return "the machine's service account"


class GcloudLogin(NamedTuple):
    """The login of a person by `gcloud auth application-default login`, if `user_login` allows it."""

    #: The action, for errors.
    doing: str

    @property
    def in_words(self) -> str:
        """For people."""
        return "the login of gcloud (application default credentials)"


Identity = ServiceAccount | ExternalAccount | GcloudLogin | Machine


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
        credentials: as `core.storage.find_credentials` gives them.
        environment: Google's variables, and those of AWS for an external account at AWS.
        doing: the action, for errors.

    Raises ConfigurationError for invalid credentials, without repeating them.
    """
    text, name = credentials.get("credentials.json", ""), "credentials.json"
    file = environment.get(VARIABLE, "").strip()
    if not text and _has_login(environment, file):
        load_library("google.auth", "gcp", doing)
        return GcloudLogin(doing)
    if not text and file:
        name = f"{VARIABLE}, {file},"
        try:
            text = Path(file).read_text(encoding="utf-8", errors="replace")
        except OSError as error:
            why = f"{name} cannot be read: {(error.strerror or 'unreadable').lower()}"
            raise ConfigurationError(doing, why) from error
    if text:
        return _of_file(text, name, environment, doing)
    host = environment.get("GCE_METADATA_HOST", "").strip() or METADATA_HOST
    split_endpoint(f"http://{host}", "GCE_METADATA_HOST")
    return Machine(f"http://{host}/computeMetadata/v1/instance/service-accounts/default/token")


def _has_login(environment: Mapping[str, str], file: str) -> bool:
    """Whether a person has logged in with gcloud, and that login may be used."""
    if not is_allowed(environment):
        return False
    folder = environment.get("CLOUDSDK_CONFIG")
    usual = Path(folder) if folder else home_file(environment, ".config", "gcloud")
    if not file and not has_library("google.auth"):
        return False
    try:
        text = Path(file or usual / "application_default_credentials.json").read_text(encoding="utf-8")
        return json.loads(text).get("type") in _OF_PEOPLE
    except (OSError, ValueError, AttributeError):
        return False  # errors in an explicitly named file are reported when it is read


def _of_file(
    text: str, name: str, environment: Mapping[str, str], doing: str
) -> ServiceAccount | ExternalAccount:
    try:
        given = msgspec.convert(_parsed(text), type=_Credentials)
    except (msgspec.MsgspecError, ValueError):
        # The cause could show a part of the credentials.
        raise ConfigurationError(
            doing, f"{name} is not a credentials file in JSON", hint=WHOLE_FILE
        ) from None
    match given.type:
        case "service_account":
            return _service_account(given, name, doing)
        case "external_account":
            return _external_account(given, name, environment, doing)
    raise ConfigurationError(
        doing,
        f"{name} has an unknown type",
        hint="use a service account's key, or an external account's configuration",
    )


def _parsed(text: str) -> object:
    """The JSON of the file. It may be encoded in base64 once more. Raises ValueError.

    `strict=False`: some editors and terminals break the lines inside its texts.
    """
    try:
        return json.loads(text, strict=False)
    except ValueError:
        decoded = base64.b64decode("".join(text.split()), validate=True)
        return json.loads(decoded, strict=False)


def _service_account(given: _Credentials, name: str, doing: str) -> ServiceAccount:
    if not given.client_email:
        raise ConfigurationError(doing, f"{name} has no client_email", hint=WHOLE_FILE)
    try:
        from bao_backup.adapters.storage.http.jwt import read_key  # noqa: PLC0415 - an extra
    except ImportError as error:
        why = f"{name} is a service account's key, and the library cryptography is not installed"
        raise ExtraMissingError(doing, why, hint=EXTRA) from error
    try:
        # A PEM contains no backslash. Templates and shells sometimes escape line ends twice.
        key = read_key(given.private_key.replace("\\n", "\n"))
    except ValueError as error:
        raise ConfigurationError(doing, f"{name}: {error}", hint=WHOLE_FILE) from None
    email, key_id = ("".join(text.split()) for text in (given.client_email, given.private_key_id))
    return ServiceAccount(email, key_id, key)


def _external_account(
    given: _Credentials, name: str, environment: Mapping[str, str], doing: str
) -> ExternalAccount:
    subject = choose_subject(given.credential_source, name, environment, doing)
    if not given.audience or not given.subject_token_type:
        raise ConfigurationError(
            doing, f"{name} lacks audience or subject_token_type", hint="create it again"
        )
    for url, field in (
        (given.token_url, "token_url"),
        (given.service_account_impersonation_url, "service_account_impersonation_url"),
    ):
        optional = field != "token_url" and not url
        if not optional and split_endpoint(url, f"{field} of {name}").scheme != "https":
            raise ConfigurationError(doing, f"{field} of {name} must be https: a token is sent to it")
    return ExternalAccount(
        given.token_url,
        given.audience,
        given.subject_token_type,
        subject,
        given.service_account_impersonation_url,
    )
