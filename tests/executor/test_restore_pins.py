"""A restore pins the restored backup and the last one of its cluster, unless it is a rehearsal."""

import re
import shlex
import threading
from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace
from tests.executor.restores import RestoreRun
from tests.executor.test_initialize import InitRun
from tests.fakes.server import BaoFault
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.restore.site import FOREIGN, PLACE, hours, pieces, snapshot
from tests.flows.site import EARLIER, PREFIX

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import backup_key, display_id, folder_of, pin_key, receipt_key
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.restore import RestoreRefusedError
from bao_backup.core.errors.storage import StorageDeniedError, StorageUnreachableError
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, OtherSource, OwnBackups
from bao_backup.core.storage.settings import CredentialFiles

DENIED = StorageDeniedError("write", "403")
ELSEWHERE = BackupLocation(target=Target(bucket="elsewhere"), prefix=PREFIX)


class Run(RestoreRun):
    """A restore of `EARLIER`. Each bucket has a store of its own."""

    def __init__(self, folder):
        super().__init__(folder)
        self.elsewhere = MemoryStore()

    def _open(self, location, _environment):
        return self.elsewhere if location.target == ELSEWHERE.target else self.store


@pytest.fixture
def run(tmp_path):
    return Run(tmp_path)


def back_up(site, hour, *, successor=False, store=None, kind=""):
    """Take a later backup with data of its own, and return its key. A successor has another ID and keys."""
    key = backup_key(PREFIX, hours(hour), f"{hour:08x}", kind)
    saved = site.cluster.cluster_id, site.cluster.archive, site.store
    site.cluster.archive = lambda: pieces(snapshot(100 + hour, keys=2 if successor else 1))
    site.cluster.cluster_id += "-new" * successor
    site.store = store or site.store
    site.clock.pass_(max(0, (hours(hour) - site.clock.now()).total_seconds()))
    site.backup(key)
    site.cluster.cluster_id, site.cluster.archive, site.store = saved
    return key


def copy(key, source, destination):
    for name in (key, receipt_key(key)):
        destination.create(name, b"".join(source.get(name)))


def pinned(store, folder=PREFIX):
    """Return the keys of the backups that are pinned for the next 30 days."""
    end = datetime.now(UTC) + timedelta(days=30)
    pins = {b.key: b.pinned_until for b in build_catalog(store.list(folder), folder) if b.pinned_until}
    assert all(abs(until - end) < timedelta(minutes=10) for until in pins.values())
    return set(pins)


@pytest.mark.parametrize("safety", [PLACE, None], ids=["safety backup", "none"])
@pytest.mark.parametrize("successor_backups", [0, 1, 10])
def test_the_restored_backup_and_the_last_one_of_its_cluster_are_pinned(run, safety, successor_backups):
    back_up(run.site, 3)
    last = back_up(run.site, 4)
    back_up(run.site, 5, kind="pre-restore")
    for hour in range(6, 6 + successor_backups):
        back_up(run.site, hour, successor=True)
    result = run.end(safety=safety).result
    assert (result.exit_code, result.to_pin, pinned(run.store)) == (0, (), {EARLIER, last})


@pytest.mark.parametrize(
    ("safety", "is_pinned"),
    [(PLACE, True), (None, False), (ELSEWHERE, False)],
    ids=["here", "none", "elsewhere"],
)
def test_the_newest_backup_is_pinned_only_if_a_safety_backup_goes_into_its_folder(run, safety, is_pinned):
    assert run.end(safety=safety).result.exit_code == 0
    assert pinned(run.store) == ({EARLIER} if is_pinned else set())


def test_the_last_backup_of_a_replaced_cluster_is_pinned_without_a_safety_backup(run):
    back_up(run.site, 3, successor=True)
    run.end(safety=None)
    assert pinned(run.store) == {EARLIER}


def test_a_refresh_of_staging_pins_nothing_although_stagings_backups_have_the_same_cluster_id(run):
    back_up(run.site, 3, store=run.elsewhere)
    assert run.end(safety=ELSEWHERE, own=OwnBackups(location=ELSEWHERE)).result.exit_code == 0
    assert pinned(run.store) == pinned(run.elsewhere) == set()


def test_another_folders_newest_backup_is_not_pinned_for_a_safety_backup_in_the_same_bucket(run):
    assert run.end(choice=BackupChoice(key=FOREIGN)).result.exit_code == 0
    assert pinned(run.store, folder_of(FOREIGN)) == pinned(run.store) == set()


def test_a_restore_from_a_named_secondary_target_pins_the_primarys_later_backup(run):
    copy(EARLIER, run.store, run.elsewhere)
    last = back_up(run.site, 3)
    assert run.end(source=ELSEWHERE, safety=None, own=OwnBackups(location=PLACE)).result.exit_code == 0
    assert pinned(run.store) == {EARLIER, last}


def test_a_last_backup_that_only_a_fallback_has_is_pinned_there(run):
    last = back_up(run.site, 3, store=run.elsewhere)
    run.end(safety=None, other_sources=(OtherSource(name="spare", location=ELSEWHERE, fallback=True),))
    assert (pinned(run.store), pinned(run.elsewhere)) == ({EARLIER}, {last})


@pytest.mark.parametrize("has_later_backups", [False, True])
def test_a_restore_of_a_file_finds_its_cluster_by_the_key_generation(run, tmp_path, has_later_backups):
    file = tmp_path / "backup.snap"
    file.write_bytes(run.site.old)
    expected = set()
    if has_later_backups:
        expected = {EARLIER, back_up(run.site, 3)}
        back_up(run.site, 4, successor=True)
    run.end(choice=BackupChoice(file=str(file)), source=None, safety=None, own=OwnBackups(location=PLACE))
    assert (run.site.data(), pinned(run.store)) == ("old", expected)


