"""Which objects a copy exempts from lifecycle rules, at what cost, and what it does after a failure."""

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
        self.keys = [self.world.add(day) for day in range(3)]

    def pin(self, key, until=FOREVER):
        """Pin a backup in the folder, and return the keys that its copy must keep."""
        (self.world.target / pin_key(key, until)).write_text("{}")
        return {key, f"{key}.json", pin_key(key, until)}

    def copy(self, *faults, target=TAGGED, since=None, routine=False):
        """Copy, and return the outcome. `calls` then has the requests to the bucket."""
        folder, credentials = parse_target_url(self.world.target.as_uri()), CredentialFiles()
        source = OpenTarget(open_store(folder, {}), folder, credentials)
        store = FaultyStore(self.bucket, faults)
        self.calls = store.calls
        request = CopyRequest(
            SelectedBackups(source, "default", "prod"),
            OpenTarget(store, target, credentials),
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


@pytest.mark.parametrize("case", ["no tag", "another tag", "no pin", "expired", "not copied"])
def test_a_target_without_the_tag_or_without_pins_gets_no_further_request(site, case):
    target = {
        "no tag": Target(bucket="far"),
        "another tag": Target(bucket="far", tags={"team": "blue"}),
    }.get(case, TAGGED)
    if case != "no pin":
        site.pin(site.keys[0], datetime.now(UTC) - timedelta(days=1) if case == "expired" else FOREVER)
    since = datetime.now(UTC) if case == "not copied" else None
    site.copy(target=target, since=since)
    site.copy(target=target, since=since)
    assert [method for method, _ in site.calls] == ["list"]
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
def test_a_rule_that_cannot_spare_a_pin_fails_the_copy_that_brings_it(
    site, target, rules, days, is_in_danger
):
    site.bucket.facts = StoreFacts(lifecycle=rules)
    site.pin(site.keys[0], datetime.now(UTC) + timedelta(days=days))
    outcome = site.copy(target=target)
    assert isinstance(outcome.error, PinNotExemptError) is is_in_danger
    assert any("despite the pin" in warning for warning in outcome.warnings) is is_in_danger
    assert site.copy(target=target).error is None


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


def test_on_google_a_copy_without_an_endless_pin_sends_no_further_request(site):
    site.pin(site.keys[0], datetime.now(UTC) + timedelta(days=90))
    site.copy(target=GOOGLE)
    site.copy(target=GOOGLE)
    assert [method for method, _ in site.calls] == ["list"]


def test_a_copy_that_brings_no_pin_only_warns_if_it_cannot_read_the_tags(site):
    site.bucket.facts = StoreFacts(lifecycle=(BY_TAG,))
    site.pin(site.keys[0])
    site.copy()
    outcome = site.copy(Fault("exempt", DENIED))
    assert (outcome.error, len(outcome.warnings)) == (None, 1)
