"""`unpin` reaches the copies at once, and `discard` fails while a backup that the user meant stays."""

import shutil

import pytest
from tests.cli.commands.test_changed_documents import signing
from tests.cli.commands.test_encryption import flip
from tests.cli.commands.test_pinned_copies import DENIED, OFFSITE, Site, only_for
from tests.cli.world import DAY, FIRST
from tests.fakes.store import Fault, FaultyStore

from bao_backup.adapters.storage import open_store
from bao_backup.core.catalog.names import attestation_key, display_id
from bao_backup.core.documents.target_url import parse_target_url

PERIOD = ("--since", f"{FIRST:%Y-%m-%d}", "--until", f"{FIRST:%Y-%m-%d}")
DISCARD = ("discard", "--good", "--yes")
PRIMARY = ("--target-name", "primary")


@pytest.fixture
def site(command, world):
    """The site, whose backup is pinned in both targets. Each has a newer one, too."""
    site = Site(command, world)
    site.run("pin", site.id)
    site.next_day()
    return site


def unpin(site, *options):
    """Unpin the backup, and return the other targets that may still have a pin."""
    return site.run("unpin", site.id, "--json", *options).json["remainingTargets"]


def holders(site):
    return [bool(site.snapshots(target)) for target in (site.primary, site.offsite)]


@pytest.mark.parametrize("by_time", [False, True])
@pytest.mark.parametrize("encrypted", [False, True])
def test_after_unpin_one_discard_deletes_the_backup_from_every_target(site, by_time, encrypted):
    if encrypted:
        shutil.rmtree(site.offsite.target / "default")
        site.encrypt(site.offsite)
        site.run("copy")
        assert site.snapshots(site.offsite) == {f"{site.key}.age"}
    discard = (*DISCARD, *(PERIOD if by_time else [site.id]))
    assert site.follow(site.run(*discard, code=1)) == "unpin"
    site.run(*discard)
    assert holders(site) == [False, False]


def test_unpin_releases_both_twins_in_a_secondary_target(site):
    site.encrypt(site.offsite)
    site.damage(site.offsite)
    site.run("copy")
    assert len(site.pins(site.offsite)) == 2
    assert (unpin(site), site.pins(site.offsite)) == ([], {})


def test_unpin_releases_the_copy_of_an_expired_pin(site):
    for target in (site.primary, site.offsite):
        (pin,) = site.pins(target)
        (target.target / pin).rename(target.target / pin.replace("9999", "2021"))
    assert (unpin(site), site.pins(site.offsite)) == ([], {})


@pytest.mark.parametrize("selection", [PERIOD, ("--class", "ordinary")], ids=["period", "clean-up"])
def test_a_pin_made_in_the_secondary_target_holds_and_fails_the_discard(site, selection):
    site.run("pin", site.id, *OFFSITE, "--until", "90d")
    assert (unpin(site), len(site.pins(site.offsite))) == (["offsite"], 1)
    site.run("unpin", site.id, code=1)
    site.run(*DISCARD, *selection, code=1)
    assert holders(site) == [False, True]


def test_the_unpin_that_discard_prints_for_a_copy_works_while_the_original_exists(site):
    site.run("pin", site.id, *OFFSITE)
    unpin(site)
    assert site.follow(site.run(*DISCARD, site.id, "--dry-run", code=1)) == "unpin"
    site.run(*DISCARD, site.id)


def test_a_clean_up_skips_a_backup_that_is_pinned_in_the_primary_target(site):
    site.primary.add(-1, kind="test")
    site.run("pin", site.primary.add(-2, kind="test"))
    site.run(*DISCARD, "--class", "test")
    assert len([key for key in site.primary.files() if "/test-" in key and key.endswith(".snap")]) == 1


