"""A backup among its neighbours: whichever was restored, only that one is called restored."""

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

#: What happens before each backup: keys are written, or deleted (-).
HISTORY = ["a b c d", "e", "-a", "b", "f -c", "-e -f", "d"]
#: The backup with which the tests go on. It has a neighbour of each kind.
MIDDLE = 3


class History(RestoreSite):
    """A cluster with a backup after each step of HISTORY, whose secrets were then all replaced."""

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
        """Change the cluster's data."""
        self.records = records_of(b"".join(self.cluster.archive())) if self.writes else self.records
        for word in step.split():
            self.writes += 1
            self.records[b"logical/y/" + word.lstrip("-").encode()] = b"\0\0\0\1\2%040d" % self.writes
            if word.startswith("-"):
                del self.records[b"logical/y/" + word[1:].encode()]
        self.hold(b"".join(build_archive(sorted(self.records.items()), index=9, term=2, level=1)))

    def hold(self, archive):
        """The cluster has this data from now on."""
        self.cluster.archive = lambda: pieces(archive)

    def back_up(self, after=0):
        """Back the cluster up for the next of several slots that are long past."""
        slot = self.clock.now() - timedelta(minutes=30) + timedelta(seconds=self.writes)
        key = f"{PREFIX}/{slot:%Y-%m-%dT%H-%M-%SZ}-0000aaaa.snap"
        self.backup(key, after=after)
        return key

    def restore(self, number, **more):
        """Restore one of the backups."""
        return self.run(choice=BackupChoice(key=self.keys[number]), **more)

    def run_find_out(self, number):
        """--find-out about one of the backups."""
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
def test_only_the_restored_backup_is_found(restored, since):
    """Older or newer, next to it or further away, and whether or not clients have written since."""
    site = History()
    site.restore(restored)
    site.write(since)
    site.run_find_out(restored)
    for other in set(range(len(HISTORY))) - {restored}:
        with pytest.raises((RestoreUnknownError, RestoreNotAppliedError)) as caught:
            site.run_find_out(other)
        assert "--key default/prod/" in caught.value.hint


def test_a_backup_that_was_taken_after_the_restore_is_no_rival():
    """Even if its slot was earlier: it has the writes of clients, as the server has."""
    site = History()
    site.restore(len(HISTORY) - 1)
    site.write("new")
    site.clock.pass_(-3000)
    site.back_up(after=7200)
    assert site.run_find_out(len(HISTORY) - 1).warnings == ()


def test_a_neighbour_that_cannot_be_read_is_named():
    """A damaged backup is a usual reason to restore the one before it."""
    site = History()
    site.restore(MIDDLE)
    damaged = site.keys[MIDDLE + 1]
    body = site.body(damaged)
    site.store.put(damaged, iter([body[:-40]]))
    (warning,) = site.run_find_out(MIDDLE).warnings
    assert warning.startswith(f"not compared with the backup {damaged}: ")


def test_the_marker_shows_a_restore_although_clients_rewrite_much_at_once():
    """Later, without a marker, the same records do not tell."""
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
    """The error of a restore that another one overwrites at once, and the seconds until it."""

    def overwrite(_look):
        if site.cluster.applied:
            site.hold(archive)

    site.cluster.on_look = overwrite
    begun = site.clock.monotonic()
    with pytest.raises(RestoreUnknownError, match="although the server has settled") as caught:
        site.restore(MIDDLE, bao=site.slow())
    return caught.value, site.clock.monotonic() - begun


@pytest.mark.parametrize("marker", [True, False])
def test_a_neighbour_that_is_restored_at_the_same_moment_is_not_called_this_backup(marker):
    """The run names it, and does not wait for its time limit of 60 s."""
    site = History()
    if not marker:
        del site.cluster.capabilities[MARKER_PATH]
    error, seconds = restore_followed_by(site, site.body(site.keys[MIDDLE - 1]))
    assert f"are in {site.keys[MIDDLE - 1]}, and not in this one" in error.why
    assert seconds < 15


@pytest.mark.parametrize(("marker", "most"), [(True, 15), (False, 30)])
def test_data_of_neither_side_ends_the_watch(marker, most):
    """Without a marker, the leader has three comparisons' time to apply the snapshot."""
    site = History()
    if not marker:
        del site.cluster.capabilities[MARKER_PATH]
    assert restore_followed_by(site, snapshot(9))[1] < most


def test_refused_logins_end_the_watch_if_there_is_no_marker():
    """Nothing else is left to ask."""
    site = History()
    del site.cluster.capabilities[MARKER_PATH]
    site.cluster.restored_accepts_login = False
    with pytest.raises(
        RestoreUnknownError, match=r"although the server has settled .* no marker was written"
    ):
        site.restore(MIDDLE, bao=site.slow())
