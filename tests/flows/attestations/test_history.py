"""The history of deleted backups: reports stay accurate after a prune, show gaps, and reject forgeries."""

import json
from datetime import timedelta
from fnmatch import fnmatchcase

import pytest
from msgspec.structs import replace
from tests.fakes.store import Fault, FaultyStore
from tests.flows.attestations.test_statements import drilled
from tests.flows.backup.test_signatures import make_key
from tests.flows.site import PREFIX, Site, plan_of

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.attestations.history import decode_record
from bao_backup.core.attestations.predicates import DiscardedBackup
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.listing import build_cluster_catalogs
from bao_backup.core.catalog.names import backup_key, parse_attestation_key, parse_history_key
from bao_backup.core.catalog.unmanaged import foreign_snapshots
from bao_backup.core.errors.storage import StorageDeniedError, StorageFullError, StorageUnavailableError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.report.formatting import summary_rows
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.flows.attestations.history import collect_history_entry, write_history_entries
from bao_backup.flows.attestations.statements import attest
from bao_backup.flows.report.report import ReportFlow
from bao_backup.flows.retention.prune import execute_plan
from bao_backup.flows.storage.read import read_receipt
from bao_backup.flows.verify.verify import VerifyFlow

DAY = timedelta(days=1)


class Daily(Site):
    """A site that takes signed backups on the given days."""

    def __init__(self, folder):
        super().__init__(earlier=False)
        self.signing_key, pem = make_key(folder)
        self.trusted = [read_public_key(pem, "of the test")]
        self.start = self.clock.now()
        self.keys = {}
        self.warnings = []

    def back_up(self, *days):
        for day in days:
            self.clock.pass_((self.start + day * DAY - self.clock.now()).total_seconds())
            self.keys[day] = backup_key(PREFIX, self.clock.now(), "0000000a")
            self.run(key=self.keys[day])
        return self

    def say(self, day, kind, predicate, key):
        sha256 = read_receipt(self.store, self.keys[day]).sha256
        return attest(self.store, kind, self.keys[day], sha256, predicate, key)

    def drill(self, day, *, passed=True, key=None):
        self.clock.pass_(1)
        done = drilled(self.clock.now(), passed=passed)
        return self.say(day, AttestationKind.DRILLED, done, key or self.signing_key)

    def prune(self, store=None, count=1, **more):
        plan = plan_of(self.store, RetentionPolicy(max_count=count), self.clock.now())
        return execute_plan(store or self.store, plan, warn=self.warnings.append, **more)

    def report(self, days=30, *, trusted=True):
        now = self.clock.now()
        flow = ReportFlow(self.store, self.trusted if trusted else (), now - days * DAY, now)
        return flow.build(PREFIX, self.catalogue())

    def stored(self, day):
        return next(each for each in self.catalogue() if each.key == self.keys[day])

    def verify(self, day):
        self.clock.pass_(5)
        flow = VerifyFlow("default", "prod", self.store, self.context, self.signing_key)
        return flow.verify(self.keys[day], damaged=self.stored(day).damaged)

    def damage(self, day):
        """Corrupt one byte of a backup, and let `verify` detect it. Return the original bytes."""
        whole = self.body(self.keys[day])
        self.store.put(self.keys[day], iter([whole[:900] + bytes([whole[900] ^ 1]) + whole[901:]]))
        with pytest.raises(VerificationError):
            self.verify(day)
        return whole


@pytest.fixture
def site(tmp_path):
    """Backups on days 0, 1, 2, 6 and 7. The first passed a drill, and the second failed one."""
    site = Daily(tmp_path).back_up(0, 1, 2, 6, 7)
    site.drill(0)
    site.drill(1, passed=False)
    site.verify(2)
    return site


def facts(report):
    """Return the parts of a report that a prune must not change."""
    checks = sorted((backup.key, each.time, each.kind, each.passed) for backup, each in report.checks)
    return report.totals, report.recovery_point, report.recovery_time, checks, report.rejected


