"""Builds the result of an executor, and shortens it for Kubernetes."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple, TypeVar, cast

import msgspec
from msgspec.structs import replace

from bao_backup.core.bounds import decode_json
from bao_backup.core.catalog.backups import KeysProof, Trigger
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError, printable
from bao_backup.core.errors.rewording import for_cluster_document
from bao_backup.core.errors.server import LeaderError, LoginError, SnapshotError
from bao_backup.core.run.outcome import DRY_RUN, NOT_CHECKED, Outcome, Result, RetentionOutcome
from bao_backup.core.server.nodes import StaleStandbys, Standby
from bao_backup.core.storage.settings import MAX_KEY_BYTES

if TYPE_CHECKING:  # only restores load it
    from bao_backup.core.restore.initialization import CompletedInit
    from bao_backup.core.restore.proposal import CompletedRestore, Proposal

T = TypeVar("T")
#: Kubernetes keeps 4,096 bytes of a termination message. This limit leaves a reserve.
LARGEST_RESULT = 3500


class _Room(NamedTuple):
    """Size limits for the parts of a result. Bytes are counted after JSON encoding."""

    message: int
    lines: int
    line: int


#: Tried in this order until the result fits. The last one always fits.
_ROOMS = (_Room(1200, 3, 300), _Room(1000, 3, 100), _Room(600, 1, 100), _Room(300, 0, 0))
#: A key has at most 1,024 bytes, and each byte may need an escape.
_LONGEST_KEY = 2 * MAX_KEY_BYTES
_LONGEST_NAME = 100


def succeeded(
    receipt: Receipt,
    *,
    started: datetime,
    finished: datetime,
    tries: int,
    warnings: tuple[str, ...],
    retention: RetentionOutcome | None,
    keys: KeysProof | None = None,
    shrunk: str = "",
) -> Result:
    """Build the result of a successful backup from its receipt."""
    return Result(
        outcome=Outcome.SUCCEEDED,
        reason="BackupSucceeded",
        message=f"{receipt.key} is stored",
        exit_code=0,
        key=receipt.key,
        size=receipt.plain.size,
        sha256=receipt.plain.sha256,
        started=receipt.started or started,
        finished=receipt.finished or finished,
        slot=receipt.slot,
        trigger=receipt.trigger or Trigger.SCHEDULED,
        tries=tries,
        raft_index=receipt.snapshot.index,
        raft_term=receipt.snapshot.term,
        server_version=receipt.cluster.server_version,
        cluster_id=receipt.cluster.id,
        verification=receipt.verification.level,
        retention=retention,
        keys=keys,
        shrunk=shrunk,
        warnings=warnings,
    )


def restored(done: CompletedRestore) -> Result:
    """Build the result of a successful restore. Size, digest and Raft position are the snapshot's."""
    urgent_steps = 1 if done.stale_standbys else 0
    return Result(
        outcome=Outcome.SUCCEEDED,
        reason="RestoreSucceeded",
        message="; ".join(
            (
                *done.next_steps[:urgent_steps],
                f"{done.key} is restored to {done.namespace}/{done.name}",
                f"{done.leader.address} {done.evidence}",
                # Skip steps with commands, which need several lines. Readers rebuild them from
                # `stale_standbys`.
                *(step for step in done.next_steps[urgent_steps:] if "\n" not in step),
            )
        ),
        exit_code=0,
        key=done.key,
        size=done.size,
        sha256=done.sha256,
        started=done.started,
        finished=done.finished,
        trigger=Trigger.MANUAL,
        tries=1,
        raft_index=done.raft_index,
        raft_term=done.raft_term,
        server_version=done.leader.version,
        warnings=done.warnings,
        safety_key=done.safety_key,
        stale_standbys=done.stale_standbys,
    )


