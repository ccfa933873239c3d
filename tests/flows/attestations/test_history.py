"""The history: a report stays true after a prune, says what it does not know, and believes no forgery."""

from __future__ import annotations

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
from bao_backup.core.catalog.names import backup_key, parse_history_key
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
    """Signed backups on given days."""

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
        """Change a byte, and let `verify` find it. Returns the right bytes."""
        whole = self.body(self.keys[day])
        self.store.put(self.keys[day], iter([whole[:900] + bytes([whole[900] ^ 1]) + whole[901:]]))
        with pytest.raises(VerificationError):
            self.verify(day)
        return whole


@pytest.fixture
def site(tmp_path):
    """Backups on the days 0, 1, 2, 6 and 7. The first passed a drill, the second failed one."""
    site = Daily(tmp_path).back_up(0, 1, 2, 6, 7)
    site.drill(0)
    site.drill(1, passed=False)
    site.verify(2)
    return site


def facts(report):
    """What a prune must not change."""
    checks = sorted((backup.key, each.time, each.kind, each.passed) for backup, each in report.checks)
    return report.totals, report.recovery_point, report.recovery_time, checks, report.rejected


@pytest.mark.parametrize("trusted", [True, False])
@pytest.mark.parametrize("days", [30, 5.5, 3, 0.5])
@pytest.mark.parametrize("batch", [1, 50])
def test_a_prune_changes_no_fact(site, trusted, days, batch):
    """For any `--since`, and without the signing key. `backups` still lists what is stored."""
    before = site.report(days, trusted=trusted)
    assert len(site.prune(batch_size=batch).dropped) == 4
    after = site.report(days, trusted=trusted)
    assert facts(after) == facts(before)
    assert (after.totals.drilled, after.totals.failed, after.recovery_point.unknown) == (1, 1, ())
    assert after.recovery_point.seconds == (4 if days > 1 else 1) * 86_400
    assert [each.key for each in after.backups] == [site.keys[7]]
    assert {each.deleted for each in after.deleted} == {site.clock.now().replace(microsecond=0)}


def test_the_history_is_no_backup(site):
    """For no listing, and never the last good one. Installed policies of a prune allow its names."""
    site.prune()
    (record,) = site.history()
    assert fnmatchcase(record, f"{PREFIX}/*.snap.json")
    assert not record.startswith(f"{PREFIX}/20")  # the prefix of `policy lifecycle`
    (cluster,) = build_cluster_catalogs(site.store.list(""), "")
    assert [(each.key, each.unknown) for each in cluster.backups] == [(site.keys[7], ())]
    assert list(foreign_snapshots(site.store.list(""))) == []
    site.lose(site.keys[7])
    assert site.report().recovery_point is None


def test_a_deletion_without_a_record_is_no_outage(tmp_path):
    """As by a lifecycle rule or an earlier release. The real outage beside it is measured."""
    site = Daily(tmp_path).back_up(*range(8), 10)
    for day in range(1, 6):
        site.lose(site.keys[day])
    point = site.report().recovery_point
    assert (point.seconds, point.measured) == (3 * 86_400, True)
    (unknown,) = point.unknown
    assert (unknown.start, unknown.end) == (site.start, site.start + 6 * DAY)
    assert "at most 6d" in dict(summary_rows(site.report()))["not known"]


def test_receipts_that_name_no_previous_backup_give_an_upper_limit():
    """As those of earlier releases."""
    site = Site()
    site.clock.pass_(3600)
    site.run()
    now = site.clock.now()
    report = ReportFlow(site.store, (), now - DAY, now).build(PREFIX, site.catalogue())
    assert (report.recovery_point.seconds, report.recovery_point.measured) == (3600, False)
    assert dict(summary_rows(report))["RPO"].startswith("at most 1h")


def test_damage_stays_on_record_after_its_repair(site):
    """While the backup is stored, and after it is pruned."""
    whole = site.damage(6)
    site.store.put(site.keys[6], iter([whole]))
    site.verify(6)
    assert site.stored(6).good
    for _ in range(2):
        report = site.report()
        assert [each.passed for backup, each in report.checks if backup.key == site.keys[6]] == [False, True]
        assert (report.totals.good, report.totals.failed, report.rejected) == (5, 2, ())
        site.prune()


def test_a_discarded_backup_is_shown_with_who_and_why(site):
    """It is not good, so the gap spans it."""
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


def test_what_max_age_clears_away_is_no_forgery(site):
    """A lost backup keeps its drill, and an upload without a receipt claims nothing."""
    site.store.delete(site.keys[0])
    site.store.create(backup_key(PREFIX, site.start + 3 * DAY, "0000000b"), b"unproven")
    site.back_up(20)
    plan = plan_of(site.store, RetentionPolicy(max_age=DAY), site.clock.now())
    assert len(execute_plan(site.store, plan).dropped) == 6
    report = site.report()
    assert (report.totals.taken, report.totals.good, report.totals.drilled, report.rejected) == (6, 5, 1, ())


def test_with_trusted_keys_only_signed_history_counts(site, tmp_path):
    """A forged backup in the outage, a forged drill, a forged damage, and a genuine entry of another size."""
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
def test_a_changed_record_is_named_and_its_time_is_not_known(tmp_path, body):
    """The report goes on."""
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


def test_a_record_holds_the_objects_byte_for_byte(site):
    """So other tools can check the signatures."""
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
def test_a_record_stays_for_the_longer_of_both_times(site, written, now, age, stays):
    """That of its name, and that of the present policy."""
    site.prune(evidence_days=written)
    (record,) = site.history()
    site.back_up(7 + age).prune(evidence_days=now)
    assert (record in site.history()) == stays


def test_a_fast_clock_deletes_no_record(site):
    """The store's time of the newest backup counts, too."""
    site.prune(count=2)
    (record,) = site.history()
    plan = plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now() + 1000 * DAY)
    assert execute_plan(site.store, plan).dropped
    assert record in site.history()


def test_the_requests_of_a_prune_do_not_grow_with_the_history(tmp_path):
    """Each day adds a record."""
    site, counts = Daily(tmp_path).back_up(0), set()
    for day in range(1, 12):
        store = FaultyStore(site.back_up(day).store)
        site.prune(store)
        counts.add(len(store.calls))
    assert (len(site.history()), len(counts)) == (11, 1)


def test_a_full_disk_gets_the_record_after_the_deletion(site):
    """The deleted backups make room for it."""
    before = site.report()
    full = Fault("create", StorageFullError("write", "no space"))
    assert len(site.prune(FaultyStore(site.store, [full])).dropped) == 4
    assert (facts(site.report()), site.warnings) == (facts(before), [])


@pytest.mark.parametrize("error", [StorageDeniedError, StorageFullError])
def test_a_store_that_takes_no_record_is_pruned_with_a_warning(site, error):
    """One warning, however many batches."""
    refusal = Fault("create", error("write", "refused"), times=99)
    outcome = site.prune(FaultyStore(site.store, [refusal]), batch_size=1)
    assert (len(outcome.dropped), outcome.failed, site.history()) == (4, (), [])
    assert ["refused" in each for each in site.warnings] == [True]


def test_where_nothing_may_be_deleted_nothing_is_recorded(site):
    """Otherwise each run would add the same backups."""
    refusal = Fault("delete", StorageDeniedError("delete", "no"), times=99)
    assert (site.prune(FaultyStore(site.store, [refusal])).dropped, site.history()) == ((), [])


@pytest.mark.parametrize("method", ["get", "create", "list"])
def test_a_transient_fault_at_any_step_loses_no_evidence(tmp_path, method):
    """The backup waits for the next prune."""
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
