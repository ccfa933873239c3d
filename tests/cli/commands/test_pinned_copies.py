"""A pinned backup keeps a good copy through damage, repairs and earlier unpins, in whichever target."""

import shlex

import pytest
from tests.cli.commands.test_changed_documents import signing
from tests.cli.commands.test_encryption import flip
from tests.cli.world import World
from tests.fakes.store import Fault, FaultyStore
from tests.harness.age import key_pair
from tests.servers.manual.output import commands_in

from bao_backup.adapters.storage import open_store
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import display_id, pin_key
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.executor.pin import PinRequest, pin
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups

OFFSITE = ("--target-name", "offsite")
REPAIR = ("copy", *OFFSITE, "--into", "primary")
DENIED = StorageDeniedError("write", "403")


class Site:
    """A primary target and `offsite`, which each keep one backup, and both have the backup `key`."""

    def __init__(self, command, world):
        self.command, self.primary, self.offsite = command, world, World(world.folder / "offsite")
        self.offsite.target.mkdir(parents=True)
        self.owner = key_pair(world.folder / "identity.txt")
        self.encrypt()
        self.key = world.add(0)
        self.id, self.name = display_id(self.key), self.key.rpartition("/")[2]
        self.days = 0
        self.run("copy")

    def encrypt(self, *targets, **fields):
        """Write the document, with a recipient for these targets, and any further fields."""
        primary, offsite = (
            {"provider": "file", "path": str(each.target)}
            | ({"encryption": {"recipients": [self.owner.recipient]}} if each in targets else {})
            for each in (self.primary, self.offsite)
        )
        retention = {"maxCount": 1}
        secondary = {"name": "offsite", "retention": retention, "target": offsite}
        fields |= {"target": primary, "retention": retention, "secondaryTargets": [secondary]}
        self.primary.configure(self.primary.document(**fields))

    def run(self, *arguments, code=0, by_url=None):
        options = ("--target", by_url.target.as_uri()) if by_url else ()
        answer = self.command(*arguments, *options, config=None if by_url else self.primary.config)
        assert answer.code == code, answer.err
        return answer

    def follow(self, answer):
        """Run the only command that the answer suggests, and return its name."""
        (suggested,) = commands_in(answer.err)
        _, *words = shlex.split(suggested)
        assert self.command(*words, config=None).code == 0
        return words[0]

    def damage(self, target):
        flip(target.target / self.key, -20)
        self.run("verify", self.name, by_url=target, code=6)

    def next_day(self):
        """Add a newer backup, and let both targets apply their retention."""
        self.days += 1
        self.primary.add(self.days)
        self.run("copy")
        self.run("prune")

    def pins(self, target):
        """Map the key of each pin to its content."""
        return {key: (target.target / key).read_bytes() for key in target.files() if ".pinned-" in key}

    def snapshots(self, target):
        return {self.key, f"{self.key}.age"} & target.files()


@pytest.fixture
def site(command, world):
    return Site(command, world)


# --- a pin on a damaged backup -----------------------------------------------------------------


@pytest.mark.parametrize("harm", ["damaged", "lost snapshot", "lost receipt"])
def test_copy_passes_on_the_pin_of_a_backup_that_is_no_longer_good(site, harm):
    site.run("pin", site.id)
    if harm == "damaged":
        site.damage(site.primary)
    else:
        (site.primary.target / (site.key if harm == "lost snapshot" else f"{site.key}.json")).unlink()
    site.next_day()
    assert site.key in site.offsite.files()
    assert not [key for key in site.offsite.files() if ".damaged-" in key]


@pytest.mark.parametrize("was_pinned", [False, True])
def test_pin_of_a_damaged_backup_protects_its_good_copy_at_once_and_unpin_releases_both(site, was_pinned):
    if was_pinned:
        site.run("pin", site.id, "--reason", "earlier")
    site.damage(site.primary)
    assert site.run("pin", site.id).err.count("warning") == 1, "only that the backup is damaged"
    assert site.pins(site.offsite) == site.pins(site.primary) != {}
    site.offsite.add(1)
    site.run("prune", *OFFSITE)
    assert site.key in site.offsite.files()
    site.run("unpin", site.id)
    site.next_day()
    assert site.key not in site.offsite.files()


def test_pin_of_a_damaged_copy_protects_the_original(site):
    site.damage(site.offsite)
    site.run("pin", site.id, *OFFSITE)
    assert site.pins(site.primary) == site.pins(site.offsite) != {}


def test_pin_of_a_damaged_backup_leaves_the_copys_own_pin_alone(site):
    """An `unpin` in the primary target must not release a pin that somebody made in another one."""
    site.run("pin", site.id, *OFFSITE)
    site.damage(site.primary)
    site.run("pin", site.id)
    site.run("unpin", site.id)
    site.next_day()
    assert site.key in site.offsite.files()


