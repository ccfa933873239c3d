"""The texts about the outcome of a restore: errors, doubts and next steps."""

from __future__ import annotations

from collections.abc import Sequence

from bao_backup.core.errors.restore import (
    RestoreNotAppliedError,
    RestoreRefusedError,
    RestoreSealedError,
    RestoreUnknownError,
)
from bao_backup.core.restore.compatibility import CONFIGURE_SEAL
from bao_backup.core.restore.data_origin import Evidence
from bao_backup.core.restore.preconditions import MARKER_PATH
from bao_backup.core.restore.settling import HealthSample, Submitted
from bao_backup.core.restore.standbys import BEFORE_OTHERS_JOIN, headline, restart_steps
from bao_backup.core.server.nodes import NodeState, StaleStandbys
from bao_backup.core.snapshot.contents import Inventory

#: The command that finds out later; its other options are those of the restore.
FIND_OUT = "bao-backup restore --find-out"
_FIND_OUT = f"check which data the server has with {FIND_OUT}; do not restore again before that"
LOGINS_GONE = (
    "tokens and leases issued since the backup are gone: log in again, and revoke newer dynamic credentials"
    " in their own systems"
)


def next_steps(
    sample: HealthSample,
    *,
    other_keys: bool,
    automatic: bool = False,
    other_seal: bool = False,
    stale: StaleStandbys | None = None,
    old_tls_key: bool = False,
) -> tuple[str, ...]:
    """The steps that remain for a person once the server has the backup's data, the most urgent first.

    Args:
        sample: the nodes at the end.
        other_keys: the unseal keys of the backup's time differ from those before the restore.
        automatic: the backup has an automatic seal.
        other_seal: the servers have another kind of seal than the backup.
        stale: the nodes that need a restart.
        old_tls_key: the leader may have kept its former Raft TLS key.
    """
    sealed = [node.address for node in sample.nodes if node.state is NodeState.SEALED]
    keys = "the unseal keys from the time of the backup"
    unseal = (f"unseal {', '.join(sealed)} with {keys}",) if sealed else ()
    if sealed and automatic:
        unseal = (f"restart {', '.join(sealed)}: it is sealed, and unseals itself with the backup's seal",)
    configure = (f"on each server, {CONFIGURE_SEAL}",) if other_seal else ()
    first = (headline(stale), *configure, *restart_steps(stale)) if stale else configure
    if old_tls_key and not stale:
        first += (BEFORE_OTHERS_JOIN,)
    count = (f"after the next restart, only {keys} unseal the server: keep them, or rekey now",)
    return (*first, *unseal, *(count if other_keys else ()), LOGINS_GONE)


def doubts(evidence: Evidence) -> tuple[str, ...]:
    """Warnings about data that the evidence of a restore does not cover."""
    return (f"{evidence.doubt}; {FIND_OUT} compares again",) if evidence.doubt else ()


def explain_refusal(error: RestoreRefusedError, inventory: Inventory) -> RestoreRefusedError:
    """The refusal without the advice to use force, if the backup has an automatic seal."""
    if error.hint != error.default_hint or inventory.seal is None or not inventory.seal.automatic:
        return error
    hint = (
        "nothing was applied; restore into a server whose seal uses the same key as the backup's"
        f" ({inventory.seal_in_words}) and has permission to decrypt; do not force the restore: without that"
        " key the server would lose its data and stay sealed"
    )
    return RestoreRefusedError(error.doing, error.why, hint=hint, details=error.details)


