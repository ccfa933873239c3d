"""Cues for the keys of encryption and signing."""

import re

from tests.harness.age import key_pair
from tests.servers.manual.cues.cue import cue
from tests.servers.manual.route import how_to
from tests.servers.manual.site import BUCKET


@cue("--identity key.txt")
def an_identity(reader):
    """Nothing is encrypted yet, so any identity will do."""
    key_pair(reader.site.folder / "key.txt")
    yield


@cue(how_to("encryption"), "age-keygen")
def two_recipients(reader):
    """The page's new key, and an SSH key from the safe. The site's primary target gets them."""
    yield
    site = reader.site
    identity = (site.folder / "identity.txt").read_text()
    first, second = (
        re.search(r"age1\w+", identity)[0],
        key_pair(site.folder / "safe.txt", "ed25519").recipient,
    )
    site.examples[r'\["?age1\.\.\..*?\]'] = f'["{first}", "{second}"]'
    site.examples[r"(?m)^  bucket: elsewhere\n"] = ""
    site.write("recipients.txt", f"{first}\n{second}\n")
    site.write("office.txt", identity)
    site.write("identities.txt", identity + (site.folder / "safe.txt").read_text())


@cue(how_to("python"))
def files_of_the_program(reader):
    """The program downloads to the same name as the commands did, and later decrypts a backup."""
    (reader.site.folder / "vault.snap").unlink()
    yield
    assert (reader.site.folder / "decrypted.snap").read_bytes().startswith(b"\x1f\x8b")


@cue("age --decrypt")
def an_encrypted_file(reader):
    """It is taken from the bucket without bao-backup."""
    store = reader.site.minio.root
    key = next(key for key in store.keys_in(BUCKET) if key.endswith(".snap.age"))
    (reader.site.folder / "2026-11-22T02-00-00Z-5c7ad90e.snap.age").write_bytes(store.get(BUCKET, key))
    yield


@cue("Prove that each identity fits")
def identities_for_the_other_pages(reader):
    """Those pages show no --identity, so the reader sets its variable. Those for emergencies name a file."""
    yield
    identities = reader.site.folder / "identities.txt"
    reader.export(BAO_BACKUP_IDENTITY=identities)
    reader.site.write("secrets/drill-identity/identity.txt", identities.read_text())


@cue(how_to("signing"), "bao-backup key generate")
def the_signing_secret(reader):
    """Without Kubernetes, the Secret is a folder."""
    yield
    site = reader.site
    site.write("secrets/backup-signing/signing.key", (site.folder / "signing.key").read_text())
    site.examples[r"MCow\S+="] = (site.folder / "signing.pub").read_text().splitlines()[1]


@cue("trustedKeys:")
def a_few_days_later(reader):
    """There are signed backups by now."""
    reader.choose(reader.back_up())
    reader.back_up()
    yield
