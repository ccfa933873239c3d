"""How the Azure account, endpoint and identity are chosen from settings, credentials and environment."""

from typing import Any

import pytest
from tests.adapters.storage.targets import target_with

from bao_backup.adapters.storage.azure.identity import (
    DEFAULT_AUTHORITY,
    AccountKey,
    ClientCertificate,
    ClientSecret,
    FederatedToken,
    Identity,
    ManagedIdentity,
    SharedAccess,
    StorageAccount,
    choose_account,
    parse_connection_string,
)
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.providers import Provider

KEY = "aHVzaC1rZXk="
SAS = "sv=2021&sp=rl&sig=hush%3D"
STRING = f"DefaultEndpointsProtocol=https;AccountName=acme;AccountKey={KEY};EndpointSuffix=core.windows.net"
POD = {
    "AZURE_CLIENT_ID": "client",
    "AZURE_TENANT_ID": "tenant",
    "AZURE_FEDERATED_TOKEN_FILE": "/token",
    "AZURE_AUTHORITY_HOST": "https://login.example/",
}
APPLICATION = ("https://login.example", "tenant", "client")
CERTIFICATE = {"AZURE_CLIENT_CERTIFICATE_PATH": "/app.pem"}
IMDS = "http://169.254.169.254/metadata/identity/oauth2/token"


def chosen(
    credentials: dict[str, str], environment: dict[str, str] | None = None, **settings: Any
) -> StorageAccount:
    """Return the storage account chosen for these credentials, variables and target settings."""
    of = target_with(Provider.AZURE, bucket="backups", **{"storage_account": "acme", **settings})
    return choose_account(of, credentials, environment or {}, "open azure")


@pytest.mark.parametrize(
    ("credentials", "environment", "identity"),
    [
        ({"accountKey": KEY}, {}, AccountKey(KEY)),
        ({"accountKey": KEY}, POD, AccountKey(KEY)),
        ({"connectionString": STRING}, {}, AccountKey(KEY)),
        ({"connectionString": f"SharedAccessSignature={SAS};AccountName=acme"}, {}, SharedAccess(SAS)),
        ({"sasToken": SAS}, {}, SharedAccess(SAS)),
        ({"sasToken": f"?{SAS}"}, {}, SharedAccess(SAS)),
        ({"sasToken": "sv=1&sig=a+b/c="}, {}, SharedAccess("sv=1&sig=a%2Bb/c=")),
        (
            {"clientSecret": "hush", "clientId": "c", "tenantId": "t.example"},
            POD,
            ClientSecret("https://login.example", "t.example", "c", "hush"),
        ),
        ({"clientSecret": "hush"}, POD, ClientSecret("https://login.example", "tenant", "client", "hush")),
        ({}, POD, FederatedToken("https://login.example", "tenant", "client", "/token")),
        ({"clientId": "other"}, POD, FederatedToken("https://login.example", "tenant", "other", "/token")),
        ({}, {**POD, "AZURE_STORAGE_KEY": KEY}, AccountKey(KEY)),
        ({}, {"AZURE_STORAGE_SAS_TOKEN": SAS}, SharedAccess(SAS)),
        ({"sasToken": SAS}, {"AZURE_STORAGE_KEY": KEY}, SharedAccess(SAS)),
        ({}, {**POD, "AZURE_AUTHORITY_HOST": "login.example"}, FederatedToken(*APPLICATION, "/token")),
        ({}, POD | CERTIFICATE, ClientCertificate(*APPLICATION, "/app.pem", "", with_chain=False)),
        ({"clientSecret": "hush"}, POD | CERTIFICATE, ClientSecret(*APPLICATION, "hush")),
        ({}, CERTIFICATE, ManagedIdentity(IMDS, "", "")),
        ({}, {}, ManagedIdentity(IMDS, "", "")),
        ({}, {"AZURE_CLIENT_ID": "c"}, ManagedIdentity(IMDS, "c", "")),
        (
            {},
            {"AZURE_POD_IDENTITY_AUTHORITY_HOST": "http://127.0.0.1:9/"},
            ManagedIdentity("http://127.0.0.1:9/metadata/identity/oauth2/token", "", ""),
        ),
        (
            {},
            {"IDENTITY_ENDPOINT": "http://127.0.0.1:9/msi", "IDENTITY_HEADER": "hush"},
            ManagedIdentity("http://127.0.0.1:9/msi", "", "hush"),
        ),
        ({}, {"IDENTITY_ENDPOINT": "http://127.0.0.1:9/msi"}, ManagedIdentity(IMDS, "", "")),
    ],
)
def test_explicit_credentials_take_precedence_over_the_identity_of_the_environment(
    credentials: dict[str, str], environment: dict[str, str], identity: Identity
) -> None:
    """For Azure, the Secret also takes precedence over variables.

    Without a key, SAS token or application login in either, the managed identity is used.
    """
    assert chosen(credentials, environment).identity == identity


