"""Size limits of an age header: all accepted recipients fit, and the library never sees a larger one."""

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
    """One user's key pair."""
    return key_pair(tmp_path / "anna", "age")


def rsa_recipient(bits, number=0):
    """Return an RSA public key of this size. It has no private key, which would take seconds to generate."""
    key = RSAPublicNumbers(65537, (1 << bits) - 1 - 2 * number).public_key()
    return key.public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()


def test_a_file_for_the_maximum_number_of_4096_bit_rsa_recipients_can_be_decrypted(tmp_path):
    """A larger RSA key is refused as a recipient, so bao-backup writes no larger header.

    Files from bao-backup and from `age` are read in tiny chunks.
    """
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
def test_an_endless_age_header_is_rejected_at_most_one_chunk_past_the_size_limit(anna, start, piece):
    pieces = repeat(piece * 100, 10 * MAX_HEADER_BYTES)
    with pytest.raises(ArchiveError, match="header exceeds"):
        list(decrypt(chain([AGE_MAGIC + start], pieces), load_identities([anna.identity]), "it"))
    assert (10 * MAX_HEADER_BYTES - pieces.__length_hint__() - 1) * 100 * len(piece) <= MAX_HEADER_BYTES


@pytest.mark.parametrize(
    "stanzas",
    [b"-> a\n\n" * MAX_HEADER_LINES, b"-> " + b"a" * MAX_HEADER_BYTES + b"\n\n"],
    ids=["lines", "bytes"],
)
def test_an_age_header_over_the_line_or_byte_limit_is_rejected_even_within_one_chunk(anna, stanzas):
    with pytest.raises(ArchiveError, match="header exceeds"):
        list(decrypt([AGE_MAGIC + stanzas + END + bytes(100)], load_identities([anna.identity]), "it"))


def test_an_ascii_armored_age_file_is_rejected(anna):
    """Armor could hide a header from the size limit, and backups are never stored in armor."""
    with pytest.raises(ArchiveError):
        list(decrypt([age("-a", "-r", anna.recipient, data=b"x")], load_identities([anna.identity]), "it"))
