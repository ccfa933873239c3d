"""A backup retries the failed exemptions in its target, and is stored even if that fails."""

from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace
from tests.executor.runs import Run
from tests.fakes.store import Fault, FaultyStore
from tests.flows.site import KEY, SLOT

from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import attestation_key, backup_key, folder_of, pin_key, receipt_key
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.storage import StorageDeniedError, StorageUnavailableError
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.run.observations import observe
from bao_backup.core.run.partial_success import judge_stored_backup
from bao_backup.core.run.warnings import warnings_to_notify
from bao_backup.core.storage.facts import ExpiryRule, SparedPins, StoreFacts
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.core.verify.scrub import ScrubPolicy
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.executor.tasks.scrub import ScrubRequest
from bao_backup.executor.tasks.table import SCRUB
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.retention.automatic_pins import (
    PinNotes,
    TargetBackups,
    backup_name,
    copies_by_name,
    ensure_pinned,
)
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.progress import LogReporter

TAGS = {"bao-backup-expires": "true"}
BY_TAG = ExpiryRule(days=30, tags=frozenset(TAGS.items()), spares=SparedPins.ALL)
DENIED = StorageDeniedError("tag", "403")


class TaggedRun(Run):
    """Takes backups, an hour apart, into a target with the expiry tag."""

    def __init__(self, folder):
        super().__init__(folder)
        self.bucket = self.site.store
        self.bucket.tags = TAGS
        self.settings = replace(self.settings, target=Target(tags=TAGS))
        self._count = 0

    def back_up(self, *faults):
        """Take a backup, and return its result. `tag_requests` then has the requests for tags."""
        self._count += 1
        slot = SLOT + timedelta(hours=self._count)
        self.settings = replace(self.settings, slot=slot, key=backup_key(folder_of(KEY), slot, "0a1b2c3d"))
        self.store = FaultyStore(self.bucket, faults)
        result = self.end().result
        assert result.exit_code == 0
        self.tag_requests = [call for call in self.store.calls if call[0] in {"read_tags", "exempt"}]
        return result

    def pin(self, key, until=FOREVER):
        """Write a pin without an exemption, and return the keys that must be exempted."""
        self.bucket.create(pin_key(key, until), b"{}")
        return {key, receipt_key(key), pin_key(key, until)}


@pytest.fixture
def run(tmp_path):
    return TaggedRun(tmp_path)


@pytest.mark.parametrize("retention", [None, RetentionPolicy(max_count=9)])
def test_a_backup_exempts_those_whose_pin_is_in_force_and_then_spends_two_requests_on_each(run, retention):
    run.settings = replace(run.settings, retention=retention)
    endless, expiring, expired, lost, _ = (run.back_up().key for _ in range(5))
    now = datetime.now(UTC)
    expected = run.pin(endless) | run.pin(expiring, now + timedelta(days=1))
    run.pin(expired, now - timedelta(days=1))
    run.pin(lost)
    run.bucket.delete(lost)
    assert (run.back_up().warnings, run.bucket.exempted) == ((), expected)
    run.back_up()
    assert sorted(run.tag_requests) == [
        ("read_tags", name) for key in (endless, expiring) for name in (key, receipt_key(key))
    ]


@pytest.mark.parametrize("is_denied", [False, True])
def test_a_backup_exempts_a_rewritten_receipt_again_or_reports_the_danger(run, is_denied):
    run.bucket.facts = StoreFacts(lifecycle=(BY_TAG,))
    key = run.back_up().key
    expected = run.pin(key)
    run.back_up()
    run.bucket.exempted.remove(receipt_key(key))
    result = run.back_up(*[Fault("exempt", DENIED)] * is_denied)
    assert (run.bucket.exempted == expected, result.pin_not_exempt) == (not is_denied, is_denied)


@pytest.mark.parametrize("target_tags", [{"tier": "short"}, {"tier": "long"}, {"tier": "short", **TAGS}])
@pytest.mark.parametrize("tier", ["short", "long"])
def test_a_backup_judges_a_pin_by_the_pinned_backups_own_tags(run, target_tags, tier):
    run.settings = replace(run.settings, target=Target(tags=target_tags))
    run.bucket.tags = {"tier": tier}
    run.bucket.facts = StoreFacts(lifecycle=(ExpiryRule(days=30, tags=frozenset({("tier", "short")})),))
    run.pin(run.back_up().key)
    assert (run.back_up().pin_not_exempt, len(run.tag_requests)) == (tier == "short", 2)


def test_a_target_without_the_tag_gets_no_request_for_tags(run):
    run.settings = replace(run.settings, target=Target(tags={"team": "blue"}))
    run.pin(run.back_up().key)
    run.back_up()
    assert run.tag_requests == []


def test_a_pinned_backup_from_before_the_target_had_the_tag_costs_two_requests(run):
    run.bucket.tags = {}
    key = run.back_up().key
    run.pin(key)
    run.back_up()
    assert run.tag_requests == [("read_tags", key), ("read_tags", receipt_key(key))]


@pytest.mark.parametrize(
    "fault",
    [
        Fault("read_tags", DENIED),
        *(Fault("exempt", DENIED, call=call) for call in (1, 2, 3)),
        Fault("exempt", InterruptedRunError("tag", "SIGTERM"), call=2),
        Fault("exempt", LookupError("a defect")),
    ],
)
def test_a_failure_at_any_step_reaches_the_receivers_and_the_next_backup_makes_up_for_it(run, fault):
    expected = run.pin(run.back_up().key)
    (warning,) = warnings_to_notify(run.back_up(fault))
    assert run.bucket.location in warning
    assert run.bucket.exempted != expected
    assert (run.back_up().warnings, run.bucket.exempted) == ((), expected)