@pytest.mark.parametrize("trusted", [True, False])
@pytest.mark.parametrize("days", [30, 5.5, 3, 0.5])
@pytest.mark.parametrize("batch", [1, 50])
def test_a_report_has_the_same_totals_checks_and_rpo_after_a_prune(site, trusted, days, batch):
    """This holds for several values of `--since`, and the prune needs no signing key.

    The report's `backups` lists only the backups that are still stored.
    """
    before = site.report(days, trusted=trusted)
    assert len(site.prune(batch_size=batch).dropped) == 4
    after = site.report(days, trusted=trusted)
    assert facts(after) == facts(before)
    assert (after.totals.drilled, after.totals.failed, after.recovery_point.unknown) == (1, 1, ())
    assert after.recovery_point.seconds == (4 if days > 1 else 1) * 86_400
    assert [each.key for each in after.backups] == [site.keys[7]]
    assert {each.deleted for each in after.deleted} == {site.clock.now().replace(microsecond=0)}


def test_a_history_record_is_not_listed_or_counted_as_a_backup(site):
    """The record's key still matches `*.snap.json`, which the existing access policies for pruning allow."""
    site.prune()
    (record,) = site.history()
    assert fnmatchcase(record, f"{PREFIX}/*.snap.json")
    assert not record.startswith(f"{PREFIX}/20")  # the prefix of `policy lifecycle`
    (cluster,) = build_cluster_catalogs(site.store.list(""), "")
    assert [(each.key, each.unknown) for each in cluster.backups] == [(site.keys[7], ())]
    assert list(foreign_snapshots(site.store.list(""))) == []
    site.lose(site.keys[7])
    assert site.report().recovery_point is None


def test_a_gap_from_deletions_without_history_is_reported_as_unknown_not_as_rpo(tmp_path):
    """A lifecycle rule or an earlier release deletes backups without writing a history record.

    A real outage next to that gap is still measured.
    """
    site = Daily(tmp_path).back_up(*range(8), 10)
    for day in range(1, 6):
        site.lose(site.keys[day])
    point = site.report().recovery_point
    assert (point.seconds, point.measured) == (3 * 86_400, True)
    (unknown,) = point.unknown
    assert (unknown.start, unknown.end) == (site.start, site.start + 6 * DAY)
    assert "at most 6d" in dict(summary_rows(site.report()))["not known"]


def test_the_rpo_is_an_upper_limit_if_receipts_name_no_previous_backup():
    """Earlier releases wrote such receipts."""
    site = Site()
    site.clock.pass_(3600)
    site.run()
    now = site.clock.now()
    report = ReportFlow(site.store, (), now - DAY, now).build(PREFIX, site.catalogue())
    assert (report.recovery_point.seconds, report.recovery_point.measured) == (3600, False)
    assert dict(summary_rows(report))["RPO"].startswith("at most 1h")


def test_a_repaired_backup_keeps_its_failed_check_in_reports_even_after_a_prune(site):
    whole = site.damage(6)
    site.store.put(site.keys[6], iter([whole]))
    site.verify(6)
    assert site.stored(6).good
    for _ in range(2):
        report = site.report()
        assert [each.passed for backup, each in report.checks if backup.key == site.keys[6]] == [False, True]
        assert (report.totals.good, report.totals.failed, report.rejected) == (5, 2, ())
        site.prune()


def test_a_report_shows_who_discarded_a_backup_and_why(site):
    """The discarded backup is not good, so the RPO gap spans it."""
    site.damage(6)
    discarded = DiscardedBackup(
        time=site.clock.now(), by="al", reason="rot", damage="D", message="m", tool="t"
    )
    site.say(6, AttestationKind.DISCARDED, discarded, None)
    backup = site.stored(6)
    write_history_entries(site.store, [collect_history_entry(site.store, backup)[0]], site.clock.now(), 400)
    site.lose(backup.key)
    site.store.delete_many(backup.attestations)
    report = site.report()
    assert [(each.kind, each.by, each.reason, each.signed_by) for each in report.releases] == [
        ("discarded", "al", "rot", "")
    ]
    assert [(each.key, each.good) for each in report.deleted] == [(backup.key, False)]
    assert (report.recovery_point.seconds, report.recovery_point.unknown) == (5 * 86_400, ())


