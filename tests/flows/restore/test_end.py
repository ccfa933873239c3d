"""A restore's outcome after the submission, its cancellation in each phase, and a second start of it."""

import threading
from collections.abc import Callable, Iterator

import pytest
from msgspec.structs import replace
from tests.fakes.server import BaoFault, MemoryBao, NodeState
from tests.fakes.server.cluster import MARKER_PATH
from tests.flows.restore.site import RestoreSite, SmallChunks, hours
from tests.flows.site import EARLIER, NODES, PREFIX
from tests.harness.process import wait_until

from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.base import BaoBackupError, DeadlineError, InterruptedRunError
from bao_backup.core.errors.restore import RestoreNotAppliedError, RestoreRefusedError, RestoreUnknownError
from bao_backup.core.restore.proposal import CompletedRestore
from bao_backup.core.restore.settings import BackupChoice
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.restore.session import GIB

TOKEN = ServerAccess(
    connection=ConnectionSpec(addresses=NODES), auth=Auth(method=AuthMethod.TOKEN, file="/token")
)


def unknown(site: RestoreSite, *faults: BaoFault, bao: MemoryBao | None = None) -> RestoreUnknownError:
    """Run a restore that must have an unknown outcome, and return the error. Each poll takes a second."""
    with pytest.raises(RestoreUnknownError) as caught:
        site.run(bao=bao or site.slow(*faults))
    assert (caught.value.exit_code, caught.value.reason) == (9, "RestoreUnknown")
    assert site.cluster.submissions == 1
    assert len(site.way_back()) == 1
    return caught.value


# --- the response was lost ----------------------------------------------------------------------


def test_a_restore_succeeds_if_the_response_is_lost_but_the_snapshot_is_applied() -> None:
    site = RestoreSite()
    site.run((), [BaoFault(method="restore", lost_answer=True)])
    site.check(data="old", submissions=1, safety=True)
    assert (
        "the server's response was lost: finding out whether it applied the snapshot" in site.reporter.words
    )


def test_a_restore_with_no_response_and_no_effect_is_reported_unknown_and_not_resent() -> None:
    """The message says that the server still has the marker that applying the snapshot would erase."""
    site = RestoreSite()
    error = unknown(site, BaoFault(method="restore", after=len(site.old)))
    assert "the server's response was lost, and after 60 s the outcome is still unknown" in error.why
    assert "still has the marker that was written just before the snapshot was sent" in error.why
    site.check(data="new", submissions=1, safety=True)


def test_a_rising_raft_index_does_not_confirm_a_restore_whose_response_was_lost() -> None:
    """Other writes raise the index too, so the outcome is unknown.

    The login may not write the marker that a restore erases, so only the records show where the server's data
    came from.
    """
    site = RestoreSite()
    assert site.cluster.capabilities is not None
    del site.cluster.capabilities[MARKER_PATH]
    token = site.cluster.grant()

    class Writing(MemoryBao):
        def nodes(self):  # type: ignore[no-untyped-def]
            site.clock.pass_(1)
            site.cluster.applied_index += 1
            return super().nodes()

    bao = Writing(site.cluster, [BaoFault(method="restore", after=len(site.old))], token=token)
    with pytest.raises(
        RestoreUnknownError, match="holds 2 of the 303 records of the backup, and 301 of the 301"
    ):
        site.run(bao=bao, login=TOKEN)
    assert (site.data(), site.cluster.submissions) == ("new", 1)


# --- after the server accepted the snapshot -----------------------------------------------------


def test_a_new_leader_that_still_has_the_marker_fails_the_restore_as_not_applied() -> None:
    """The marker is written just before the snapshot is sent, and applying the snapshot removes it.

    The old leader accepted the snapshot, but never applied it. The restore does not wait for its timeout.
    """
    site = RestoreSite()
    site.cluster.applies = False

    class Dying(MemoryBao):
        def restore(self, *args, **more) -> None:  # type: ignore[no-untyped-def]
            super().restore(*args, **more)
            site.cluster.elect(NODES[1])

        def nodes(self):  # type: ignore[no-untyped-def]
            site.clock.pass_(1)
            return super().nodes()

    with pytest.raises(RestoreNotAppliedError) as caught:
        site.run(bao=Dying(site.cluster))
    assert (caught.value.exit_code, caught.value.reason) == (4, "RestoreNotApplied")
    assert f"the new leader, {NODES[1]}, still has the marker" in caught.value.why
    assert "nothing was restored" in caught.value.why
    assert "its log says why it stopped leading; then restore again" in caught.value.hint
    assert site.clock.monotonic() < 1010
    site.check(data="new", submissions=1, safety=True)


