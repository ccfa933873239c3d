"""The safe's page keeps the store's credentials away from a cloud's key service."""

import subprocess

import pytest
from tests.harness.page import blocks_of

from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.products import VAULT
from bao_backup.core.setup.safe_page import Site, safe_page

S3_KEYS = ("accessKeyId", "secretAccessKey")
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


@pytest.mark.parametrize(
    ("seal", "url", "credentials"),
    [
        ("awskms", "s3://backups", S3_KEYS),
        ("awskms", "s3://backups", (*S3_KEYS, "sessionToken", "caCert")),
        ("awskms", "s3://backups", ("caCert",)),
        ("gcpckms", "gs://backups", ("credentials.json",)),
        ("azurekeyvault", "azure://backups?account=team", ("clientId",)),
        ("awskms", "file:///backups", ()),
    ],
)
def test_with_a_cloud_seal_a_secret_is_restored_without_the_stores_variables(seal, url, credentials):
    text = page(seal, url, credentials)
    arguments, variables = restore_a_secret(text)
    assert {name for name in variables if name.startswith(("AWS_", "GOOGLE_", "AZURE_"))} == set()
    assert arguments[2] == "backup.snap"
    assert "own cloud login" in text.partition("## A lost secret")[2].partition("## A roll-back")[0]


@pytest.mark.parametrize("seal", ["shamir", "static", "transit"])
def test_with_another_seal_a_secret_is_restored_straight_from_the_store(seal):
    text = page(seal)
    arguments, variables = restore_a_secret(text)
    assert (arguments[2], "AWS_ACCESS_KEY_ID" in variables) == ("latest", True)
    assert "key service" not in text
