"""Checks that a backup is the expected one, and that it fits the server."""

from collections.abc import Sequence

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.restore import (
    BackupUnexpectedError,
    OtherKeysError,
    OtherSealError,
    SnapshotNewerError,
)
from bao_backup.core.products import product_from_version
from bao_backup.core.restore.settings import BackupChoice
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.contents import CLOUD_SEALS, UNKNOWN_SEAL, Contents, Inventory, Seal, Server
from bao_backup.core.snapshot.inventory import version_sort_key

#: A slower read of the backup causes a warning: by default, a server stops reading a request after 30 s
#: (docs/decisions/0011-how-a-restore-ends.md).
SLOW_READ_SECONDS = 20.0
CONFIGURE_SEAL_HINT = "configure the backup's seal before the next start (no seal stanza for shamir)"
_REJECTION_WARNING = "the server will refuse it"
#: A cloud's key has another name after a rotation, and as a replica in another region.
_MAY_BE_SAME_KEY = "these may be versions or replicas of one key"
_WITHOUT_FORCE_HINT = (
    "nothing was changed; first restore without --force, so that the server checks the key; if the server "
    f"refuses the backup, {OtherSealError.remedies}"
)
_ENTERPRISE_SUFFIX = "+ent"
_NEWER_SERIES_HINT = (
    "restore into a server of that version: an older server accepts it with force, but never becomes active"
    " again"
)


# --- the expected backup --------------------------------------------------------------------


def check_expected_backup(
    backup_name: str, choice: BackupChoice, contents: Contents, receipt: Receipt | None
) -> None:
    """Raise BackupUnexpectedError if the SHA-256, size, cluster id or version differs from `choice`."""
    cluster_id = receipt.cluster.id if receipt else ""
    properties = (
        ("SHA-256", choice.sha256, contents.sha256),
        ("size", _size_to_str(choice.size), _size_to_str(contents.size)),
        ("cluster id", choice.cluster_id, cluster_id),
        ("version", _strip_v_prefix(choice.version), _strip_v_prefix(snapshot_version(contents, receipt))),
    )
    for name, expected, actual in properties:
        if expected and expected != actual:
            why = f"its {name} is {actual}" if actual else f"its {name} is unknown"
            raise BackupUnexpectedError(f"restore {backup_name}", f"{why}, expected {expected}")


def snapshot_version(contents: Contents, receipt: Receipt | None) -> str:
    """Return the newer of the server versions in the snapshot and its receipt, or "" if neither has one."""
    receipt_version = receipt.cluster.server_version if receipt else ""
    return max((contents.inventory.server_version, receipt_version), key=version_sort_key)


def backup_product(inventory: Inventory, version: str = "") -> str:
    """Return the product that created a backup: "OpenBao", "Vault", or "" if it is unknown.

    Args:
        inventory: the snapshot's inventory. In older receipts it may not name the product.
        version: the server version from the receipt.
    """
    return inventory.product or product_from_version(version or inventory.server_version)


def has_automatic_seal(inventory: Inventory) -> bool:
    """Whether the backup is known to come from a server that unseals itself."""
    return inventory.seal is not None and inventory.seal.automatic


def _size_to_str(size: int | None) -> str:
    return "" if size is None else str(size)


def _strip_v_prefix(version: str) -> str:
    return version.removeprefix("v")


# --- the server ---------------------------------------------------------------------


def compare_products(snapshot_product: str, server_product: str) -> tuple[str, ...]:
    """Return a warning if a Vault backup is restored into OpenBao, or the reverse.

    Both arguments are product names: "OpenBao", "Vault", or "" if the product is unknown.
    """
    if not snapshot_product or not server_product or snapshot_product == server_product:
        return ()
    warning = (
        f"the backup is from {snapshot_product}, and the server is {server_product}: "
        "secrets engines and auth methods that"
        f" {server_product} lacks will return 404, and it may not start with this data; "
        f"restore into {snapshot_product},"
        " unless you mean to migrate"
    )
    return (warning,)


