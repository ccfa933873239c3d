"""Chooses the Azure storage account, its URL, and the identity.

Explicit credentials come first: a key, a shared access signature, a client secret. Then the identity of the
environment: a certificate, a federated token (Azure Workload Identity), a managed identity. Sources: Azure
Storage documentation, "Configure connection strings"; the variables are those of Azure's command line and of
its library azure-identity.
"""

import base64
import binascii
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from shutil import which
from typing import NamedTuple
from urllib.parse import parse_qsl

from bao_backup.adapters.storage.credentials.user_login import home_file, is_user_login_allowed
from bao_backup.adapters.storage.http.connection import ENDPOINT_FIELD, split_endpoint
from bao_backup.core.bounds import assume_utc
from bao_backup.core.decoding import LimitError
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.settings import find_credentials
from bao_backup.user_input import MAX_LIST_BYTES, load_json, read_text

DEFAULT_AUTHORITY = "https://login.microsoftonline.com"
#: The Azure Instance Metadata Service, which provides a machine's identity.
METADATA_SERVICE_URL = "http://169.254.169.254"
AZ_LOGIN_NAME = "the Azure CLI login"
DEFAULT_ENDPOINT_SUFFIX = "core.windows.net"
NO_CREDENTIALS_HINT = (
    "set accountKey, connectionString, sasToken or clientSecret in the credentials, or give the pod or "
    "machine a workload identity or managed identity"
)
#: The credential variables that AKS sets in a pod, or a user on a machine.
CREDENTIAL_VARIABLES = (
    "AZURE_STORAGE_KEY",
    "AZURE_STORAGE_CONNECTION_STRING",
    "AZURE_STORAGE_SAS_TOKEN",
    "AZURE_CLIENT_ID",
    "AZURE_TENANT_ID",
    "AZURE_CLIENT_SECRET",
)
#: Settings that are not secret. They may come from the environment even if the secret does not.
ID_NAMES = ("clientId", "tenantId")
_CERTIFICATE_VARIABLE = "AZURE_CLIENT_CERTIFICATE_PATH"
_TOKEN_FILE_VARIABLE = "AZURE_FEDERATED_TOKEN_FILE"  # noqa: S105 - the name of a variable


class AccountKey(NamedTuple):
    """One of the account's two keys, in base64: requests are signed with it."""

    key: str

    @property
    def description(self) -> str:
        """The identity's name in messages, without the key."""
        return "an account key"


class SharedAccess(NamedTuple):
    """A shared access signature (SAS): a query that is added to each request, without "?"."""

    token: str

    @property
    def description(self) -> str:
        """The identity's name in messages, without the signature."""
        return "a shared access signature"

    @property
    def expiry(self) -> datetime | None:
        """When the SAS (parameter `se`) or its delegation key (`ske`) expires, whichever is first.

        None if the token contains no valid expiry, as when a stored access policy defines it.
        """
        expiries = []
        for name, value in parse_qsl(self.token):
            if name in {"se", "ske"}:
                with suppress(ValueError):  # the service will reject an invalid time, with a reason
                    expiry = datetime.fromisoformat(value)
                    expiries.append(assume_utc(expiry))
        return min(expiries, default=None)


class ClientSecret(NamedTuple):
    """An application of Microsoft Entra ID with a secret."""

    authority: str
    tenant: str
    client: str
    secret: str

    @property
    def description(self) -> str:
        """The identity's name in messages, without the secret."""
        return f"a client secret of the application {self.client}"


class ClientCertificate(NamedTuple):
    """An application with its certificate and key in `file`, which is reread for each login."""

    authority: str
    tenant: str
    client: str
    file: str
    password: str
    #: Whether to send the whole chain, for an application that trusts a subject and an issuer.
    with_chain: bool

    @property
    def description(self) -> str:
        """The identity's name in messages, without the password."""
        return f"a certificate of the application {self.client}"


class FederatedToken(NamedTuple):
    """An application that trusts the issuer of the token in `token_file`, which is reread for each login."""

    authority: str
    tenant: str
    client: str
    token_file: str

    @property
    def description(self) -> str:
        """The identity's name in messages."""
        return f"the application {self.client} with a federated token"


