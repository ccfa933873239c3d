"""Chooses the Azure storage account, its URL, and the identity.

Explicit credentials come first: a key, a shared access signature, a client secret. Then the identity of the
environment: a certificate, a federated token (Azure Workload Identity), a managed identity. Sources: Azure
Storage documentation, "Configure connection strings"; the variables are those of Azure's command line and of
its library azure-identity.
"""

from __future__ import annotations

import base64
import binascii
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from shutil import which
from typing import NamedTuple
from urllib.parse import parse_qsl

from bao_backup.adapters.storage.credentials.user_login import home_file, is_allowed
from bao_backup.adapters.storage.http.connection import ENDPOINT, split_endpoint
from bao_backup.core.decoding import LimitError
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.settings import find_credentials
from bao_backup.user_input import LIST, load_json, read_text

AUTHORITY = "https://login.microsoftonline.com"
#: Where a machine of Azure gets its identity (Azure Instance Metadata Service).
MACHINE = "http://169.254.169.254"
AZ = "the Azure CLI login"
SUFFIX = "core.windows.net"
REMEDY = (
    "set accountKey, connectionString, sasToken or clientSecret in the credentials, or give the pod or "
    "machine a workload identity or managed identity"
)
#: The variables that AKS sets in a pod, and people on a machine.
VARIABLES = (
    *("AZURE_STORAGE_KEY", "AZURE_STORAGE_CONNECTION_STRING", "AZURE_STORAGE_SAS_TOKEN"),
    *("AZURE_CLIENT_ID", "AZURE_TENANT_ID", "AZURE_CLIENT_SECRET"),
)
#: Settings that are not secret. They may come from the environment even if the secret does not.
IDS = ("clientId", "tenantId")
_CERTIFICATE, _TOKEN_FILE = "AZURE_CLIENT_CERTIFICATE_PATH", "AZURE_FEDERATED_TOKEN_FILE"


class AccountKey(NamedTuple):
    """One of the account's two keys, in base64: requests are signed with it."""

    key: str

    @property
    def in_words(self) -> str:
        """For people, without the key."""
        return "an account key"


class SharedAccess(NamedTuple):
    """A shared access signature (SAS): a query that is added to each request, without "?"."""

    token: str

    @property
    def in_words(self) -> str:
        """For people, without the signature."""
        return "a shared access signature"

    @property
    def end(self) -> datetime | None:
        """When it or its delegation key expires. None if only a stored access policy says that."""
        ends = []
        for name, value in parse_qsl(self.token):
            if name in {"se", "ske"}:
                with suppress(ValueError):  # the service refuses it, and says why
                    end = datetime.fromisoformat(value)
                    ends.append(end.replace(tzinfo=end.tzinfo or UTC))
        return min(ends, default=None)


class ClientSecret(NamedTuple):
    """An application of Microsoft Entra ID with a secret."""

    authority: str
    tenant: str
    client: str
    secret: str

    @property
    def in_words(self) -> str:
        """For people, without the secret."""
        return f"a client secret of the application {self.client}"


class ClientCertificate(NamedTuple):
    """An application with a certificate and its key in this file, which is read again each time."""

    authority: str
    tenant: str
    client: str
    file: str
    password: str
    #: Whether to send the whole chain, for an application that trusts a subject and an issuer.
    with_chain: bool

    @property
    def in_words(self) -> str:
        """For people, without the password."""
        return f"a certificate of the application {self.client}"


class FederatedToken(NamedTuple):
    """An application that trusts the issuer of the token in this file, which is read again each time."""

    authority: str
    tenant: str
    client: str
    token_file: str

    @property
    def in_words(self) -> str:
        """For people."""
        return f"the application {self.client} with a federated token"


class ManagedIdentity(NamedTuple):
    """The identity of this machine or container, from a service beside it."""

    url: str
    #: The client id of one of its identities. Empty: the only one, or the system-assigned one.
    client: str
    #: The header that App Service and Container Apps require. Empty on a virtual machine.
    header: str

    @property
    def in_words(self) -> str:
        """For people."""
        return "the managed identity"