def test_history_of_pruned_lost_or_unproven_backups_is_not_rejected_as_forged(site):
    """The drill of a lost backup still counts, and an upload without a receipt does not count as good."""
    site.store.delete(site.keys[0])
    site.store.create(backup_key(PREFIX, site.start + 3 * DAY, "0000000b"), b"unproven")
    site.back_up(20)
    plan = plan_of(site.store, RetentionPolicy(max_age=DAY), site.clock.now())
    assert len(execute_plan(site.store, plan).dropped) == 6
    report = site.report()
    assert (report.totals.taken, report.totals.good, report.totals.drilled, report.rejected) == (6, 5, 1, ())


def test_with_trusted_keys_forged_history_entries_change_no_totals_checks_or_rpo(site, tmp_path):
    """The forgeries are a backup during the outage, a drill, a damage mark, and an altered size."""
    forger = Daily(tmp_path).back_up(2, 4)
    forger.drill(4)
    forger.damage(2)
    entries = [collect_history_entry(forger.store, forger.stored(day))[0] for day in (2, 4)]
    genuine = collect_history_entry(site.store, site.stored(2))[0]
    damage = {name: text for name, text in entries[0].objects.items() if "damaged" in name}
    entries += [replace(genuine, size=1), replace(genuine, objects=genuine.objects | damage)]
    site.prune()
    before = site.report()
    write_history_entries(site.store, entries, site.clock.now(), 400)
    after = site.report()
    assert facts(after)[:4] == facts(before)[:4]
    assert any(forger.keys[4].rpartition("/")[2] in each.why for each in after.rejected)
    assert site.report(trusted=False).totals.taken == before.totals.taken + 1


@pytest.mark.parametrize("body", [b"", b"[]", b"\xff", None])
def test_a_corrupt_history_record_is_rejected_and_its_period_reported_as_unknown(tmp_path, body):
    site = Daily(tmp_path).back_up(0, 1)
    site.prune()
    site.back_up(2).prune()
    record = site.history()[1]
    site.store.put(
        record, iter([site.body(record).replace(b'"size": ', b'"size": 1') if body is None else body])
    )
    report = site.report()
    assert [each.key for each in report.rejected] == [record]
    assert len(report.recovery_point.unknown) == 1


def test_a_history_record_holds_pruned_receipts_and_attestations_byte_for_byte(site):
    """Other tools need the exact bytes to verify the signatures."""
    before = {key: site.body(key) for key in site.visible() if key.endswith(".json")}
    site.prune()
    (record,) = site.history()
    entries = json.loads(site.body(record))["backups"]
    kept = {each["key"] + end: text.encode() for each in entries for end, text in each["objects"].items()}
    assert kept == {key: body for key, body in before.items() if key not in site.visible()}
    assert decode_record(site.body(record), parse_history_key(record, PREFIX)).history == 1


@pytest.mark.parametrize(
    ("written", "now", "age", "stays"),
    [
        (400, 400, 400, True),
        (400, 400, 402, False),
        (900, 400, 402, True),
        (400, 900, 402, True),
        (9, 9, 11, False),
    ],
)
def test_a_history_record_is_kept_for_the_longer_of_its_own_and_the_current_period(
    site, written, now, age, stays
):
    """A prune deletes the record once it is older than both evidence periods.

    One is the prune's own setting, and the other applied when the record was written.
    """
    site.prune(evidence_days=written)
    (record,) = site.history()
    site.back_up(7 + age).prune(evidence_days=now)
    assert (record in site.history()) == stays


def test_a_prune_with_a_clock_1000_days_fast_keeps_the_history_record(site):
    """The record's age is also measured against the store's timestamp of the newest backup."""
    site.prune(count=2)
    (record,) = site.history()
    plan = plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now() + 1000 * DAY)
    assert execute_plan(site.store, plan).dropped
    assert record in site.history()


def test_a_prune_makes_the_same_number_of_requests_as_the_history_grows(tmp_path):
    site, counts = Daily(tmp_path).back_up(0), set()
    for day in range(1, 12):
        store = FaultyStore(site.back_up(day).store)
        site.prune(store)
        counts.add(len(store.calls))
    assert (len(site.history()), len(counts)) == (11, 1)