class ManagedIdentity(NamedTuple):
    """The identity of this machine or container, from its local metadata service."""

    url: str
    #: The client id of one of its identities. Empty: the only one, or the system-assigned one.
    client: str
    #: The header that App Service and Container Apps require. Empty on a virtual machine.
    header: str

    @property
    def description(self) -> str:
        """The identity's name in messages."""
        return "the managed identity"


class AzLogin(NamedTuple):
    """A user's `az login`, combined with the managed identity. It requires `is_user_login_allowed`."""

    #: Tried first if it has a client ID. Each of the two is the fallback for the other.
    managed_identity: ManagedIdentity

    @property
    def description(self) -> str:
        """The names of both identities for messages, in the order in which they are tried."""
        names = (AZ_LOGIN_NAME, self.managed_identity.description)
        return ", falling back to ".join(names[::-1] if self.managed_identity.client else names)


Application = ClientSecret | ClientCertificate | FederatedToken
Identity = AccountKey | SharedAccess | Application | AzLogin | ManagedIdentity


class StorageAccount(NamedTuple):
    """A storage account: its name, the URL of its blobs without a final slash, and the identity."""

    name: str
    url: str
    identity: Identity


def choose_account(
    target: Target, credentials: Mapping[str, str], environment: Mapping[str, str], doing: str
) -> StorageAccount:
    """Choose the account and the identity. Reads no token, and sends no request.

    Args:
        target: the store's location and options.
        credentials: from `core.storage.settings.find_credentials`.
        environment: Azure's own variables, for settings that the credentials do not have.
        doing: the action, for errors.

    Raises ConfigurationError if settings are missing, malformed or contradictory.
    """
    from_environment = find_credentials(
        {name: environment[name] for name in CREDENTIAL_VARIABLES if name in environment}
    )
    if _has_secret(credentials):
        from_environment = {name: from_environment[name] for name in ID_NAMES if name in from_environment}
    merged = {**from_environment, **credentials}
    connection_string = merged.get("connectionString", "")
    connection_fields = parse_connection_string(connection_string, doing) if connection_string else {}
    identity = _explicit_identity(merged, connection_fields, environment, doing) or ambient_identity(
        merged, environment, doing
    )
    name = _resolve_account_name(target, connection_fields, environment, doing)
    url = (
        target.endpoint or connection_fields.get("blobendpoint", "") or _default_url(name, connection_fields)
    )
    split_endpoint(url, ENDPOINT_FIELD if target.endpoint else "the endpoint in connectionString")
    return StorageAccount(name, url.rstrip("/"), identity)


def parse_connection_string(text: str, doing: str) -> dict[str, str]:
    """Parse "AccountName=...;AccountKey=...;..." into its fields, keyed by lowercase name.

    Raises ConfigurationError if a field has no value or occurs twice. The error does not repeat the text.
    """
    fields: dict[str, str] = {}
    for part in filter(None, (part.strip() for part in text.split(";"))):
        name, separator, value = part.partition("=")
        name = name.strip().lower()
        if not separator or not name.isalnum() or name in fields:
            raise ConfigurationError(
                doing,
                "connectionString is invalid",
                hint="copy the whole string: AccountName=...;AccountKey=...;...",
            )
        fields[name] = value.strip()
    return fields


def _has_secret(credentials: Mapping[str, str]) -> bool:
    names = ("accountKey", "connectionString", "sasToken", "clientSecret")
    return any(name in credentials for name in names)


