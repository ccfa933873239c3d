"""Waits for a cluster's leader.

Finds out why a server ended a snapshot before its end.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from math import inf

from bao_backup.core.errors.base import BaoBackupError, DeadlineError
from bao_backup.core.errors.server import LeaderError, SealUnavailableError, ServerAddressError, SnapshotError
from bao_backup.core.errors.verification import ArchiveTruncatedError
from bao_backup.core.server.nodes import REQUIRED_ACTIONS, Leader, decide_cause
from bao_backup.core.values import Value
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Bao

#: The longest pause between two attempts, in seconds.
LONGEST_PAUSE = 5.0
#: An election ends within so many seconds. Then the wait says what else may be wrong.
ELECTION = 10.0


class LeaderRetryPolicy(Value, frozen=True, kw_only=True):
    """How long to wait for a leader, in seconds. The run's deadline limits everything."""

    #: Between the first attempts; later pauses are longer.
    pause: float = 1.0
    leader_wait: float = 300.0
    #: The same where the addresses seem to be wrong: DNS may be late, or an election under way.
    wrong_address_wait: float = 10.0
    #: The same where every connection is refused, if that is less. Then a person waits, who is told of the
    #: option --wait.
    refused_wait: float = inf
    #: The same where no server is initialised, if that is less.
    uninitialized_wait: float = inf


def pause_for_rate_limit(context: RunContext, seconds: float, why: str) -> None:
    """Wait before a refused request is repeated. Raises InterruptedRunError if the run must end."""
    context.reporter.report(f"{why}; retrying in {seconds:g} s")
    context.cancellation.wait(seconds)


def wait_for_leader(
    bao: Bao,
    context: RunContext,
    policy: LeaderRetryPolicy,
    *,
    advise: Callable[[LeaderError], str] = lambda error: error.hint,
    known: Leader | None = None,
) -> Leader:
    """Ask the servers until there is a leader. From here on, `bao` waits for rate limits within this run.

    Each new reason to wait is reported once. If only a person can end the wait, the hint of `advise` comes
    with it. Shortly before the run's deadline, the wait ends with the servers' last answers. The leader is
    reported, unless it is the `known` one and answered at once.

    Raises LeaderError after the wait, or at once if waiting does not help.
    """
    clock, cancellation, reporter, _ = context
    bao.set_pause(partial(pause_for_rate_limit, context))
    begun = clock.monotonic()
    reported, suggested, first_index = "", "", 0
    while True:
        try:
            leader = bao.find_leader()
        except LeaderError as error:
            waited = clock.monotonic() - begun
            first_index = first_index or error.raft_index
            if waited >= ELECTION and error.raft_index:
                error.hint = decide_cause(error.hint, first_index, error.raft_index)
                if error.hint != suggested:
                    reporter.report(f"no leader after {waited:.0f} s: {error.hint}")
                    suggested = error.hint
            nap = min(max(policy.pause, waited / 10), LONGEST_PAUSE)
            remaining = cancellation.remaining
            out_of_time = remaining is not None and remaining <= nap
            allowed, more = _limit(policy, error)
            if not error.transient or waited >= allowed or out_of_time:
                raise
            if error.why != reported:
                waiting = f"waiting for a leader: {error.why} (up to {allowed:g} s{more})"
                reported = error.why
                if error.refused or error.hint in REQUIRED_ACTIONS:
                    # On one line: `trigger --wait` shows only the last line of a Job's log.
                    waiting, suggested = f"{waiting}; {advise(error)}", error.hint
                reporter.report(waiting)
            try:
                cancellation.wait(nap)
            except DeadlineError:  # a pause may last longer than it should
                raise error from None
        else:
            if reported or known is None or (known.address, known.ip) != (leader.address, leader.ip):
                reporter.report(f"the leader is {leader.address}, version {leader.version or 'unknown'}")
            return leader


def _limit(policy: LeaderRetryPolicy, error: LeaderError) -> tuple[float, str]:
    """The seconds to wait after this error, and a remark on them."""
    if isinstance(error, ServerAddressError):
        return min(policy.leader_wait, policy.wrong_address_wait), ""
    if error.uninitialized:
        return min(policy.leader_wait, policy.uninitialized_wait), ""
    if error.refused and policy.refused_wait < policy.leader_wait:
        return policy.refused_wait, "; --wait DURATION changes this"
    return policy.leader_wait, ""


def explain_early_end(error: ArchiveTruncatedError, bao: Bao, leader: Leader) -> BaoBackupError:
    """The error for an archive that ended early, though the server closed the stream as if it were whole.

    A server with an automatic seal does so when the key service does not encrypt the checksums at the end. It
    neither answers with an error nor logs one (seen on OpenBao 2.6.2 and 2.7.2).
    """
    try:
        seal = bao.seal(leader)
    except SnapshotError:
        return error
    if not seal.automatic:
        return error
    why = f"{error.why}, and the server's seal ({seal.type}) is needed at that point to encrypt the checksums"
    return SealUnavailableError(f"read the snapshot of {leader.address}", why)