def test_after_a_leader_change_the_outcome_follows_the_data_not_the_lost_login() -> None:
    """A restore succeeds if the new leader has the backup's data, and otherwise fails as not applied.

    The token is invalid in both cases, so its loss is no evidence that the snapshot was applied.
    """
    for applied, error in ((True, None), (False, RestoreNotAppliedError)):
        site = RestoreSite()
        site.cluster.applies = applied

        class Dying(MemoryBao):
            looks = 0

            def nodes(self):  # type: ignore[no-untyped-def]
                Dying.looks += bool(site.cluster.submissions)  # noqa: B023
                if Dying.looks == 3:
                    site.cluster.elect(NODES[1])  # noqa: B023
                    site.cluster.tokens.clear()  # noqa: B023
                return super().nodes()

        if error is None:
            assert site.run(bao=Dying(site.cluster)).warnings == ()
        else:
            with pytest.raises(error, match="just before the snapshot was sent: nothing was"):
                site.run(bao=Dying(site.cluster))
        site.check(data="old" if applied else "new", submissions=1, safety=True)


def test_a_restore_waits_five_more_minutes_for_its_outcome_per_full_gib_of_state() -> None:
    """With a snapshot state of one byte under 7 GiB, the timeout of 60 s becomes 1860 s."""
    site = RestoreSite()
    site.cluster.applies = False
    with site.flow(bao=site.slow(seconds=20)) as flow:
        proposal = flow.prepare()
        contents = proposal.contents
        big = replace(contents, meta=replace(contents.meta, size=7 * GIB - 1))
        with pytest.raises(RestoreUnknownError, match="after 1860 s the outcome is still unknown"):
            flow.execute(replace(proposal, contents=big))


def test_a_restore_succeeds_if_the_leader_dies_after_applying_the_snapshot() -> None:
    """The new leader has the backup's data, and a warning names the unavailable node."""
    site = RestoreSite()

    class Electing(MemoryBao):
        def nodes(self):  # type: ignore[no-untyped-def]
            if site.cluster.applied and not site.cluster.leads(NODES[2]):
                site.cluster.elect(NODES[2])
                site.cluster.states[NODES[0]] = NodeState.UNREACHABLE
            return super().nodes()

    restored = site.run(bao=Electing(site.cluster))
    assert restored.leader.address == NODES[2]
    later = "it gets the restored data only when it is an unsealed member again"
    assert restored.warnings == (f"{NODES[0]} is unavailable (connection refused): {later}",)
    site.check(data="old", submissions=1, safety=True)


def test_a_restore_whose_configured_token_stays_valid_succeeds_without_warning() -> None:
    """The restore can still compare the records, and does not revoke the token."""
    site = RestoreSite()
    site.cluster.forgets_tokens = False
    token = site.cluster.grant()
    restored = site.run(bao=MemoryBao(site.cluster, token=token), login=TOKEN)
    assert restored.warnings == ()
    assert (site.data(), site.cluster.submissions, set(site.cluster.tokens)) == ("old", 1, {token})


def test_a_restore_that_changes_the_cluster_id_succeeds_without_warning() -> None:
    site = RestoreSite()
    site.cluster.forgets_tokens = False
    site.cluster.restored_cluster_id = "another"
    restored = site.run(bao=MemoryBao(site.cluster, token=site.cluster.grant()), login=TOKEN)
    assert restored.warnings == ()
    assert restored.leader.cluster_id == "another"


def test_a_restore_succeeds_without_warning_if_its_login_survives() -> None:
    """Whatever kept the login valid, the records show the data's origin."""
    site = RestoreSite()
    site.cluster.forgets_tokens = False
    assert site.run().warnings == ()
    site.check(data="old", submissions=1, safety=True)


def test_a_token_that_stays_valid_like_a_batch_token_causes_no_warning() -> None:
    """A server does not store batch tokens, so it accepts them after a restore too.

    A token that is still valid therefore does not show that the data is unchanged.
    """
    site = RestoreSite()
    site.cluster.forgets_tokens = False
    assert site.run().warnings == ()
    assert (site.data(), site.cluster.submissions) == ("old", 1)