def _explicit_identity(
    credentials: Mapping[str, str],
    connection_fields: Mapping[str, str],
    environment: Mapping[str, str],
    doing: str,
) -> Identity | None:
    """Return the identity in the credentials, if any. Raises ConfigurationError if there are several."""
    identities: dict[str, Identity] = {}
    if key := credentials.get("accountKey"):
        identities["accountKey"] = AccountKey(_validate_account_key(key, doing))
    if token := credentials.get("sasToken"):
        identities["sasToken"] = SharedAccess(_normalize_sas_token(token, doing))
    if secret := credentials.get("clientSecret"):
        identities["clientSecret"] = ClientSecret(
            *_application_settings(credentials, "clientSecret", environment, doing), secret
        )
    if connection_fields:
        identities["connectionString"] = _connection_string_identity(connection_fields, doing)
    if len(identities) > 1:
        raise ConfigurationError(
            doing, f"{' and '.join(identities)} cannot be used together", hint="keep only one of them"
        )
    return next(iter(identities.values()), None)


def _connection_string_identity(fields: Mapping[str, str], doing: str) -> AccountKey | SharedAccess:
    """Return the account key or the SAS in a parsed connection string, which must have exactly one."""
    key = fields.get("accountkey")
    signature = fields.get("sharedaccesssignature")
    if bool(key) == bool(signature):
        conflict = "both AccountKey and" if key else "neither AccountKey nor"
        raise ConfigurationError(
            doing, f"connectionString has {conflict} SharedAccessSignature", hint="set exactly one of them"
        )
    if key:
        return AccountKey(_validate_account_key(key, doing))
    return SharedAccess(_normalize_sas_token(signature or "", doing))


def ambient_identity(
    credentials: Mapping[str, str], environment: Mapping[str, str], doing: str
) -> Application | AzLogin | ManagedIdentity:
    """Return the identity that the environment provides, for when no key or secret is configured.

    The first available one is chosen: a client certificate, a federated token, the managed identity of App
    Service or Container Apps, the user's `az login`, or the virtual machine's managed identity. Only clientId
    and tenantId are read from `credentials`.
    """
    certificate_file = environment.get(_CERTIFICATE_VARIABLE, "").strip()
    if (
        certificate_file
        and all(name in credentials for name in ID_NAMES)
        and _is_credential_allowed(environment, "prod", "environment")
    ):
        password = environment.get("AZURE_CLIENT_CERTIFICATE_PASSWORD", "")
        with_chain = bool(environment.get("AZURE_CLIENT_SEND_CERTIFICATE_CHAIN"))
        return ClientCertificate(
            *_application_settings(credentials, _CERTIFICATE_VARIABLE, environment, doing),
            certificate_file,
            password,
            with_chain,
        )
    # azure-identity also treats a federated token as a managed identity.
    token_file = environment.get(_TOKEN_FILE_VARIABLE, "").strip()
    if token_file and _is_credential_allowed(environment, "prod", "workloadidentity", "managedidentity"):
        return FederatedToken(
            *_application_settings(credentials, _TOKEN_FILE_VARIABLE, environment, doing), token_file
        )
    client_id = credentials.get("clientId", "")
    url = environment.get("IDENTITY_ENDPOINT", "").strip()
    header = environment.get("IDENTITY_HEADER", "").strip()
    if url and header:
        split_endpoint(url, "IDENTITY_ENDPOINT")
        return ManagedIdentity(url, client_id, header)
    host = environment.get("AZURE_POD_IDENTITY_AUTHORITY_HOST", "").strip() or METADATA_SERVICE_URL
    split_endpoint(host, "AZURE_POD_IDENTITY_AUTHORITY_HOST")
    managed_identity = ManagedIdentity(f"{host.rstrip('/')}/metadata/identity/oauth2/token", client_id, "")
    allows_az_login = is_user_login_allowed(environment) and _is_credential_allowed(
        environment, "dev", "azurecli"
    )
    return AzLogin(managed_identity) if allows_az_login and _has_az_login(environment) else managed_identity


def _is_credential_allowed(environment: Mapping[str, str], *names: str) -> bool:
    """Return whether AZURE_TOKEN_CREDENTIALS is unset or selects one of `names`.

    The variable restricts azure-identity to a group of credentials ("prod" or "dev") or to one class. `names`
    gives classes in lowercase and without their suffix: "azurecli" for AzureCliCredential.
    """
    chosen = environment.get("AZURE_TOKEN_CREDENTIALS", "").strip().lower().removesuffix("credential")
    return not chosen or chosen in names


