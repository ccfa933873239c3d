"""Among similar backups of one cluster, only the one that was restored is confirmed as restored."""

from datetime import timedelta

import pytest
from tests.core.snapshot.archives import records_of
from tests.fakes.server import MemoryBao
from tests.fakes.server.cluster import MARKER_PATH
from tests.flows.restore.site import RestoreSite, pieces, snapshot
from tests.flows.site import PREFIX, Listener

from bao_backup.core.errors.restore import RestoreNotAppliedError, RestoreUnknownError
from bao_backup.core.restore.settings import BackupChoice
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.flows.restore.find_out import find_out
from bao_backup.flows.run_context import RunContext

#: The changes before each backup: the secrets that are written, or deleted if prefixed with "-".
HISTORY = ["a b c d", "e", "-a", "b", "f -c", "-e -f", "d"]
#: The index of the backup that most tests restore. It has both older and newer neighbours.
MIDDLE = 3


class History(RestoreSite):
    """A cluster with a backup after each step of HISTORY. All of those secrets were replaced afterwards."""

    def __init__(self):
        super().__init__()
        self.records = records_of(snapshot(7, padding=20))
        self.writes = 0
        self.keys = []
        for step in HISTORY:
            self.write(step)
            self.keys.append(self.back_up())
        self.write("-b -d z")
        self.clock.pass_(3600)

    def write(self, step):
        """Apply a step in the notation of HISTORY to the cluster's data."""
        self.records = records_of(b"".join(self.cluster.archive())) if self.writes else self.records
        for word in step.split():
            self.writes += 1
            self.records[b"logical/y/" + word.lstrip("-").encode()] = b"\0\0\0\1\2%040d" % self.writes
            if word.startswith("-"):
                del self.records[b"logical/y/" + word[1:].encode()]
        self.hold(b"".join(build_archive(sorted(self.records.items()), index=9, term=2, level=1)))

    def hold(self, archive):
        """Replace the cluster's data with `archive`."""
        self.cluster.archive = lambda: pieces(archive)

    def back_up(self, after=0):
        """Take a backup for the next of a series of past slots, and return its key."""
        slot = self.clock.now() - timedelta(minutes=30) + timedelta(seconds=self.writes)
        key = f"{PREFIX}/{slot:%Y-%m-%dT%H-%M-%SZ}-0000aaaa.snap"
        self.backup(key, after=after)
        return key

    def restore(self, number, **more):
        """Restore the backup with this index."""
        return self.run(choice=BackupChoice(key=self.keys[number]), **more)

    def run_find_out(self, number):
        """Run `restore --find-out` for the backup with this index."""
        return find_out(
            self.settings(choice=BackupChoice(key=self.keys[number])),
            self.last.safety_key,
            bao=MemoryBao(self.cluster),
            source=self.store,
            safety=self.store,
            context=RunContext(self.clock, self.stop, Listener()),
        )


@pytest.mark.parametrize("restored", range(len(HISTORY)))
@pytest.mark.parametrize("since", ["", "new"])
def test_find_out_confirms_only_the_restored_one_of_seven_similar_backups(restored, since):
    """`restore --find-out` reports each other backup as unknown or not applied, whether older or newer.

    This holds with or without a later write by a client.
    """
    site = History()
    site.restore(restored)
    site.write(since)
    site.run_find_out(restored)
    for other in set(range(len(HISTORY))) - {restored}:
        with pytest.raises((RestoreUnknownError, RestoreNotAppliedError)) as caught:
            site.run_find_out(other)
        assert "--key default/prod/" in caught.value.hint


def test_find_out_ignores_a_backup_taken_after_the_restore_for_an_earlier_slot():
    """That backup would match the server better, since it contains the clients' later writes."""
    site = History()
    site.restore(len(HISTORY) - 1)
    site.write("new")
    site.clock.pass_(-3000)
    site.back_up(after=7200)
    assert site.run_find_out(len(HISTORY) - 1).warnings == ()


def test_find_out_warns_about_a_neighbouring_backup_that_cannot_be_read():
    """A damaged backup is a common reason to restore the one before it."""
    site = History()
    site.restore(MIDDLE)
    damaged = site.keys[MIDDLE + 1]
    body = site.body(damaged)
    site.store.put(damaged, iter([body[:-40]]))
    (warning,) = site.run_find_out(MIDDLE).warnings
    assert warning.startswith(f"not compared with the backup {damaged}: ")


def test_the_marker_confirms_a_restore_although_clients_rewrite_many_records():
    """The marker is written just before the snapshot is sent, and applying the snapshot removes it.

    The restore warns of the changed records. A later `--find-out` has no marker, so its outcome is unknown.
    """
    site = History()
    hot = " ".join(f"hot{number}" for number in range(30))
    site.write(hot)
    site.keys.append(site.back_up())
    site.write(hot)
    site.cluster.on_look = lambda _look: site.write(hot)
    (doubt,) = site.restore(-1).warnings
    assert "30 of the backup's records have changed and 0 have disappeared" in doubt
    with pytest.raises(RestoreUnknownError):
        site.run_find_out(-1)


def restore_followed_by(site, archive):
    """Run a restore whose data is overwritten by `archive` at once. Returns its error and its duration."""

    def overwrite(_look):
        if site.cluster.applied:
            site.hold(archive)

    site.cluster.on_look = overwrite
    begun = site.clock.monotonic()
    with pytest.raises(RestoreUnknownError, match="although the server has settled") as caught:
        site.restore(MIDDLE, bao=site.slow())
    return caught.value, site.clock.monotonic() - begun


@pytest.mark.parametrize("marker", [True, False])
def test_a_concurrent_restore_of_a_neighbouring_backup_makes_the_outcome_unknown(marker):
    """The error names that backup, and comes well before the timeout of 60 s."""
    site = History()
    if not marker:
        del site.cluster.capabilities[MARKER_PATH]
    error, seconds = restore_followed_by(site, site.body(site.keys[MIDDLE - 1]))
    assert f"are in {site.keys[MIDDLE - 1]}, and not in this one" in error.why
    assert seconds < 15


@pytest.mark.parametrize(("marker", "most"), [(True, 15), (False, 30)])
def test_unrelated_data_on_the_server_is_reported_as_unknown_before_the_timeout(marker, most):
    """The data is replaced right after the restore, which gives up in under 15 s despite a timeout of 60 s.

    If it cannot write the marker that a snapshot erases, it gives up in under 30 s. That limit is higher
    because the leader then gets three comparisons' time to apply the snapshot.
    """
    site = History()
    if not marker:
        del site.cluster.capabilities[MARKER_PATH]
    assert restore_followed_by(site, snapshot(9))[1] < most


def test_with_logins_refused_and_no_marker_the_outcome_is_unknown_once_the_server_settles():
    """The restore cannot write the marker that a snapshot erases, nor log in afterwards to compare records.

    Waiting longer would yield no other evidence.
    """
    site = History()
    del site.cluster.capabilities[MARKER_PATH]
    site.cluster.restored_accepts_login = False
    with pytest.raises(
        RestoreUnknownError, match=r"although the server has settled .* no marker was written"
    ):
        site.restore(MIDDLE, bao=site.slow())