def sealed_error(
    doing: str, submitted: Submitted, sample: HealthSample
) -> RestoreSealedError | RestoreUnknownError:
    """The error for a restore after which every node is sealed, or fails for its seal."""
    seen = sample.describe()
    if (
        submitted.other_seal
        and sample.state_of(submitted.leader.address, submitted.leader.ip) is NodeState.OTHER
    ):
        why = f"the server fails ({seen}), as it does with the data of another kind of seal"
        hint = f"on each server, {CONFIGURE_SEAL}; restart it, unseal it if it asks, then {_FIND_OUT}"
        return RestoreUnknownError(doing, why, hint=hint)
    if submitted.seals and submitted.automatic_seal:
        cure = (
            f"give every server the seal of the backup ({submitted.automatic_seal}) with the same key as at"
            " the time of the backup, and restart it; recovery keys do not replace that key"
        )
        if submitted.accepted:
            outcome = f"the server has the backup, but lacks the key of its seal ({submitted.automatic_seal})"
            hint = f"{cure}; do not restore again; if it stays sealed, its log says why"
            return RestoreSealedError(doing, seen, hint=hint, outcome=outcome)
        hint = f"restart every server; if it stays sealed, {cure}; then {_FIND_OUT}"
        return RestoreUnknownError(doing, f"the server's response was lost; {seen}", hint=hint)
    if submitted.seals and submitted.accepted:
        # It begins with the good outcome: many people read this on their worst day.
        outcome = "the server has the backup, and is waiting for the backup's unseal keys"
        return RestoreSealedError(doing, seen, outcome=outcome)
    if submitted.seals:
        why = f"the server's response was lost; {seen}"
        hint = (
            "restart every server, then unseal it with the unseal keys from the time of the backup, or with"
            f" those from before the restore if it refuses them; then {_FIND_OUT}"
        )
        return RestoreUnknownError(doing, why, hint=hint)
    why = (
        f"the server is sealed ({seen}): it failed while it applied the snapshot, or it was restarted; it is"
        " unknown which data it has"
    )
    hint = f"its log says why; remove the cause, start it again, unseal it, then {_FIND_OUT}"
    return RestoreUnknownError(doing, why, hint=hint)


def not_applied_error(
    doing: str, submitted: Submitted, sample: HealthSample, evidence: Evidence
) -> RestoreNotAppliedError:
    """The error for a restore that did not happen, as a new leadership shows.

    If a leader fails after it applied the snapshot, but before any follower has it, only this node has the
    backup's data. It serves that data as soon as it leads again (seen on OpenBao 2.6 and 2.7 and Vault 1.21).
    """
    leader, took = sample.leader, submitted.leader.address
    who = leader.address if leader is not None else "the leader"
    why = f"the new leader, {who}, {evidence.text}: nothing was restored"
    if len(submitted.before.nodes) < 2 or sample.led_by(submitted.leader):
        return RestoreNotAppliedError(doing, why)
    hint = (
        f"{took} received the snapshot and may be the only node with the backup's data: before it becomes"
        " leader again, remove it from the cluster, empty its data folder and let it join again; its log"
        " says why it stopped leading; then restore again"
    )
    return RestoreNotAppliedError(doing, why, hint=hint)


def unknown_error(
    doing: str, submitted: Submitted, seen: str, ended: str, *, missing: Sequence[str] = ()
) -> RestoreUnknownError:
    """The error for a restore whose outcome is not known.

    Args:
        doing: the action.
        submitted: what was sent.
        seen: the newest observation.
        ended: why the run stopped watching: "after 600 s", "when this run was interrupted (SIGTERM)".
        missing: the reasons why evidence is missing, for people.
    """
    began = "the server accepted the snapshot" if submitted.accepted else "the server's response was lost"
    lacks = "".join(f"; {each}" for each in missing if each not in seen)
    why = f"{began}, and {ended} the outcome is still unknown; last seen: {seen}{lacks}"
    return RestoreUnknownError(doing, why)


def foreseen_doubts(*, may_read: bool | None, may_mark: bool | None) -> tuple[str, ...]:
    """A warning if the outcome may stay unknown, before anything is sent. Empty if it will be known.

    Args:
        may_read: whether the login may read snapshots. None if it may not ask for its rights.
        may_mark: whether the login may write a marker. None as above.
    """
    if may_mark:
        return ()
    if may_mark is None:
        why = "the token cannot look up its own capabilities"
    elif may_read:
        why = "the token cannot write a marker, so the login must still work after the restore"
    else:
        why = "the token can neither read snapshots nor write a marker"
    needs = f'path "{MARKER_PATH}" {{ capabilities = ["update"] }}'
    return (f"the outcome of the restore may stay unknown: {why}; the policy needs: {needs}",)