def compare_versions(
    backup_name: str, snapshot: str, server: str, *, force: bool, products: tuple[str, str] = ("", "")
) -> tuple[str, ...]:
    """Compare the snapshot's version with the server's, and return warnings.

    Raises SnapshotNewerError for a newer snapshot, unless `force` is set. Even `force` does not allow a later
    release series: OpenBao 2.6 accepts the data of 2.7, but can never become active again.

    Versions are compared as numbers, without a suffix such as "+ent" or "-rc1": OpenBao stores its version
    without one. `products` is the pair (snapshot's product, server's product).
    """
    snapshot = _strip_v_prefix(snapshot)
    server = _strip_v_prefix(server)
    snapshot_numbers = version_sort_key(snapshot)[:3]
    server_numbers = version_sort_key(server)[:3]
    if not snapshot_numbers or not server_numbers:
        versions = f"the snapshot's is {snapshot or 'unknown'}, the server's {server or 'unknown'}"
        return (*compare_products(*products), f"the versions were not compared: {versions}")
    warnings = [*compare_products(*products)]
    if snapshot_numbers > server_numbers:
        why = f"the backup is from version {snapshot}, and the server runs the older version {server}"
        hint = _NEWER_SERIES_HINT
        if warnings:
            why = f"the backup is from {products[0]} {snapshot}, and the server is {products[1]} {server}"
            hint = f"restore into {products[0]} {snapshot}"
        if snapshot_numbers[:2] > server_numbers[:2]:
            raise SnapshotNewerError(f"restore {backup_name}", why, hint=hint)
        if not force:
            raise SnapshotNewerError(f"restore {backup_name}", why)
        warnings.append(f"the snapshot is from version {snapshot}, newer than the server's {server}")
    if snapshot_numbers[0] != server_numbers[0] and not all(products):
        warnings.append(
            f"the snapshot is from version {snapshot}, the server's is {server}: another major version or"
            " product"
        )
    if _ENTERPRISE_SUFFIX in snapshot and _ENTERPRISE_SUFFIX not in server:
        warnings.append(
            f"the snapshot is from an Enterprise server ({snapshot}), and this server is not one ({server})"
        )
    return tuple(warnings)


def resolve_server_seal(
    inventory: Inventory, server_seal: Seal, server_keys: tuple[str, ...], generation: str, *, force: bool
) -> Seal:
    """Return the server's seal, with the type of the backup's automatic seal if its own is unknown.

    Without force, the server checks the key. With force, another key's backup would seal the server, so the
    type stays unknown unless both seals name the same key.

    Args:
        inventory: the backup's inventory.
        server_seal: the seal that the server reports.
        server_keys: the names of the server's seal keys. Empty if they are unknown.
        generation: the key generation of the server's data. Empty if it is unknown.
        force: whether the restore is forced.
    """
    backup_seal = inventory.seal
    if server_seal.type != UNKNOWN_SEAL or backup_seal is None or not backup_seal.automatic:
        return server_seal
    has_same_key = bool(set(inventory.seal_keys) & set(server_keys))
    if backup_seal.type == "transit":
        # It names only its key's version, such as "v1", which unrelated keys have, too.
        has_same_key &= generation == inventory.key_generation
    if force and not has_same_key:
        return server_seal
    return replace(server_seal, type=backup_seal.type)


def needs_other_seal(inventory: Inventory, server_seal: Seal, server_keys: tuple[str, ...]) -> bool:
    """Whether the server's configured seal could not open the backup's data at the next start.

    That is the case if the seal types differ, or if the two seals have no key in common. `server_keys` are
    the names of the server's seal keys. The keys of transit seals are not compared, because a transit seal
    records only the version of its key.
    """
    backup_seal = inventory.seal
    backup_keys = set(inventory.seal_keys)
    if backup_seal is None:
        return False
    if backup_seal.type != server_seal.type:
        return True
    return (
        backup_seal.type != "transit"
        and bool(backup_keys and server_keys)
        and not backup_keys & set(server_keys)
    )


