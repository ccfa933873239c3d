"""Logging in with a Google Cloud service account: the proof is a token for one role of the server."""

import time
from pathlib import Path

import pytest
from tests.harness.http_server import HttpResponse
from tests.harness.openbao.logins import TokenIssuer
from tests.harness.storage.gcs_identities import EMAIL, AccountKey, GoogleMetadata

from bao_backup.cloud_auth import prove_identity
from bao_backup.core.documents.auth import Auth
from bao_backup.core.errors.server import LoginError
from bao_backup.core.server.auth_methods import AuthMethod

AUTH = Auth(method=AuthMethod.GCP, role="backup")


def test_a_gcp_login_on_a_vm_uses_the_metadata_services_token_for_the_role(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    issuer = TokenIssuer()
    given = {"http://vault/backup": issuer.issue()}
    with GoogleMetadata(identify=given.__getitem__) as metadata:
        monkeypatch.setenv("GCE_METADATA_HOST", metadata.host)
        assert prove_identity(AUTH) == {"jwt": given["http://vault/backup"]}


def test_a_service_account_key_signs_a_jwt_for_the_role_valid_for_15_minutes(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The JWT is for a GCP login. By default, a role accepts tokens that are valid for at most 15 minutes."""
    key = AccountKey()
    (tmp_path / "key.json").write_text(key.file, encoding="utf-8")
    monkeypatch.setenv("GOOGLE_APPLICATION_CREDENTIALS", str(tmp_path / "key.json"))
    claims = key.claims(prove_identity(AUTH)["jwt"])
    assert (claims["sub"], claims["aud"]) == (EMAIL, "vault/backup")
    assert 800 < claims["exp"] - time.time() <= 900


def test_a_404_from_the_metadata_service_is_a_login_error_with_an_identity_hint(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The login uses GCP auth. The hint must be about the login, and not about a store."""
    with GoogleMetadata() as metadata:
        metadata.override = HttpResponse(404)
        monkeypatch.setenv("GCE_METADATA_HOST", metadata.host)
        with pytest.raises(LoginError, match="access was refused") as caught:
            prove_identity(AUTH)
    assert "run on Google Cloud with a service account" in caught.value.hint
