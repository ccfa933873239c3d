"""Messages for the outcome of a restore: errors, warnings and next steps."""

from collections.abc import Sequence

from bao_backup.core.errors.restore import (
    RestoreNotAppliedError,
    RestoreRefusedError,
    RestoreSealedError,
    RestoreUnknownError,
)
from bao_backup.core.restore.compatibility import CONFIGURE_SEAL_HINT, has_automatic_seal
from bao_backup.core.restore.data_origin import Evidence
from bao_backup.core.restore.preconditions import MARKER_PATH
from bao_backup.core.restore.settling import HealthSample, SubmittedSnapshot
from bao_backup.core.restore.standbys import RESTART_BEFORE_JOIN_HINT, restart_headline, restart_steps
from bao_backup.core.server.nodes import NodeState, StaleStandbys
from bao_backup.core.snapshot.contents import Inventory

#: The command that checks the outcome later. It takes the same options as the restore.
FIND_OUT_COMMAND = "bao-backup restore --find-out"
_FIND_OUT_HINT = (
    f"check which data the server has with {FIND_OUT_COMMAND}; do not restore again before that;"
    " the check needs the addresses of all servers, because a restart moves the lead"
)
LOGINS_GONE_HINT = (
    "tokens and leases issued since the backup are gone: log in again, and revoke newer dynamic credentials"
    " in their own systems"
)
#: Vault's autopilot can deadlock with a restore (docs/decisions/0011-how-a-restore-ends.md).
VAULT_HANG_HINT = (
    'Vault may still be loading the backup; it hangs only if its log has "stopping raft active node", and a'
    ' minute later still no "pre-seal teardown complete" after that line; in that case no standby takes over:'
    " with a Shamir seal, first have the key holders ready; then end that server with kill -9, start it, and"
    " unseal it with the keys from before the restore; leave this command running"
)


def revocations_reminder(safety_key: str) -> str:
    """Return the line that leads to the remedies for what any restore undoes. `safety_key` may be empty."""
    keep = "the safety backup" if safety_key else "any newer backup"
    return (
        "a restore revives revoked tokens and certificates, and reverts rotated keys and passwords: follow"
        f' "Redo revocations and rotations" in the manual, and until then keep {keep}, which may hold the'
        " only copy of newer keys"
    )


def steps_after_restore(
    sample: HealthSample,
    *,
    other_keys: bool,
    automatic_seal: bool = False,
    other_seal: bool = False,
    stale: StaleStandbys | None = None,
    old_tls_key: bool = False,
) -> tuple[str, ...]:
    """Return the manual steps that remain once the server has the backup's data, most urgent first.

    Args:
        sample: the final state of the nodes.
        other_keys: the unseal keys of the backup's time differ from those before the restore.
        automatic_seal: the backup has an automatic seal.
        other_seal: the servers have another kind of seal than the backup.
        stale: the nodes that need a restart.
        old_tls_key: the leader may have kept its former Raft TLS key.
    """
    sealed = [node.address for node in sample.nodes if node.state is NodeState.SEALED]
    keys = "the unseal keys from the time of the backup"
    steps: list[str] = []
    if stale:
        steps.append(restart_headline(stale))
    if other_seal:
        steps.append(f"on each server, {CONFIGURE_SEAL_HINT}")
    if stale:
        steps.extend(restart_steps(stale))
    elif old_tls_key:
        steps.append(RESTART_BEFORE_JOIN_HINT)
    if sealed and automatic_seal:
        steps.append(f"restart {', '.join(sealed)}: it is sealed, and unseals itself with the backup's seal")
    elif sealed:
        steps.append(f"unseal {', '.join(sealed)} with {keys}")
    if other_keys:
        steps.append(f"after the next restart, only {keys} unseal the server: keep them, or rekey now")
    steps.append(LOGINS_GONE_HINT)
    return tuple(steps)


def evidence_warnings(evidence: Evidence) -> tuple[str, ...]:
    """Return a warning if the evidence of a restore does not cover all data."""
    return (f"{evidence.doubt}; {FIND_OUT_COMMAND} compares again",) if evidence.doubt else ()


def explain_rejection(error: RestoreRefusedError, inventory: Inventory) -> RestoreRefusedError:
    """Return the error to report when the server rejects a snapshot.

    The error's default hint suggests forcing the restore. If the backup has an automatic seal, that could
    destroy the server's data, so the hint is replaced with a warning against force. In all other cases,
    `error` is returned unchanged.
    """
    if error.hint != error.default_hint or not has_automatic_seal(inventory):
        return error
    hint = (
        "nothing was applied; restore into a server whose seal uses the same key as the backup's"
        f" ({inventory.seal_in_words}) and has permission to decrypt; do not force the restore: without that"
        " key the server would lose its data and stay sealed"
    )
    return RestoreRefusedError(error.doing, error.why, hint=hint, details=error.details)


def describe_self_seal_causes(seal: str) -> str:
    """List why a server with an automatic seal seals itself in a restore. `seal` describes the backup's."""
    return (
        "the usual causes are a seal that lacks the backup's key, an audit block that differs from the"
        f" backup's, and a full disk; every server needs the seal of the backup ({seal}), whose key the"
        " recovery keys do not replace"
    )


