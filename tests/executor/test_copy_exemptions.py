"""Which objects a copy exempts from lifecycle rules, at what cost, and what it does after a failure."""

import json
from datetime import UTC, datetime, timedelta

import pytest
from tests.cli.world import World
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.retention.held_target import ObjectHoldStore

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import pin_key
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.storage import PinNotExemptError, StorageDeniedError
from bao_backup.core.storage.facts import ExpiryRule, SparedPins, StoreFacts, UnknownFact
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.executor.targets.copy_plan import CopyRequest
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.executor.tasks.table import COPY
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.progress import LogReporter

TAGGED = Target(bucket="far", tags={"bao-backup-expires": "true"})
GOOGLE = Target(bucket="far", provider=Provider.GCS)
BY_TAG = ExpiryRule(days=30, tags=frozenset(TAGGED.tags.items()), spares=SparedPins.ALL)
BY_AGE = ExpiryRule(days=30, spares=SparedPins.ENDLESS)
DENIED = StorageDeniedError("tag", "403")


class Site:
    """A folder with three backups, oldest first in `keys`, and a bucket for their copies."""

    def __init__(self, folder):
        self.world, self.bucket = World(folder), MemoryStore("far")
        self.bucket.tags = TAGGED.tags
        self.keys = [self.world.add(day) for day in range(3)]

    def pin(self, key, until=FOREVER, *, automatic=False):
        """Pin a backup in the folder, and return the keys that its copy must keep."""
        (self.world.target / pin_key(key, until)).write_text(json.dumps({"automatic": automatic}))
        return {key, f"{key}.json", pin_key(key, until)}

    def copy(self, *faults, target=TAGGED, since=None, routine=False, source=None, name=None):
        """Copy, and return the outcome. `calls` then has the requests to the bucket."""
        folder, credentials = parse_target_url(self.world.target.as_uri()), CredentialFiles()
        source = source or OpenTarget(open_store(folder, {}), folder, credentials)
        store = FaultyStore(self.bucket, faults)
        self.calls = store.calls
        request = CopyRequest(
            SelectedBackups(source, "default", "prod"),
            OpenTarget(store, target, credentials, name=name),
            Selection(since=since),
            routine=routine,
        )
        return COPY.run(request, RunContext(SystemClock(), Cancellation(SystemClock()), LogReporter()))


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path)


@pytest.mark.parametrize("is_copied_before", [False, True])
def test_a_copy_exempts_only_the_backups_whose_pin_is_in_force(site, is_copied_before):
    if is_copied_before:
        site.copy()
    now = datetime.now(UTC)
    expected = site.pin(site.keys[0]) | site.pin(site.keys[1], now + timedelta(days=1))
    site.pin(site.keys[2], now - timedelta(days=1))
    assert site.copy().warnings == ()
    assert site.bucket.exempted == expected


@pytest.mark.parametrize(
    ("case", "further_requests"),
    [
        ("no tag", ["list", "describe"]),
        ("another tag", ["list", "describe"]),
        ("timed on Google", ["list", "describe"]),
        ("expired", ["list"]),
        ("no pin", []),
        ("not copied", []),
    ],
)
def test_a_copy_reads_the_rules_once_for_all_pins_and_no_tags_without_the_tag(site, case, further_requests):
    target = {
        "no tag": Target(bucket="far"),
        "another tag": Target(bucket="far", tags={"team": "blue"}),
        "timed on Google": GOOGLE,
    }.get(case, TAGGED)
    until = datetime.now(UTC) + timedelta(days=-1 if case == "expired" else 90)
    for key in () if case == "no pin" else site.keys:
        site.pin(key, until)
    since = datetime.now(UTC) if case == "not copied" else None
    site.copy(target=target, since=since)
    site.copy(target=target, since=since)
    assert [method for method, key in site.calls if "/history" not in key] == ["list", *further_requests]
    assert site.bucket.exempted == set()


@pytest.mark.parametrize(
    "fault", [Fault("list", DENIED, call=2), *(Fault("exempt", DENIED, call=call) for call in (1, 2, 3))]
)
def test_a_failed_exemption_names_the_target_and_the_next_copy_repeats_it(site, fault):
    site.copy()
    expected = site.pin(site.keys[0])
    outcome = site.copy(fault)
    (warning,) = outcome.warnings
    assert (outcome.error, "memory://far" in warning) == (None, True)
    assert site.bucket.exempted != expected
    assert (site.copy().warnings, site.bucket.exempted) == ((), expected)