@pytest.mark.parametrize(
    ("error", "goes_on"), [(DENIED, True), (StorageUnavailableError("tag", "503"), False)]
)
def test_only_an_unavailable_store_keeps_a_backup_from_trying_the_other_pins(run, error, goes_on):
    older, newer = run.back_up().key, run.back_up().key
    expected, _ = run.pin(older), run.pin(newer)
    assert len(run.back_up(Fault("read_tags", error)).warnings) == 1
    assert run.bucket.exempted == (expected if goes_on else set())


@pytest.mark.parametrize("is_google", [False, True])
@pytest.mark.parametrize(("has_rule", "code"), [(True, 10), (False, 0)])
def test_a_denied_exemption_under_a_rule_is_a_partial_success(run, is_google, has_rule, code):
    if is_google:
        run.settings = replace(run.settings, target=Target(provider=Provider.GCS, bucket="bucket"))
    rule = ExpiryRule(days=30, spares=SparedPins.ENDLESS if is_google else SparedPins.ALL)
    run.bucket.facts = StoreFacts(lifecycle=(rule,) * has_rule)
    run.pin(run.back_up().key)
    result, _ = judge_stored_backup(run.back_up(Fault("exempt", DENIED)))
    assert (result.succeeded, result.exit_code) == (True, code)


def test_a_tag_that_cannot_be_read_may_be_right_and_only_warns(run):
    run.bucket.facts = StoreFacts(lifecycle=(ExpiryRule(days=30, spares=SparedPins.ALL),))
    run.pin(run.back_up().key)
    result = run.back_up(Fault("read_tags", DENIED))
    assert (result.pin_not_exempt, len(result.warnings)) == (False, 1)


@pytest.mark.parametrize("is_automatic", [False, True])
def test_a_rule_that_cannot_spare_a_pin_fails_a_backup_unless_the_pin_is_automatic(run, is_automatic):
    run.settings = replace(run.settings, target=Target())
    run.bucket.facts = StoreFacts(lifecycle=(ExpiryRule(days=14),))
    key, now = run.back_up().key, datetime.now(UTC)
    if is_automatic:
        backups = build_catalog(run.bucket.list(folder_of(key)), folder_of(key))
        copies = copies_by_name([TargetBackups("primary", run.bucket, Target(), backups)])[backup_name(key)]
        ensure_pinned(copies, PinNotes([], []), by="anna", reason="the restored backup", now=now)
    else:
        run.pin(key, now + timedelta(days=30))
    result = run.back_up()
    assert (result.pin_not_exempt, len(result.warnings)) == (not is_automatic, 1)
    assert (key in observe(result).found.get("PinNotExempt", "")) is not is_automatic
    assert len(warnings_to_notify(result)) == is_automatic


@pytest.mark.parametrize("method", [None, "describe", "read_tags"])
@pytest.mark.parametrize("tags", [TAGS, {"tier": "short"}])
def test_only_a_backup_that_read_the_rules_and_the_tags_rules_out_a_threatened_pin(run, tags, method):
    run.settings = replace(run.settings, target=Target(tags=tags))
    run.bucket.facts = StoreFacts(lifecycle=(BY_TAG,))
    run.pin(run.back_up().key)
    faults = [Fault(method, StorageUnavailableError("inspect", "503"))] if method else []
    assert ("PinNotExempt" in observe(run.back_up(*faults)).clear) is (method is None)


@pytest.mark.parametrize("spec", [None, BackupSpec(schedule="@daily", target=Target())])
def test_a_scrub_warns_of_a_threatened_pin_unless_its_manager_has_a_finding_for_that(run, spec, capsys):
    run.bucket.facts = StoreFacts(lifecycle=(ExpiryRule(days=14),))
    key = run.back_up().key
    run.pin(key)
    target = OpenTarget(run.bucket, run.settings.target, CredentialFiles())
    selected = SelectedBackups(
        target, run.settings.namespace, run.settings.name, settings=run.settings, spec=spec
    )
    capsys.readouterr()
    context = RunContext(SystemClock(), Cancellation(SystemClock()), LogReporter())
    SCRUB.run(ScrubRequest(selected, ScrubPolicy()), context)
    (line,) = (line for line in capsys.readouterr().err.splitlines() if "pin" in line and key in line)
    assert ("warning: " in line) is (spec is not None)


def test_on_google_a_backup_holds_a_pinned_one_once_a_rule_exists_and_releases_it_after_an_unpin(run):
    run.settings = replace(run.settings, target=Target(provider=Provider.GCS, bucket="bucket"))
    run.bucket.tags = {}
    key = run.back_up().key
    expected = run.pin(key)
    run.back_up()
    assert run.tag_requests == []
    run.bucket.facts = StoreFacts(lifecycle=(ExpiryRule(days=30, spares=SparedPins.ENDLESS),))
    assert (run.back_up().warnings, run.bucket.exempted) == ((), expected)
    run.bucket.delete(pin_key(key, FOREVER))
    run.bucket.create(attestation_key(key, "unpinned", datetime.now(UTC)), b"{}")
    run.back_up()
    assert run.bucket.exempted.isdisjoint({key, receipt_key(key)})
