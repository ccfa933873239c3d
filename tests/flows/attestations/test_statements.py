"""Attestations of all kinds: other tools can verify them, and forged ones are rejected."""

import base64
import json
import subprocess
from collections.abc import Callable
from datetime import datetime, timedelta
from pathlib import Path

import pytest
from tests.flows.backup.test_signatures import make_key
from tests.flows.site import EARLIER, KEY, SLOT, Site

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.attestations.predicates import (
    DamagedBackup,
    DrilledBackup,
    ResealedBackup,
    VerifiedPredicate,
)
from bao_backup.core.attestations.statement import AttestationKind, Predicate
from bao_backup.core.catalog.names import AttestationName, attestation_key
from bao_backup.core.errors.storage import ObjectExistsError
from bao_backup.core.errors.verification import UntrustedBackupError, VerificationError
from bao_backup.flows.attestations.statements import attest, read_attestation

DIGEST = "ab" * 32
NAME = AttestationName(KEY, AttestationKind.DRILLED, SLOT)


def drilled(time: datetime = SLOT, *, passed: bool = True) -> DrilledBackup:
    """Return the result of a drill that reached the level `Answered` in about 15 seconds."""
    return DrilledBackup(time=time, passed=passed, level="Answered", seconds=15.2, tool="test")


class Attested(Site):
    """A bucket with a signed statement that KEY was drilled."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.signing_key, self.pem = make_key(folder)
        self.trusted = [read_public_key(self.pem, "of the test")]
        self.name = attest(self.store, NAME.kind, KEY, DIGEST, drilled(), self.signing_key)  # type: ignore[arg-type] # an AttestationKind

    def change(self, change: Callable[[bytes], bytes]) -> None:
        """Tamper with the statement, as a user with full permissions on the bucket could."""
        body = self.body(self.name)
        self.store.delete(self.name)
        self.store.create(self.name, change(body))


@pytest.fixture
def site(tmp_path: Path) -> Attested:
    """A site with one signed statement."""
    return Attested(tmp_path)


@pytest.mark.parametrize(
    ("kind", "predicate"),
    [
        (AttestationKind.VERIFIED, VerifiedPredicate(time=SLOT, size=3, tool="test")),
        (
            AttestationKind.DAMAGED,
            DamagedBackup(time=SLOT, found=SLOT, reason="StoredDiffers", message="m", tool="test"),
        ),
        (AttestationKind.DRILLED, drilled()),
        (
            AttestationKind.RESEALED,
            ResealedBackup(time=SLOT, original=EARLIER, original_sha256=DIGEST, tool="test"),
        ),
    ],
)
def test_an_attestation_is_read_back_unchanged_and_can_be_written_again(
    kind: AttestationKind, predicate: Predicate
) -> None:
    """The attestation keeps its digest, and is stored under the key that a listing recognizes."""
    store = Site().store
    key = attest(store, kind, KEY, DIGEST, predicate)
    name = AttestationName(KEY, kind, SLOT)
    assert key == attestation_key(*name)
    assert read_attestation(store, name, type(predicate)) == (DIGEST, predicate, (), False)
    assert attest(store, kind, KEY, DIGEST, predicate) == key, "a repeated call finds its own statement"


def test_a_different_attestation_of_the_same_second_cannot_overwrite_the_first(site: Attested) -> None:
    with pytest.raises(ObjectExistsError):
        attest(site.store, AttestationKind.DRILLED, KEY, DIGEST, drilled(passed=False), site.signing_key)
    assert read_attestation(site.store, NAME, DrilledBackup, site.trusted).predicate.passed


@pytest.mark.system
def test_openssl_verifies_an_attestation_signature_and_rejects_a_changed_payload(
    site: Attested, tmp_path: Path
) -> None:
    """Verification needs only the public key and the DSSE encoding."""
    envelope = json.loads(site.body(site.name))
    payload = base64.b64decode(envelope["payload"])
    kind = envelope["payloadType"].encode()
    signed = b"DSSEv1 %d %b %d %b" % (len(kind), kind, len(payload), payload)
    files = {"public.pem": site.pem.encode(), "signed": signed}
    files["signature"] = base64.b64decode(envelope["signatures"][0]["sig"])

    def verify() -> int:
        for name, content in files.items():
            (tmp_path / name).write_bytes(content)
        command = "openssl pkeyutl -verify -pubin -inkey public.pem -rawin -in signed -sigfile signature"
        return subprocess.run(command.split(), cwd=tmp_path, check=False, capture_output=True).returncode

    assert verify() == 0
    files["signed"] = signed.replace(b'"passed":true', b'"passed":fals')
    assert files["signed"] != signed
    assert verify() != 0


def in_payload(old: str, new: str) -> Callable[[bytes], bytes]:
    """Return a function that edits the statement's payload, and keeps its signature."""

    def change(body: bytes) -> bytes:
        envelope = json.loads(body)
        payload = base64.b64decode(envelope["payload"]).decode()
        assert old in payload
        envelope["payload"] = base64.b64encode(payload.replace(old, new).encode()).decode()
        return json.dumps(envelope).encode()

    return change


@pytest.mark.parametrize(
    "change",
    [
        in_payload('"passed":true', '"passed":false'),
        in_payload(DIGEST, "cd" * 32),
        in_payload(KEY, EARLIER),
        lambda body: body[:-40],
        lambda body: body[: len(body) // 2],
        lambda _body: b"",
        lambda body: json.dumps(json.loads(body) | {"signatures": []}).encode(),
    ],
    ids=["result", "digest", "backup", "truncated", "half", "empty", "unsigned"],
)
def test_reading_a_forged_or_truncated_attestation_raises_a_verification_error(
    site: Attested, change: Callable[[bytes], bytes]
) -> None:
    site.change(change)
    with pytest.raises(VerificationError):
        read_attestation(site.store, NAME, DrilledBackup, site.trusted)


def test_an_attestation_signed_by_an_untrusted_key_is_rejected(site: Attested, tmp_path: Path) -> None:
    """Anyone can generate a key."""
    foreign, _ = make_key(tmp_path, "foreign")
    later = SLOT + timedelta(hours=1)
    attest(site.store, AttestationKind.DRILLED, KEY, DIGEST, drilled(later), foreign)
    with pytest.raises(UntrustedBackupError, match="no trusted key signed it"):
        read_attestation(site.store, NAME._replace(moment=later), DrilledBackup, site.trusted)


@pytest.mark.parametrize(
    ("name", "why"),
    [
        (NAME._replace(moment=SLOT + timedelta(days=30)), "the attestation's time does not match its name"),
        (NAME._replace(backup=EARLIER), "the attestation belongs to another backup"),
        (NAME._replace(kind=AttestationKind.VERIFIED), "unexpected statement type"),
    ],
    ids=["replayed", "swapped", "of another kind"],
)
def test_a_signed_attestation_copied_to_another_time_backup_or_kind_is_rejected(
    site: Attested, name: AttestationName, why: str
) -> None:
    """Otherwise an old drill could pass as today's, or as the drill of another backup."""
    site.store.create(attestation_key(*name), site.body(site.name))
    with pytest.raises(VerificationError, match=why):
        read_attestation(site.store, name, DrilledBackup, site.trusted)