def test_a_configured_token_newer_than_the_backup_warns_of_uncompared_records() -> None:
    """The restore erases the token, and no other login can read the server's records."""
    site = RestoreSite()
    restored = site.run(bao=MemoryBao(site.cluster, token=site.cluster.grant()), login=TOKEN)
    (doubt,) = restored.warnings
    assert "the server has other data than before, but its records were not compared" in doubt
    assert doubt.endswith(
        "no login with permission to read them works; bao-backup restore --find-out compares again"
    )
    assert (site.data(), site.cluster.submissions) == ("old", 1)


def test_a_standby_sealed_after_the_restore_gets_an_unseal_step_in_the_result() -> None:
    """The leader has the backup's data, so the restore itself succeeds."""
    site = RestoreSite()

    class Sealing(MemoryBao):
        def nodes(self):  # type: ignore[no-untyped-def]
            if site.cluster.applied:
                site.cluster.states[NODES[2]] = NodeState.SEALED
            return super().nodes()

    restored = site.run(bao=Sealing(site.cluster))
    assert restored.next_steps[0] == f"unseal {NODES[2]} with the unseal keys from the time of the backup"


@pytest.mark.parametrize("applied", [True, False])
def test_if_the_receiving_node_is_sealed_the_new_leaders_data_decides_the_outcome(applied: bool) -> None:
    """If the new leader has the backup, the restore succeeds and says to unseal the node that received it.

    Otherwise the restore fails as not applied.
    """
    site = RestoreSite()
    site.cluster.applies = applied

    class Sealing(MemoryBao):
        looks = 0

        def nodes(self):  # type: ignore[no-untyped-def]
            Sealing.looks += bool(site.cluster.submissions)
            if Sealing.looks == 3:
                site.cluster.elect(NODES[1])
                site.cluster.states[NODES[0]] = NodeState.SEALED
            return super().nodes()

    if applied:
        restored = site.run(bao=Sealing(site.cluster))
        assert restored.leader.address == NODES[1]
        assert restored.next_steps[0].startswith(f"unseal {NODES[0]} with the unseal keys from the time")
    else:
        with pytest.raises(RestoreNotAppliedError, match=f"the new leader, {NODES[1]},"):
            site.run(bao=Sealing(site.cluster))
    site.check(data="old" if applied else "new", submissions=1, safety=True)


@pytest.mark.parametrize("applied", [True, False])
@pytest.mark.parametrize("force", [True, False])
def test_a_cluster_that_seals_although_the_keys_match_has_an_unknown_outcome(
    force: bool, applied: bool
) -> None:
    """A restore with the same keys never seals a server, so the hint points to the server's log."""
    site = RestoreSite()
    site.cluster.applies = applied

    class Sealing(MemoryBao):
        looks = 0

        def nodes(self):  # type: ignore[no-untyped-def]
            Sealing.looks += bool(site.cluster.submissions)
            if Sealing.looks == 3:
                site.cluster.set_all(NodeState.SEALED)
            return super().nodes()

    with pytest.raises(RestoreUnknownError, match="it is unknown which data it has") as caught:
        site.run(bao=Sealing(site.cluster), force=force)
    assert caught.value.hint.startswith("its log says why; remove the cause, start it again, unseal it")
    assert "unseal keys from the time of the backup" not in caught.value.message
    assert (site.data(), site.cluster.submissions) == ("old" if applied else "new", 1)


def test_the_outcome_is_unknown_if_a_forced_restore_gets_no_response_and_the_server_seals() -> None:
    """The hint offers the former unseal keys as an alternative, since either set of keys may be right."""
    site = RestoreSite()
    site.of_other_keys()
    with pytest.raises(RestoreUnknownError, match="the server's response was lost") as caught:
        site.run((), [BaoFault(method="restore", lost_answer=True)], force=True, accept_other_keys=True)
    assert "or with those from before the restore if it refuses them" in caught.value.hint
    site.check(data="old", submissions=1, safety=True)


# --- cancellation -------------------------------------------------------------------------------

#: For each phase: the progress message at which the run is cancelled, the expected error, the server's data,
#: the number of submissions, and whether a safety backup exists.
PHASES: dict[str, tuple[str, type[BaoBackupError], str, int, bool]] = {
    "while it is proven": ("verifying", InterruptedRunError, "new", 0, False),
    "when the server is looked at": ("the leader is", InterruptedRunError, "new", 0, False),
    "at the safety backup": ("backing up the old data", InterruptedRunError, "new", 0, False),
    "behind the safety backup": ("the safety backup is", InterruptedRunError, "new", 0, True),
    "at the submission": ("sending", InterruptedRunError, "new", 1, True),
    "when it is accepted": ("the server accepted the snapshot", RestoreUnknownError, "old", 1, True),
    "when it is applied": ("waiting for the server", RestoreUnknownError, "old", 1, True),
}


