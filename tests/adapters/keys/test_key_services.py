"""`prove --kms`: backups sealed by a cloud's key service are opened with the vendor's own library."""

import json
import logging
from base64 import b64encode
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from tests.adapters.keys import azure_vault
from tests.adapters.keys.azure_vault import AzureVault
from tests.adapters.keys.sealed_snapshots import DATA_KEY, sealed_by
from tests.adapters.keys.stand_in import AWS_KEY, GOOGLE_KEY, KeyService
from tests.cli.world import Answer, World, finish, plain_environment, start
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO_BEFORE, VAULT, program

from bao_backup.adapters.keys.key_services import open_aws

pytestmark = pytest.mark.servers

#: The key for each seal type.
SEALS = {"awskms": AWS_KEY, "gcpckms": GOOGLE_KEY}
PERMISSIONS = {"awskms": "kms:Decrypt", "gcpckms": "cloudkms.cryptoKeyVersions.useToDecrypt"}


@pytest.fixture
def login(tmp_path: Path) -> dict[str, str]:
    """The usual credential variables of AWS and Google, with Google's token address on loopback."""
    private = rsa.generate_private_key(public_exponent=65537, key_size=2048).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    account = {"type": "service_account", "client_email": "a@example", "private_key": private.decode()}
    file = tmp_path / "account.json"
    file.write_text(json.dumps(account | {"token_uri": "http://127.0.0.1:9/token"}))
    return {
        "AWS_ACCESS_KEY_ID": "key",
        "AWS_SECRET_ACCESS_KEY": "secret",
        "GOOGLE_APPLICATION_CREDENTIALS": str(file),
    }


def use_token_service(service: KeyService, login: dict[str, str]) -> None:
    """Let Google's service account get its tokens from the mock."""
    account = Path(login["GOOGLE_APPLICATION_CREDENTIALS"])
    known = json.loads(account.read_text())
    account.write_text(json.dumps(known | {"token_uri": f"{service.url}/token"}))


def prove(snapshot: Path, key: str, service: KeyService, login: dict[str, str]) -> Answer:
    """Run `prove --kms` with the mock in place of AWS or Google."""
    use_token_service(service, login)
    return run("prove", str(snapshot), "--kms", key, "--kms-endpoint", service.url, login=login)


def run(*order: str, login: dict[str, str]) -> Answer:
    """Run the program in its own process, since the vendors' libraries cache what they find."""
    return finish(start(*order, environment=plain_environment(**login)))


@pytest.mark.parametrize("seal", SEALS)
def test_prove_kms_exits_0_with_the_right_key_1_if_denied_and_6_with_a_wrong_key(
    seal: str, tmp_path: Path, login: dict[str, str]
) -> None:
    snapshot = tmp_path / "backup.snap"
    with KeyService(DATA_KEY) as service:
        snapshot.write_bytes(sealed_by(seal, SEALS[seal], service.wrapped))
        answer = prove(snapshot, SEALS[seal], service, login)
        assert answer.code == 0, answer.err
        assert "these keys open it" in answer.out
        service.denied = True
        answer = prove(snapshot, SEALS[seal], service, login)
        assert_denied(answer, PERMISSIONS[seal])
        service.denied, service.wrapped = False, b"of another key"
        answer = prove(snapshot, SEALS[seal], service, login)
        assert (answer.code, "KeysRefused" in answer.err) == (6, True)
        assert "your own servers' seal" in answer.err
        assert "rekey" not in answer.err


def assert_denied(answer: Answer, permission: str) -> None:
    """Assert that the error names the permission, its cost, and the other cause of a denial."""
    assert (answer.code, "KeyServiceFailed" in answer.err) == (1, True)
    assert [words for words in (permission, "every secret", "enabled") if words not in answer.err] == []


@pytest.mark.parametrize("seal", SEALS)
def test_without_credentials_the_hint_names_workload_identity(seal, tmp_path):
    snapshot = tmp_path / "backup.snap"
    with KeyService(DATA_KEY) as service:
        snapshot.write_bytes(sealed_by(seal, SEALS[seal], service.wrapped))
        nobody = {
            "GOOGLE_APPLICATION_CREDENTIALS": "",
            "NO_GCE_CHECK": "true",
            "GCE_METADATA_IP": "127.0.0.1:9",
        }
        options = ("--kms", SEALS[seal], "--kms-endpoint", service.url)
        answer = run("prove", str(snapshot), *options, login=nobody)
    assert (answer.code, "KeyServiceFailed" in answer.err) == (1, True)
    assert "workloadIdentity" in answer.err


