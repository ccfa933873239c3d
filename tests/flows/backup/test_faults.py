"""Injects a fault into each call of a backup run in turn, both before and after the call takes effect."""

from typing import NamedTuple, cast

import pytest
from tests.fakes.server import BaoFault, MemoryBao
from tests.fakes.server import Method as BaoMethod
from tests.fakes.store import Fault
from tests.fakes.store import Method as StoreMethod
from tests.flows.site import EARLIER, KEY, Site

from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.server import (
    LeaderError,
    LeaderLostError,
    LoginError,
    ServerUntrustedError,
    SnapshotDeniedError,
    SnapshotError,
)
from bao_backup.core.errors.storage import (
    StorageDeniedError,
    StorageError,
    StorageFullError,
    StorageUnavailableError,
)


class Call(NamedTuple):
    """The nth call of one method of a port."""

    port: str
    method: str
    number: int


def calls_of_a_run() -> list[Call]:
    """Return the store and server calls of a successful run with full verification."""
    site = Site()
    taken = site.run(verify=VerifyLevel.FULL)
    assert (taken.receipt.key, taken.warnings) == (KEY, ())
    assert isinstance(site.bao, MemoryBao)
    store, bao = site.faulty.calls, site.bao.calls
    methods = [*(("store", str(method)) for method, _ in store), *(("bao", str(m)) for m, _ in bao)]
    return [Call(*each, methods[: n + 1].count(each)) for n, each in enumerate(methods)]


CALLS = calls_of_a_run()
STORE_CALLS = [call for call in CALLS if call.port == "store"]
ids = [f"{call.method} {call.number}" for call in STORE_CALLS]


def test_a_fully_verified_run_makes_ten_store_calls_and_four_server_calls_in_fixed_order() -> None:
    """This test fails when the run gains a call, so that the fault tests in this file cannot overlook it."""
    assert [call.method for call in STORE_CALLS] == [
        "get",  # does the backup exist already?
        "sweep",
        "list",  # is this the first backup of the folder?
        "put",
        "get",  # did another process of this run finish first?
        "head",
        "get",  # read it back
        "create",
        "head",  # did another process replace the snapshot meanwhile?
        "list",  # does the listing show the backup?
    ]
    assert [call.method for call in CALLS if call.port == "bao"] == [
        "find_leader",
        "login",
        "snapshot",
        "revoke",
    ]


@pytest.mark.parametrize("call", STORE_CALLS, ids=ids)
@pytest.mark.parametrize("lost_answer", [False, True], ids=["before", "after"])
@pytest.mark.parametrize("kind", [StorageUnavailableError, StorageDeniedError, StorageFullError])
def test_one_store_error_at_any_call_leaves_no_broken_object_and_a_rerun_succeeds(
    call: Call, lost_answer: bool, kind: type[StorageError]
) -> None:
    """The run fails with that error and exit code 5, with two exceptions.

    A failed cleanup of unfinished uploads is only a warning, and a failed listing is ignored.
    """
    site = Site()
    fault = Fault(
        cast("StoreMethod", call.method),
        kind("try", "told to fail"),
        call=call.number,
        lost_answer=lost_answer,
    )
    flow = site.flow([fault], verify=VerifyLevel.FULL)
    if call.method == "sweep":
        taken = flow.take()
        assert taken.warnings == ("cannot remove unfinished uploads of killed runs: told to fail",)
    elif call.method == "list":
        assert flow.take().warnings == ()
    else:
        with pytest.raises(kind) as caught:
            flow.take()
        assert caught.value.exit_code == 5
    site.check()
    assert site.cluster.tokens == {}, "the token was revoked"
    again = site.run(verify=VerifyLevel.FULL)
    assert again.receipt.key == KEY
    assert site.proven() == {EARLIER, KEY}
    site.check()


@pytest.mark.parametrize("call", STORE_CALLS, ids=ids)
def test_a_run_killed_at_any_store_call_leaves_no_broken_object_and_a_rerun_succeeds(call: Call) -> None:
    """This simulates SIGKILL, after which the run cannot clean up."""
    for lost_answer in (False, True):
        site = Site()
        fault = Fault(cast("StoreMethod", call.method), _Killed(), call=call.number, lost_answer=lost_answer)
        with pytest.raises(_Killed):
            site.flow([fault], verify=VerifyLevel.FULL).take()
        site.check()
        site.run()
        assert site.proven() == {EARLIER, KEY}
        site.check()


