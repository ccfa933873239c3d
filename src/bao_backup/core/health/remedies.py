"""What the reason of a failure means, in plain words, and what to do about it."""

from __future__ import annotations

import re
from collections.abc import Sequence

from bao_backup.core.catalog.names import backups_named_in, is_encrypted, parse_key, short_name
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import PRIMARY

# Each module adds its types to the tree of errors, in which a reason is looked up.
from bao_backup.core.errors import configuration, drill, keys, kubernetes, server, storage  # noqa: F401
from bao_backup.core.errors.base import error_type_of
from bao_backup.core.run.job_reasons import REASONS

#: For reasons that are no error's, or whose hint is written for somebody who has just typed a command.
_REMEDIES = {
    "NoLeader": "unseal the servers if they are sealed (bao operator unseal); otherwise check that they are "
    "running, and that their addresses are correct",
    "InvalidConfiguration": "fix the setting or file in the message, then run bao-backup check",
    "Interrupted": "find out what stopped the run, and run it again",
    "InternalError": "check this machine's disk and memory; otherwise report a bug with the run's log",
    "ClusterNotRunning": "find out why the cluster's operator does not report it as Running",
    "RestoreHold": "check the restored cluster, and acknowledge the restore to the OpenBao operator",
    "BreakGlass": "follow the steps in status.breakGlass, and set spec.breakGlassAck to its nonce",
    "UpgradeInProgress": "wait for the upgrade to finish, or find out why it is stuck",
    "RestoreInProgress": "wait for the restore to finish; if no manager is running it, delete its document",
    "OperationLocked": "wait for the operation that holds the cluster's lock to finish",
    "BackupRunning": "find out why the last run is slow, or back up less often",
    "TooManyRuns": "raise --max-runs, or spread the schedules with jitterSeconds",
    "RunLost": "find out who deleted the run, then run bao-backup trigger",
    "SlotMissed": "find out why the manager was down or could not write, then run bao-backup trigger",
    "ScheduleChanged": "run bao-backup trigger, or wait for the next slot",
    "NoResult": "read the run's log: it was killed, or its machine went down",
}
#: The reason of a loss that a restore accounts for.
RESTORED = "AfterRestore"
_CAUSES = {
    RESTORED: "the likely cause is a restore",
    "NoLeader": "the server is sealed, is down or has no leader",
    "ServerUntrusted": "the server's certificate is not trusted",
    "TokenUnknown": "the server rejected the token",
    "SnapshotDenied": "the login lacks permission to read snapshots",
    "StorageDenied": "the store denied access",
    "StorageLoginFailed": "the store rejected the credentials",
    "StorageLoginExpired": "the store's credentials have expired",
    "StorageUnreachable": "the store cannot be reached",
    "StorageFull": "the store is full",
    "StorageQuotaReached": "the store is full",
    "BucketNotFound": "the bucket or folder is missing",
    "ObjectNotFound": "a backup is missing from the store",
    "DeadlineExceeded": "the run timed out",
    "InvalidDocument": "its document is not valid",
    "InvalidConfiguration": "its configuration is not valid",
    "SlotMissed": "no manager started it",
    "SecretNotFound": "a Secret is missing",
    "ServiceAccountNotFound": "its ServiceAccount is missing",
}
_CAUSES_BY_EXIT_CODE = {
    2: "the login to the server failed",
    3: "no active server was found",
    4: "the server did not return a snapshot",
    5: "there is a problem with the store",
    7: "the run was interrupted",
}


def cause_of(reason: str) -> str:
    """The reason as a clause. Empty if there are no better words than its name."""
    return _CAUSES.get(reason) or _CAUSES_BY_EXIT_CODE.get(error_type_of(reason).exit_code, "")


def remedy_of(reason: str) -> str:
    """What to do about a failure with this reason. Empty for an unknown one."""
    kind = error_type_of(reason)
    of_job = REASONS[reason].hint if reason in REASONS else ""
    return _REMEDIES.get(reason) or (kind.default_hint if kind.reason == reason else of_job)


def remedy_of_canary(message: str) -> str:
    """The hint in a failed canary's message, which names the backup and the path, or else the default."""
    hint = re.search(r"check the secret with bao-backup secrets get [^;].*", message)
    return hint[0] if hint else drill.CanaryError.default_hint


def remedy_of_damage(
    message: str, target: str = "", others: Sequence[str] | None = None, spec: BackupSpec | None = None
) -> str:
    """What to do about the bad or missing backup that the message names.

    Args:
        message: the finding's.
        target: the secondary target that it lies in. Empty: the primary one, or the only one.
        others: the secondary targets that may have a copy. None: unknown.
        spec: tells which targets encrypt. None: unknown.
    """
    name = backup_named_in(message)
    discard = f"remove it: bao-backup discard {short_name(name)}"
    into, sources = target or PRIMARY, [other for other in others or () if other != target]
    picked = f" --target-name {target}" if target else ""
    ask = f"if another target has a copy, bao-backup verify {short_name(name)}{picked} shows how to repair it"
    if target:
        repair = f"repair it in the target {target}: bao-backup copy --into {target}"
        # The original may be bad, too, while a third target has a good copy.
        if others is None:
            return f"{repair}; if that skips it: {ask}; otherwise {discard}{picked}"
        if not sources:
            return f"{repair}; if that skips it, {discard}{picked}"
        repair += "; if that skips it, use another copy"
    elif others is None:
        return f"{ask}; otherwise {discard}"
    elif not sources:
        return f"no other target has a copy, so {discard}"
    else:
        repair = "repair it in the primary target"
    # One slot only: `latest` trusts all that a copy brings into the primary target.
    parsed = parse_key(name, "")
    slot = f"{parsed.taken:%Y-%m-%dT%H:%M:%SZ}" if parsed else "TIME"
    copy = f"bao-backup copy --target-name {sources[0]} --into {into} --since {slot} --until {slot}"
    targets = (
        {PRIMARY: spec.target} | {other.name: other.target for other in spec.secondaries} if spec else {}
    )
    encrypting = {other for other, settings in targets.items() if settings.recipients}
    # An encrypted copy of a plain backup is decrypted on its way back.
    decrypted = () if is_encrypted(name) or into in encrypting else encrypting
    first, *further = (" --identity FILE" * (source in decrypted) for source in sources)
    alternatives = (
        f"{source} (with{option})" if option else source
        for source, option in zip(sources[1:], further, strict=True)
    )
    also = f", or the same from {' or '.join(alternatives)}" if further else ""
    return f"{repair}: {copy}{first}{also}; if no copy is good, {discard}{picked}"


def backup_named_in(message: str) -> str:
    """The name of the first backup in the message, or else "KEY"."""
    return next(iter(backups_named_in(message)), "KEY")
