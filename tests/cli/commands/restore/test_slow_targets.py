"""A restore of `latest` waits for a slow listing, and does not fail because an old receipt hangs."""

import shutil
import threading
import time

import pytest
from msgspec.structs import replace
from tests.cli.commands.restore.test_command import job
from tests.cli.commands.restore.test_replaced_cluster import back_up, fill, lose_all
from tests.cli.commands.test_encryption import place
from tests.cli.commands.test_lookup import add_target

from bao_backup import api
from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.restore.settings import BackupChoice, OtherSource, to_environment
from bao_backup.executor.targets import restore_source
from bao_backup.flows.catalog import earlier_clusters
from bao_backup.flows.storage import long_wait
from bao_backup.flows.targets import listings
from bao_backup.flows.transfer.fail_fast import open_fail_fast_store

UNAVAILABLE = "the target far is unavailable"


@pytest.fixture
def delay(monkeypatch):
    """A function that delays a folder's method for paths that contain a text. None means forever."""
    ended = threading.Event()

    def install(name, text, seconds=None):
        method = getattr(FolderStore, name)

        def delayed(store, key, **options):
            if text in f"{store.location}/{key}":
                ended.wait(seconds)
            return method(store, key, **options)

        monkeypatch.setattr(FolderStore, name, delayed)

    yield install
    ended.set()


@pytest.fixture
def far(site):
    """The folder of a secondary target, which has a copy."""
    add_target(site.world, place(site.world, "far"))
    site.command("copy")
    return site.world.folder / "far"


def open_api(site, far):
    secondary = api.open_catalogue(far.as_uri(), "default/prod")
    catalogue = api.open_catalogue(
        site.world.target.as_uri(), "default/prod", secondary_targets={"far": secondary}
    )
    return catalogue, api.Server(addresses=(site.server.address,), token_file=site.token())


@pytest.mark.parametrize("choice", [("--latest",), ("latest",), ("--before", "0s")], ids=" ".join)
def test_an_empty_clusters_backup_is_refused_even_if_the_secondary_lists_slowly(site, far, delay, choice):
    full = fill(site)
    shutil.rmtree(site.world.target / "default")
    lose_all(site, "new")
    time.sleep(1)  # `--before` has a resolution of one second
    delay("list", f"{far}/", listings.GRACE_SECONDS + 0.5)
    refused = site.command("restore", *choice, "--yes")
    assert (refused.code, site.cluster.submissions, full in refused.error_line) == (6, 0, True)


def test_a_secondary_that_does_not_list_in_time_is_warned_of_in_every_interface(
    site, far, delay, monkeypatch, tmp_path
):
    monkeypatch.setattr(restore_source, "LISTING_TIMEOUT", 0.2)
    delay("list", f"{far}/")
    catalogue, server = open_api(site, far)
    assert str(catalogue.plan_restore("latest", server).warnings).count(UNAVAILABLE) == 1
    answer = site.command("restore", "--latest", "--yes")
    assert (answer.code, answer.err.count(f"warning: {UNAVAILABLE}")) == (0, 1)
    location = replace(job(site).source, target=parse_target_url(far.as_uri()))
    others = (OtherSource(name="far", location=location),)
    settings = replace(job(site), restore="", choice=BackupChoice(latest=True), other_sources=others)
    for name, value in to_environment(settings).items():
        monkeypatch.setenv(name, value)
    assert site.command("restore", "--result", str(tmp_path / "result"), config=None).code == 0
    assert UNAVAILABLE in (tmp_path / "result").read_text()


@pytest.mark.parametrize(
    "words", ["restore --dry-run --key KEY", "restore --find-out --latest", "download latest got.snap"]
)
def test_other_commands_do_not_wait_for_a_hanging_secondary(site, far, delay, monkeypatch, words):
    assert site.command("restore", "--latest", "--yes").code == 0
    monkeypatch.setattr(restore_source, "LISTING_TIMEOUT", 3600)
    delay("list", f"{far}/")
    answer = site.command(*words.replace("KEY", site.key).split())
    assert (answer.code, UNAVAILABLE in answer.err) == (0, False)


def test_a_hanging_old_receipt_does_not_fail_a_restore_that_is_confirmed_late(site, far, delay, monkeypatch):
    """The abandoned request outlasts the timeout of the restore's own store."""
    store_timeout = 4
    earlier = fill(site)
    assert site.command("accept", lose_all(site, "new")).code == 0
    catalogue, server = open_api(site, far)

    def open_with_short_timeout(open_store, target):
        return open_fail_fast_store(open_store, target, store_timeout - target.request_timeout_seconds)

    def confirm_late(_proposal):
        time.sleep(store_timeout)
        return True

    monkeypatch.setattr(listings, "open_fail_fast_store", open_with_short_timeout)
    monkeypatch.setattr(earlier_clusters, "SEARCH_TIMEOUT", 2)
    delay("get", f"{site.world.target}/{site.key}.json")
    restored = catalogue.restore("latest", server, confirm=confirm_late)
    assert site.cluster.submissions == 1
    assert [text in str(restored.warnings) for text in (earlier, str(site.world.target))] == [True, True]


def test_accept_reports_that_it_waits_for_the_earlier_receipts(site, delay, monkeypatch):
    fill(site)
    empty = lose_all(site, "new")
    monkeypatch.setattr(long_wait, "MAX_SILENT_SECONDS", 0.1)
    delay("get", f"{site.key}.json", 1)
    answer = site.command("accept", empty)
    waits = [line for line in answer.err.splitlines() if "waiting for" in line and "receipts" in line]
    assert (answer.code, [str(site.world.target) in line for line in waits]) == (0, [True])


@pytest.mark.parametrize("check", ["a mark in the primary", "a mark in the secondary", "a shared folder"])
def test_a_restore_reports_the_target_whose_old_receipt_it_waits_for(site, far, delay, monkeypatch, check):
    fill(site)
    if check == "a shared folder":
        site.cluster.id = "new"
    else:
        lose_all(site, "new")
    monkeypatch.setattr(long_wait, "MAX_SILENT_SECONDS", 0.1)
    folder = far if check == "a mark in the secondary" else site.world.target
    if folder == far:
        shutil.rmtree(site.world.target / "default")
        back_up(site)
    delay("get", f"{folder}/{site.key}.json", 0.5)
    expected = {
        "a mark in the primary": "the target primary",
        "a mark in the secondary": "the target far",
        "a shared folder": "to check for backups of this server's cluster",
    }
    waits = site.command("restore", "--latest", "--dry-run", "--yes").err.splitlines()
    assert any(expected[check] in line and "to send receipts" in line for line in waits), waits
