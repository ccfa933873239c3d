"""With trusted keys, a person with write access to the bucket can neither forge nor displace a backup."""

from __future__ import annotations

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
    """A new signing key, and the PEM text of its public half."""
    pair = generate_key()
    (folder / name).write_bytes(pair.private)
    return read_signing_key(folder / name), pair.public.decode()


class SignedSite(Site):
    """The backup of an hour ago is not signed; two later ones are."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.signing_key, self.pem = make_key(folder)
        self.run(key=KEY)
        self.clock.pass_(timedelta(hours=1).total_seconds())
        self.run(key=LATER)

    def trusted(self) -> list[PublicKey]:
        """The public key of its runs."""
        return [read_public_key(self.pem, "of the test")]

    def receipt(self, key: str) -> Receipt:
        """The receipt of a backup."""
        return decode_receipt(self.body(receipt_key(key)), key)

    def dropped(self) -> set[str]:
        """What retention drops if one backup is to stay."""
        plan = build_justified_plan(
            self.store, self.catalogue(), ONE, self.clock.now(), trusted=self.trusted()
        )
        return {each.backup.key for each in plan.plan.dropped}


#: Retention in a new process. While one thread prepares a part of `_Envelope`, the next one needs it.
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
    """Two signed backups and one that is not."""
    return SignedSite(tmp_path)


def test_a_signed_backup_is_trusted(site: SignedSite) -> None:
    """The key's id tells who signed it; without a signature it is refused."""
    (key,) = site.trusted()
    assert verify_receipt_signature(site.store, site.receipt(KEY), [key]) == key.key_id
    with pytest.raises(UntrustedBackupError, match="the backup is not signed"):
        verify_receipt_signature(site.store, site.receipt(EARLIER), [key])


def test_the_signature_is_verified_by_a_library_that_is_not_ours(site: SignedSite) -> None:
    """By the texts of DSSE and in-toto alone."""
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


def test_a_backup_that_was_deleted_or_replaced_shows(site: SignedSite) -> None:
    """Each signed receipt names the one before it by its digest."""
    receipt, trusted = site.receipt(LATER), site.trusted()
    assert describe_previous(site.store, receipt, trusted) == KEY
    body = site.body(receipt_key(KEY))
    site.store.put(receipt_key(KEY), iter([body + b" "]))
    assert describe_previous(site.store, receipt, trusted) == f"{KEY}, and its receipt was changed since"
    site.store.delete(receipt_key(KEY))
    assert describe_previous(site.store, receipt, trusted) == f"{KEY}, deleted since"


def test_another_key_is_not_trusted(site: SignedSite, tmp_path: Path) -> None:
    """Also one of the same kind."""
    _, other = make_key(tmp_path, "other")
    with pytest.raises(UntrustedBackupError, match="no trusted key signed it"):
        verify_receipt_signature(site.store, site.receipt(KEY), [read_public_key(other, "other")])


@pytest.mark.parametrize(("days", "trusted"), [(-1, False), (1, True)])
def test_a_key_counts_within_its_validity(site: SignedSite, days: int, trusted: bool) -> None:
    """At the time of the receipt: a replaced key still counts for its own period."""
    key = read_public_key(site.pem, "old", not_after=SLOT + timedelta(days=days))
    if trusted:
        assert verify_receipt_signature(site.store, site.receipt(KEY), [key]) == key.key_id
    else:
        with pytest.raises(UntrustedBackupError, match="validity"):
            verify_receipt_signature(site.store, site.receipt(KEY), [key])


def test_a_receipt_that_was_changed_is_not_trusted(site: SignedSite) -> None:
    """Not one field of it."""
    rewrite(site, KEY, tool="another")
    with pytest.raises(UntrustedBackupError, match="not the one that was signed"):
        verify_receipt_signature(site.store, site.receipt(KEY), site.trusted())


def test_a_signed_backup_under_another_key_is_not_trusted(site: SignedSite) -> None:
    """An old backup copied to a new name, with all its files."""
    newer = backup_key(PREFIX, site.clock.now(), "badbad00")
    for name in [name for name in site.visible() if name.startswith(KEY)]:
        site.store.create(name.replace(KEY, newer), site.body(name).replace(KEY.encode(), newer.encode()))
    with pytest.raises(UntrustedBackupError, match="another backup"):
        verify_receipt_signature(site.store, site.receipt(newer), site.trusted())
    assert site.dropped() == {KEY}


@pytest.mark.parametrize("body", [b"", b"{}", b"[]", b'{"payloadType": "x", "payload": "e30="}'])
def test_a_broken_signature_is_none(site: SignedSite, body: bytes) -> None:
    """Whatever is in its place; never another error."""
    (name,) = (key for key in site.visible() if f"{KEY}.taken-" in key)
    site.store.delete(name)
    site.store.create(name, body)
    with pytest.raises(UntrustedBackupError):
        verify_receipt_signature(site.store, site.receipt(KEY), site.trusted())


def test_unsigned_backups_neither_count_nor_push_out_signed_ones(site: SignedSite) -> None:
    """An attacker with full rights to write cannot make retention drop the newest true backup."""
    site.signing_key = None
    for minutes in (1, 2, 3):
        site.clock.pass_(60)
        site.run(key=backup_key(PREFIX, site.clock.now(), f"badbad0{minutes}"))
    assert site.dropped() == {KEY}


def test_signatures_go_with_their_backup(site: SignedSite) -> None:
    """Retention leaves nothing behind."""
    now = site.clock.now()
    plan = build_justified_plan(site.store, site.catalogue(), ONE, now, trusted=site.trusted()).plan
    prune.execute_plan(site.store, plan)
    assert not [name for name in site.visible() if name.startswith(KEY)]
    assert len([name for name in site.visible() if name.startswith(LATER)]) == 3


def test_the_first_signatures_are_read_at_once(tmp_path: Path) -> None:
    """Threads that read the first signatures of a process together do not crash it."""
    done = subprocess.run(
        [sys.executable, "-c", FIRST_SIGNATURES, str(tmp_path)],
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "PYTHONPATH": os.pathsep.join(["", *sys.path])},
    )
    assert (done.returncode, done.stdout) == (0, "1 True\n"), done.stderr
