"""Which changes on a host outdate its safe, by the record that is derived from the safe's files."""

import json
from datetime import UTC, datetime

import pytest
import yaml
from tests.harness.age import key_pair
from tests.project.tree import ROOT

from bao_backup.adapters.documents import document_files
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.setup.document import new_document, restore_documents
from bao_backup.executor.setup.record import find_outdated_safes, record_file, write_record

KEY, OTHER_KEY, NEW_KEY = (f"MCowBQYDK2VwAyEA{letter * 43}=" for letter in "ABC")
STRANGER = "age1cc2lecyavyyn07j74qwmkgck7dkmtk7s7jupxyl3grjg9utt9dpsrl4lcu"
#: The host's CA files, and the safe's copies.
CAS = {
    "server-ca/ca.crt": "server-ca/ca.crt",
    "store/caCert": "store/caCert",
    "far-keys/caCert": "target-cas/far.crt",
}


def pem(*contents):
    return "".join(f"-----BEGIN CERTIFICATE-----\n{each}\n-----END CERTIFICATE-----\n" for each in contents)


def write(file, text):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


class Site:
    """A host with a secondary target and a fallback, and its current safe."""

    def __init__(self, folder):
        self.safe, self.folder = folder / "safe", folder / "host"
        self.file = self.folder / "clusters.yaml"
        self.safe.mkdir()
        self.recipient = key_pair(self.safe / "identity.txt").recipient
        self.primary = {
            "bucket": "backups",
            "endpoint": "https://near.example",
            "credentialsSecretRef": {"name": "store"},
            "encryption": {"recipients": [self.recipient, STRANGER]},
        }
        self.far = {"name": "far", "target": {"bucket": "far", "credentialsSecretRef": {"name": "far-keys"}}}
        self.spare = {"name": "spare", "fallback": True, "target": {"provider": "file", "path": "/spare"}}
        self.keys = [{"publicKey": KEY}, {"publicKey": OTHER_KEY, "notAfter": "2027-01-01T00:00:00Z"}]
        self.backup = {
            "schedule": "@daily",
            "auth": {"method": "approle", "secretRef": {"name": "login"}},
            "target": self.primary,
            "secondaryTargets": [self.far, self.spare],
            "signing": {"secretRef": {"name": "signing"}},
            "trustedKeys": self.keys,
        }
        self.addresses = ["https://a.example:8200", "https://b.example"]
        self.connection = {"addresses": self.addresses, "caSecretRef": {"name": "server-ca"}}
        self.metadata = {"name": "vault"}
        self.document = new_document(self.metadata, {"connection": self.connection, "backup": self.backup})
        for on_host, in_safe in CAS.items():
            self.set_secret(on_host, pem("AAAA", "BBBB"))
            write(self.safe / "secrets" / in_safe, pem("AAAA", "BBBB"))
        documents = restore_documents(self.document, self.recipient, datetime.now(UTC))
        for name, content in (documents | {"clusters.yaml": self.document}).items():
            write(self.safe / name, yaml.safe_dump(content))
        self.save()
        write_record(self.safe, self.file)

    def set_secret(self, name, text):
        write(self.folder / "secrets" / name, text)

    def save(self):
        write(self.file, yaml.safe_dump(self.document))

    def findings(self):
        return find_outdated_safes(self.folder, str(self.folder / "secrets"))

    def changes(self):
        """Return what the findings name, by cluster."""
        return {cluster: finding.causes for cluster, finding in self.findings().items()}


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path)


PRIMARY, FAR, SPARE = "the primary target", "the target far", "the target spare"
OUTDATING = {
    "bucket": (lambda site: site.primary.update(bucket="moved"), [PRIMARY]),
    "region": (lambda site: site.primary.update(region="eu-west-1"), [PRIMARY]),
    "prefix": (lambda site: site.primary.update(pathPrefix="team"), [PRIMARY, FAR, SPARE, "the fallbacks"]),
    "secondary": (lambda site: site.far["target"].update(bucket="moved"), [FAR]),
    "fallback": (lambda site: site.far.update(fallback=True), ["the fallbacks"]),
    "copy": (
        lambda site: site.backup.update(copy={"schedule": "@daily", "target": {"bucket": "new"}}),
        ["the target copy"],
    ),
    "new key": (lambda site: site.keys.append({"publicKey": NEW_KEY}), ["the trusted keys"]),
    "removed key": (lambda site: site.keys.pop(), ["the trusted keys"]),
    "no keys": (lambda site: site.keys.clear(), ["the trusted keys"]),
    "stolen key": (lambda site: site.keys[0].update(notAfter="2026-01-01T00:00:00Z"), ["the trusted keys"]),
    "address": (lambda site: site.addresses.append("https://c.example"), ["the servers' addresses"]),
    "server name": (lambda site: site.connection.update(serverName="bao.example"), ["the servers' name"]),
    "system CAs": (lambda site: site.connection.pop("caSecretRef"), ["the servers' CA"]),
    "server CA": (lambda site: site.set_secret("server-ca/ca.crt", pem("AAAA", "CCCC")), ["the servers' CA"]),
    "store CA": (lambda site: site.set_secret("store/caCert", pem("CCCC")), [f"the CA of {PRIMARY}"]),
    "secondary CA": (lambda site: site.set_secret("far-keys/caCert", pem("CCCC")), [f"the CA of {FAR}"]),
    "recipient": (lambda site: site.primary["encryption"]["recipients"].pop(0), ["the recipients"]),
    "no encryption": (lambda site: site.primary.pop("encryption"), ["the recipients"]),
}
HARMLESS = {
    "nothing": lambda _: None,
    "schedules": lambda site: (site.backup.update(schedule="@hourly"), site.far.update(schedule="@weekly")),
    "retention": lambda site: site.backup.update(retention={"maxCount": 3}),
    "receivers": lambda site: site.backup.update(notify=["ops"]),
    "store keys": lambda site: site.set_secret("store/secretAccessKey", "new"),
    "order": lambda site: [
        each.reverse() for each in (site.addresses, site.keys, site.backup["secondaryTargets"])
    ],
    "drill identity": lambda site: site.primary["encryption"]["recipients"].pop(),
    "spelling of an address": lambda site: site.addresses.append("https://B.example:443/"),
    "spelling of a target": lambda site: site.primary.update(endpoint="https://NEAR.example:443/"),
    "spelling of a time": lambda site: site.keys[1].update(notAfter="2027-01-01T01:00:00+01:00"),
    "CA from Windows": lambda site: site.set_secret(
        "server-ca/ca.crt", "\ufeff# root\r\n" + pem("BB\nBB", "AAAA").replace("\n", "\r\n")
    ),
    "removed CA": lambda site: site.set_secret("store/caCert", pem("BBBB")),
    "removed node": lambda site: site.addresses.pop(),
    "removed target": lambda site: site.backup["secondaryTargets"].pop(),
    "renamed target": lambda site: site.far.update(name="offsite"),
    "missing Secret": lambda site: (site.folder / "secrets/far-keys/caCert").unlink(),
}


