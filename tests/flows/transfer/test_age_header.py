"""The limits of an age header: what is accepted opens, and the library never sees more."""

from itertools import chain, repeat

import pytest
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicNumbers
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from tests.adapters.keys.test_identities import run
from tests.harness.age import age, key_pair

from bao_backup.core.documents.encryption import MAX_RECIPIENTS, parse_recipient
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.flows.transfer.age import AGE_MAGIC, MAX_HEADER_BYTES, MAX_HEADER_LINES, decrypt, encrypt
from bao_backup.wiring import load_identities

pytestmark = pytest.mark.system

END = b"--- " + b"A" * 43 + b"\n"


@pytest.fixture
def anna(tmp_path):
    """A recipient."""
    return key_pair(tmp_path / "anna", "age")


def rsa_recipient(bits, number=0):
    """A public key of this size. Nobody has its private one, which would take seconds to make."""
    key = RSAPublicNumbers(65537, (1 << bits) - 1 - 2 * number).public_key()
    return key.public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()


def test_the_largest_header_of_accepted_recipients_opens(tmp_path):
    """Ours and that of age, also if it arrives in small chunks."""
    with pytest.raises(ValueError, match="recipient"):
        parse_recipient(rsa_recipient(4104))
    run("openssh-client", "ssh-keygen", "-t", "rsa", "-b", "4096", "-N", "", "-f", key := tmp_path / "key")
    recipients = [rsa_recipient(4096, number) for number in range(MAX_RECIPIENTS - 1)]
    recipients.append(key.with_suffix(".pub").read_text().strip())
    theirs = age(*(word for recipient in recipients for word in ("-r", recipient)), data=b"snapshot")
    for file in (b"".join(encrypt([b"snapshot"], recipients)), theirs):
        chunks = [file[start : start + 7] for start in range(0, len(file), 7)]
        assert b"".join(decrypt(chunks, load_identities([key]), "it")) == b"snapshot"


@pytest.mark.parametrize(
    ("start", "piece"),
    [(b"", b"-> X25519 AAAA\n"), (b"-> x\n", b"A" * 64 + b"\n"), (b"-> ", b"a "), (b"-> x\n\n--- ", b"A")],
    ids=["stanzas", "a body", "one line", "the last line"],
)
def test_a_header_that_never_ends(anna, start, piece):
    """No more than the limit is read."""
    pieces = repeat(piece * 100, 10 * MAX_HEADER_BYTES)
    with pytest.raises(ArchiveError, match="header exceeds"):
        list(decrypt(chain([AGE_MAGIC + start], pieces), load_identities([anna.identity]), "it"))
    assert (10 * MAX_HEADER_BYTES - pieces.__length_hint__() - 1) * 100 * len(piece) <= MAX_HEADER_BYTES


@pytest.mark.parametrize(
    "stanzas",
    [b"-> a\n\n" * MAX_HEADER_LINES, b"-> " + b"a" * MAX_HEADER_BYTES + b"\n\n"],
    ids=["lines", "bytes"],
)
def test_a_header_that_ends_too_late(anna, stanzas):
    """Its end is in the first chunk."""
    with pytest.raises(ArchiveError, match="header exceeds"):
        list(decrypt([AGE_MAGIC + stanzas + END + bytes(100)], load_identities([anna.identity]), "it"))


def test_armor_hides_no_header(anna):
    """No backup is stored in it."""
    with pytest.raises(ArchiveError):
        list(decrypt([age("-a", "-r", anna.recipient, data=b"x")], load_identities([anna.identity]), "it"))