@pytest.mark.parametrize("seal", SEALS)
def test_an_unreachable_key_service_is_no_reason_to_grant_a_permission(seal, tmp_path, login):
    snapshot = tmp_path / "backup.snap"
    with KeyService(DATA_KEY) as service:
        snapshot.write_bytes(sealed_by(seal, SEALS[seal], service.wrapped))
        use_token_service(service, login)
        options = ("--kms", SEALS[seal], "--kms-endpoint", "http://127.0.0.1:9")
        answer = run("prove", str(snapshot), *options, login=login | {"AWS_MAX_ATTEMPTS": "1"})
    assert (answer.code, "KeyServiceFailed" in answer.err) == (1, True)
    assert ("egressRules" in answer.err, "permission" in answer.err) == (True, False)


def test_the_stores_ca_bundle_is_named_if_it_keeps_aws_kms_from_being_trusted(tmp_path, login, azure):
    """Azure's mock stands in for any service with another CA."""
    snapshot = tmp_path / "backup.snap"
    snapshot.write_bytes(sealed_by("awskms", AWS_KEY, b"wrapped"))
    (tmp_path / "store").mkdir()
    Authority(tmp_path / "store").server_context("store")
    variables = {"AWS_CA_BUNDLE": str(tmp_path / "store/ca.crt"), "AWS_MAX_ATTEMPTS": "1"}
    answer = run(
        "prove", str(snapshot), "--kms", AWS_KEY, "--kms-endpoint", azure.url, login=login | variables
    )
    assert (answer.code, "AWS_CA_BUNDLE" in answer.err) == (1, True)


@pytest.mark.parametrize(
    "name", ["k", "p/global/r/k", f"{GOOGLE_KEY}/", f"//kms.example/{GOOGLE_KEY}", AWS_KEY]
)
def test_a_google_key_without_its_full_name_exits_1_with_the_form_of_that_name(name, tmp_path, login):
    snapshot = tmp_path / "backup.snap"
    with KeyService(DATA_KEY) as service:
        snapshot.write_bytes(sealed_by("gcpckms", GOOGLE_KEY, service.wrapped))
        answer = prove(snapshot, name, service, login)
    assert (answer.code, "InvalidConfiguration" in answer.err) == (1, True)
    assert "projects/PROJECT/locations/REGION/keyRings/RING/cryptoKeys/KEY" in answer.err


def test_a_google_key_may_be_named_with_its_version(tmp_path, login):
    snapshot = tmp_path / "backup.snap"
    with KeyService(DATA_KEY) as service:
        snapshot.write_bytes(sealed_by("gcpckms", GOOGLE_KEY, service.wrapped))
        answer = prove(snapshot, f"{GOOGLE_KEY}/cryptoKeyVersions/2", service, login)
    assert answer.code == 0, answer.err


def test_history_does_not_blame_a_rekey_for_a_backup_under_a_former_cloud_key(tmp_path, login):
    world = World(tmp_path)
    world.configure()
    with KeyService(DATA_KEY) as service:
        former = world.add(0, body=sealed_by("awskms", AWS_KEY, b"of the former key"))
        world.add(1, body=sealed_by("awskms", AWS_KEY, service.wrapped))
        options = ("--config", str(world.config), "--kms", AWS_KEY, "--kms-endpoint", service.url)
        answer = run("secrets", "history", "secret/app/7", *options, "--output", "json", login=login)
    (gap,) = answer.json["notOpened"]
    assert (answer.code, gap["key"], gap["reason"]) == (0, former, "KeysRefused")
    assert ("replaced" in gap["hint"], "rekey" in gap["hint"]) == (True, False)