@pytest.mark.parametrize("obstacle", ["one target selected", "unavailable", "read-only", "failed listing"])
def test_a_repeated_unpin_releases_the_copy_that_the_first_one_did_not_reach(site, obstacle, monkeypatch):
    away = site.offsite.folder / "away"
    settings = parse_target_url(site.offsite.target.as_uri())
    with monkeypatch.context() as patch:
        if obstacle == "one target selected":
            assert unpin(site, *PRIMARY) == []
        elif obstacle == "unavailable":
            site.offsite.target.rename(away)
            assert unpin(site) == ["offsite"]
            away.rename(site.offsite.target)
        else:
            faults = [Fault("create", DENIED), Fault("list", DENIED, call=2)]
            store = FaultyStore(open_store(settings, {}), faults[: 1 + (obstacle == "failed listing")])
            patch.setattr("bao_backup.cli.selection.lookup.open_store_at", only_for(settings, store))
            assert unpin(site) == ["offsite"]
    assert (site.pins(site.primary), len(site.pins(site.offsite))) == ({}, 1)
    site.run(*DISCARD, *PERIOD, "--dry-run", code=1)
    assert (unpin(site), site.pins(site.offsite)) == ([], {})
    site.run("unpin", site.id, code=1)


def test_unpin_needs_no_signing_key_for_the_copies_and_passes_on_no_unsigned_accept(site):
    mark = attestation_key(site.key, "shrunk", FIRST + DAY)
    for target in (site.primary, site.offsite):
        (target.target / mark).write_text("{}")
    site.run("accept", site.id, *PRIMARY)
    site.encrypt(**signing(site.primary, "key"))
    shutil.rmtree(site.primary.folder / "secrets/key")
    assert (unpin(site), site.pins(site.offsite), mark in site.offsite.files()) == ([], {}, True)


@pytest.mark.parametrize("how", ["by name", "by URL"])
def test_unpin_in_a_secondary_target_leaves_the_primary_pin(site, how):
    url = (site.offsite.target / site.key).as_uri()
    site.run("unpin", *((site.id, *OFFSITE) if how == "by name" else (url,)))
    assert (len(site.pins(site.primary)), site.pins(site.offsite)) == (1, {})


def test_discard_names_only_the_safety_backups_within_its_period_even_if_quiet(site):
    inside, outside = (site.primary.add(day, kind="pre-restore") for day in (-1, -3))
    period = ("--since", f"{FIRST - DAY:%Y-%m-%d}", "--until", f"{FIRST - DAY:%Y-%m-%d}")
    answer = site.run(*DISCARD, *period, "--quiet")
    assert [display_id(key) in answer.err for key in (inside, outside)] == [True, False]
    assert display_id(inside) in answer.out.splitlines()[-1]
    for options in ((), ("--dry-run",)):
        skipped = site.run(*DISCARD, *period, "--json", *options).json["skipped"]
        assert skipped == [{"target": "primary", "key": inside}]
    assert {inside, outside} <= site.primary.files()


def test_an_empty_mount_point_proves_neither_an_unpin_nor_a_discard(site):
    away = site.offsite.target.rename(site.offsite.folder / "away")
    site.offsite.target.mkdir()
    assert unpin(site) == ["offsite"]
    for selection in ([site.id], PERIOD):
        site.run(*DISCARD, *selection, code=5)
    away.replace(site.offsite.target)
    site.run("copy")
    site.run(*DISCARD, site.id)
    assert holders(site) == [False, False]


def test_discard_deletes_nothing_while_the_primary_target_is_an_empty_mount_point(site):
    unpin(site)
    shutil.rmtree(site.primary.target / "default")
    site.run(*DISCARD, *PERIOD, code=5)
    assert holders(site) == [False, True]


def test_discard_succeeds_once_a_new_target_is_filled_as_its_hint_says(site):
    unpin(site)
    shutil.rmtree(site.offsite.target / "default")
    assert site.follow(site.run(*DISCARD, *PERIOD, code=5)) == "copy"
    site.run(*DISCARD, *PERIOD)
    assert holders(site) == [False, False]


def test_a_target_that_discard_emptied_is_known_to_have_no_copy(command, world):
    site = Site(command, world)
    site.damage(site.offsite)
    site.run("discard", site.id, "--yes", *OFFSITE)
    site.primary.add(1)
    site.run(*DISCARD, site.id)
    assert holders(site) == [False, False]


@pytest.mark.parametrize("damaged", [False, True])
def test_discard_of_a_safety_backup_includes_its_copy_unless_only_the_file_is_damaged(site, damaged):
    key = site.primary.add(-1, kind="pre-restore")
    site.run("copy")
    assert key in site.offsite.files()
    if damaged:
        flip(site.primary.target / key, -20)
        site.run("verify", key, *PRIMARY, code=6)
    site.run("discard", display_id(key), "--yes")
    assert [key in target.files() for target in (site.primary, site.offsite)] == [False, damaged]