@pytest.mark.parametrize("case", OUTDATING)
def test_a_setting_that_the_safe_lacks_is_named(site, case):
    change, expected = OUTDATING[case]
    change(site)
    site.save()
    assert site.changes() == {"default/vault": tuple(expected)}


@pytest.mark.parametrize("case", HARMLESS)
def test_a_change_that_no_recovery_depends_on_raises_nothing(site, case):
    HARMLESS[case](site)
    site.save()
    assert site.findings() == {}


def test_a_renamed_cluster_is_recognised_by_its_recipient(site):
    site.metadata["namespace"] = "team"
    site.save()
    assert site.changes() == {"team/vault": ("the cluster's name",)}


def test_a_renamed_file_keeps_its_record_and_is_named_in_the_remedy(site):
    site.primary["bucket"] = "moved"
    site.save()
    renamed = site.file.rename(site.folder / "prod.yml")
    assert site.findings()["default/vault"].remedy.endswith(f"--update-safe --file {renamed}")


@pytest.mark.parametrize("place", ["same file", "other file", "beside a renamed file"])
def test_a_neighbour_that_encrypts_to_the_same_key_has_no_safe(site, place):
    neighbour = yaml.safe_dump(site.document | {"metadata": {"name": "other"}})
    if place == "same file":
        write(site.file, f"{neighbour}---\n{site.file.read_text()}")
    else:
        write(site.folder / "other.yaml", neighbour)
    if place == "beside a renamed file":
        site.file.rename(site.folder / "prod.yaml")
    assert site.findings() == {}


def test_another_set_up_in_the_place_of_the_document_has_no_safe(site):
    site.metadata["name"] = "openbao"
    del site.primary["encryption"]
    site.save()
    assert site.findings() == {}


@pytest.mark.parametrize("content", [b"", b'{"damaged', b"[]", b'{"safe": 2}', b"\xff\xfe\x00"])
def test_a_damaged_record_raises_a_warning_that_an_update_ends(site, content):
    record_file(site.file).write_bytes(content)
    (finding,) = site.findings().values()
    assert (finding.critical, finding.causes, "--update-safe" in finding.remedy) == (False, (), True)
    write_record(site.safe, site.file)
    assert site.findings() == {}


def test_an_invalid_document_gives_no_verdict(site):
    site.backup["schedule"] = "never"
    site.save()
    with pytest.raises(ConfigurationError):
        site.findings()


def test_the_record_lacks_what_only_the_safes_copy_of_the_hosts_document_has(site):
    """So it is in an earlier release's safe, whose commands neither use that target nor check signatures."""
    (site.safe / "restore-far.yaml").unlink()
    document = yaml.safe_load((site.safe / "restore.yaml").read_text())
    del document["spec"]["backup"]["trustedKeys"]
    write(site.safe / "restore.yaml", yaml.safe_dump(document))
    write_record(site.safe, site.file)
    assert site.changes() == {"default/vault": (FAR, f"the CA of {FAR}", "the trusted keys")}


def test_the_record_is_no_document_and_everybody_may_read_it(site):
    assert document_files(site.folder) == [site.file]
    assert record_file(site.file).stat().st_mode & 0o777 == 0o644


def test_a_record_of_version_1_still_matches_its_host(site):
    """If a digest changed, every host would call its safe outdated after an upgrade."""
    stored = json.loads((ROOT / "tests/data/safe-record-1.json").read_text()) | {"recipient": site.recipient}
    record_file(site.file).write_text(json.dumps(stored))
    assert site.findings() == {}