def initialized(done: CompletedInit, *, in_job: bool) -> Result:
    """Build the result of a successful restore into new servers.

    For a Job, the message omits the next steps: its manager writes them.
    """
    message_steps = () if in_job else done.next_steps
    return replace(
        restored(done),
        reason="RestoreAwaitingKeys" if done.awaiting_keys else "RestoreSucceeded",
        message="; ".join((done.headline, *message_steps)),
        server_product=done.leader.product,
        cluster_id=done.leader.cluster_id,
        warnings=(*done.warnings, *(NOT_CHECKED + subject for subject in done.not_checked)),
        awaiting_keys=done.awaiting_keys,
        restored_node=done.node,
        restart_required=done.restart_required,
        next_step="; ".join(done.next_steps),
    )


def planned(proposal: Proposal, started: datetime, finished: datetime) -> Result:
    """Build the result of a successful dry run of a restore."""
    key = proposal.stored.key
    return Result(
        outcome=Outcome.SUCCEEDED,
        reason="RestorePlanned",
        message=f"{key} would be restored to {proposal.namespace}/{proposal.name}; {DRY_RUN}",
        exit_code=0,
        key=key,
        size=proposal.contents.size,
        sha256=proposal.contents.sha256,
        started=started,
        finished=finished,
        trigger=Trigger.MANUAL,
        raft_index=proposal.contents.meta.index,
        raft_term=proposal.contents.meta.term,
        server_version=proposal.leader.version,
        cluster_id=proposal.leader.cluster_id,
        warnings=proposal.warnings,
    )


def failed(  # noqa: PLR0913 - fields of the result that are not in the error
    error: BaoBackupError,
    *,
    started: datetime,
    finished: datetime,
    key: str = "",
    slot: datetime | None = None,
    trigger: Trigger = Trigger.SCHEDULED,
    tries: int = 0,
    warnings: tuple[str, ...] = (),
    safety_key: str = "",
) -> Result:
    """Build the result of a failed run, with the error's exit code and reason."""
    return Result(
        outcome=Outcome.FAILED,
        reason=error.reason,
        message=error.message,
        exit_code=error.exit_code,
        key=key,
        started=started,
        finished=finished,
        slot=slot,
        trigger=trigger,
        tries=tries,
        warnings=warnings,
        safety_key=safety_key,
    )


def encode_result(result: Result) -> bytes:
    """Encode the result as JSON of at most 3,500 bytes. Long texts and lists are shortened."""
    loosest = _Room(LARGEST_RESULT, LARGEST_RESULT, LARGEST_RESULT)
    for limits in (loosest, *_ROOMS):
        body = msgspec.json.encode(_shortened(result, limits))
        if len(body) <= LARGEST_RESULT:
            return _with_more_warnings(result, limits) or body
    # Two keys of maximum length: keep the safety key, since the document has the other one.
    return msgspec.json.encode(_shortened(replace(result, key=""), _ROOMS[-1]))


def _with_more_warnings(result: Result, room: _Room) -> bytes:
    """Encode the result with as many warnings beyond the limit as fit. Return b"" if none fits.

    Managers do not read the log, so they see only the warnings in the result.
    """
    largest_body = b""
    omitted = len(result.warnings) - room.lines if room.lines else 0
    for extra_count in range(1, omitted + 1):
        body = msgspec.json.encode(_shortened(result, room, extra_count))
        if len(body) > LARGEST_RESULT:
            break
        largest_body = body
    return largest_body


def decode_result(body: bytes) -> Result | None:
    """Decode an executor's result. Return None if it is missing or invalid.

    Its strings are untrusted and end up in the status, events and logs, so they are made printable.
    """
    try:
        return _printable(decode_json(body, Result))
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        return None


def for_manager(result: Result | None) -> Result | None:
    """Reword the result of a manager's run so that its hints name document fields."""
    if result is None:
        return None
    return replace(result, message=for_cluster_document(result.message))


def _printable(value: T) -> T:
    """Make all strings in a value printable, recursing into tuples and structs."""
    sanitized: object = value
    if isinstance(value, str):
        sanitized = printable(value)
    elif isinstance(value, tuple):
        sanitized = tuple(map(_printable, value))
    elif isinstance(value, msgspec.Struct):
        fields = {name: getattr(value, name) for name in value.__struct_fields__}
        sanitized = replace(value, **{name: _printable(field) for name, field in fields.items()})
    return cast("T", sanitized)