@pytest.mark.parametrize(("words", "kind", "data", "submissions", "safety"), PHASES.values(), ids=PHASES)
@pytest.mark.parametrize("how", ["a signal", "the deadline"])
def test_a_cancelled_restore_leaves_the_data_unchanged_or_reports_an_unknown_outcome(
    words: str, kind: type[BaoBackupError], data: str, submissions: int, safety: bool, how: str
) -> None:
    """A signal or the deadline cancels the restore in each phase.

    Until the server accepts the snapshot, the run is interrupted and the data is unchanged. Afterwards the
    outcome is reported as unknown.
    """
    site = RestoreSite()
    end = end_by(site, how)
    site.reporter.at_words = (words, end)
    with pytest.raises(kind) as caught:
        site.run()
    expected = DeadlineError if how == "the deadline" and kind is InterruptedRunError else kind
    assert type(caught.value) is expected
    for _ in range(5):
        site.cluster.look()
    assert (site.data(), site.cluster.submissions) == (data, submissions)
    assert bool(site.way_back()) == safety
    assert (site.last.safety_key != "") == safety  # type: ignore[union-attr]
    assert site.cluster.tokens == {}


def end_by(site: RestoreSite, how: str) -> Callable[[], object]:
    """Return a function that cancels the site's run, by a signal or by exceeding its deadline."""
    if how == "a signal":
        return lambda: site.stop.cancel("ended by SIGTERM")
    site.stop = Cancellation(site.clock, seconds=1000)
    return lambda: site.clock.pass_(2000)


@pytest.mark.parametrize("reading", [1, 2])
def test_a_signal_while_verifying_or_sending_the_backup_leaves_the_data_unchanged(reading: int) -> None:
    """The second read of the backup is the submission, which is cut off before its end."""
    site = RestoreSite()

    def first() -> None:
        if reading == 2:
            site.reporter.at_words = ("sending", second)
        else:
            site.stop.cancel("ended by SIGTERM")

    def second() -> None:
        site.reporter.at_bytes = (1000, lambda: site.stop.cancel("ended by SIGTERM"))

    site.reporter.at_bytes = (1000, first)
    with pytest.raises(InterruptedRunError, match="SIGTERM"):
        site.run()
    site.check(data="new", submissions=reading - 1, safety=reading == 2)


def test_a_signal_at_the_last_byte_of_the_submission_leaves_the_data_unchanged() -> None:
    """The last chunk has been read but not yet sent, so the server gets an incomplete snapshot."""
    site = RestoreSite()
    site.reporter.at_words = (
        "sending",
        lambda: setattr(
            site.reporter, "at_bytes", (len(site.old), lambda: site.stop.cancel("ended by SIGTERM"))
        ),
    )
    with pytest.raises(InterruptedRunError):
        site.run()
    site.check(data="new", submissions=1, safety=True)


def test_a_signal_cuts_off_the_submission_without_waiting_for_a_hanging_store() -> None:
    site = RestoreSite()
    released, read_returned = threading.Event(), threading.Event()

    class Hanging(SmallChunks):
        def get(self, key: str, *, etag: str | None = None) -> Iterator[bytes]:
            for number, chunk in enumerate(site.store.get(key, etag=etag)):
                if key == EARLIER and site.cluster.submissions and number == 3:
                    site.stop.cancel("ended by SIGTERM")
                    released.wait(20)
                    read_returned.set()
                yield chunk

        def head(self, key: str) -> Stored:
            return site.store.head(key)

    with pytest.raises(InterruptedRunError, match="SIGTERM"):
        site.run(store=Hanging())
    assert not read_returned.is_set()
    released.set()
    site.check(data="new", submissions=1, safety=True)


def test_a_signal_closes_the_connection_to_a_server_that_stalls_the_upload() -> None:
    site = RestoreSite()
    bao = MemoryBao(site.cluster, [BaoFault(method="restore", after=2000, stall=True)], stall_seconds=20)

    def cancel_when_stalled() -> None:
        wait_until("the stall", lambda: any(each.stalled.is_set() for each in bao.restores), seconds=20)
        site.stop.cancel("ended by SIGTERM")

    threading.Thread(target=cancel_when_stalled, daemon=True).start()
    with pytest.raises(InterruptedRunError) as caught:
        site.run(bao=bao)
    assert "bao-backup closed the connection" in str(caught.value.__context__)
    site.check(data="new", submissions=1, safety=True)