BAO: dict[str, tuple[BaoMethod, BaoBackupError, int, str]] = {
    "no leader for a moment": ("find_leader", LeaderError("find", "an election"), 0, ""),
    "a certificate that does not verify": (
        "find_leader",
        ServerUntrustedError("find", "expired"),
        3,
        "ServerUntrusted",
    ),
    "a login that is refused": ("login", LoginError("log in", "403"), 2, "LoginFailed"),
    "a leader that steps down before the login": ("login", LeaderLostError("log in", "503"), 0, ""),
    "a token that may not": ("snapshot", SnapshotDeniedError("read", "403"), 4, "SnapshotDenied"),
    "a leader that steps down before the stream": ("snapshot", LeaderLostError("read", "503"), 0, ""),
    "a call that fails": ("snapshot", SnapshotError("read", "500"), 0, ""),
}


@pytest.mark.parametrize(("method", "error", "code", "reason"), BAO.values(), ids=BAO)
@pytest.mark.parametrize("lost_answer", [False, True], ids=["before", "after"])
def test_a_transient_server_error_is_retried_and_a_permanent_one_fails_with_its_reason(
    method: BaoMethod, error: BaoBackupError, code: int, reason: str, lost_answer: bool
) -> None:
    """A backup run meets one error while it looks for the leader, logs in, or requests the snapshot.

    An election, a lost leader and status 500 are transient. A bad certificate and status 403 are permanent.
    """
    site = Site()
    flow = site.flow((), [BaoFault(method=method, error=error, lost_answer=lost_answer)])
    if code:
        with pytest.raises(type(error)) as caught:
            flow.take()
        assert (caught.value.exit_code, caught.value.reason) == (code, reason)
        assert site.proven() == {EARLIER}
        assert KEY not in site.visible()
    else:
        assert flow.take().receipt.key == KEY
    site.check()
    site.run()
    assert site.proven() == {EARLIER, KEY}


@pytest.mark.parametrize(
    ("method", "error", "kind"),
    [
        ("find_leader", LeaderError("find", "sealed"), LeaderError),
        ("login", LeaderLostError("log in", "503"), LoginError),
        ("snapshot", SnapshotError("read", "500"), SnapshotError),
    ],
)
def test_a_persistent_server_error_fails_the_run_after_3_attempts_or_the_leader_wait(
    method: BaoMethod, error: BaoBackupError, kind: type[BaoBackupError]
) -> None:
    """If the leader keeps answering logins with status 503, the backup run reports a failed login."""
    site = Site()

    class Slow(MemoryBao):
        def _begin(self, method: BaoMethod, address: str) -> BaoFault | None:
            site.clock.pass_(1)
            return super()._begin(method, address)

    bao = Slow(site.cluster, [BaoFault(method=method, error=error, times=1000)])
    flow = site.flow(bao=bao)
    with pytest.raises(kind):
        flow.take()
    tries = {"find_leader": 0, "login": 3, "snapshot": 3}[method]
    assert flow.attempts == tries
    assert KEY not in site.visible()
    assert site.cluster.tokens == {}


@pytest.mark.parametrize(
    "ending",
    [
        BaoFault(method="find_leader", call=9),
        BaoFault(method="snapshot", error=SnapshotDeniedError("read", "403")),
        BaoFault(method="snapshot", after=1000, error=SnapshotError("read", "reset"), times=3),
    ],
    ids=["well", "refused", "cut off"],
)
def test_a_failed_token_revocation_warns_and_does_not_change_the_result_of_the_run(ending: BaoFault) -> None:
    site = Site()
    revoke = BaoFault(method="revoke", error=LoginError("revoke", "it is sealed"))
    flow = site.flow((), [ending, revoke])
    if ending.error is None:
        assert flow.take().warnings == ("the login token was not revoked: it is sealed",)
    else:
        with pytest.raises(type(ending.error)):
            flow.take()
        assert flow.warnings == ("the login token was not revoked: it is sealed",)


def test_a_run_does_not_revoke_a_configured_token() -> None:
    """A backup run revokes only a token that it obtained itself."""
    site = Site()
    token = site.cluster.grant()
    site.run(bao=MemoryBao(site.cluster, token=token))
    assert set(site.cluster.tokens) == {token}


class _Killed(BaseException):
    """Simulates the death of the process."""