@pytest.mark.parametrize("obstacle", ["no document", "unavailable", "unwritable"])
def test_pin_of_a_damaged_backup_succeeds_and_says_if_it_reaches_no_good_copy(site, obstacle, monkeypatch):
    site.damage(site.primary)
    if obstacle == "unavailable":
        site.offsite.target.rename(site.offsite.folder / "away")
    elif obstacle == "unwritable":
        settings = parse_target_url(site.offsite.target.as_uri())
        denying = FaultyStore(open_store(settings, {}), [Fault("create", DENIED)])
        monkeypatch.setattr("bao_backup.cli.selection.lookup.open_store_at", only_for(settings, denying))
    answer = site.run("pin", site.id, by_url=site.primary if obstacle == "no document" else None)
    assert "only the damaged file is pinned" in answer.err
    assert (len(site.pins(site.primary)), site.pins(site.offsite)) == (1, {})


def only_for(settings, store):
    """Return a function that opens `store` for this target, and the real store for any other."""
    return lambda location: (
        store if location.target.path == settings.path else open_store(location.target, {})
    )


# --- a second pin ------------------------------------------------------------------------------


@pytest.mark.parametrize("how", ["by name", "by URL", "after the original was pruned"])
def test_a_pin_in_a_secondary_target_outlasts_an_earlier_unpin(site, how):
    site.run("pin", site.id)
    site.next_day()
    site.run("unpin", site.id, "--target-name", "primary")
    if how == "after the original was pruned":
        site.run("prune", "--target-name", "primary")
    site.run("pin", site.id, *OFFSITE * (how == "by name"), by_url=site.offsite if how == "by URL" else None)
    site.next_day()
    assert (site.snapshots(site.primary), site.snapshots(site.offsite)) == (set(), {site.key})


@pytest.mark.parametrize("options", [(), ("--target-name", "primary")])
def test_unpin_reaches_the_copy_after_a_second_pin_in_the_primary_target(site, options):
    site.run("pin", site.id)
    site.next_day()
    site.run("pin", site.id, *options)
    site.run("unpin", site.id)
    site.next_day()
    assert site.snapshots(site.offsite) == set()


def test_a_pin_that_the_store_refuses_to_rewrite_stays_and_causes_a_warning(site):
    site.run("pin", site.id, *OFFSITE)
    before = site.pins(site.offsite)
    settings = parse_target_url(site.offsite.target.as_uri())
    store = FaultyStore(open_store(settings, {}), [Fault("replace", DENIED)])
    selected = SelectedBackups(OpenTarget(store, settings, CredentialFiles()), "default", "prod")
    outcome = pin(PinRequest(selected, selected.find(site.id), FOREVER, b"{}", by_url=True))
    assert (len(outcome.warnings), site.pins(site.offsite)) == (1, before)


@pytest.mark.parametrize("kind", ["pinned", "unpinned", "accepted", "shrunk"])
def test_a_repair_leaves_the_copys_own_hold_or_release_of_the_same_name_alone(site, kind):
    site.encrypt(site.offsite)
    key = site.primary.add(1)
    site.run("copy")
    suffix = pin_key("", FOREVER) if kind == "pinned" else f".{kind}-2020-11-03T00-00-00Z.json"
    (site.primary.target / f"{key}{suffix}").write_text('{"by": "alice"}')
    (own := site.offsite.target / f"{key}.age{suffix}").write_text('{"by": "bob"}')
    flip(site.offsite.target / f"{key}.age", -20)
    site.run("verify", key, *OFFSITE, code=6)
    site.run("copy")
    site.run("verify", key, *OFFSITE, *site.owner.option)
    assert own.read_text() == '{"by": "bob"}'


def test_a_damaged_copy_with_its_own_pin_is_repaired_although_the_policy_would_not_keep_it(site):
    site.run("pin", site.id, *OFFSITE)
    site.damage(site.offsite)
    site.next_day()
    site.run("verify", site.id, *OFFSITE)


# --- discarding a damaged, pinned backup -------------------------------------------------------


@pytest.fixture
def twins(site):
    """The site, whose primary target has the pinned backup as a damaged file and a good encrypted twin."""
    site.run("pin", site.id)
    site.next_day()
    site.encrypt(site.primary)
    site.damage(site.primary)
    site.run(*REPAIR)
    return site


def test_the_unpin_that_discard_prints_releases_neither_the_good_twin_nor_the_copy(twins):
    assert twins.follow(twins.run("discard", twins.id, "--yes", code=1)) == "unpin"
    twins.run("discard", twins.id, "--yes")
    twins.next_day()
    assert (twins.snapshots(twins.primary), twins.snapshots(twins.offsite)) == (
        {f"{twins.key}.age"},
        {twins.key},
    )
    twins.run("unpin", twins.id)
    twins.next_day()
    assert (twins.snapshots(twins.primary), twins.snapshots(twins.offsite)) == (set(), set())


