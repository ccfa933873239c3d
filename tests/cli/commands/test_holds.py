"""Holds on retention are shown with who set them and why, and their release is propagated to copies."""

import shutil
from datetime import UTC, datetime, timedelta

import pytest
import time_machine
from tests.cli.commands.test_diff import archive
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.backup.test_signatures import make_key
from tests.flows.site import EARLIER, Site
from tests.flows.targets.test_copy import backups_in, copy_missing

from bao_backup.adapters.audit_trail import current_user
from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.adapters.storage import open_store
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import display_id
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.retention.holds import RELEASE_RETENTION
from bao_backup.flows.retention.continuity import InventoryWatch
from bao_backup.flows.retention.pins import pin_backup
from bao_backup.flows.retention.release import propagate_releases, release_hold
from bao_backup.flows.storage.read import read_receipt


@pytest.fixture
def keys(world):
    """Three backups. The second one has shrunk."""
    keys = [world.add(0, body=archive(5, 40)), world.add(1, body=archive(9, 3))]
    store = open_store(parse_target_url(world.target.as_uri()), {})
    InventoryWatch(store, "default/prod", 50).compare(read_receipt(store, keys[1]))
    return [*keys, world.add(2, body=archive(10, 3))]


@pytest.fixture
def second(command, world):
    """A function that runs a command on the second target.

    Its `copy()` copies, and returns the holds there.
    """
    folder = world.folder / "second"
    folder.mkdir()

    def run(*arguments):
        return command(*arguments, "--target", folder.as_uri(), config=None)

    def copy(warnings=0):
        answer = command("copy", "--into", folder.as_uri())
        assert (answer.code, answer.err.count("warning")) == (0, warnings), answer.err
        return {(each["kind"], each["backup"]) for each in report(run)["holds"]}

    run.copy = copy
    return run


def report(command):
    """Return the report as parsed JSON."""
    return command("report", "--since", "2020-01-01", "-o", "json").json


def test_show_and_report_give_a_pins_author_and_reason_and_a_shrunk_backups_data_loss(command, keys):
    """The pinned backup is also held by its shrunk successor, and is older than the report's period."""
    command("pin", keys[0], "--reason", "audit <b>2026")
    for text in (command("show", keys[0]).out, command("report", "--since", "1h").out):
        assert f"forever, by {current_user()}, at " in text
        assert "audit <b>2026" in text
        assert "lost 37 of 40 entries since" in text
    assert "audit &lt;b&gt;2026" in command("report", "--since", "2020-01-01", "-o", "html").out
    assert [hold["kind"] for hold in command("show", keys[0], "-o", "json").json["holds"]] == [
        "pinned",
        "shrunk",
    ]
    assert "holds" not in command("show", keys[2], "-o", "json").json


def test_the_record_of_accepting_a_shrunk_backup_outlives_the_backup_until_it_expires(command, world, keys):
    """`report` still shows the record after the backup is pruned.

    A later prune deletes it once it expires.
    """
    assert keys[1].rpartition("/")[2] in command("accept", "latest").error_line
    command("accept", keys[1], "--reason", "engine retired")
    shown = command("show", keys[1]).out
    assert f"by {current_user()}, at " in shown
    assert "engine retired (was shrunk " in shown
    assert command("prune", "--max-count", "1").code == 0
    assert keys[1] not in world.files()
    (trace,) = report(command)["releases"]
    assert (trace["kind"], trace["backup"], trace["reason"]) == ("accepted", keys[1], "engine retired")
    assert "engine retired" in command("report").out
    (file,) = world.target.rglob("*.accepted-*")
    old = datetime.now(UTC) - RELEASE_RETENTION - timedelta(days=1)
    file.rename(file.with_name(f"{keys[1].rpartition('/')[2]}.accepted-{old:%Y-%m-%dT%H-%M-%SZ}.json"))
    world.add(3)
    command("prune", "--max-count", "1")
    assert not list(world.target.rglob("*.accepted-*"))


@pytest.mark.parametrize("pruned", [False, True], ids=["still there", "pruned since"])
def test_copy_propagates_accept_and_unpin_but_keeps_a_pin_made_in_the_second_target(
    command, second, keys, pruned
):
    command("pin", keys[0])
    assert second.copy() == {("pinned", keys[0]), ("shrunk", keys[1])}
    second("pin", keys[1])
    command("unpin", keys[0])
    command("accept", keys[1])
    if pruned:
        command("prune", "--max-count", "1")
    assert second.copy() == {("pinned", keys[1])}
    assert {each["kind"] for each in report(second)["releases"]} == {"accepted", "unpinned"}


def test_an_unpin_does_not_release_a_later_pin_made_in_the_same_second(command, second, keys):
    """`copy` carries each pin and unpin to a second target, which must tell the pins apart.

    Pins from the same second have the same object name.
    """
    command("accept", keys[1])
    with time_machine.travel(datetime.now(UTC), tick=False):
        command("pin", keys[0], "--reason", "first")
        second.copy()
        command("unpin", keys[0])
        command("pin", keys[0], "--reason", "second")
        second.copy()
        assert [hold["reason"] for hold in report(second)["holds"]] == ["second"]
        assert command("unpin", keys[0]).code == 0
        assert second.copy() == set()
        command("pin", keys[0], "--reason", "third")
        assert second.copy() == {("pinned", keys[0])}


def test_a_pin_removed_in_the_second_target_is_not_copied_again(command, second, keys):
    command("pin", keys[0])
    assert ("pinned", keys[0]) in second.copy()
    assert second("unpin", keys[0]).code == 0
    assert ("pinned", keys[0]) not in second.copy()