def test_a_signal_during_the_final_poll_still_reports_a_completed_restore() -> None:
    """The records have been compared, and the last node recovers in that poll, so the outcome is known."""
    site = RestoreSite()
    looks = 0

    class Last(MemoryBao):
        def nodes(self):  # type: ignore[no-untyped-def]
            nonlocal looks
            looks += bool(site.cluster.submissions)
            site.cluster.states[NODES[2]] = NodeState.OTHER if 0 < looks < 8 else NodeState.STANDBY
            if looks == 8:
                site.stop.cancel("ended by SIGTERM")
            return super().nodes()

    assert isinstance(site.run(bao=Last(site.cluster)), CompletedRestore)
    site.check(data="old", submissions=1, safety=True)


def test_a_signal_during_the_record_comparison_leaves_the_outcome_unknown() -> None:
    """An incomplete comparison proves nothing."""
    site = RestoreSite()
    site.reporter.at_words = ("comparing the records", lambda: site.stop.cancel("ended by SIGTERM"))
    with pytest.raises(RestoreUnknownError, match="when this run was interrupted"):
        site.run()
    site.check(data="old", submissions=1, safety=True)


# --- started twice ------------------------------------------------------------------------------


@pytest.mark.parametrize("reached", ["the safety backup is", "sending", "the server accepted the snapshot"])
def test_a_second_start_that_finds_its_safety_backup_exits_9_and_sends_nothing(reached: str) -> None:
    """Kubernetes may start a restore's pod twice, and the second cannot know how far the first one got."""
    site = RestoreSite()
    site.reporter.at_words = (reached, lambda: site.stop.cancel("ended by SIGTERM"))
    with pytest.raises((InterruptedRunError, RestoreUnknownError)):
        site.run(accepted=hours(2), restore="back")
    for _ in range(5):
        site.cluster.look()
    first, sent = site.way_back(), site.cluster.submissions
    site.stop, site.reporter.at_words = Cancellation(site.clock), None
    site.clock.pass_(100)
    with pytest.raises(RestoreUnknownError, match="another start of this run") as caught:
        site.run(accepted=hours(2), restore="back")
    assert caught.value.exit_code == 9
    assert site.cluster.submissions == sent
    assert site.last is not None
    assert site.way_back() == first == [site.last.safety_key]
    assert site.last.submitted is False


def test_a_second_start_sends_nothing_even_if_latest_now_selects_another_backup() -> None:
    """A backup was taken between the two starts, but it is still the same restore."""
    site = RestoreSite()
    latest = {"accepted": hours(2), "restore": "back", "choice": BackupChoice(latest=True)}
    site.reporter.at_words = (
        "the server accepted the snapshot",
        lambda: site.stop.cancel("ended by SIGTERM"),
    )
    with pytest.raises(RestoreUnknownError):
        site.run(**latest)
    for _ in range(5):
        site.cluster.look()
    site.backup(f"{PREFIX}/2020-11-22T01-30-00Z-00000009.snap")
    site.stop, site.reporter.at_words = Cancellation(site.clock), None
    with pytest.raises(RestoreUnknownError, match="another start of this run"):
        site.run(**latest)
    assert site.cluster.submissions == 1
    assert len(site.way_back()) == 1


def test_a_second_start_restores_if_the_first_stopped_before_the_safety_backup() -> None:
    """The same restore is started twice. Without a safety backup, the first cannot have sent the snapshot."""
    site = RestoreSite()
    site.reporter.at_words = ("backing up the old data", lambda: site.stop.cancel("ended by SIGTERM"))
    with pytest.raises(InterruptedRunError):
        site.run(accepted=hours(2))
    site.stop, site.reporter.at_words = Cancellation(site.clock), None
    site.run(accepted=hours(2))
    site.check(data="old", submissions=1, safety=True)


def test_a_forced_retry_within_the_same_second_gets_its_own_safety_backup() -> None:
    """A user who retries a refused restore starts a new restore, not a second start of the same one."""
    site = RestoreSite()
    site.cluster.refuses = "400, other keys"
    with pytest.raises(RestoreRefusedError):
        site.run()
    site.cluster.refuses = ""
    site.clock.pass_(0.001)
    site.run(force=True)
    assert site.data() == "old"
    assert len(site.way_back()) == 2
