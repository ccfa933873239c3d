"""Builds the result of an executor, and shortens it for Kubernetes."""

from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple, cast

import msgspec
from msgspec.structs import replace

from bao_backup.core.bounds import decode_json
from bao_backup.core.catalog.backups import KeysProof, Trigger
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError, printable
from bao_backup.core.errors.rewording import reword_for_cluster_document
from bao_backup.core.errors.server import LeaderError, LoginError, SnapshotError
from bao_backup.core.run.outcome import DRY_RUN_NOTICE, NOT_CHECKED_PREFIX, Outcome, Result, RetentionOutcome
from bao_backup.core.server.nodes import StaleStandbys, Standby
from bao_backup.core.storage.settings import MAX_KEY_BYTES

if TYPE_CHECKING:  # only restores load these modules
    from bao_backup.core.restore.initialization import CompletedInit
    from bao_backup.core.restore.proposal import CompletedRestore, Proposal

#: Kubernetes keeps 4,096 bytes of a termination message. This limit leaves a reserve.
MAX_RESULT_BYTES = 3500


class _Limits(NamedTuple):
    """Size limits for the parts of a result. Bytes are counted after JSON encoding."""

    message_bytes: int
    list_items: int
    item_bytes: int
    #: The number of announced restores. No later backup repeats them, so warnings never displace them.
    restores: int


#: Tried in this order until the result fits. The last one always fits.
_TRUNCATION_STEPS = (
    _Limits(1200, 3, 300, 5),
    _Limits(1000, 3, 100, 5),
    _Limits(600, 1, 100, 5),
    _Limits(300, 0, 0, 1),
)
_MAX_ANNOUNCEMENT_BYTES = 300
#: A key has at most 1,024 bytes, and each byte may need an escape.
_MAX_ENCODED_KEY_BYTES = 2 * MAX_KEY_BYTES
_MAX_NAME_BYTES = 100


def build_backup_result(
    receipt: Receipt,
    *,
    started: datetime,
    finished: datetime,
    tries: int,
    warnings: tuple[str, ...],
    retention: RetentionOutcome | None,
    keys: KeysProof | None = None,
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
        warnings=warnings,
    )


def build_restore_result(restore: CompletedRestore) -> Result:
    """Build the result of a successful restore. Size, digest and Raft position are the snapshot's."""
    urgent_step_count = 1 if restore.stale_standbys else 0
    return Result(
        outcome=Outcome.SUCCEEDED,
        reason="RestoreSucceeded",
        message="; ".join(
            (
                *restore.next_steps[:urgent_step_count],
                f"{restore.key} is restored to {restore.namespace}/{restore.name}",
                f"{restore.leader.address} {restore.evidence}",
                # Skip steps with commands, which need several lines. Readers rebuild them from
                # `stale_standbys`.
                *(step for step in restore.next_steps[urgent_step_count:] if "\n" not in step),
            )
        ),
        exit_code=0,
        key=restore.key,
        size=restore.size,
        sha256=restore.sha256,
        started=restore.started,
        finished=restore.finished,
        trigger=Trigger.MANUAL,
        tries=1,
        raft_index=restore.raft_index,
        raft_term=restore.raft_term,
        server_version=restore.leader.version,
        warnings=restore.warnings,
        safety_key=restore.safety_key,
        stale_standbys=restore.stale_standbys,
    )


def with_failure(result: Result, error: BaoBackupError) -> Result:
    """Return a completed restore's result as a failure. The error precedes any advice to restart nodes."""
    return replace(
        result,
        outcome=Outcome.FAILED,
        reason=error.reason,
        message=f"{error.message}; {result.message}",
        exit_code=error.exit_code,
    )


def build_init_result(restore: CompletedInit, *, in_job: bool) -> Result:
    """Build the result of a successful restore into new servers.

    For a Job, the message omits the next steps: its manager writes them.
    """
    message_steps = () if in_job else restore.next_steps
    return replace(
        build_restore_result(restore),
        reason="RestoreAwaitingKeys" if restore.awaiting_keys else "RestoreSucceeded",
        message="; ".join((restore.headline, *message_steps)),
        server_product=restore.leader.product,
        cluster_id=restore.leader.cluster_id,
        warnings=(*restore.warnings, *(NOT_CHECKED_PREFIX + subject for subject in restore.not_checked)),
        awaiting_keys=restore.awaiting_keys,
        restored_node=restore.node,
        restart_required=restore.restart_required,
        next_step="; ".join(restore.next_steps),
    )