def test_an_unpin_record_is_rejected_while_the_pin_itself_still_exists(command, second, world, keys):
    """The pin's file is put back after `unpin`. `report` rejects the record, and the copy keeps its pin.

    Permission to write must not be enough to release a hold.
    """
    command("pin", keys[0])
    second.copy()
    (pin,) = world.target.rglob("*.pinned-*")
    kept = shutil.copy(pin, world.folder / "pin")
    command("unpin", keys[0])
    shutil.copy(kept, pin)
    assert ("pinned", keys[0]) in second.copy()
    found = report(command)
    assert (found["releases"], found["rejected"][0]["why"][:24]) == ([], "the hold is still active")


@pytest.mark.parametrize("obstacle", ["unsigned", "denied", ""])
def test_an_unpin_that_cannot_be_propagated_keeps_the_pin_and_warns_with_the_command(obstacle, tmp_path):
    """The copy keeps its pin if the unpin lacks a trusted signature, or the target denies the deletion.

    Without either obstacle, the copy's pin is removed and there is no warning.
    """
    site, copies = Site(), MemoryStore()
    key, pem = make_key(tmp_path)
    pin_backup(site.store, backups_in(site.store)[0], FOREVER, b"{}")
    copy_missing(site, copies)
    signer = None if obstacle == "unsigned" else key
    (backup,) = backups_in(site.store)
    release_hold(
        site.store,
        backup,
        AttestationKind.UNPINNED,
        by="a",
        reason="",
        now=site.clock.now(),
        signing_key=signer,
    )
    faults = [Fault("delete", StorageDeniedError("delete", "no"))] if obstacle == "denied" else []
    trusted = [read_public_key(pem, "of the test")]
    warnings = list(
        propagate_releases(site.store, FaultyStore(copies, faults), backups_in(copies), trusted, site.context)
    )
    assert [f"bao-backup unpin {EARLIER.rpartition('/')[2]}" in each for each in warnings] == [True] * bool(
        obstacle
    )
    assert bool(backups_in(copies)[0].pinned_until) is bool(obstacle)


def test_unpin_without_write_permission_succeeds_and_warns_that_it_is_not_recorded():
    site = Site()
    pin_backup(site.store, backups_in(site.store)[0], FOREVER, b"{}")
    store = FaultyStore(site.store, [Fault("create", StorageDeniedError("write", "no"))])
    (backup,) = backups_in(site.store)
    assert "not recorded" in release_hold(
        store, backup, AttestationKind.UNPINNED, by="a", reason="", now=site.clock.now()
    )
    assert backups_in(site.store)[0].pinned_until is None


@pytest.mark.parametrize("companion", ["frozen-2020-11-02T00-00-00Z.json", "hold.json", "pinned-soon.json"])
def test_prune_keeps_a_backup_that_has_a_companion_file_of_an_unknown_kind(command, second, world, companion):
    """A later version may have written the file. Other backups are pruned as usual."""
    kept, dropped, _ = (world.add(day) for day in range(3))
    (world.target / f"{kept}.{companion}").write_text("{}")
    assert (
        f"does not recognise {kept.rpartition('/')[2]}.{companion}"
        in command("prune", "--max-count", "1").out
    )
    assert {kept, f"{kept}.{companion}"} <= world.files()
    assert dropped not in world.files()
    assert companion in command("show", kept).out
    assert second.copy() == {("unknown", kept)}


def test_the_report_states_the_uncovered_part_of_its_period_and_the_omitted_backups(command, world):
    """The time before the oldest backup is uncovered. Backups from before the period are omitted."""
    world.add(0), world.add(2)
    with time_machine.travel(datetime(2020, 11, 4, 2, tzinfo=UTC), tick=False):
        assert "only the last 3d" in command("report", "--since", "10d").out
        point = command("report", "--since", "10d", "-o", "json").json["recoveryPoint"]
        assert (point["seconds"], point["uncoveredSeconds"]) == (2 * 86400, 7 * 86400)
        recent = command("report", "--since", "2d").out
    assert "the whole period" in recent
    assert "1 backup taken and last checked before this period" in recent


def test_copy_with_since_also_copies_an_older_backup_that_is_marked_as_shrunk(command, world, second, keys):
    """Otherwise the later backup would displace the only copy that still has the data."""
    into = ("--into", (world.folder / "second").as_uri())
    second.copy()
    for key in keys[1:]:
        for file in (world.folder / "second").glob(f"{key}*"):
            file.unlink()
    since = ("--since", keys[2].rpartition("/")[2][:20])
    assert [each["key"] for each in command("copy", *into, *since, "-o", "json").json] == [keys[1], keys[2]]
    assert second("prune", "--max-count", "1").code == 0
    assert (world.folder / "second" / keys[0]).exists()


def test_if_a_shrunk_backup_is_damaged_the_next_backups_copy_is_marked_as_shrunk(
    command, world, second, keys
):
    """The mark keeps `prune` from deleting the older copy, and `accept` in that target clears it."""
    file = world.target / keys[1]
    file.write_bytes(file.read_bytes()[:-1])
    answer = command("copy", "--into", (world.folder / "second").as_uri())
    assert answer.code == 6
    assert f"bao-backup accept {display_id(keys[2])}" in answer.err
    assert second.copy(warnings=2) == {("shrunk", keys[2])}
    assert second("prune", "--max-count", "1").code == 0
    assert (world.folder / "second" / keys[0]).exists()
    assert second("accept", keys[2]).code == 0
    assert second.copy(warnings=1) == set()