def test_a_disabled_google_key_version_exits_1_instead_of_counting_as_a_wrong_key(tmp_path, login):
    """The command is `prove --kms`. Google responds with status 400 in both cases."""
    snapshot = tmp_path / "backup.snap"
    with KeyService(DATA_KEY) as service:
        snapshot.write_bytes(sealed_by("gcpckms", GOOGLE_KEY, service.wrapped))
        service.disabled = True
        answer = prove(snapshot, GOOGLE_KEY, service, login)
    assert (answer.code, "the key version is disabled" in answer.err) == (1, True)


def test_a_bare_aws_key_id_uses_aws_region_rather_than_aws_default_region(tmp_path, login):
    """`prove --kms` gets a key id without a region, and both variables are set.

    AWS_REGION is preferred because the AWS CLI prefers it, too.
    """
    snapshot = tmp_path / "backup.snap"
    regions = {"AWS_REGION": "eu-central-1", "AWS_DEFAULT_REGION": "us-west-2"}
    with KeyService(DATA_KEY) as service:
        snapshot.write_bytes(sealed_by("awskms", AWS_KEY, service.wrapped))
        answer = prove(snapshot, AWS_KEY.rpartition("/")[2], service, login | regions)
    assert (answer.code, "/eu-central-1/kms/" in service.authorization) == (0, True), answer.err


def test_a_programs_debug_log_gets_neither_the_session_token_nor_the_data_key(login, monkeypatch, caplog):
    for name, value in (login | {"AWS_SESSION_TOKEN": "hush"}).items():
        monkeypatch.setenv(name, value)
    caplog.set_level(logging.DEBUG)
    with KeyService(DATA_KEY) as service:
        assert open_aws(AWS_KEY, service.url)(SimpleNamespace(wrapped_key=service.wrapped)) == DATA_KEY
    assert caplog.records
    assert "hush" not in caplog.text
    assert b64encode(DATA_KEY).decode() not in caplog.text


def test_opening_two_backups_with_one_aws_key_logs_in_once(tmp_path):
    snapshots = [tmp_path / "first.snap", tmp_path / "second.snap"]
    with KeyService(DATA_KEY) as service:
        for snapshot in snapshots:
            snapshot.write_bytes(sealed_by("awskms", AWS_KEY, service.wrapped))
        options = ("--kms", AWS_KEY, "--kms-endpoint", service.url)
        login = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{service.url}/credentials"}
        answer = run("secrets", "diff", *map(str, snapshots), *options, login=login)
    assert (answer.code, service.logins) == (0, 1), answer.err


def test_prove_uses_the_given_kms_key_and_not_the_one_named_in_the_archive(
    tmp_path: Path, login: dict[str, str]
) -> None:
    """An attacker with write access to the store could name a key of their own."""
    snapshot = tmp_path / "backup.snap"
    with KeyService(DATA_KEY) as service:
        snapshot.write_bytes(sealed_by("awskms", AWS_KEY, service.wrapped))
        answer = prove(snapshot, AWS_KEY.replace("123456789012", "210987654321"), service, login)
        assert (answer.code, "KeysRefused" in answer.err) == (6, True)


@pytest.fixture
def azure(tmp_path: Path) -> Iterator[AzureVault]:
    """A running mock of Azure Key Vault, whose CA certificate is in `ca.crt`."""
    tls = Authority(tmp_path).server_context("vault")
    with AzureVault(tls) as vault:
        yield vault


def identity(folder: Path, vault: AzureVault) -> dict[str, str]:
    """Return the variables that give Python and Go programs a managed identity and the vault's CA."""
    trusted = str(folder / "ca.crt")
    return {
        "AZURE_TOKEN_CREDENTIALS": "ManagedIdentityCredential",
        "IDENTITY_ENDPOINT": f"{vault.url}/token",
        "IDENTITY_HEADER": "secret-of-the-identity",
        "REQUESTS_CA_BUNDLE": trusted,
        "SSL_CERT_FILE": trusted,
    }


def prove_azure(
    folder: Path, vault: AzureVault, *more: str, version: str = azure_vault.VERSION, wrapped: bytes = b""
) -> Answer:
    """Run `prove --kms` on a backup with this key version and wrapped key, and check that no token leaks."""
    snapshot = folder / "backup.snap"
    snapshot.write_bytes(sealed_by("azurekeyvault", version, wrapped or vault.wrap(DATA_KEY)))
    login = identity(folder, vault)
    answer = run("prove", str(snapshot), "--kms", vault.url + azure_vault.KEY, *more, login=login)
    shown = answer.out + answer.err
    assert "secret-of-the-identity" not in shown
    assert azure_vault.TOKEN not in shown
    return answer