def test_a_failure_for_two_backups_warns_once_and_does_not_stop_the_third(site):
    oldest, _, _ = [site.pin(key) for key in site.keys]
    assert len(site.copy(Fault("exempt", DENIED, times=2)).warnings) == 1
    assert site.bucket.exempted == oldest


def test_a_backup_that_fails_to_copy_does_not_stop_the_exemption_of_another(site):
    expected = site.pin(site.keys[0])
    outcome = site.copy(Fault("put", DENIED, key=site.keys[1]))
    assert [verdict.key for verdict in outcome.verdicts if verdict.exit_code] == [site.keys[1]]
    assert site.bucket.exempted == expected


def test_the_copy_after_an_interrupted_one_exempts_what_that_had_copied(site):
    expected = site.pin(site.keys[2])
    assert site.copy(Fault("put", InterruptedRunError("copy", "SIGTERM"), call=2)).error is not None
    site.copy()
    assert site.bucket.exempted == expected


def test_a_pin_whose_write_lost_its_response_is_still_exempted(site):
    site.copy()
    expected = site.pin(site.keys[0])
    site.copy(Fault("create", DENIED, lost_answer=True))
    assert site.bucket.exempted == expected


def test_a_copy_that_outlived_its_original_is_exempted_and_a_lost_one_is_skipped(site):
    """An earlier release may have copied both pins."""
    expected, _ = site.pin(site.keys[0]), site.pin(site.keys[1])
    site.copy(target=Target(bucket="far"))
    site.bucket.delete(site.keys[1])
    for key in site.keys[:2]:
        for file in site.world.target.glob(f"{key}*"):
            file.unlink()
    assert (site.copy().warnings, site.bucket.exempted) == ((), expected)


@pytest.mark.parametrize(
    ("target", "rules", "is_in_danger"),
    [
        (TAGGED, (BY_TAG,), True),
        (TAGGED, UnknownFact.NOT_OFFERED, True),
        (TAGGED, (), False),
        (GOOGLE, (BY_AGE,), True),
        (GOOGLE, UnknownFact.NOT_PERMITTED, False),
        (GOOGLE, (), False),
    ],
)
@pytest.mark.parametrize("routine", [False, True])
def test_a_failed_exemption_is_an_error_only_if_a_rule_must_be_expected(
    site, target, rules, is_in_danger, routine
):
    """A routine copy leaves the exit code to its backup run or manager."""
    site.bucket.facts = StoreFacts(lifecycle=rules)
    site.pin(site.keys[0])
    outcome = site.copy(Fault("exempt", DENIED), target=target, routine=routine)
    result = COPY.build_result(outcome, datetime.now(UTC), datetime.now(UTC))
    assert isinstance(outcome.error, PinNotExemptError) is (is_in_danger and not routine)
    assert (result.pin_not_exempt, len(outcome.verdicts)) == (is_in_danger, 3)
    assert (site.keys[0] in result.pin_danger) is is_in_danger


@pytest.mark.parametrize(
    ("target", "rules", "days", "is_in_danger"),
    [
        (Target(bucket="far"), (ExpiryRule(days=30),), 90, True),
        (Target(bucket="far"), (ExpiryRule(days=30),), 10, False),
        (Target(bucket="far"), (BY_TAG,), 90, False),
        (Target(bucket="far"), UnknownFact.NOT_OFFERED, 90, False),
        (TAGGED, (BY_TAG, ExpiryRule(days=30)), 90, True),
        (TAGGED, (BY_TAG,), 90, False),
        (GOOGLE, (BY_AGE,), 90, True),
    ],
)
def test_a_rule_that_cannot_spare_a_pin_fails_every_copy(site, target, rules, days, is_in_danger):
    site.bucket.facts = StoreFacts(lifecycle=rules)
    site.pin(site.keys[0], datetime.now(UTC) + timedelta(days=days))
    outcome = site.copy(target=target)
    assert isinstance(outcome.error, PinNotExemptError) is is_in_danger
    assert any("despite the pin" in warning for warning in outcome.warnings) is is_in_danger
    assert isinstance(site.copy(target=target).error, PinNotExemptError) is is_in_danger


@pytest.mark.parametrize(
    ("rules", "is_held"), [((BY_AGE,), True), (UnknownFact.NOT_PERMITTED, True), ((), False)]
)
@pytest.mark.parametrize("is_copied_before", [False, True])
def test_on_google_a_copy_holds_an_endless_pin_unless_no_rule_exists(site, rules, is_held, is_copied_before):
    site.bucket = ObjectHoldStore("far")
    expected = site.pin(site.keys[0])
    site.pin(site.keys[1], datetime.now(UTC) + timedelta(days=10))
    if is_copied_before:
        site.copy(target=GOOGLE)
    site.bucket.facts = StoreFacts(lifecycle=rules)
    assert site.copy(target=GOOGLE).warnings == ()
    assert site.bucket.exempted == (expected if is_held else set())


