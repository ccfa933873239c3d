"""The safe's pages: their order, what only some sites get, and the blocks for stores and key services."""

import re
import subprocess

import pytest
from tests.harness.page import blocks_of
from tests.project.tree import ROOT

from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.products import OPENBAO, VAULT
from bao_backup.core.setup.safe_page import Site, safe_pages
from bao_backup.core.setup.safe_seals import filled_in_seal
from bao_backup.core.setup.safe_stores import SiteTarget
from bao_backup.core.snapshot.contents import UNKNOWN_SEAL

S3_KEYS = ("accessKeyId", "secretAccessKey")
AZURE = "azure://backups?account=team"
#: Stands in for the programs. It prints the arguments and the environment of `secrets restore`.
PROGRAMS = """
vault() { :; }
bao-backup() { if [ "$1 $2" = "secrets restore" ]; then echo "$@"; env; fi; }
"""


def pages(seal="shamir", url="s3://backups", credentials=S3_KEYS, secondaries=(), product=VAULT, **fields):
    """Return the page and the appendix of a site with this seal and store."""
    connection = ConnectionSpec(addresses=("https://vault:8200",), ca_file="/ca.crt")
    targets = [SiteTarget("primary", parse_target_url(url), credentials), *secondaries]
    site = Site(
        "default/vault", connection, product, seal, targets, "/c.yaml", "backup", "2027-01-09", **fields
    )
    return tuple(safe_pages(site).values())


def page(*arguments, **fields):
    return pages(*arguments, **fields)[0]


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
    [install] = [block.text for block in blocks_of(pages()[1]) if block.heading == "Install bao-backup"]
    blocks = blocks_of((ROOT / "docs/start/get-python.md").read_text())
    get_python = next(block for block in blocks if block.heading == "For the service")
    assert install.startswith(get_python.text)


FAR = SiteTarget("far", parse_target_url("s3://copies?endpoint=https://far.example"), (*S3_KEYS, "caCert"))
DISK = SiteTarget("disk", parse_target_url("file:///mnt/disk"), ())
GOOGLE = SiteTarget("google", parse_target_url("gs://copies"), ("credentials.json",))


def test_the_first_screen_has_the_cluster_the_date_every_target_the_cases_and_the_first_blocks():
    text = page(secondaries=[FAR, DISK])
    screen = "\n".join(text.splitlines()[:50])
    expected = (
        "default/vault",
        "2027-01-09",
        "s3://backups",
        "far.example",
        "/mnt/disk",
        '"A lost cluster" |',
    )
    assert [words for words in (*expected, "**Stop if the newest backup") if words not in screen] == []
    assert blocks_of(screen) == [block for block in blocks_of(text) if block.heading == "Start here"]
    assert re.findall("(?m)^## (.*)", text)[:2] == ["Start here", "A lost cluster"]


@pytest.mark.parametrize("product", [OPENBAO, VAULT])
def test_the_page_has_at_most_1600_words_and_keeps_the_warning_about_the_safety_backup(product):
    text = page(product=product)
    assert len(text.split()) <= 1600
    assert "**Keep the safety backup" in text


def test_only_a_site_that_signs_reads_of_signing():
    assert not re.search(r"sign(ing|ed|ature)|trustedKeys", "".join(pages()))
    assert "key generate secrets/NAME/signing" in pages(signs=True)[1]


@pytest.mark.parametrize("fields", [{}, {"signs": True, "has_trusted_keys": True, "has_fallbacks": True}])
def test_each_section_that_the_pages_name_exists_in_them_or_in_the_manual(fields):
    text = "".join(pages("awskms", secondaries=[FAR] if fields else [], **fields))
    manual = "".join(file.read_text() for file in (ROOT / "docs").rglob("*.md"))
    prose = " ".join(re.sub(r"(?s)```.*?```|`.*?`", "", text).split())
    names = set(re.findall(r'"([A-Z][^"]*)"', prose))
    assert "A lost cluster" in names
    assert [name for name in names if f"# {name}\n" not in text + manual] == []


@pytest.mark.parametrize(
    ("target", "expected"),
    [
        (FAR, {"AWS_ACCESS_KEY_ID": "second", "AWS_CA_BUNDLE": "secrets/target-cas/far.crt"}),
        (GOOGLE, {"GOOGLE_APPLICATION_CREDENTIALS": "second"}),
        (DISK, {}),
    ],
)
def test_a_secondary_targets_blocks_replace_the_primary_stores_keys_in_the_shell(tmp_path, target, expected):
    """The reader finds out that the primary target is gone only after typing its keys."""
    text = page(credentials=(*S3_KEYS, "sessionToken"), secondaries=[FAR, DISK, GOOGLE])
    headings = ("Start here", f"From the target {target.name}")
    script = "\n".join(
        [PROGRAMS, *(block.text for block in blocks_of(text) if block.heading in headings), "env"]
    )
    done = subprocess.run(
        ["bash", "-ec", script],
        input="first\n" * 3 + "second\n" * 2,
        env={"PATH": "/usr/bin:/bin"},
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=True,
    )
    printed = done.stdout.replace(f"{tmp_path}/", "")
    variables = dict(line.split("=", 1) for line in printed.split())
    assert (expected | {"BAO_BACKUP_CONFIG": f"restore-{target.name}.yaml"}).items() <= variables.items()
    assert "first" not in variables.values()