def build_dry_run_result(proposal: Proposal, started: datetime, finished: datetime) -> Result:
    """Build the result of a successful dry run of a restore."""
    key = proposal.stored.key
    return Result(
        outcome=Outcome.SUCCEEDED,
        reason="RestorePlanned",
        message=f"{key} would be restored to {proposal.namespace}/{proposal.name}; {DRY_RUN_NOTICE}",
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


def build_failure_result(  # noqa: PLR0913 - fields of the result that are not in the error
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
    loosest = _Limits(MAX_RESULT_BYTES, MAX_RESULT_BYTES, MAX_RESULT_BYTES, MAX_RESULT_BYTES)
    for limits in (loosest, *_TRUNCATION_STEPS):
        body = msgspec.json.encode(_truncate_result(result, limits))
        if len(body) <= MAX_RESULT_BYTES:
            return _encode_with_more_warnings(result, limits) or body
    # Both keys have the maximum length. Keep `safety_key`, since the restore's document has `key`.
    return msgspec.json.encode(_truncate_result(replace(result, key=""), _TRUNCATION_STEPS[-1]))


def _encode_with_more_warnings(result: Result, limits: _Limits) -> bytes:
    """Encode the result with as many warnings beyond the limit as fit. Return b"" if none fits.

    Managers do not read the log, so they see only the warnings in the result.
    """
    largest_body = b""
    most = len(result.warnings) if limits.list_items else 0
    for extra_count in range(1, most + 1):
        body = msgspec.json.encode(_truncate_result(result, limits, extra_count))
        if len(body) > MAX_RESULT_BYTES:
            break
        largest_body = body
    return largest_body


def decode_result(body: bytes) -> Result | None:
    """Decode an executor's result. Return None if it is missing or invalid.

    Its strings are untrusted and end up in the status, events and logs, so they are made printable.
    """
    try:
        return _sanitize_strings(decode_json(body, Result))
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
        return None


def reword_for_manager(result: Result | None) -> Result | None:
    """Reword the result of a manager's run so that its hints name document fields."""
    if result is None:
        return None
    return replace(result, message=reword_for_cluster_document(result.message))


def _sanitize_strings[T](value: T) -> T:
    """Make all strings in a value printable, recursing into tuples and structs."""
    sanitized: object = value
    if isinstance(value, str):
        sanitized = printable(value)
    elif isinstance(value, tuple):
        sanitized = tuple(map(_sanitize_strings, value))
    elif isinstance(value, msgspec.Struct):
        fields = {name: getattr(value, name) for name in value.__struct_fields__}
        sanitized = replace(value, **{name: _sanitize_strings(field) for name, field in fields.items()})
    return cast("T", sanitized)


def _truncate_result(result: Result, limits: _Limits, more_warnings: int = 0) -> Result:
    """Return the result with its texts and lists shortened to the limits.

    Values that would be wrong if shortened, such as object keys, are dropped instead. `more_warnings` is the
    number of warnings to keep in addition to those that `limits` allows.
    """
    retention = result.retention
    if retention is not None:
        dropped = _truncate_list(retention.dropped, limits)
        failed = _truncate_list(retention.failed, limits)
        retention = replace(
            retention,
            dropped=dropped,
            failed=failed,
            more_dropped=retention.dropped_count - len(dropped),
            more_failed=retention.failed_count - len(failed),
        )
    warnings = _truncate_warnings(result, limits, more_warnings)
    restores = tuple(
        _truncate_text(line, _MAX_ANNOUNCEMENT_BYTES) for line in result.restores[: limits.restores]
    )
    return replace(
        result,
        reason=_truncate_text(result.reason, _MAX_NAME_BYTES),
        message=_truncate_text(result.message, limits.message_bytes),
        next_step=_truncate_text(result.next_step, limits.message_bytes // 2),
        restored_node=result.restored_node if limits.list_items else None,
        key=_key_if_fits(result.key),
        safety_key=_key_if_fits(result.safety_key),
        location=result.location if _json_size(result.location) <= limits.item_bytes else "",
        shrunk=_truncate_text(result.shrunk, limits.item_bytes),
        loss=result.loss
        if limits.list_items and _json_size(result.loss) <= limits.message_bytes // 2
        else "",
        forked=_truncate_text(result.forked, limits.item_bytes),
        pin_danger=_truncate_text(result.pin_danger, limits.message_bytes // 2),
        restores=restores,
        sha256=_truncate_text(result.sha256, _MAX_NAME_BYTES),
        server_version=_truncate_text(result.server_version, _MAX_NAME_BYTES),
        server_product=_truncate_text(result.server_product, _MAX_NAME_BYTES),
        cluster_id=result.cluster_id if len(result.cluster_id.encode()) <= _MAX_NAME_BYTES else "",
        by=_truncate_text(result.by, _MAX_NAME_BYTES),
        retention=retention,
        listing=result.listing if limits.list_items else None,
        stale_standbys=_truncate_standbys(result.stale_standbys, limits),
        keys=_truncate_proof(result.keys, limits),
        expiries=result.expiries if limits.list_items else result.expiries[:1],
        warnings=warnings,
        repetitions=tuple(line for line in warnings if result.is_repetition(line) and line not in restores),
    )


def _truncate_warnings(result: Result, limits: _Limits, more: int) -> tuple[str, ...]:
    """Return the most important warnings in their order, and a line that counts the omitted ones.

    Repetitions go first, and are not counted: their finding says it all. Notes of what was not checked go
    next. Only `more` can make room for a repetition, which is kept whole, so that it stays recognisable.
    """
    lines = result.warnings
    is_repetition = [result.is_repetition(line) for line in lines]
    ranked = sorted(
        range(len(lines)), key=lambda at: (is_repetition[at], lines[at].startswith(NOT_CHECKED_PREFIX))
    )
    original_count = is_repetition.count(False)
    kept_count = min(limits.list_items, original_count) + more
    kept = tuple(
        lines[at] if is_repetition[at] else _truncate_text(lines[at], limits.item_bytes)
        for at in sorted(ranked[:kept_count])
    )
    omitted = ranked[kept_count:original_count]
    if not omitted:
        return kept
    prefix = NOT_CHECKED_PREFIX if lines[omitted[0]].startswith(NOT_CHECKED_PREFIX) else ""
    return (*kept, f"{prefix}and {len(omitted)} more")


def _truncate_proof(keys: KeysProof | None, limits: _Limits) -> KeysProof | None:
    """Return the proof of the unseal keys, without its `key` field if that exceeds the limit.

    That field is the object key of the backup that the unseal keys opened.
    """
    return replace(keys, key="") if keys is not None and _json_size(keys.key) > limits.item_bytes else keys


def _truncate_standbys(stale: StaleStandbys | None, limits: _Limits) -> StaleStandbys | None:
    """Shorten the list of stale standbys to the nodes that fit, and count the omitted nodes in `more`.

    The list gets more space than the result's message, because the message can be rebuilt from the list.
    """
    if stale is None:
        return None
    nodes = stale.nodes
    max_bytes = limits.message_bytes + 1000 if limits.list_items else 0
    while nodes and len(msgspec.json.encode(nodes)) > max_bytes:
        nodes = nodes[:-1]
    omitted = None if stale.more is None else stale.more + len(stale.nodes) - len(nodes)
    leader = stale.leader
    if leader is not None and len(msgspec.json.encode(leader)) > limits.message_bytes:
        leader = Standby(name="the leader")
    return replace(stale, nodes=nodes, more=omitted, leader=leader)


def _key_if_fits(key: str) -> str:
    """Return the key, or "" if it is too long: a truncated key would name a different object."""
    return key if _truncate_text(key, _MAX_ENCODED_KEY_BYTES) == key else ""


def _truncate_list(lines: tuple[str, ...], limits: _Limits) -> tuple[str, ...]:
    return tuple(_truncate_text(line, limits.item_bytes) for line in lines[: limits.list_items])


def _truncate_text(text: str, max_bytes: int) -> str:
    """Truncate the text with an ellipsis, so that it takes at most `max_bytes` in JSON."""
    # The text may contain a file name with characters that UTF-8 cannot encode.
    text = text[: max_bytes + 1].encode(errors="replace").decode()
    if _json_size(text) <= max_bytes:
        return text
    remaining = max_bytes - len("…".encode())
    kept = ""
    for character in text:
        remaining -= _json_size(character)
        if remaining < 0:
            break
        kept += character
    return kept + "…"


def _json_size(text: str) -> int:
    """Return the size of the text in JSON, in bytes and without the quotes."""
    return len(msgspec.json.encode(text)) - 2


def may_be_target_failure(result: Result) -> bool:
    """Whether a failed backup may succeed on another target. False after a server error or a signal."""
    server_exit_codes = {error_type.exit_code for error_type in (LoginError, LeaderError, SnapshotError)}
    return not (
        result.succeeded
        or result.exit_code in server_exit_codes
        or result.reason == InterruptedRunError.reason
    )
