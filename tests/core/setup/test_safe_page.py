"""The safe's page: how it installs bao-backup, and keeps the store's credentials away from a key service."""

import subprocess

import pytest
from tests.harness.page import blocks_of
from tests.project.tree import ROOT

from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.products import VAULT
from bao_backup.core.setup.safe_page import Site, filled_in_seal, safe_page
from bao_backup.core.snapshot.contents import UNKNOWN_SEAL

S3_KEYS = ("accessKeyId", "secretAccessKey")
AZURE = "azure://backups?account=team"
#: Stands in for the programs. It prints the arguments and the environment of `secrets restore`.
PROGRAMS = """
vault() { :; }
bao-backup() { if [ "$1 $2" = "secrets restore" ]; then echo "$@"; env; fi; }
"""


def page(seal, url="s3://backups", credentials=S3_KEYS):
    """Return the page of a site with this seal and store."""
    connection = ConnectionSpec(addresses=("https://vault:8200",))
    target = parse_target_url(url)
    return safe_page(Site("default/vault", connection, VAULT, seal, target, credentials, "/c.yaml", "backup"))


def restore_a_secret(text):
    """Paste the blocks up to the end of "A lost secret". Return the restore's arguments and variables."""
    blocks = [block.text for block in blocks_of(text) if block.heading in ("Start here", "A lost secret")]
    script = "\n".join([PROGRAMS, *blocks])
    done = subprocess.run(
        ["bash", "-ec", script],
        input="typed\n" * 3,
        env={"PATH": "/usr/bin:/bin"},
        capture_output=True,
        text=True,
        check=True,
    )
    arguments, *variables = done.stdout.strip().splitlines()
    return arguments.split(), {variable.partition("=")[0] for variable in variables}


def lost_secret(text):
    return " ".join(text.partition("## A lost secret")[2].partition("## A roll-back")[0].split())


@pytest.mark.parametrize(
    ("seal", "url", "credentials"),
    [
        ("awskms", "s3://backups", S3_KEYS),
        ("awskms", "s3://backups", (*S3_KEYS, "sessionToken", "caCert")),
        ("awskms", "s3://backups", ("caCert",)),
        ("awskms", "s3://backups", ()),
        ("gcpckms", "gs://backups", ("credentials.json",)),
        ("gcpckms", "gs://backups", ()),
        ("azurekeyvault", AZURE, ("clientId", "tenantId", "clientSecret")),
        ("azurekeyvault", AZURE, ("clientId", "sasToken")),
        ("azurekeyvault", AZURE, ()),
    ],
)
def test_with_a_shared_cloud_login_a_secret_is_restored_without_the_stores_variables(seal, url, credentials):
    text = page(seal, url, credentials)
    arguments, variables = restore_a_secret(text)
    assert {name for name in variables if name.startswith(("AWS_", "GOOGLE_", "AZURE_"))} == set()
    assert arguments[2] == "backup.snap"
    assert "own cloud login" in lost_secret(text)


@pytest.mark.parametrize(
    ("seal", "url", "credentials", "kept"),
    [
        ("azurekeyvault", "s3://backups", S3_KEYS, "AWS_ACCESS_KEY_ID"),
        ("azurekeyvault", "s3://backups", (*S3_KEYS, "caCert"), "AWS_CA_BUNDLE"),
        ("azurekeyvault", AZURE, ("accountKey",), "AZURE_STORAGE_KEY"),
        ("azurekeyvault", AZURE, ("connectionString",), "AZURE_STORAGE_CONNECTION_STRING"),
        ("azurekeyvault", AZURE, ("sasToken",), "AZURE_STORAGE_SAS_TOKEN"),
        ("gcpckms", "s3://backups", S3_KEYS, "AWS_ACCESS_KEY_ID"),
        ("gcpckms", "s3://backups", (), "BAO_BACKUP_CONFIG"),
        ("awskms", "gs://backups", ("credentials.json",), "GOOGLE_APPLICATION_CREDENTIALS"),
        ("awskms", AZURE, ("clientId",), "AZURE_CLIENT_ID"),
        ("awskms", AZURE, ("accountKey", "caCert"), "caCert"),
        ("awskms", "gs://backups", ("credentials.json", "caCert"), "caCert"),
        ("awskms", "file:///backups", (), "BAO_BACKUP_CONFIG"),
        ("awskms", "file:///backups", ("caCert",), "BAO_BACKUP_CONFIG"),
        ("ocikms", "s3://backups", S3_KEYS, "AWS_ACCESS_KEY_ID"),
        (UNKNOWN_SEAL, "s3://backups", (*S3_KEYS, "caCert"), "AWS_ACCESS_KEY_ID"),
    ],
)
def test_without_a_shared_cloud_login_a_secret_is_restored_straight_from_the_store(
    seal, url, credentials, kept
):
    text = page(seal, url, credentials)
    arguments, variables = restore_a_secret(text)
    assert (arguments[2], kept in variables) == ("latest", True)
    assert "own cloud login" in lost_secret(text)
    assert "unset" not in lost_secret(text)


def test_a_seal_of_unknown_type_gets_the_options_of_a_cloud_and_of_transit():
    """An update must not mistake either for a line that the user has filled in."""
    text = page(UNKNOWN_SEAL)
    assert restore_a_secret(text)[0][-2:] == ["--kms", "KEY"]
    for words in ("type is unknown", "--transit URL --transit-token FILE", '''"A cloud's key service"'''):
        assert words in lost_secret(text)
    assert ("--unseal-keys" in text, filled_in_seal(text)) == (False, None)


@pytest.mark.parametrize("seal", ["shamir", "static", "transit"])
def test_with_another_seal_a_secret_is_restored_straight_from_the_store(seal):
    text = page(seal)
    arguments, variables = restore_a_secret(text)
    assert (arguments[2], "AWS_ACCESS_KEY_ID" in variables) == ("latest", True)
    assert "key service" not in text


def test_the_page_gets_python_with_the_commands_of_the_manual():
    """A recovery host may have neither the manual nor a Python that is new enough."""
    [install] = [block.text for block in blocks_of(page("shamir")) if block.heading == "Install bao-backup"]
    get_python, *_ = blocks_of((ROOT / "docs/start/get-python.md").read_text())
    assert install.startswith(get_python.text)