def compare_seals(
    inventory: Inventory,
    server_seal: Seal,
    server_keys: tuple[str, ...],
    leader: Leader,
    *,
    force: bool,
    accepted: bool,
) -> tuple[str, ...]:
    """Return a warning if the backup's seal is unknown or differs from the server's.

    Seals with the same configuration may still have different unseal keys, which `compare_keys` checks.

    Args:
        inventory: the backup's inventory.
        server_seal: the server's seal.
        server_keys: the names of the server's seal keys. Empty if they are unknown.
        leader: the node that would receive the snapshot.
        force: whether the restore is forced.
        accepted: whether the user confirmed having the keys from the time of the backup.

    Raises OtherSealError if the server would accept the backup, but could not start with it.
    """
    if inventory.seal is None:
        return (f"the snapshot does not name its seal; the server's is {server_seal.describe()}",)
    seals = (
        f"the backup's seal is {inventory.seal_in_words}, the server's is {server_seal.describe(server_keys)}"
    )
    if not needs_other_seal(inventory, server_seal, server_keys):
        if server_seal.automatic or inventory.seal == server_seal:
            return ()
        consequence = (
            "after the restore it is unsealed with the backup's keys" if force else _REJECTION_WARNING
        )
        return (f"{seals}: {consequence}",)
    if not force:
        return (f"{seals}: {_REJECTION_WARNING}",)
    doing = f"restore into {leader.address}"
    is_same_cloud = inventory.seal.type == server_seal.type and server_seal.type in CLOUD_SEALS
    may_be_same_type = inventory.seal.automatic and server_seal.type == UNKNOWN_SEAL
    if is_same_cloud or may_be_same_type:
        if not accepted:
            raise OtherSealError(doing, f"{seals}: {_MAY_BE_SAME_KEY}", hint=_WITHOUT_FORCE_HINT)
        return (f"{seals}: {_MAY_BE_SAME_KEY}; if they are not, {CONFIGURE_SEAL_HINT}",)
    if not accepted:
        raise OtherSealError(doing, f"{seals}: {CONFIGURE_SEAL_HINT}")
    return (f"{seals}: {CONFIGURE_SEAL_HINT}",)


def compare_clusters(
    receipt: Receipt | None, leader: Leader, *, in_own_folder: bool, force: bool, automatic_seal: bool = False
) -> tuple[str, ...]:
    """Return a warning if the backup is from another cluster or folder, or its cluster is unknown.

    Args:
        receipt: the backup's receipt, if it has one.
        leader: the node that would receive the snapshot.
        in_own_folder: whether the backup is in the cluster's own folder.
        force: whether the restore is forced.
        automatic_seal: whether the backup has an automatic seal. A server with its key needs no force.
    """
    if receipt is None:
        return (
            "the backup has no receipt: only its own checksums were verified, and its cluster is unknown",
        )
    origin = receipt.cluster
    if is_from_other_cluster(receipt, leader):
        warning = f"the backup is from another cluster ({origin.namespace}/{origin.name}, id {origin.id})"
        force_hint = "a server with other keys is likely to refuse it without force: true (--force)"
        return (warning if force or automatic_seal else f"{warning}: {force_hint}",)
    if not in_own_folder:
        return (f"the backup is from another cluster's folder ({origin.namespace}/{origin.name})",)
    return ()


def may_be_from_other_nodes(
    contents: Contents,
    receipt: Receipt | None,
    leader: Leader,
    members: Sequence[str] | None,
    server_keys: str,
) -> bool:
    """Whether the backup was, or may have been, taken from other nodes than those being overwritten.

    Args:
        contents: the backup's contents.
        receipt: the backup's receipt, if it has one.
        leader: the node that would receive the snapshot.
        members: the Raft addresses of the server's cluster. None if they are unknown.
        server_keys: the key generation of the server's data. Empty if it is unknown.
    """
    # A restored copy has the id and the keys of its source, but nodes of its own.
    if is_from_other_cluster(receipt, leader) or is_from_other_servers(contents.meta.servers, members):
        return True
    if receipt is not None and receipt.cluster.id and leader.cluster_id:
        return False
    return not server_keys or server_keys != contents.inventory.key_generation


def compare_members(contents: Contents, members: Sequence[str] | None) -> tuple[str, ...]:
    """Return a warning that the nodes named in another cluster's snapshot must be unreachable.

    After the restore, a standby looks for its leader among these nodes. If one of them still runs, it removes
    the standby permanently (docs/decisions/0011-how-a-restore-ends.md). `members` are the server's Raft
    members, if known. A single node has no standby, and gets no warning.
    """
    if members is not None and len(members) == 1:
        return ()
    addresses = ", ".join(server.address for server in contents.meta.servers) or "it does not name them"
    warning = (
        f"the nodes in the snapshot ({addresses}) must be gone, or out of reach of this cluster's nodes: a"
        " standby that reaches one of them may be removed from its cluster for good"
    )
    return (warning,)


