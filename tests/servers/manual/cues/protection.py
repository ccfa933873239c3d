"""Cues for the pages on encryption keys and signing keys."""

import re

from tests.harness.age import key_pair
from tests.servers.manual.cues.cue import cue
from tests.servers.manual.route import how_to
from tests.servers.manual.site import BUCKET


@cue("--identity key.txt")
def an_identity(reader):
    """Create an identity file. No backup is encrypted yet, so any identity will do."""
    key_pair(reader.site.folder / "key.txt")
    yield


@cue(how_to("encryption"), "age-keygen")
def two_recipients(reader):
    """Make the page's new key and an SSH key from the safe the recipients of the primary target."""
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
    """Delete the earlier download of the same name, and afterwards check the program's decrypted snapshot."""
    (reader.site.folder / "vault.snap").unlink()
    yield
    assert (reader.site.folder / "decrypted.snap").read_bytes().startswith(b"\x1f\x8b")


@cue("age --decrypt")
def an_encrypted_file(reader):
    """Fetch an encrypted snapshot from the bucket without bao-backup."""
    store = reader.site.minio.root
    key = next(key for key in store.keys_in(BUCKET) if key.endswith(".snap.age"))
    (reader.site.folder / "2026-11-22T02-00-00Z-5c7ad90e.snap.age").write_bytes(store.get(BUCKET, key))
    yield


@cue("Prove that each identity fits")
def identities_for_the_other_pages(reader):
    """Set BAO_BACKUP_IDENTITY, since later pages show no --identity. Pages for emergencies name a file."""
    yield
    identities = reader.site.folder / "identities.txt"
    reader.export(BAO_BACKUP_IDENTITY=identities)
    reader.site.write("secrets/drill-identity/identity.txt", identities.read_text())


@cue(how_to("signing"), "bao-backup key generate")
def the_public_key(reader):
    """Give the reader's later commands the new public key."""
    yield
    site = reader.site
    site.write("signing.pub", (site.folder / "secrets/backup-signing/signing.pub").read_text())
    site.examples[r"MCow\S+="] = (site.folder / "signing.pub").read_text().splitlines()[1]


@cue("trustedKeys:")
def a_few_days_later(reader):
    """Take two backups, so that signed backups exist."""
    reader.choose(reader.back_up())
    reader.back_up()
    yield