def _has_az_login(environment: Mapping[str, str]) -> bool:
    """Return whether `az` is installed and a user is logged in with it.

    The profile file remains after `az logout`, but has no subscriptions.
    """
    folder = environment.get("AZURE_CONFIG_DIR") or home_file(environment, ".azure")
    try:
        profile = load_json(read_text(Path(folder, "azureProfile.json"), AZ_LOGIN_NAME, limit=MAX_LIST_BYTES))
        subscriptions = profile.get("subscriptions")
    except ConfigurationError, LimitError, ValueError, AttributeError:
        return False
    return bool(subscriptions and which("az", path=environment.get("PATH")))


def _application_settings(
    credentials: Mapping[str, str], name: str, environment: Mapping[str, str], doing: str
) -> tuple[str, str, str]:
    """Return the Entra ID login URL (the "authority"), the tenant ID and the client ID of an application.

    Raises ConfigurationError if one is missing or invalid. `name` is the setting that requires them, such as
    "clientSecret", and is only used in that error.
    """
    tenant = credentials.get("tenantId", "")
    client = credentials.get("clientId", "")
    if not tenant or not client:
        hint = "add them to the credentials, or set AZURE_TENANT_ID and AZURE_CLIENT_ID"
        raise ConfigurationError(doing, f"{name} requires tenantId and clientId", hint=hint)
    if not tenant.replace("-", "").replace(".", "").isalnum():
        raise ConfigurationError(doing, "tenantId is neither an ID nor a domain name")
    url = environment.get("AZURE_AUTHORITY_HOST", "").strip() or DEFAULT_AUTHORITY
    url = url if "://" in url else f"https://{url}"
    if split_endpoint(url, "AZURE_AUTHORITY_HOST").scheme != "https":
        raise ConfigurationError(
            "read AZURE_AUTHORITY_HOST", "the URL must use https, because a secret is sent to it"
        )
    return url.rstrip("/"), tenant, client


def _resolve_account_name(
    target: Target, connection_fields: Mapping[str, str], environment: Mapping[str, str], doing: str
) -> str:
    """Return the storage account's name. The target and the connection string must agree on it."""
    connection_account = connection_fields.get("accountname", "")
    if target.account and connection_account and target.account != connection_account:
        raise ConfigurationError(
            doing,
            "azure.storageAccount and connectionString name different accounts",
            hint="use the same account in both",
        )
    name = target.account or connection_account or environment.get("AZURE_STORAGE_ACCOUNT", "").strip()
    if not name:
        hint = "set azure.storageAccount; without a document, use azure://CONTAINER/PREFIX?account=ACCOUNT"
        raise ConfigurationError(doing, "no storage account is configured", hint=hint)
    if not name.isascii() or not name.replace("-", "").isalnum():
        raise ConfigurationError(doing, "the storage account name is invalid")
    return name


def _default_url(name: str, connection_fields: Mapping[str, str]) -> str:
    """Build the blob service URL of the storage account `name`, for when no endpoint is configured."""
    protocol = connection_fields.get("defaultendpointsprotocol") or "https"
    return f"{protocol}://{name}.blob.{connection_fields.get('endpointsuffix') or DEFAULT_ENDPOINT_SUFFIX}"


def _validate_account_key(key: str, doing: str) -> str:
    try:
        base64.b64decode(key, validate=True)
    except (binascii.Error, ValueError) as error:
        hint = "copy the whole key, including the trailing ="
        raise ConfigurationError(doing, "the account key is not valid base64", hint=hint) from error
    return key


def _normalize_sas_token(token: str, doing: str) -> str:
    """Validate a SAS token, and return it in the form to append to a URL's query."""
    token = token.removeprefix("?")
    if not {"sig", "sv"} <= {name for name, _ in parse_qsl(token)}:
        hint = "copy the whole token, from sv= to sig=, without the URL before it"
        raise ConfigurationError(doing, "the shared access signature is invalid", hint=hint)
    # The service decodes a plus in a query as a space, but the signature is base64 and has no spaces.
    return token.replace("+", "%2B")