def test_a_restore_of_a_file_without_any_target_prints_the_command_but_does_not_warn(run, tmp_path):
    file = tmp_path / "backup.snap"
    file.write_bytes(run.site.old)
    result = run.end(choice=BackupChoice(file=str(file)), source=None, safety=None).result
    assert (result.exit_code, printed_pins(result)) == (0, [])
    assert any("bao-backup pin " in message for message in run.site.reporter.words)


def test_a_later_backup_with_an_unreadable_receipt_is_pinned_in_doubt(run):
    readable, unknown = back_up(run.site, 3), back_up(run.site, 4)
    run.store.archived.add(receipt_key(unknown))
    run.end()
    assert pinned(run.store) == {EARLIER, readable, unknown}


def test_a_restored_safety_backup_is_not_pinned_so_that_it_can_be_discarded(run):
    safety = back_up(run.site, 3, kind="pre-restore")
    assert run.end(choice=BackupChoice(key=safety)).result.exit_code == 0
    assert pinned(run.store) == {EARLIER}


def test_nothing_is_written_beside_another_tools_snapshots(run):
    run.store.delete(receipt_key(EARLIER))
    result = run.end().result
    assert (result.exit_code, result.to_pin, pinned(run.store)) == (0, (), set())


def test_a_longer_pin_is_left_as_the_only_one(run):
    run.store.create(pin_key(EARLIER, FOREVER), b"{}")
    run.end()
    assert [stored.key for stored in run.store.list(PREFIX) if ".pinned-" in stored.key] == [
        pin_key(EARLIER, FOREVER)
    ]


def test_a_restore_that_the_server_refuses_pins_nothing(run):
    back_up(run.site, 3)
    run.inject_faults(BaoFault(method="restore", error=RestoreRefusedError("restore", "no")))
    assert (run.end().result.reason, pinned(run.store)) == ("RestoreRefused", set())


def test_a_forced_restore_that_seals_the_server_pins_before_the_lock_is_released(run):
    run.site.of_other_keys()
    run.site.clock.pass_(1)
    hold, at_release = run._hold, []
    run._hold = lambda: Watched(hold(), lambda: at_release.append(pinned(run.store)))
    assert run.end(force=True, accept_other_keys=True).result.reason == "RestoreSealed"
    assert at_release == [{EARLIER}]


class Watched:
    """A context manager that calls `on_exit` before it leaves another one."""

    def __init__(self, inner, on_exit):
        self.inner, self.on_exit = inner, on_exit

    def __enter__(self):
        self.inner.__enter__()

    def __exit__(self, *error):
        self.on_exit()
        return self.inner.__exit__(*error)


def printed_pins(result):
    return [
        shlex.split(line)
        for warning in result.warnings
        for line in re.findall("bao-backup pin (.*)", warning)
    ]


def test_pins_that_are_denied_do_not_fail_the_restore_and_their_commands_are_printed(run):
    last = back_up(run.site, 3)
    run.store = FaultyStore(run.store, [Fault("create", DENIED, times=99)])
    result = run.end(safety=None).result
    ids = (display_id(last), display_id(EARLIER))
    assert (result.exit_code, run.site.data(), result.to_pin) == (0, "old", ids)
    place = ["--target", "s3://bucket", "--cluster", "default/prod"]
    assert printed_pins(result) == [[*place, name, "--until", "30d"] for name in ids]


@pytest.mark.parametrize("document", ["", "back"], ids=["command", "Job"])
def test_only_a_command_repeats_the_folder_of_its_credentials(run, document):
    place = replace(PLACE, credentials=CredentialFiles(folder="/keys"))
    back_up(run.site, 3)
    run.store = FaultyStore(run.store, [Fault("create", DENIED, times=99)])
    commands = printed_pins(run.end(source=place, safety=None, restore=document).result)
    assert ["/keys" in command for command in commands] == [not document] * 2


@pytest.mark.parametrize("error", [DENIED, RuntimeError("a defect")], ids=["denied", "defect"])
def test_a_failed_listing_does_not_fail_the_restore_and_asks_for_the_pins(run, error):
    def fail(*_, **__):
        raise error

    run.on_proposal = lambda _: setattr(run.store, "list", fail)
    result = run.end(safety=None).result
    assert (result.exit_code, run.site.data()) == (0, "old")
    (warning,) = (warning for warning in result.warnings if "pin the" in warning)
    assert (display_id(EARLIER) in warning) == (error is DENIED)


@pytest.mark.parametrize("fallback", [False, True])
def test_a_target_that_is_down_is_reported_only_if_it_may_have_the_last_backup(run, fallback):
    run.elsewhere = FaultyStore(
        run.elsewhere, [Fault("list", StorageUnreachableError("list", "down"), times=99)]
    )
    result = run.end(other_sources=(OtherSource(name="spare", location=ELSEWHERE, fallback=fallback),)).result
    assert (result.exit_code, pinned(run.store), len(printed_pins(result))) == (0, {EARLIER}, fallback)


def test_new_servers_get_their_pins_while_the_restore_still_runs(tmp_path):
    """A manager on another host backs up as soon as the first server is unsealed."""
    run = InitRun(tmp_path)
    last = back_up(run.site, 3)
    written, create, load = threading.Semaphore(0), run.store.create, run.first.force_restore
    at_load = []

    def create_and_signal(*arguments):
        stored = create(*arguments)
        written.release()
        return stored

    def load_after_the_pins(*arguments, **options):
        at_load.append(written.acquire(timeout=30) and written.acquire(timeout=30) and pinned(run.store))
        return load(*arguments, **options)

    run.store.create, run.first.force_restore = create_and_signal, load_after_the_pins
    assert (run.end().exit_code, at_load) == (0, [{EARLIER, last}])
