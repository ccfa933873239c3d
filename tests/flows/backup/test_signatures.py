"""With trusted keys, a user with write access to the bucket can neither forge nor displace a backup."""

import base64
import json
import os
import subprocess
import sys
from datetime import timedelta
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.serialization import load_pem_public_key
from tests.flows.retention.test_plan import rewrite
from tests.flows.site import EARLIER, KEY, PREFIX, SLOT, Site

from bao_backup.adapters.keys.ed25519 import generate_key, read_public_key, read_signing_key
from bao_backup.core.attestations.statement import PublicKey, SigningKey
from bao_backup.core.catalog.names import backup_key, receipt_key
from bao_backup.core.catalog.receipt import Receipt, decode_receipt
from bao_backup.core.errors.verification import UntrustedBackupError
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.flows.attestations.signatures import describe_previous, verify_receipt_signature
from bao_backup.flows.retention import prune
from bao_backup.flows.retention.plan import build_justified_plan

LATER = f"{PREFIX}/2020-11-22T03-00-00Z-00000003.snap"
ONE = RetentionPolicy(max_count=1)


def make_key(folder: Path, name: str = "signing") -> tuple[SigningKey, str]:
    """Return a new signing key, and its public key as PEM text."""
    pair = generate_key()
    (folder / name).write_bytes(pair.private)
    return read_signing_key(folder / name), pair.public.decode()


class SignedSite(Site):
    """A site with one unsigned backup from an hour ago, and two later signed backups."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.signing_key, self.pem = make_key(folder)
        self.run(key=KEY)
        self.clock.pass_(timedelta(hours=1).total_seconds())
        self.run(key=LATER)

    def trusted(self) -> list[PublicKey]:
        """Return the public key of the site's runs, as a list of trusted keys."""
        return [read_public_key(self.pem, "of the test")]

    def receipt(self, key: str) -> Receipt:
        """Read the receipt of a backup."""
        return decode_receipt(self.body(receipt_key(key)), key)

    def dropped(self) -> set[str]:
        """Return the keys that retention would delete in order to keep one backup."""
        plan = build_justified_plan(
            self.store, self.catalogue(), ONE, self.clock.now(), trusted=self.trusted()
        )
        return {each.backup.key for each in plan.plan.dropped}


#: Plans retention in a new process. While msgspec prepares a part of `_Envelope` in one thread, a second
#: thread needs that part.
FIRST_SIGNATURES = """
import sys
import threading
import time
from pathlib import Path
from tests.flows.backup.test_signatures import SignedSite

first, prepares = threading.Lock(), threading.Event()

def order(frame, event, _argument):
    if event != "call":
        return
    if frame.f_code.co_name == "decode_attestation" and not first.acquire(blocking=False):
        prepares.wait(5)
    elif "msgspec" in frame.f_code.co_filename and not prepares.is_set():
        if any(getattr(value, "__name__", "") == "_Signature" for value in frame.f_locals.values()):
            prepares.set()
            time.sleep(0.5)

site = SignedSite(Path(sys.argv[1]))
threading.setprofile(order)
print(len(site.dropped()), prepares.is_set())
"""


@pytest.fixture
def site(tmp_path: Path) -> SignedSite:
    """Two signed backups and an unsigned one."""
    return SignedSite(tmp_path)


def test_the_signature_check_returns_the_key_id_and_rejects_an_unsigned_backup(site: SignedSite) -> None:
    (key,) = site.trusted()
    assert verify_receipt_signature(site.store, site.receipt(KEY), [key]) == key.key_id
    with pytest.raises(UntrustedBackupError, match="the backup is not signed"):
        verify_receipt_signature(site.store, site.receipt(EARLIER), [key])


def test_a_receipt_signature_can_be_verified_with_the_cryptography_library_alone(site: SignedSite) -> None:
    """The test follows only the DSSE and in-toto specifications."""
    (name,) = (key for key in site.visible() if f"{KEY}.taken-" in key)
    envelope = json.loads(site.body(name))
    payload = base64.b64decode(envelope["payload"])
    kind = envelope["payloadType"].encode()
    signed = b" ".join([b"DSSEv1", str(len(kind)).encode(), kind, str(len(payload)).encode(), payload])
    public = load_pem_public_key(site.pem.encode())
    public.verify(base64.b64decode(envelope["signatures"][0]["sig"]), signed)  # type: ignore[union-attr, call-arg] # Ed25519
    statement = json.loads(payload)
    assert statement["_type"] == "https://in-toto.io/Statement/v1"
    assert statement["subject"] == [{"name": KEY, "digest": {"sha256": site.receipt(KEY).sha256}}]
    assert statement["predicate"]["previous"]["key"] == EARLIER


