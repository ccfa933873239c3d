"""Logging in with an Azure identity: the proof is a token for the server's resource, and the VM's names."""

import json
from pathlib import Path

import pytest
from tests.harness.certificates import Authority
from tests.harness.storage.azure_identities import CLIENT, TENANT, Entra, Machine, token

from bao_backup.cloud_auth import prove_identity
from bao_backup.core.documents.auth import Auth
from bao_backup.core.errors.server import LoginError
from bao_backup.core.server.auth_methods import AuthMethod

RESOURCE = "https://management.azure.com/"
AUTH = Auth(method=AuthMethod.AZURE, role="backup", audience=RESOURCE)
GIVEN = token(audience=RESOURCE)
INSTANCE = {
    "subscriptionId": "the-subscription",
    "resourceGroupName": "backups",
    "name": "vm-1",
    "vmScaleSetName": "",
    "location": "westeurope",
}


@pytest.mark.parametrize(
    ("instance", "names"),
    [
        ("", {}),
        (
            json.dumps(INSTANCE),
            {"subscription_id": "the-subscription", "resource_group_name": "backups", "vm_name": "vm-1"},
        ),
    ],
)
def test_an_azure_login_uses_the_managed_identitys_token_and_any_available_vm_names(
    monkeypatch: pytest.MonkeyPatch, instance: str, names: dict[str, str]
) -> None:
    """Some metadata services serve only tokens, and the token is then enough."""
    with Machine(issue=lambda _: GIVEN, resource=RESOURCE, instance=instance) as machine:
        monkeypatch.setenv("AZURE_POD_IDENTITY_AUTHORITY_HOST", machine.url)
        assert prove_identity(AUTH) == {"jwt": GIVEN, **names}


def test_a_pods_service_account_token_is_exchanged_for_an_entra_token(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The audience of the new token must be exactly the server's resource."""
    authority = Authority(tmp_path / "ca")
    (tmp_path / "token").write_text("of-the-pod", encoding="utf-8")
    context = authority.server_context("entra")
    with Entra(context, lambda given: given == "of-the-pod", lambda: GIVEN, f"{RESOURCE}/.default") as entra:
        variables = {
            "AZURE_FEDERATED_TOKEN_FILE": str(tmp_path / "token"),
            "AZURE_CLIENT_ID": CLIENT,
            "AZURE_TENANT_ID": TENANT,
            "AZURE_AUTHORITY_HOST": entra.url,
            "SSL_CERT_FILE": str(authority.ca_file),
        }
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        assert prove_identity(AUTH) == {"jwt": GIVEN}


def test_an_azure_login_without_a_matching_managed_identity_fails_with_a_hint(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The metadata service refuses the token request, since its only identity has another client id."""
    with Machine(client="another", resource=RESOURCE) as machine:
        monkeypatch.setenv("AZURE_POD_IDENTITY_AUTHORITY_HOST", machine.url)
        with pytest.raises(LoginError, match="access was refused") as caught:
            prove_identity(AUTH)
    assert caught.value.hint == "give the machine a managed identity, or the pod a workload identity"
