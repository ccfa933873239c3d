"""The audit report, built from an in-memory store: which backups and checks count, and who signed them."""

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
    """An unsigned backup from 1:00, and signed backups from 2:00 and 3:00."""
    return SignedSite(tmp_path)


def report(site: Site, *, trusted: bool = True, hours: int = 24) -> Report:
    """Build the report for the last `hours` hours."""
    keys = site.trusted() if trusted and isinstance(site, SignedSite) else []
    now = site.clock.now()
    return ReportFlow(site.store, keys, now - hours * HOUR, now).build(PREFIX, site.catalogue())


def say_drilled(site: SignedSite, key: str, signing_key: SigningKey | None, sha256: str = "") -> str:
    """Attest that a drill of the backup has just passed, and return the attestation's key."""
    receipt = decode_receipt(site.body(receipt_key(key)), key)
    now = site.clock.now()
    return attest(
        site.store, AttestationKind.DRILLED, key, sha256 or receipt.sha256, drilled(now), signing_key
    )


def test_a_report_names_the_signer_of_backups_and_drills_and_flags_an_unsigned_backup(
    site: SignedSite,
) -> None:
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


def test_without_trusted_keys_a_report_counts_unsigned_backups_as_good_and_names_no_signer(
    site: SignedSite,
) -> None:
    say_drilled(site, KEY, site.signing_key)
    made = report(site, trusted=False)
    assert made.trusted_keys == ()
    assert [(b.good, b.signed_by) for b in made.backups] == [(True, "")] * 3
    assert [each.signed_by for each in made.backups[1].findings] == [""]


@pytest.mark.parametrize("trusted", [True, False])
@pytest.mark.parametrize("unreadable", [0, 3])
def test_a_report_counts_a_prove_result_as_failed_only_if_records_were_unreadable(
    site: SignedSite, unreadable: int, trusted: bool
) -> None:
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


def test_a_report_lists_forged_or_misplaced_attestations_as_rejected_with_a_reason(
    site: SignedSite, tmp_path: Path
) -> None:
    """The cases are an untrusted key, a wrong digest, a copy under another time, and a future date."""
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


def test_a_backup_from_before_the_period_is_listed_if_it_was_verified_within_it(site: SignedSite) -> None:
    """It does not count as taken. The first gap starts at the last backup before the period."""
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


def test_a_report_lists_a_receipt_without_its_snapshot_as_deleted_and_not_good(site: SignedSite) -> None:
    site.store.delete(LATER)
    made = report(site)
    assert (made.backups[0].key, made.backups[0].good) == (LATER, False)
    assert made.backups[0].why == "it was deleted, and only its receipt remains"
    assert made.totals.good == 1