@pytest.mark.parametrize("encode", [bytes, lambda raw: azure_vault.as_text(raw).encode()])
def test_prove_kms_opens_an_azure_sealed_backup_and_exits_6_on_a_wrong_wrapped_key(
    encode: Callable[[bytes], bytes], tmp_path: Path, azure: AzureVault
) -> None:
    """Servers store the wrapped key as raw bytes; older ones stored it as Azure's base64url text."""
    answer = prove_azure(tmp_path, azure, wrapped=encode(azure.wrap(DATA_KEY)))
    assert answer.code == 0, answer.err
    assert "these keys open it" in answer.out
    answer = prove_azure(tmp_path, azure, wrapped=encode(bytes(range(256))))
    assert (answer.code, "KeysRefused" in answer.err) == (6, True)


def test_prove_kms_exits_1_if_azure_denies_access_or_there_is_no_managed_identity(
    tmp_path: Path, azure: AzureVault
) -> None:
    """The missing identity must add no lines to the error, although Azure's library logs its own messages."""
    azure.denied = True
    answer = prove_azure(tmp_path, azure)
    assert (answer.code, "returned 403" in answer.err) == (1, True)
    assert_denied(answer, "unwrapKey")
    before = len(answer.err.splitlines())
    azure.has_identity = False
    answer = prove_azure(tmp_path, azure)
    assert (answer.code, "KeyServiceFailed" in answer.err) == (1, True)
    assert "workloadIdentity" in answer.err
    assert len(answer.err.splitlines()) == before


@pytest.mark.parametrize("version", ["0" * 32, f"../other/{azure_vault.VERSION}"])
def test_a_wrong_azure_key_version_exits_6_and_no_other_key_is_requested(
    version: str, tmp_path: Path, azure: AzureVault
) -> None:
    """A backup may select the key's version for `prove --kms`, but must not select another key with `../`."""
    answer = prove_azure(tmp_path, azure, version=version)
    assert (answer.code, "KeysRefused" in answer.err) == (6, True)
    assert all(path.startswith(f"{azure_vault.KEY}/{version}") for path in azure.requested_paths)
    assert bool(azure.requested_paths) == version.isalnum()


def test_an_azure_seal_with_kms_endpoint_or_an_aws_key_exits_1_without_a_request(
    tmp_path: Path, azure: AzureVault
) -> None:
    """The command is `prove --kms`. An Azure key's URL already contains the vault's address."""
    answer = prove_azure(tmp_path, azure, "--kms-endpoint", azure.url)
    assert (answer.code, "remove --kms-endpoint" in answer.err) == (1, True)
    answer = prove_azure(tmp_path, azure, "--kms", AWS_KEY)
    assert (answer.code, "https://VAULT.vault.azure.net/keys/KEY" in answer.err) == (1, True)
    assert azure.requested_paths == []


# OpenBao 2.7 does not have this seal built in.
@pytest.mark.parametrize("server", [OPENBAO_BEFORE, VAULT])
def test_prove_opens_the_snapshot_of_a_real_server_sealed_by_azure_key_vault(
    server: str, tmp_path: Path, azure: AzureVault, monkeypatch: pytest.MonkeyPatch
) -> None:
    login = identity(tmp_path, azure)
    for name, value in login.items():
        monkeypatch.setenv(name, value)
    # Servers build the vault's address from its name and the domain.
    domain = azure.url.removeprefix("https://127.")
    stanza = f"""seal "azurekeyvault" {{
      tenant_id = "tenant"
      client_id = "client"
      vault_name = "127"
      resource = "{domain}"
      key_name = "seal"
    }}"""
    snapshot = tmp_path / "real.snap"
    with RaftCluster(tmp_path / "cluster", program(server), seal=stanza) as cluster:
        cluster.command("operator", "raft", "snapshot", "save", str(snapshot))
    answer = run("prove", str(snapshot), "--kms", azure.url + azure_vault.KEY, login=login)
    assert answer.code == 0, answer.err
    assert "these keys open it" in answer.out