class AzLogin(NamedTuple):
    """The login of a person by `az login`, if `user_login` allows it, and the machine's identity."""

    #: It comes first if it is named by a client id. Each stands in for the other.
    machine: ManagedIdentity

    @property
    def in_words(self) -> str:
        """For people."""
        names = (AZ, self.machine.in_words)
        return ", falling back to ".join(names[::-1] if self.machine.client else names)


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
        target: of the store.
        credentials: as `core.storage.find_credentials` gives them.
        environment: Azure's own variables, for settings that the credentials do not have.
        doing: the action, for errors.

    Raises ConfigurationError if settings are missing, malformed or contradictory.
    """
    of_environment = find_credentials({name: environment[name] for name in VARIABLES if name in environment})
    if _given(credentials):
        of_environment = {name: of_environment[name] for name in IDS if name in of_environment}
    given = {**of_environment, **credentials}
    text = given.get("connectionString", "")
    parts = parse_connection_string(text, doing) if text else {}
    identity = _explicit(given, parts, environment, doing) or ambient_identity(given, environment, doing)
    name = _name(target, parts, environment, doing)
    url = target.endpoint or parts.get("blobendpoint", "") or _default_url(name, parts)
    split_endpoint(url, ENDPOINT if target.endpoint else "the endpoint in connectionString")
    return StorageAccount(name, url.rstrip("/"), identity)


def parse_connection_string(text: str, doing: str) -> dict[str, str]:
    """Its fields by their names in lower case: "AccountName=...;AccountKey=...;..." taken apart.

    Raises ConfigurationError if a field has no value or occurs twice. The error does not repeat the text.
    """
    fields: dict[str, str] = {}
    for part in filter(None, (part.strip() for part in text.split(";"))):
        name, is_field, value = part.partition("=")
        name = name.strip().lower()
        if not is_field or not name.isalnum() or name in fields:
            raise ConfigurationError(
                doing,
                "connectionString is invalid",
                hint="copy the whole string: AccountName=...;AccountKey=...;...",
            )
        fields[name] = value.strip()
    return fields


def _given(credentials: Mapping[str, str]) -> bool:
    names = ("accountKey", "connectionString", "sasToken", "clientSecret")
    return any(name in credentials for name in names)


def _explicit(
    given: Mapping[str, str], parts: Mapping[str, str], environment: Mapping[str, str], doing: str
) -> Identity | None:
    """The identity from the given credentials. Only one may be given."""
    found: dict[str, Identity] = {}
    if key := given.get("accountKey"):
        found["accountKey"] = AccountKey(_checked_key(key, doing))
    if token := given.get("sasToken"):
        found["sasToken"] = SharedAccess(_checked_signature(token, doing))
    if secret := given.get("clientSecret"):
        found["clientSecret"] = ClientSecret(*_application(given, "clientSecret", environment, doing), secret)
    if parts:
        found["connectionString"] = _of_connection_string(parts, doing)
    if len(found) > 1:
        raise ConfigurationError(
            doing, f"{' and '.join(found)} cannot be used together", hint="keep only one of them"
        )
    return next(iter(found.values()), None)


def _of_connection_string(parts: Mapping[str, str], doing: str) -> AccountKey | SharedAccess:
    key, signature = parts.get("accountkey"), parts.get("sharedaccesssignature")
    if bool(key) == bool(signature):
        said = "both AccountKey and" if key else "neither AccountKey nor"
        raise ConfigurationError(
            doing, f"connectionString has {said} SharedAccessSignature", hint="set exactly one of them"
        )
    if key:
        return AccountKey(_checked_key(key, doing))
    return SharedAccess(_checked_signature(signature or "", doing))


def ambient_identity(
    given: Mapping[str, str], environment: Mapping[str, str], doing: str
) -> Application | AzLogin | ManagedIdentity:
    """The identity of the environment. `given` may have clientId and tenantId."""
    file = environment.get(_CERTIFICATE, "").strip()
    if file and all(name in given for name in IDS) and _is_chosen(environment, "prod", "environment"):
        password = environment.get("AZURE_CLIENT_CERTIFICATE_PASSWORD", "")
        with_chain = bool(environment.get("AZURE_CLIENT_SEND_CERTIFICATE_CHAIN"))
        return ClientCertificate(
            *_application(given, _CERTIFICATE, environment, doing), file, password, with_chain
        )
    # To the library, a federated token is also a managed identity.
    file = environment.get(_TOKEN_FILE, "").strip()
    if file and _is_chosen(environment, "prod", "workloadidentity", "managedidentity"):
        return FederatedToken(*_application(given, _TOKEN_FILE, environment, doing), file)
    client = given.get("clientId", "")
    url = environment.get("IDENTITY_ENDPOINT", "").strip()
    header = environment.get("IDENTITY_HEADER", "").strip()
    if url and header:
        split_endpoint(url, "IDENTITY_ENDPOINT")
        return ManagedIdentity(url, client, header)
    host = environment.get("AZURE_POD_IDENTITY_AUTHORITY_HOST", "").strip() or MACHINE
    split_endpoint(host, "AZURE_POD_IDENTITY_AUTHORITY_HOST")
    machine = ManagedIdentity(f"{host.rstrip('/')}/metadata/identity/oauth2/token", client, "")
    may_log_in = is_allowed(environment) and _is_chosen(environment, "dev", "azurecli")
    return AzLogin(machine) if may_log_in and _has_login(environment) else machine


def _is_chosen(environment: Mapping[str, str], *names: str) -> bool:
    """Whether AZURE_TOKEN_CREDENTIALS allows a credential of one of these groups or classes."""
    chosen = environment.get("AZURE_TOKEN_CREDENTIALS", "").strip().lower().removesuffix("credential")
    return not chosen or chosen in names


def _has_login(environment: Mapping[str, str]) -> bool:
    """Whether a person has logged in with az. Its file stays after `az logout`, without subscriptions."""
    folder = environment.get("AZURE_CONFIG_DIR") or home_file(environment, ".azure")
    try:
        accounts = load_json(read_text(Path(folder, "azureProfile.json"), AZ, limit=LIST)).get(
            "subscriptions"
        )
    except (ConfigurationError, LimitError, ValueError, AttributeError):
        return False
    return bool(accounts and which("az", path=environment.get("PATH")))


def _application(
    given: Mapping[str, str], name: str, environment: Mapping[str, str], doing: str
) -> tuple[str, str, str]:
    """The authority, the tenant and the client for the credential with this name."""
    tenant, client = given.get("tenantId", ""), given.get("clientId", "")
    if not tenant or not client:
        hint = "add them to the credentials, or set AZURE_TENANT_ID and AZURE_CLIENT_ID"
        raise ConfigurationError(doing, f"{name} requires tenantId and clientId", hint=hint)
    if not tenant.replace("-", "").replace(".", "").isalnum():
        raise ConfigurationError(doing, "tenantId is neither an ID nor a domain name")
    url = environment.get("AZURE_AUTHORITY_HOST", "").strip() or AUTHORITY
    url = url if "://" in url else f"https://{url}"
    if split_endpoint(url, "AZURE_AUTHORITY_HOST").scheme != "https":
        raise ConfigurationError(
            "read AZURE_AUTHORITY_HOST", "the URL must use https, because a secret is sent to it"
        )
    return url.rstrip("/"), tenant, client


def _name(target: Target, parts: Mapping[str, str], environment: Mapping[str, str], doing: str) -> str:
    """The name of the account. It must be the same as in a connection string."""
    of_parts = parts.get("accountname", "")
    if target.account and of_parts and target.account != of_parts:
        raise ConfigurationError(
            doing,
            "azure.storageAccount and connectionString name different accounts",
            hint="use the same account in both",
        )
    name = target.account or of_parts or environment.get("AZURE_STORAGE_ACCOUNT", "").strip()
    if not name:
        hint = "set azure.storageAccount; without a document, use azure://CONTAINER/PREFIX?account=ACCOUNT"
        raise ConfigurationError(doing, "no storage account is configured", hint=hint)
    if not name.isascii() or not name.replace("-", "").isalnum():
        raise ConfigurationError(doing, "the storage account name is invalid")
    return name


def _default_url(name: str, parts: Mapping[str, str]) -> str:
    protocol = parts.get("defaultendpointsprotocol") or "https"
    return f"{protocol}://{name}.blob.{parts.get('endpointsuffix') or SUFFIX}"


def _checked_key(key: str, doing: str) -> str:
    try:
        base64.b64decode(key, validate=True)
    except (binascii.Error, ValueError) as error:
        hint = "copy the whole key, including the trailing ="
        raise ConfigurationError(doing, "the account key is not valid base64", hint=hint) from error
    return key


def _checked_signature(token: str, doing: str) -> str:
    token = token.removeprefix("?")
    if not {"sig", "sv"} <= {name for name, _ in parse_qsl(token)}:
        hint = "copy the whole token, from sv= to sig=, without the URL before it"
        raise ConfigurationError(doing, "the shared access signature is invalid", hint=hint)
    # In a URL's query a plus is a space to the service. The signature is base64, which has no spaces.
    return token.replace("+", "%2B")