def sealed_error(
    doing: str, submitted: SubmittedSnapshot, sample: HealthSample
) -> RestoreSealedError | RestoreUnknownError:
    """Build the error for a restore that left the server sealed, or failing because of its seal."""
    states = sample.describe()
    if (
        submitted.other_seal
        and sample.node_state(submitted.leader.address, submitted.leader.ip) is NodeState.OTHER
    ):
        why = f"the server fails ({states}), as it does with the data of another kind of seal"
        hint = (
            f"on each server, {CONFIGURE_SEAL_HINT}; restart it, unseal it if it asks, then {_FIND_OUT_HINT}"
        )
        return RestoreUnknownError(doing, why, hint=hint)
    if submitted.may_seal and submitted.automatic_seal:
        hint = (
            f"read its log: {describe_self_seal_causes(submitted.automatic_seal)}; remove the cause on every"
            f" server, and restart each; then {_FIND_OUT_HINT}"
        )
        if submitted.accepted:
            outcome = "the server accepted the backup, and has sealed itself"
            return RestoreSealedError(doing, states, hint=hint, outcome=outcome)
        return RestoreUnknownError(doing, f"the server's response was lost; {states}", hint=hint)
    if submitted.may_seal and submitted.accepted:
        # Lead with the good news: users often read this during an outage.
        outcome = "the server has the backup, and is waiting for the backup's unseal keys"
        return RestoreSealedError(doing, states, outcome=outcome)
    if submitted.may_seal:
        why = f"the server's response was lost; {states}"
        hint = (
            "restart every server, then unseal it with the unseal keys from the time of the backup, or with"
            f" those from before the restore if it refuses them; then {_FIND_OUT_HINT}"
        )
        return RestoreUnknownError(doing, why, hint=hint)
    why = (
        f"the server is sealed ({states}): it failed while it applied the snapshot, or it was restarted;"
        " it is unknown which data it has"
    )
    hint = f"its log says why; remove the cause, start it again, unseal it, then {_FIND_OUT_HINT}"
    return RestoreUnknownError(doing, why, hint=hint)


def not_applied_error(
    doing: str, submitted: SubmittedSnapshot, sample: HealthSample, evidence: Evidence
) -> RestoreNotAppliedError:
    """Build the error for when a new leader's data shows that the snapshot was not applied.

    If a leader fails after it applied the snapshot, but before any follower has it, only this node has the
    backup's data. It serves that data as soon as it leads again (seen on OpenBao 2.6 and 2.7 and Vault 1.21).
    """
    leader = sample.leader
    sent_to = submitted.leader.address
    leader_name = leader.address if leader is not None else "the leader"
    why = f"the new leader, {leader_name}, {evidence.text}: nothing was restored"
    if len(submitted.before.nodes) < 2 or sample.is_led_by(submitted.leader):
        return RestoreNotAppliedError(doing, why)
    hint = (
        f"{sent_to} received the snapshot and may be the only node with the backup's data: before it becomes"
        " leader again, remove it from the cluster, empty its data folder and let it join again (a Vault that"
        ' hung before "pre-seal teardown complete" has applied nothing, and can stay); its log says why it'
        " stopped leading; then restore again"
    )
    return RestoreNotAppliedError(doing, why, hint=hint)


def unknown_outcome_error(
    doing: str,
    submitted: SubmittedSnapshot,
    last_seen: str,
    stopped_when: str,
    *,
    missing: Sequence[str] = (),
) -> RestoreUnknownError:
    """Build the error for a restore whose outcome is unknown.

    Args:
        doing: the action, for the error message.
        submitted: the submission of the snapshot.
        last_seen: the latest observation of the server.
        stopped_when: when the run stopped watching: "after 600 s", "when this run was interrupted (SIGTERM)".
        missing: messages that explain why evidence is missing.
    """
    upload = "the server accepted the snapshot" if submitted.accepted else "the server's response was lost"
    reasons = "".join(f"; {reason}" for reason in missing if reason not in last_seen)
    why = f"{upload}, and {stopped_when} the outcome is still unknown; last seen: {last_seen}{reasons}"
    return RestoreUnknownError(doing, why)


def unverifiable_outcome_warnings(*, may_read: bool | None, may_mark: bool | None) -> tuple[str, ...]:
    """Return a warning if the token's capabilities may not suffice to confirm the restore.

    Args:
        may_read: whether the token may read snapshots. None if it cannot look up its capabilities.
        may_mark: whether the token may write a marker. None if it cannot look up its capabilities.
    """
    if may_mark:
        return ()
    if may_mark is None:
        why = "the token cannot look up its own capabilities"
    elif may_read:
        why = "the token cannot write a marker, so the login must still work after the restore"
    else:
        why = "the token can neither read snapshots nor write a marker"
    rule = f'path "{MARKER_PATH}" {{ capabilities = ["update"] }}'
    return (f"the outcome of the restore may stay unknown: {why}; the policy needs: {rule}",)