@pytest.mark.parametrize(
    ("fault", "is_known"), [(Fault("read_tags", DENIED), False), (Fault("exempt", DENIED), True)]
)
def test_an_earlier_pin_fails_a_copy_only_if_its_backup_is_known_not_to_be_exempt(site, fault, is_known):
    site.bucket.facts = StoreFacts(lifecycle=(BY_TAG,))
    site.pin(site.keys[0])
    site.copy(Fault("exempt", DENIED))
    outcome = site.copy(fault)
    assert (isinstance(outcome.error, PinNotExemptError), len(outcome.warnings)) == (is_known, 1)


@pytest.mark.parametrize(
    ("target", "rules", "is_in_danger"),
    [
        (TAGGED, (BY_TAG,), True),
        (GOOGLE, (BY_AGE,), True),
        (Target(bucket="far"), (ExpiryRule(days=30),), True),
        (Target(bucket="far"), (), False),
        (TAGGED, (), False),
    ],
)
def test_if_the_listing_after_a_copy_fails_the_pinned_originals_are_judged(site, target, rules, is_in_danger):
    site.bucket.facts = StoreFacts(lifecycle=rules)
    site.copy(target=target)
    site.pin(site.keys[0])
    outcome = site.copy(Fault("list", DENIED, call=2), target=target)
    assert isinstance(outcome.error, PinNotExemptError) is is_in_danger
    assert outcome.warnings


def test_a_copy_warns_if_it_fails_to_read_the_rules_for_a_pin_that_it_cannot_exempt(site):
    site.pin(site.keys[0])
    outcome = site.copy(Fault("describe", DENIED), target=Target(bucket="far"))
    assert (outcome.error, len(outcome.warnings)) == (None, 1)


def test_on_google_the_hold_of_an_endless_pin_also_covers_a_timed_one(site):
    site.bucket = ObjectHoldStore("far")
    site.bucket.facts = StoreFacts(lifecycle=(BY_AGE,))
    site.pin(site.keys[0])
    site.pin(site.keys[0], datetime.now(UTC) + timedelta(days=90))
    assert site.copy(target=GOOGLE).warnings == ()


@pytest.mark.parametrize(("users_days", "fails"), [(None, False), (10, False), (20, True), (90, True)])
def test_an_automatic_pin_that_holds_in_the_source_only_warns_and_hides_no_users_pin(site, users_days, fails):
    site.bucket.facts = StoreFacts(lifecycle=(ExpiryRule(days=14),))
    now = datetime.now(UTC)
    site.pin(site.keys[0], now + timedelta(days=30), automatic=True)
    if users_days:
        site.pin(site.keys[0], now + timedelta(days=users_days))
    for _ in range(2):
        outcome = site.copy(target=Target(bucket="far"))
        assert (isinstance(outcome.error, PinNotExemptError), len(outcome.warnings)) == (fails, 1)


@pytest.mark.parametrize(("original", "fails"), [("kept", False), ("expiring", True), ("lost", True)])
def test_an_automatic_pin_fails_a_copy_if_the_source_does_not_keep_the_backup_either(site, original, fails):
    untagged, rule = Target(bucket="far"), StoreFacts(lifecycle=(ExpiryRule(days=14),))
    site.pin(site.keys[0], datetime.now(UTC) + timedelta(days=30), automatic=True)
    site.copy(target=untagged)
    source = OpenTarget(site.bucket, untagged, CredentialFiles())
    site.bucket = MemoryStore("further")
    site.copy(target=untagged, source=source)
    site.bucket.facts = rule
    if original == "expiring":
        source.store.facts = rule
    if original == "lost":
        source.store.delete(site.keys[0])
    outcome = site.copy(target=untagged, source=source)
    assert isinstance(outcome.error, PinNotExemptError) is fails
    assert COPY.build_result(outcome, datetime.now(UTC), datetime.now(UTC)).pin_danger == ""


@pytest.mark.parametrize(("name", "option"), [("far", "--target-name far"), (None, "--target URL")])
def test_the_printed_rule_is_for_the_destination_and_not_for_the_primary_target(site, name, option):
    site.bucket.facts = StoreFacts(lifecycle=(ExpiryRule(days=30),))
    site.pin(site.keys[0])
    assert f"policy lifecycle {option}" in site.copy(name=name).error.hint