@pytest.mark.parametrize(
    ("allowed", "more", "kind"),
    [
        ("", {}, "AzLogin"),
        ("prod", {}, "ManagedIdentity"),
        ("ManagedIdentityCredential", {}, "ManagedIdentity"),
        ("prod", POD | CERTIFICATE, "ClientCertificate"),
        ("WorkloadIdentityCredential", POD | CERTIFICATE, "FederatedToken"),
        ("dev", POD | CERTIFICATE, "AzLogin"),
        ("AzureCliCredential", POD, "AzLogin"),
    ],
)
def test_azure_token_credentials_restricts_which_kind_of_identity_is_chosen(
    tmp_path, monkeypatch, allowed, more, kind
):
    """The variable AZURE_TOKEN_CREDENTIALS can keep a server from using a user's `az login`."""
    (tmp_path / "azureProfile.json").write_text('{"subscriptions": [{}]}')
    (tmp_path / "az").touch(0o700)
    monkeypatch.setattr("bao_backup.adapters.storage.azure.identity.is_user_login_allowed", lambda _: True)
    login = {"AZURE_CONFIG_DIR": str(tmp_path), "PATH": str(tmp_path), "AZURE_TOKEN_CREDENTIALS": allowed}
    assert type(chosen({}, login | more).identity).__name__ == kind


def test_without_an_authority_variable_the_public_cloud_authority_is_used() -> None:
    """Without AZURE_AUTHORITY_HOST, an Azure workload identity gets the default Entra ID host."""
    of_pod = {name: value for name, value in POD.items() if name != "AZURE_AUTHORITY_HOST"}
    assert chosen({}, of_pod).identity == FederatedToken(DEFAULT_AUTHORITY, "tenant", "client", "/token")


@pytest.mark.parametrize(
    ("credentials", "settings", "url"),
    [
        ({"accountKey": KEY}, {}, "https://acme.blob.core.windows.net"),
        ({"accountKey": KEY}, {"endpoint": "http://127.0.0.1:10000/acme/"}, "http://127.0.0.1:10000/acme"),
        ({"connectionString": STRING}, {"storage_account": ""}, "https://acme.blob.core.windows.net"),
        (
            {"connectionString": STRING.replace("windows.net", "chinacloudapi.cn")},
            {},
            "https://acme.blob.core.chinacloudapi.cn",
        ),
        (
            {"connectionString": f"{STRING};BlobEndpoint=https://acme.blob.local.azurestack.external/;"},
            {},
            "https://acme.blob.local.azurestack.external",
        ),
        (
            {"connectionString": f"{STRING};BlobEndpoint=https://other.example"},
            {"endpoint": "https://first.example"},
            "https://first.example",
        ),
    ],
)
def test_account_url_comes_from_the_endpoint_then_the_connection_string_then_the_default(
    credentials: dict[str, str], settings: dict[str, str], url: str
) -> None:
    """For an Azure storage account, the default is https://ACCOUNT.blob.core.windows.net."""
    account = chosen(credentials, {}, **settings)
    assert (account.name, account.url) == ("acme", url)


def test_azure_storage_account_variable_names_the_account_if_the_target_does_not() -> None:
    assert chosen({"accountKey": KEY}, {"AZURE_STORAGE_ACCOUNT": "else"}, storage_account="").name == "else"


def test_connection_string_fields_are_split_at_their_first_equals_sign() -> None:
    """Azure's account keys and signatures contain further "=" characters."""
    assert parse_connection_string(f"{STRING};;", "open") == {
        "defaultendpointsprotocol": "https",
        "accountname": "acme",
        "accountkey": KEY,
        "endpointsuffix": "core.windows.net",
    }


@pytest.mark.parametrize(
    ("credentials", "environment", "settings"),
    [
        ({"accountKey": KEY, "sasToken": SAS}, {}, {}),
        ({"accountKey": KEY, "connectionString": STRING}, {}, {}),
        ({"accountKey": "hush no base64"}, {}, {}),
        ({"sasToken": "https://acme.blob.core.windows.net/hush"}, {}, {}),
        ({"connectionString": "hush"}, {}, {}),
        ({"connectionString": f"{STRING};AccountKey=hush"}, {}, {}),
        ({"connectionString": "AccountName=acme"}, {}, {}),
        ({"connectionString": f"{STRING};SharedAccessSignature={SAS}"}, {}, {}),
        ({"connectionString": f"{STRING};BlobEndpoint=hush"}, {}, {}),
        ({"connectionString": STRING}, {}, {"storage_account": "another"}),
        ({"clientSecret": "hush"}, {}, {}),
        ({"clientSecret": "hush", "clientId": "c"}, {}, {}),
        ({"clientSecret": "hush", "clientId": "c", "tenantId": "../hush"}, {}, {}),
        ({"clientSecret": "hush"}, {**POD, "AZURE_AUTHORITY_HOST": "http://login.example"}, {}),
        ({}, {"AZURE_FEDERATED_TOKEN_FILE": "/token"}, {}),
        ({}, {"AZURE_POD_IDENTITY_AUTHORITY_HOST": "no url"}, {}),
        ({"accountKey": KEY}, {}, {"storage_account": ""}),
        ({"accountKey": KEY}, {}, {"storage_account": "acme.example/hush"}),
        ({"accountKey": KEY}, {}, {"endpoint": "acme:hush"}),
    ],
    ids=str,
)
def test_conflicting_incomplete_or_malformed_login_settings_are_refused_without_a_leak(
    credentials: dict[str, str], environment: dict[str, str], settings: dict[str, str]
) -> None:
    """These are Azure's credentials, variables, account name and endpoint. The message quotes no secret."""
    with pytest.raises(ConfigurationError) as raised:
        chosen(credentials, environment, **settings)
    assert "hush" not in raised.value.message
    assert KEY not in raised.value.message