def test_on_a_full_disk_a_prune_deletes_backups_and_then_writes_their_history(site):
    """The deleted backups make room for the record."""
    before = site.report()
    full = Fault("create", StorageFullError("write", "no space"))
    assert len(site.prune(FaultyStore(site.store, [full])).dropped) == 4
    assert (facts(site.report()), site.warnings) == (facts(before), [])


@pytest.mark.parametrize("error", [StorageDeniedError, StorageFullError])
def test_a_prune_that_cannot_write_history_still_deletes_and_warns_once(site, error):
    refusal = Fault("create", error("write", "refused"), times=99)
    outcome = site.prune(FaultyStore(site.store, [refusal]), batch_size=1)
    assert (len(outcome.dropped), outcome.failed, site.history()) == (4, (), [])
    assert ["refused" in each for each in site.warnings] == [True]


def test_a_prune_that_is_denied_deletion_writes_no_history_record(site):
    """Otherwise each run would record the same backups again."""
    refusal = Fault("delete", StorageDeniedError("delete", "no"), times=99)
    assert (site.prune(FaultyStore(site.store, [refusal])).dropped, site.history()) == ((), [])


@pytest.mark.parametrize("method", ["get", "create", "list"])
def test_a_report_keeps_its_checks_rpo_and_rto_after_a_transient_store_error_in_a_prune(tmp_path, method):
    """Each `get`, `create` or `list` call fails in turn, and a second prune runs before the report."""
    for call in range(1, 99):
        site = Daily(tmp_path).back_up(0, 1, 3)
        site.drill(0)
        before = site.report()
        store = FaultyStore(site.store, [Fault(method, StorageUnavailableError("ask", "busy"), call=call)])
        site.prune(store)
        site.prune()
        assert facts(site.report())[1:4] == facts(before)[1:4], call
        if sum(each == method for each, _ in store.calls) < call:
            break
    assert 1 < call < 98


def attestations(site, day):
    """Return the keys of a backup's attestations, in the order in which a prune reads them."""
    return sorted(site.stored(day).attestations, key=lambda key: parse_attestation_key(key).moment)


@pytest.mark.parametrize("first_denied", [False, True])
def test_a_transient_error_in_reading_evidence_defers_the_deletion_to_the_next_prune(site, first_denied):
    """The backup is reported with that error, even if another of its attestations can never be read."""
    signature, drill = attestations(site, 0)
    busy, failures = StorageUnavailableError("read", "busy"), []
    faults = [Fault("get", busy, key=drill)]
    if first_denied:
        faults.append(Fault("get", StorageDeniedError("read", "no"), key=signature))
    store = FaultyStore(site.store, faults)
    outcome = site.prune(store, batch_size=1, on_failure=failures.append)
    assert (outcome.dropped, failures) == (tuple(site.keys[day] for day in (1, 2, 6)), [busy])
    assert not [key for method, key in store.calls if method == "delete" and key.startswith(site.keys[0])]
    assert (site.prune().dropped, site.warnings) == ((site.keys[0],), [])


def test_a_prune_deletes_a_backup_with_an_archived_attestation_and_warns_of_the_lost_evidence(site):
    """Waiting would not help, so the history gets whatever could be read."""
    site.store.archived.add(attestations(site, 0)[1])
    outcome = site.prune()
    assert (len(outcome.dropped), outcome.failed, len(site.warnings)) == (4, (), 1)
    assert (site.report().totals.good, site.report().totals.drilled) == (5, 0)


def test_an_expired_history_record_that_cannot_be_deleted_does_not_fail_the_prune(site):
    site.prune(evidence_days=1)
    (record,) = site.history()

    class Refusing(FaultyStore):
        def delete_many(self, keys):
            if record in keys:
                raise StorageUnavailableError("delete", "busy")
            return super().delete_many(keys)

    outcome = site.back_up(10).prune(Refusing(site.store), evidence_days=1)
    assert (outcome.dropped, outcome.failed) == ((site.keys[7],), ())
    assert record in site.history()