def test_discard_says_to_pin_a_twin_that_an_earlier_release_left_unpinned(twins):
    (twins.primary.target / pin_key(f"{twins.key}.age", FOREVER)).unlink()
    for suggested in ("pin", "unpin"):
        assert twins.follow(twins.run("discard", twins.id, "--yes", code=1)) == suggested
    twins.run("discard", twins.id, "--yes")
    twins.next_day()
    assert twins.snapshots(twins.primary) == {f"{twins.key}.age"}
    assert twins.snapshots(twins.offsite) == {twins.key}


def test_a_twins_different_pin_replaces_the_released_one_in_the_same_copy(twins):
    twins.run("pin", f"{twins.name}.age", by_url=twins.primary)
    twins.run("unpin", twins.name)
    twins.next_day()
    assert list(twins.pins(twins.offsite).values()) == list(twins.pins(twins.primary).values()) != []


def test_unpin_by_id_releases_the_damaged_twin_too_and_so_the_copy(twins):
    twins.run("unpin", twins.id)
    twins.next_day()
    assert (twins.pins(twins.primary), twins.snapshots(twins.offsite)) == ({}, set())


def test_pin_of_a_damaged_file_protects_its_good_twin_without_a_document(twins):
    twins.run("unpin", twins.id)
    twins.run("pin", twins.name, by_url=twins.primary)
    assert twins.pins(twins.primary).keys() == {
        pin_key(key, FOREVER) for key in twins.snapshots(twins.primary)
    }


@pytest.mark.parametrize("name", ["primary", "offsite"])
def test_a_repair_gives_the_twin_the_damaged_files_pins_that_the_source_lacks(site, name):
    target, source = (site.primary, "offsite") if name == "primary" else (site.offsite, "primary")
    for until in ("forever", "2099-01-31"):
        site.run("pin", site.id, "--target-name", name, "--until", until)
    pins = site.pins(target)
    site.encrypt(target)
    site.damage(target)
    site.run("copy", "--target-name", source, "--into", name)
    assert site.pins(target) == pins | {key.replace(".snap", ".snap.age"): body for key, body in pins.items()}


@pytest.mark.parametrize("harm", ["damaged", "lost"])
def test_discard_of_a_pinned_backup_with_a_good_copy_prints_the_repair_and_then_no_command(site, harm):
    """The repaired backup is good, so whoever repeats the `discard` must not be told to unpin it."""
    site.run("pin", site.id)
    site.next_day()
    if harm == "damaged":
        site.damage(site.primary)
    else:
        (site.primary.target / site.key).unlink()
    assert site.follow(site.run("discard", site.id, "--yes", code=1)) == "copy"
    site.run("verify", site.id)
    assert commands_in(site.run("discard", site.id, "--yes", code=1).err) == []


@pytest.mark.parametrize("obstacle", ["no document", "unavailable"])
def test_discard_prints_no_unpin_if_it_cannot_see_a_target_that_may_have_a_good_copy(site, obstacle):
    site.run("pin", site.id)
    site.damage(site.primary)
    if obstacle == "unavailable":
        site.offsite.target.rename(site.offsite.folder / "away")
    by_url = site.primary if obstacle == "no document" else None
    assert commands_in(site.run("discard", site.id, "--yes", code=1, by_url=by_url).err) == []


@pytest.mark.parametrize("flaw", ["from before signing", "no receipt"])
def test_discard_prints_no_unpin_if_a_copy_is_intact_but_unfit_for_a_repair(site, flaw):
    """The copy keeps its pin if the user follows the hint."""
    site.run("pin", site.id)
    site.next_day()
    site.damage(site.primary)
    if flaw == "no receipt":
        (site.offsite.target / f"{site.key}.json").unlink()
    else:
        site.encrypt(**signing(site.primary, "key"))
    refusal = site.run("discard", site.id, "--yes", code=1).err
    assert commands_in(refusal) == []
    assert "pin it with --target-name offsite" in refusal
    if flaw == "no receipt":
        assert site.follow(site.run("pin", site.id, *OFFSITE, code=1)) == "verify"
    site.run("pin", site.id, *OFFSITE)
    site.run("unpin", site.id, "--target-name", "primary")
    site.run("discard", site.id, "--yes", "--target-name", "primary")
    site.run("copy")
    assert site.pins(site.offsite)


@pytest.mark.parametrize("case", ["damaged everywhere", "one target", "not needed"])
def test_discard_prints_an_unpin_that_works_if_it_knows_of_nothing_to_save(site, case):
    site.run("pin", site.id)
    site.next_day()
    for target in (site.primary, site.offsite) * (case != "not needed"):
        site.damage(target)
    discard = ("discard", site.id, "--yes", *["--good", "--target-name", "primary"] * (case == "not needed"))
    if case == "one target":
        site.primary.configure()
    assert site.follow(site.run(*discard, code=1)) == "unpin"
    site.run(*discard)
    assert site.snapshots(site.primary) == set()