def is_from_other_servers(servers: Sequence[Server], members: Sequence[str] | None) -> bool:
    """Whether the snapshot's `servers` and the current Raft `members` are both known, and do not overlap."""
    return are_other_members([server.address for server in servers], members)


def are_other_members(addresses: Sequence[str], members: Sequence[str] | None) -> bool:
    """Whether these Raft `addresses` and the current `members` are both known, and do not overlap."""
    return bool(members and addresses and set(addresses).isdisjoint(members))


def safety_backup_warnings(
    contents: Contents, receipt: Receipt | None, members: Sequence[str] | None
) -> tuple[str, ...]:
    """Return a warning if the backup is a safety backup that was taken from other servers.

    Such a backup is in the cluster's own folder. If taken from a restored copy, it even has the cluster's id
    and keys.
    """
    is_safety = receipt is not None and receipt.trigger is Trigger.PRE_RESTORE
    if not (is_safety and is_from_other_servers(contents.meta.servers, members)):
        return ()
    addresses = ", ".join(server.address for server in contents.meta.servers)
    return (
        f"this safety backup was taken from other servers ({addresses}): it does not undo a restore here",
    )


def is_from_other_cluster(receipt: Receipt | None, leader: Leader) -> bool:
    """Whether the cluster ids of the backup and the server are both known, and differ."""
    ids = {receipt.cluster.id if receipt else "", leader.cluster_id}
    return len(ids - {""}) == 2


def unseal_keys_differ(
    inventory: Inventory, server_seal: Seal, receipt: Receipt | None, leader: Leader
) -> bool:
    """Whether the backup certainly needs other unseal keys than the server has now.

    Only meaningful if their key generations are not known to be equal. The keys certainly differ if the
    backup is from another cluster, or has another seal configuration. A different key generation alone is no
    proof: OpenBao's `sys/rotate/root` starts a new generation, but keeps the unseal keys.
    """
    return is_from_other_cluster(receipt, leader) or inventory.seal not in (None, server_seal)


def compare_keys(
    contents: Contents,
    server_keys: str,
    receipt: Receipt | None,
    leader: Leader,
    *,
    seal: Seal,
    accepted: bool,
) -> tuple[str, ...]:
    """Return warnings about which unseal keys are valid after a forced restore.

    Args:
        contents: the backup's contents.
        server_keys: the key generation of the server's data. Empty if it is unknown.
        receipt: the backup's receipt, if it has one.
        leader: the node that would receive the snapshot.
        seal: the server's seal.
        accepted: whether the user confirmed having the keys from the time of the backup.

    Raises OtherKeysError if the backup is from this cluster, but from before a rekey: the server would
    continue to work until its next start, and then need the old keys.
    """
    if has_automatic_seal(contents.inventory):
        return ()  # `compare_seals` covers automatic seals
    backup_keys = contents.inventory.key_generation
    if not server_keys or not backup_keys:
        return ("the current unseal keys may not work afterwards: keep those from the time of the backup",)
    if backup_keys == server_keys:
        return ()
    warning = "afterwards only the unseal keys from the time of the backup will unseal the server"
    cause = "a rekey"
    if unseal_keys_differ(contents.inventory, seal, receipt, leader):
        warning += ", not the current seal" if seal.automatic else ", not the current ones"
    else:
        warning += "; they match the current ones only if just the root key was rotated"
        cause += ", or a rotation of the root key"
    same_cluster = receipt is not None and bool(leader.cluster_id) and receipt.cluster.id == leader.cluster_id
    if same_cluster and not accepted:
        why = f"the keys have changed since the backup ({cause}): {warning}"
        raise OtherKeysError(f"restore into {leader.address}", why)
    return (warning,)


def slow_read_warnings(seconds: float) -> tuple[str, ...]:
    """Return a warning if reading the backup took so long that the upload may time out."""
    if seconds < SLOW_READ_SECONDS:
        return ()
    caveat = "unless the http_read_timeout of its listener is longer"
    return (
        f"reading the backup took {seconds:.0f} s: the server refuses uploads slower than 30 s, {caveat}",
    )