def _shortened(result: Result, room: _Room, more_warnings: int = 0) -> Result:
    retention = result.retention
    if retention is not None:
        dropped = _few(retention.dropped, room)
        failed = _few(retention.failed, room)
        retention = replace(
            retention,
            dropped=dropped,
            failed=failed,
            more_dropped=retention.dropped_count - len(dropped),
            more_failed=retention.failed_count - len(failed),
        )
    warnings = _few(result.warnings, room._replace(lines=room.lines + more_warnings))
    omitted = len(result.warnings) - len(warnings)
    return replace(
        result,
        reason=_cut(result.reason, _LONGEST_NAME),
        message=_cut(result.message, room.message),
        next_step=_cut(result.next_step, room.message // 2),
        restored_node=result.restored_node if room.lines else None,
        key=_whole_key(result.key),
        safety_key=_whole_key(result.safety_key),
        location=result.location if _size(result.location) <= room.line else "",
        shrunk=_cut(result.shrunk, room.line),
        loss=result.loss if room.lines and _size(result.loss) <= room.message // 2 else "",
        forked=_cut(result.forked, room.line),
        sha256=_cut(result.sha256, _LONGEST_NAME),
        server_version=_cut(result.server_version, _LONGEST_NAME),
        server_product=_cut(result.server_product, _LONGEST_NAME),
        cluster_id=result.cluster_id if len(result.cluster_id.encode()) <= _LONGEST_NAME else "",
        by=_cut(result.by, _LONGEST_NAME),
        retention=retention,
        stale_standbys=_few_standbys(result.stale_standbys, room),
        keys=_short_proof(result.keys, room),
        expiries=result.expiries if room.lines else result.expiries[:1],
        warnings=(*warnings, f"and {omitted} more") if omitted else warnings,
    )


def _short_proof(keys: KeysProof | None, room: _Room) -> KeysProof | None:
    """Remove the opened backup's key from the proof if the key is too long."""
    return replace(keys, key="") if keys is not None and _size(keys.key) > room.line else keys


def _few_standbys(stale: StaleStandbys | None, room: _Room) -> StaleStandbys | None:
    """Keep the first standbys that fit. They get more space than the message, which is derived from them."""
    if stale is None:
        return None
    nodes = stale.nodes
    max_bytes = room.message + 1000 if room.lines else 0
    while nodes and len(msgspec.json.encode(nodes)) > max_bytes:
        nodes = nodes[:-1]
    omitted = None if stale.more is None else stale.more + len(stale.nodes) - len(nodes)
    leader = stale.leader
    if leader is not None and len(msgspec.json.encode(leader)) > room.message:
        leader = Standby(name="the leader")
    return replace(stale, nodes=nodes, more=omitted, leader=leader)


def _whole_key(key: str) -> str:
    """Return the key, or "" if it is too long: a truncated key would name a different object."""
    return key if _cut(key, _LONGEST_KEY) == key else ""


def _few(lines: tuple[str, ...], room: _Room) -> tuple[str, ...]:
    return tuple(_cut(line, room.line) for line in lines[: room.lines])


def _cut(text: str, size: int) -> str:
    """Truncate the text with an ellipsis, so that it takes at most `max_bytes` in JSON."""
    text = text[: size + 1].encode(errors="replace").decode()  # a file's name may hold invalid characters
    if _size(text) <= size:
        return text
    remaining = size - len("…".encode())
    kept = ""
    for character in text:
        remaining -= _size(character)
        if remaining < 0:
            break
        kept += character
    return kept + "…"


def _size(text: str) -> int:
    """Return the size of the text in JSON, in bytes and without the quotes."""
    return len(msgspec.json.encode(text)) - 2


def may_blame_target(result: Result) -> bool:
    """Whether a failed backup may succeed on another target. False after a server error or a signal."""
    server_exit_codes = {error_type.exit_code for error_type in (LoginError, LeaderError, SnapshotError)}
    return not (
        result.succeeded
        or result.exit_code in server_exit_codes
        or result.reason == InterruptedRunError.reason
    )