def test_a_signed_receipt_reveals_that_the_previous_receipt_was_changed_or_deleted(site: SignedSite) -> None:
    """Each signed receipt refers to its predecessor by digest."""
    receipt, trusted = site.receipt(LATER), site.trusted()
    assert describe_previous(site.store, receipt, trusted) == KEY
    body = site.body(receipt_key(KEY))
    site.store.put(receipt_key(KEY), iter([body + b" "]))
    assert describe_previous(site.store, receipt, trusted) == f"{KEY}, and its receipt was changed since"
    site.store.delete(receipt_key(KEY))
    assert describe_previous(site.store, receipt, trusted) == f"{KEY}, deleted since"


def test_a_receipt_signed_by_an_untrusted_key_is_rejected(site: SignedSite, tmp_path: Path) -> None:
    _, other = make_key(tmp_path, "other")
    with pytest.raises(UntrustedBackupError, match="no trusted key signed it"):
        verify_receipt_signature(site.store, site.receipt(KEY), [read_public_key(other, "other")])


@pytest.mark.parametrize(("days", "trusted"), [(-1, False), (1, True)])
def test_a_key_with_an_expiry_date_is_trusted_only_for_receipts_from_before_that_date(
    site: SignedSite, days: int, trusted: bool
) -> None:
    """A rotated key still counts for the period in which it was in use."""
    key = read_public_key(site.pem, "old", not_after=SLOT + timedelta(days=days))
    if trusted:
        assert verify_receipt_signature(site.store, site.receipt(KEY), [key]) == key.key_id
    else:
        with pytest.raises(UntrustedBackupError, match="validity"):
            verify_receipt_signature(site.store, site.receipt(KEY), [key])


def test_a_receipt_with_one_field_changed_after_signing_is_rejected(site: SignedSite) -> None:
    rewrite(site, KEY, tool="another")
    with pytest.raises(UntrustedBackupError, match="not the one that was signed"):
        verify_receipt_signature(site.store, site.receipt(KEY), site.trusted())


def test_a_signed_backup_copied_to_a_newer_name_is_rejected_and_displaces_nothing(site: SignedSite) -> None:
    newer = backup_key(PREFIX, site.clock.now(), "badbad00")
    for name in [name for name in site.visible() if name.startswith(KEY)]:
        site.store.create(name.replace(KEY, newer), site.body(name).replace(KEY.encode(), newer.encode()))
    with pytest.raises(UntrustedBackupError, match="another backup"):
        verify_receipt_signature(site.store, site.receipt(newer), site.trusted())
    assert site.dropped() == {KEY}


@pytest.mark.parametrize("body", [b"", b"{}", b"[]", b'{"payloadType": "x", "payload": "e30="}'])
def test_a_malformed_signature_file_raises_an_untrusted_backup_error(site: SignedSite, body: bytes) -> None:
    (name,) = (key for key in site.visible() if f"{KEY}.taken-" in key)
    site.store.delete(name)
    site.store.create(name, body)
    with pytest.raises(UntrustedBackupError):
        verify_receipt_signature(site.store, site.receipt(KEY), site.trusted())


def test_newer_unsigned_backups_do_not_make_retention_drop_the_newest_signed_one(site: SignedSite) -> None:
    """An attacker with full write permission could otherwise push out the genuine backups."""
    site.signing_key = None
    for minutes in (1, 2, 3):
        site.clock.pass_(60)
        site.run(key=backup_key(PREFIX, site.clock.now(), f"badbad0{minutes}"))
    assert site.dropped() == {KEY}


def test_a_prune_deletes_the_signature_together_with_its_backup(site: SignedSite) -> None:
    now = site.clock.now()
    plan = build_justified_plan(site.store, site.catalogue(), ONE, now, trusted=site.trusted()).plan
    prune.execute_plan(site.store, plan)
    assert not [name for name in site.visible() if name.startswith(KEY)]
    assert len([name for name in site.visible() if name.startswith(LATER)]) == 3


def test_threads_that_decode_the_first_signatures_concurrently_do_not_crash(tmp_path: Path) -> None:
    done = subprocess.run(
        [sys.executable, "-c", FIRST_SIGNATURES, str(tmp_path)],
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "PYTHONPATH": os.pathsep.join(["", *sys.path])},
    )
    assert (done.returncode, done.stdout) == (0, "1 True\n"), done.stderr
