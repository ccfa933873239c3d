"""Checks the server that would be overwritten, and proposes the restore."""

from collections.abc import Sequence

from bao_backup.core.errors.server import LeaderLostError, LoginError, SnapshotError
from bao_backup.core.restore.compatibility import (
    backup_product,
    compare_clusters,
    compare_keys,
    compare_members,
    compare_seals,
    compare_versions,
    has_automatic_seal,
    is_from_other_cluster,
    may_be_from_other_nodes,
    resolve_server_seal,
    safety_backup_warnings,
    snapshot_version,
)
from bao_backup.core.restore.outcome import unverifiable_outcome_warnings
from bao_backup.core.restore.preconditions import (
    MARKER_PATH,
    SNAPSHOT_PATH,
    Capabilities,
    Safety,
    check_may_restore,
    decide_safety_backup,
    has_capability,
    restore_path,
    unavailable_node_warnings,
)
from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.nodes import Leader
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.restore.compare import ServerKeys, read_server_keys
from bao_backup.flows.restore.session import RestoreServer
from bao_backup.flows.restore.source import VerifiedSource
from bao_backup.flows.restore.submit import find_direct_leader
from bao_backup.ports import Bao


def propose_restore(
    settings: RestoreSettings,
    backup: VerifiedSource,
    server: RestoreServer,
    safety_location: str,
    cancellation: Cancellation,
) -> Proposal:
    """Check the server against the backup, and return a proposal with warnings. Changes nothing.

    Args:
        settings: the restore's settings.
        backup: the verified backup that would be restored.
        server: the cluster that would be overwritten.
        safety_location: where the safety backup would be stored. Empty for no safety backup.
        cancellation: aborts the checks.

    Raises SnapshotNewerError, RestoreDeniedError, SafetyBackupError, OtherKeysError, UncertainNodeError,
    LoginError, LeaderError or LeaderLostError.
    """
    bao = server.bao
    force = settings.force
    leader = server.find_leader()
    seal = bao.seal(leader)
    version = snapshot_version(backup.contents, backup.receipt)
    products = (backup_product(backup.contents.inventory, version), leader.product)
    inventory = backup.contents.inventory
    automatic_seal = has_automatic_seal(inventory)
    warnings = [
        *backup.warnings,
        *compare_clusters(
            backup.receipt,
            leader,
            in_own_folder=backup.in_own_folder,
            force=force,
            automatic_seal=automatic_seal,
        ),
        *compare_versions(backup.location, version, leader.version, force=force, products=products),
    ]
    if settings.shell_login is not None:
        server.login.use_shell_login_if_needed(settings.shell_login, leader, restore_path(force=force))
    paths = tuple(dict.fromkeys((restore_path(force=force), SNAPSHOT_PATH, MARKER_PATH)))
    capabilities = _log_in(settings, server, leader, paths)
    warnings += check_may_restore(capabilities, leader, force=force)
    leader = find_direct_leader(bao, leader, follow=settings.follow_leader)
    sample = server.sample_health()
    if not sample.is_led_by(leader):
        raise LeaderLostError(f"check {leader.address}", "it is no longer the leader")
    nodes = sample.nodes
    safety_decision = decide_safety_backup(capabilities, leader, wanted=bool(safety_location))
    warnings += safety_decision.warnings
    may_read = has_capability(capabilities, SNAPSHOT_PATH, "read")
    keys = ServerKeys() if may_read is False else _read_keys(bao, leader, cancellation, force=force)
    seal = resolve_server_seal(inventory, seal, keys.seal_keys, keys.generation, force=force)
    accepted = settings.accept_other_keys
    if accepted and not force:
        warnings.append("--accept-other-keys has no effect without --force")
    # Without force the server decides, and its seal may still hold a former key that its data does not name.
    seal_keys = keys.seal_keys if force else ()
    warnings += compare_seals(inventory, seal, seal_keys, leader, force=force, accepted=accepted)
    if force:
        warnings += compare_keys(
            backup.contents, keys.generation, backup.receipt, leader, seal=seal, accepted=accepted
        )
    warnings += unverifiable_outcome_warnings(
        may_read=may_read, may_mark=has_capability(capabilities, MARKER_PATH, "update")
    )
    members = bao.members(leader) or keys.members or None
    # Without force, a server accepts other nodes' data only if they share an automatic seal, or it is a
    # restored copy of them.
    may_accept = (
        force
        or automatic_seal
        or (backup.receipt is not None and not is_from_other_cluster(backup.receipt, leader))
    )
    of_other_nodes = may_accept and may_be_from_other_nodes(
        backup.contents, backup.receipt, leader, members, keys.generation
    )
    if of_other_nodes:
        warnings += compare_members(backup.contents, members)
    warnings += safety_backup_warnings(backup.contents, backup.receipt, members)
    warnings += unavailable_node_warnings(nodes)
    return Proposal(
        namespace=settings.namespace,
        name=settings.name,
        leader=leader,
        nodes=nodes,
        seal=seal,
        stored=backup.stored,
        location=backup.location,
        contents=backup.contents,
        receipt=backup.receipt,
        encrypted=backup.encrypted,
        force=force,
        members=members,
        of_other_nodes=of_other_nodes,
        server_keys=keys.generation,
        safety=safety_location if safety_decision.safety is Safety.TAKE else "",
        warnings=tuple(warnings),
    )


def _read_keys(bao: Bao, leader: Leader, cancellation: Cancellation, *, force: bool) -> ServerKeys:
    """Read the server's key generation and seal keys.

    Without force the server checks the keys itself, so a failed read just returns empty values.
    """
    try:
        return read_server_keys(bao, leader, cancellation)
    except SnapshotError:
        cancellation.raise_if_cancelled()
        if force:
            raise
        return ServerKeys()


def _log_in(
    settings: RestoreSettings, server: RestoreServer, leader: Leader, paths: Sequence[str]
) -> Capabilities:
    """Return the login's capabilities. If a command's login fails, a token is the quickest way on."""
    try:
        return server.login.capabilities(leader, paths)
    except LoginError as error:
        if not settings.restore and settings.bao.auth.method is not AuthMethod.TOKEN:
            error.hint = f"to restore with an administrator's token, add --token-file FILE; or {error.hint}"
        raise
