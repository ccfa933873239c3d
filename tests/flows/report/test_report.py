"""The report for an auditor, from a store in memory: what counts, who signed it, and what does not count."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path

import pytest
from tests.flows.attestations.test_statements import drilled
from tests.flows.backup.test_signatures import LATER, SignedSite, make_key
from tests.flows.site import EARLIER, KEY, PREFIX, SLOT, Site

from bao_backup.core.attestations.opened import OpenedBackup, OpenedRecords
from bao_backup.core.attestations.predicates import VerifiedPredicate
from bao_backup.core.attestations.statement import AttestationKind, SigningKey
from bao_backup.core.catalog.names import attestation_key, receipt_key
from bao_backup.core.catalog.receipt import decode_receipt
from bao_backup.core.report.report import Report
from bao_backup.flows.attestations.statements import attest
from bao_backup.flows.report.report import ReportFlow

HOUR = timedelta(hours=1)


@pytest.fixture
def site(tmp_path: Path) -> SignedSite:
    """An unsigned backup of 1:00, and signed ones of 2:00 and 3:00."""
    return SignedSite(tmp_path)


def report(site: Site, *, trusted: bool = True, hours: int = 24) -> Report:
    """The report of the last hours."""
    keys = site.trusted() if trusted and isinstance(site, SignedSite) else []
    now = site.clock.now()
    return ReportFlow(site.store, keys, now - hours * HOUR, now).build(PREFIX, site.catalogue())


def say_drilled(site: SignedSite, key: str, signing_key: SigningKey | None, sha256: str = "") -> str:
    """A statement that a drill of the backup passed just now."""
    receipt = decode_receipt(site.body(receipt_key(key)), key)
    now = site.clock.now()
    return attest(
        site.store, AttestationKind.DRILLED, key, sha256 or receipt.sha256, drilled(now), signing_key
    )


def test_it_names_the_key_of_each_signature(site: SignedSite) -> None:
    """For receipts and statements; unsigned ones are not good."""
    say_drilled(site, KEY, site.signing_key)
    made = report(site)
    (key,) = site.trusted()
    assert made.trusted_keys == (key.key_id,)
    assert [(b.key, b.good, b.signed_by) for b in made.backups] == [
        (LATER, True, key.key_id),
        (KEY, True, key.key_id),
        (EARLIER, False, ""),
    ]
    assert made.backups[2].why == "the backup is not signed"
    assert [each.signed_by for each in made.backups[1].findings] == [key.key_id]
    assert made.recovery_time is not None
    assert (made.recovery_time.key, made.recovery_time.seconds) == (KEY, 15.2)
    assert made.rejected == ()


def test_without_trusted_keys_no_signature_is_claimed(site: SignedSite) -> None:
    """All consistent backups count, and the report says that no signature was checked."""
    say_drilled(site, KEY, site.signing_key)
    made = report(site, trusted=False)
    assert made.trusted_keys == ()
    assert [(b.good, b.signed_by) for b in made.backups] == [(True, "")] * 3
    assert [each.signed_by for each in made.backups[1].findings] == [""]


@pytest.mark.parametrize("trusted", [True, False])
@pytest.mark.parametrize("unreadable", [0, 3])
def test_a_backup_that_its_keys_opened(site: SignedSite, unreadable: int, trusted: bool) -> None:
    """Records that could not be decrypted are a failed check."""
    receipt = decode_receipt(site.body(receipt_key(KEY)), KEY)
    opened = OpenedBackup(
        key=KEY,
        size=receipt.size,
        sha256=receipt.sha256,
        time=site.clock.now(),
        key_generation="ab",
        records=OpenedRecords(opened=9, plain=1, closed=0, unreadable=unreadable),
        tool="test",
    )
    attest(site.store, AttestationKind.OPENED, KEY, receipt.sha256, opened, site.signing_key)
    made = report(site, trusted=trusted)
    (finding,) = made.backups[1].findings
    assert (finding.passed, bool(finding.signed_by)) == (not unreadable, trusted)
    assert (made.totals.opened, made.totals.failed) == ((0, 1) if unreadable else (1, 0))


def test_forged_and_misplaced_statements_are_named(site: SignedSite, tmp_path: Path) -> None:
    """Of another key, about other bytes, copied under another time, or from the future."""
    foreign, _ = make_key(tmp_path, "foreign")
    names = {say_drilled(site, KEY, foreign): "no trusted key signed it within the key's validity period"}
    names[say_drilled(site, LATER, site.signing_key, "ab" * 32)] = (
        "the attestation's digest does not match the backup"
    )
    site.clock.pass_(60)
    genuine = say_drilled(site, KEY, site.signing_key)
    for minutes, why in (
        (-30, "the attestation's time does not match its name"),
        (30, "the attestation is dated in the future"),
    ):
        moment = site.clock.now() + timedelta(minutes=minutes)
        name = attestation_key(KEY, AttestationKind.DRILLED, moment)
        site.store.create(name, site.body(genuine))
        names[name] = why
    made = report(site)
    assert {each.key: each.why for each in made.rejected} == names
    assert (made.totals.drilled, sum(len(b.findings) for b in made.backups)) == (1, 1)


def test_an_older_backup_that_was_read_again(site: SignedSite) -> None:
    """It appears only because it was read, and the first gap begins at the last backup before the period."""
    site.clock.pass_(10 * HOUR.total_seconds())
    sha256 = decode_receipt(site.body(receipt_key(KEY)), KEY).sha256
    read = VerifiedPredicate(time=site.clock.now(), size=1, tool="test")
    attest(site.store, AttestationKind.VERIFIED, KEY, sha256, read, site.signing_key)
    made = report(site, hours=5)
    assert [b.key for b in made.backups] == [KEY]
    assert (made.totals.taken, made.totals.verified) == (0, 1)
    assert made.recovery_point is not None
    assert made.recovery_point.start - SLOT < HOUR + timedelta(minutes=1)
    assert made.recovery_point.start - SLOT >= HOUR
    assert made.recovery_point.end == site.clock.now()


def test_a_backup_that_somebody_deleted_is_named(site: SignedSite) -> None:
    """Its receipt alone proves nothing."""
    site.store.delete(LATER)
    made = report(site)
    assert (made.backups[0].key, made.backups[0].good) == (LATER, False)
    assert made.backups[0].why == "it was deleted, and only its receipt remains"
    assert made.totals.good == 1
