"""Waits for a cluster's leader and for its rate limits, and diagnoses a snapshot that it truncated."""

from collections.abc import Callable
from functools import partial
from math import inf

from bao_backup.core.errors.base import BaoBackupError, DeadlineError
from bao_backup.core.errors.server import LeaderError, SealUnavailableError, ServerAddressError, SnapshotError
from bao_backup.core.errors.verification import ArchiveTruncatedError
from bao_backup.core.server.nodes import USER_ACTION_HINTS, Leader, refine_no_leader_hint
from bao_backup.core.values import Value
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Bao

#: The maximum delay between two attempts, in seconds.
MAX_RETRY_DELAY = 5.0
#: The time that an election may take. After it, the wait reports other possible causes.
ELECTION_SECONDS = 10.0


class LeaderRetryPolicy(Value, frozen=True, kw_only=True):
    """How long to wait for a leader, in seconds. The run's deadline limits everything."""

    #: The delay between the first attempts; later delays are longer.
    pause: float = 1.0
    leader_wait: float = 300.0
    #: The limit if the addresses seem wrong: DNS may be lagging, or an election in progress.
    wrong_address_wait: float = 10.0
    #: The limit if every connection is refused. Set for interactive runs; the message then mentions --wait.
    refused_wait: float = inf
    #: The limit if no server is initialised. None of these limits extends `leader_wait`.
    uninitialized_wait: float = inf


def wait_for_rate_limit(context: RunContext, seconds: float, why: str) -> None:
    """Wait before retrying a rate-limited request. Raises InterruptedRunError if the run must end."""
    context.reporter.report(f"{why}; retrying in {seconds:g} s")
    context.cancellation.wait(seconds)


def wait_for_leader(
    bao: Bao,
    context: RunContext,
    policy: LeaderRetryPolicy,
    *,
    hint_for: Callable[[LeaderError], str] = lambda error: error.hint,
    previous: Leader | None = None,
) -> Leader:
    """Poll the servers until there is a leader, and return it.

    Each new reason to wait is reported once, with the hint from `hint_for` if the user has to act. The leader
    is reported, unless it is the `previous` one and responded immediately. As a side effect, this installs
    a handler in `bao` that makes later rate-limited requests wait and retry.

    Raises the last LeaderError when the wait times out, shortly before the run's deadline, or immediately if
    waiting cannot help.
    """
    clock, cancellation, reporter, _ = context
    bao.set_rate_limit_handler(partial(wait_for_rate_limit, context))
    started = clock.monotonic()
    reported_cause = ""
    reported_hint = ""
    first_raft_index = 0
    while True:
        try:
            leader = bao.find_leader()
        except LeaderError as error:
            waited = clock.monotonic() - started
            first_raft_index = first_raft_index or error.raft_index
            if waited >= ELECTION_SECONDS and error.raft_index:
                error.hint = refine_no_leader_hint(error.hint, first_raft_index, error.raft_index)
                if error.hint != reported_hint:
                    reporter.report(f"no leader after {waited:.0f} s: {error.hint}")
                    reported_hint = error.hint
            delay = min(max(policy.pause, waited / 10), MAX_RETRY_DELAY)
            remaining = cancellation.remaining
            out_of_time = remaining is not None and remaining <= delay
            max_wait, note = _wait_limit(policy, error)
            if not error.transient or waited >= max_wait or out_of_time:
                raise
            if error.why != reported_cause:
                message = f"waiting for a leader: {error.why} (up to {max_wait:g} s{note})"
                reported_cause = error.why
                if error.refused or error.hint in USER_ACTION_HINTS:
                    # On one line: `trigger --wait` shows only the last line of a Job's log.
                    message = f"{message}; {hint_for(error)}"
                    reported_hint = error.hint
                reporter.report(message)
            try:
                cancellation.wait(delay)
            except DeadlineError:  # a sleep may overrun
                raise error from None
        else:
            if (
                reported_cause
                or previous is None
                or (previous.address, previous.ip) != (leader.address, leader.ip)
            ):
                reporter.report(f"the leader is {leader.address}, version {leader.version or 'unknown'}")
            return leader


def _wait_limit(policy: LeaderRetryPolicy, error: LeaderError) -> tuple[float, str]:
    """Return the maximum wait after this error in seconds, and a note to append to the message."""
    if isinstance(error, ServerAddressError):
        return min(policy.leader_wait, policy.wrong_address_wait), ""
    if error.uninitialized:
        return min(policy.leader_wait, policy.uninitialized_wait), ""
    if error.refused and policy.refused_wait < policy.leader_wait:
        return policy.refused_wait, "; --wait DURATION changes this"
    return policy.leader_wait, ""


def diagnose_truncation(error: ArchiveTruncatedError, bao: Bao, leader: Leader) -> BaoBackupError:
    """Return the best error for an archive that is truncated although its stream ended normally.

    This is SealUnavailableError if the server has an automatic seal, and otherwise `error` itself. Such a
    server truncates the archive when its key service fails to encrypt the checksums at the end. It neither
    returns an error nor logs one (seen on OpenBao 2.6.2 and 2.7.2).
    """
    try:
        seal = bao.seal(leader)
    except SnapshotError:
        return error
    if not seal.automatic:
        return error
    why = f"{error.why}, and the server's seal ({seal.type}) is needed at that point to encrypt the checksums"
    return SealUnavailableError(f"read the snapshot of {leader.address}", why)
