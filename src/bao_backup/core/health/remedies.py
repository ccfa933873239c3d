"""Maps the reason of a failure to a readable cause and a remedy."""

import re
from collections.abc import Sequence

from bao_backup.core import shell
from bao_backup.core.catalog.names import display_id, extract_backup_names, is_encrypted, parse_key
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import PRIMARY

# Importing these modules registers their error types, among which a reason is looked up.
from bao_backup.core.errors import configuration, drill, keys, kubernetes, server, storage  # noqa: F401
from bao_backup.core.errors.base import error_type_for_reason
from bao_backup.core.run.job_reasons import JOB_FAILURE_REASONS

#: For reasons that have no error type, or whose hint assumes that the user has just typed a command,
#: or is not the same for every cause.
_REMEDIES = {
    "NoLeader": "unseal the servers if they are sealed (bao operator unseal); otherwise check that they are "
    "running, that their addresses are correct, and that no firewall or network policy blocks them; "
    "if servers are gone for good, pin the last backup; if a server still has its data, "
    'see "Most servers are gone" in the manual',
    "InvalidConfiguration": "fix the setting or file in the message, then run bao-backup check",
    "KeyServiceFailed": "follow the hint in the message; before you grant a permission in a cloud, note that "
    + keys.SHARED_IDENTITY_WARNING,
    "KeysRefused": "use the keys that your own servers' seal had when the backup was taken; the message "
    "names the likely causes",
    "Interrupted": "find out what stopped the run, and run it again",
    "InternalError": "check this machine's disk and memory; otherwise report a bug with the run's log",
    "KubernetesDenied": f"{kubernetes.KubernetesDeniedError.default_hint}; "
    "if the message says that an ownerRef cannot be set, delete that object instead",
    "ClusterNotRunning": "find out why the cluster's operator does not report it as Running",
    "RestoreHold": "check the restored cluster, and acknowledge the restore to the OpenBao operator",
    "BreakGlass": "follow the steps in status.breakGlass, and set spec.breakGlassAck to its nonce",
    "UpgradeInProgress": "wait for the upgrade to finish, or find out why it is stuck",
    "RestoreInProgress": "wait for the restore to finish; if no manager is running it, delete its document",
    "OperationLocked": "wait for the operation that holds the cluster's lock to finish",
    "BackupRunning": "find out why the last run is slow, or back up less often",
    "TooManyRuns": "raise --max-runs, or spread the schedules with jitterSeconds",
    "RunLost": "find out who deleted the run, then run bao-backup trigger",
    "SlotMissed": "run bao-backup trigger; the message says whether the server or the manager was at fault",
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
    "SlotMissed": "it did not start in time",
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


def describe_cause(reason: str) -> str:
    """Describe a failure reason for users, such as "the store is full". Returns "" for an unknown one."""
    return _CAUSES.get(reason) or _CAUSES_BY_EXIT_CODE.get(error_type_for_reason(reason).exit_code, "")


def remedy_for_reason(reason: str) -> str:
    """Return the remedy for a failure reason, or "" for an unknown one."""
    error_type = error_type_for_reason(reason)
    job_hint = JOB_FAILURE_REASONS[reason].hint if reason in JOB_FAILURE_REASONS else ""
    return _REMEDIES.get(reason) or (error_type.default_hint if error_type.reason == reason else job_hint)


def canary_remedy(message: str) -> str:
    """Return the remedy for a drill whose canary secret failed its check.

    The hint in the failure message is preferred, because it names the backup and the secret's path. If the
    message has none, the generic hint is returned.
    """
    hint = re.search(r"check the secret with bao-backup secrets get [^;].*", message)
    return hint[0] if hint else drill.CanaryError.default_hint


def damage_remedy(
    message: str, target: str = "", others: Sequence[str] | None = None, spec: BackupSpec | None = None
) -> str:
    """Return the remedy for the damaged or missing backup that the message names.

    Args:
        message: the finding's message.
        target: the secondary target with the damage. Empty: the primary or only target.
        others: the secondary targets that may have a copy. None: unknown.
        spec: used to find out which targets encrypt. None: unknown.
    """
    name = first_backup_name(message)
    backup_id = shell.operands(display_id(name))
    target_option = f" --target-name {shell.quote(target)}" if target else ""
    discard = f"remove it: bao-backup discard {backup_id}{target_option}"
    verify = (
        f"if another target has a copy, bao-backup verify {backup_id}{target_option} shows how to repair it"
    )
    sources = [other for other in others or () if other != target]
    if target:
        repair = f"repair it in the target {target}: bao-backup copy --into {shell.quote(target)}"
        # The original may be bad, too, while a third target has a good copy.
        if others is None:
            return f"{repair}; if that skips it: {verify}; otherwise {discard}"
        if not sources:
            return f"{repair}; if that skips it, {discard}"
        repair += "; if that skips it, use another copy"
    elif others is None:
        return f"{verify}; otherwise {discard}"
    elif not sources:
        return f"no other target has a copy, so {discard}"
    else:
        repair = "repair it in the primary target"
    copy_command = _format_copy_command(name, sources, target or PRIMARY, spec)
    return f"{repair}: {copy_command}; if no copy is good, {discard}"


def _format_copy_command(name: str, sources: Sequence[str], destination: str, spec: BackupSpec | None) -> str:
    """Format the command that copies the backup `name` from `sources[0]` to the target `destination`.

    The remaining source targets are appended as alternatives. `spec`, if known, determines which sources need
    `--identity` to decrypt their copy.
    """
    # One slot only: `latest` trusts everything that a copy brings into the primary target.
    parsed = parse_key(name, "")
    slot = f"{parsed.taken:%Y-%m-%dT%H:%M:%SZ}" if parsed else "TIME"
    options = ["--target-name", sources[0], "--into", destination, "--since", slot, "--until", slot]
    command = f"bao-backup copy {shell.join(options)}"
    encrypting = _encrypting_targets(spec) if spec else set()
    # An encrypted copy of an unencrypted backup is decrypted when it is copied back.
    needs_identity = () if is_encrypted(name) or destination in encrypting else encrypting
    if sources[0] in needs_identity:
        command += " --identity FILE"
    alternatives = [
        f"{source} (with --identity FILE)" if source in needs_identity else source for source in sources[1:]
    ]
    if alternatives:
        command += f", or the same from {' or '.join(alternatives)}"
    return command


def _encrypting_targets(spec: BackupSpec) -> set[str]:
    """Return the names of the targets that have recipients."""
    targets = {PRIMARY: spec.target} | {secondary.name: secondary.target for secondary in spec.secondaries}
    return {name for name, target in targets.items() if target.recipients}


def first_backup_name(message: str) -> str:
    """Return the name of the first backup in the message, or the placeholder "KEY"."""
    return next(iter(extract_backup_names(message)), "KEY")
