"""Checks that a backup is the expected one, and that it fits the server."""

from __future__ import annotations

from collections.abc import Sequence

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.restore import (
    BackupUnexpectedError,
    OtherKeysError,
    OtherSealError,
    SnapshotNewerError,
)
from bao_backup.core.products import product_of_version
from bao_backup.core.restore.settings import BackupChoice
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.contents import Contents, Inventory, Seal, Server
from bao_backup.core.snapshot.inventory import version_order

#: In seconds. By default, a server reads a request for 30 s (docs/decisions/0011-how-a-restore-ends.md).
LONG_TO_READ = 20.0
CONFIGURE_SEAL = "configure the backup's seal before the next start (no seal stanza for shamir)"
_REFUSED = "the server will refuse it"
_ENTERPRISE = "+ent"
_SERIES = (
    "restore into a server of that version or a newer one: an older server accepts it with force, but never"
    " becomes active again"
)


# --- the expected backup --------------------------------------------------------------------


def check_expected(what: str, wanted: BackupChoice, contents: Contents, receipt: Receipt | None) -> None:
    """Raise BackupUnexpectedError for the first unexpected property. `what` names the backup."""
    cluster_id = receipt.cluster.id if receipt else ""
    pairs = (
        ("SHA-256", wanted.sha256, contents.sha256),
        ("size", _text(wanted.size), _text(contents.size)),
        ("cluster id", wanted.cluster_id, cluster_id),
        ("version", _plain(wanted.version), _plain(snapshot_version(contents, receipt))),
    )
    for name, expected, found in pairs:
        if expected and expected != found:
            why = f"its {name} is {found}" if found else f"its {name} is unknown"
            raise BackupUnexpectedError(f"restore {what}", f"{why}, expected {expected}")


def snapshot_version(contents: Contents, receipt: Receipt | None) -> str:
    """The newest server version in the snapshot or its receipt. Empty if there is none."""
    said = receipt.cluster.server_version if receipt else ""
    return max((contents.inventory.server_version, said), key=version_order)


def product_of_backup(inventory: Inventory, version: str = "") -> str:
    """The product that made a backup, "OpenBao" or "Vault". Empty if it is unknown.

    Args:
        inventory: of the snapshot. That of an older receipt may not name the product.
        version: of the server, from the receipt.
    """
    return inventory.product or product_of_version(version or inventory.server_version)


def _text(size: int | None) -> str:
    return "" if size is None else str(size)


def _plain(version: str) -> str:
    """The version without a leading "v"."""
    return version.removeprefix("v")


# --- the server ---------------------------------------------------------------------


def compare_products(backup: str, server: str) -> tuple[str, ...]:
    """A warning if one is known to be Vault and the other OpenBao."""
    if not backup or not server or backup == server:
        return ()
    warning = (
        f"the backup is from {backup}, and the server is {server}: secrets engines and auth methods that"
        f" {server} lacks will return 404, and it may not start with this data; restore into {backup},"
        " unless you mean to migrate"
    )
    return (warning,)


def compare_versions(
    what: str, snapshot: str, server: str, *, force: bool, products: tuple[str, str] = ("", "")
) -> tuple[str, ...]:
    """Warnings about the two versions. Raises SnapshotNewerError for a newer snapshot without force.

    Even force does not allow a later release series: OpenBao 2.6 accepts the data of 2.7, but can never
    become active again. Versions are compared as numbers, without build metadata such as "+ent".
    `products` are those of the snapshot and of the server.
    """
    snapshot, server = _plain(snapshot), _plain(server)
    ours, theirs = version_order(snapshot), version_order(server)
    if not ours or not theirs:
        both = f"the snapshot's is {snapshot or 'unknown'}, the server's {server or 'unknown'}"
        return (*compare_products(*products), f"the versions were not compared: {both}")
    warnings = [*compare_products(*products)]
    if ours > theirs:
        why = f"the backup is from version {snapshot}, and the server runs the older version {server}"
        hint = _SERIES
        if warnings:
            why = f"the backup is from {products[0]} {snapshot}, and the server is {products[1]} {server}"
            hint = f"restore into {products[0]} {snapshot} or a later version"
        if ours[:2] > theirs[:2]:
            raise SnapshotNewerError(f"restore {what}", why, hint=hint)
        if not force:
            raise SnapshotNewerError(f"restore {what}", why)
        warnings.append(f"the snapshot is from version {snapshot}, newer than the server's {server}")
    if ours[0] != theirs[0] and not all(products):
        warnings.append(
            f"the snapshot is from version {snapshot}, the server's is {server}: another major version or"
            " product"
        )
    if _ENTERPRISE in snapshot and _ENTERPRISE not in server:
        warnings.append(
            f"the snapshot is from an Enterprise server ({snapshot}), and this server is not one ({server})"
        )
    return tuple(warnings)


def needs_other_seal(inventory: Inventory, server: Seal, server_keys: tuple[str, ...]) -> bool:
    """Whether the server could not start with the backup's data and the seal of its configuration.

    A transit seal only has the version of its key, so different keys cannot be distinguished.
    """
    backup, keys = inventory.seal, set(inventory.seal_keys)
    if backup is None:
        return False
    if backup.type != server.type:
        return True
    return backup.type != "transit" and bool(keys and server_keys) and not keys & set(server_keys)


def compare_seals(
    inventory: Inventory,
    server: Seal,
    server_keys: tuple[str, ...],
    leader: Leader,
    *,
    force: bool,
    accepted: bool,
) -> tuple[str, ...]:
    """Warnings about the two seals. Equal seals do not prove equal keys.

    Args:
        inventory: of the backup.
        server: the server's seal.
        server_keys: the names of its keys. Empty if they are unknown.
        leader: of the server.
        force: whether the restore is forced.
        accepted: somebody said that the keys of the backup's time are at hand.

    Raises OtherSealError if the server would accept the backup, but could not start with it.
    """
    if inventory.seal is None:
        return (f"the snapshot does not name its seal; the server's is {server.describe()}",)
    both = f"the backup's seal is {inventory.seal_in_words}, the server's is {server.describe(server_keys)}"
    if not needs_other_seal(inventory, server, server_keys):
        if server.automatic or inventory.seal == server:
            return ()
        then = "after the restore it is unsealed with the backup's keys" if force else _REFUSED
        return (f"{both}: {then}",)
    if not force:
        return (f"{both}: {_REFUSED}",)
    if not accepted:
        raise OtherSealError(f"restore into {leader.address}", f"{both}: {CONFIGURE_SEAL}")
    return (f"{both}: {CONFIGURE_SEAL}",)


def compare_clusters(
    receipt: Receipt | None, leader: Leader, *, own: bool, force: bool, automatic: bool = False
) -> tuple[str, ...]:
    """Warnings about the origin of the backup.

    Args:
        receipt: of the backup.
        leader: of the server.
        own: the backup is in the cluster's own folder.
        force: whether the restore is forced.
        automatic: the backup has an automatic seal. With its key, a server needs no force.
    """
    if receipt is None:
        return (
            "the backup has no receipt: only its own checksums were verified, and its cluster is unknown",
        )
    there = receipt.cluster
    if is_foreign(receipt, leader):
        words = f"the backup is from another cluster ({there.namespace}/{there.name}, id {there.id})"
        refused = "a server with other keys is likely to refuse it without force: true (--force)"
        return (words if force or automatic else f"{words}: {refused}",)
    if not own:
        return (f"the backup is from another cluster's folder ({there.namespace}/{there.name})",)
    return ()


def may_be_of_other_nodes(
    contents: Contents,
    receipt: Receipt | None,
    leader: Leader,
    members: Sequence[str] | None,
    server_keys: str,
) -> bool:
    """Whether the backup is, or may be, from other nodes than the server's.

    Args:
        contents: of the backup.
        receipt: of the backup.
        leader: of the server.
        members: the Raft addresses of the server. None if they are unknown.
        server_keys: the key generation of the server's data. Empty if it is unknown.
    """
    # A restored copy has the id and the keys of its source, but nodes of its own.
    if is_foreign(receipt, leader) or is_from_other_servers(contents.meta.servers, members):
        return True
    if receipt is not None and receipt.cluster.id and leader.cluster_id:
        return False
    return not server_keys or server_keys != contents.inventory.key_generation


def compare_members(contents: Contents, members: Sequence[str] | None) -> tuple[str, ...]:
    """Warnings about the nodes in a snapshot from other nodes. `members` are the server's, if they are known.

    After the restore, a standby looks for its leader among these nodes. If one of them still runs, it removes
    the standby for good (docs/decisions/0011-how-a-restore-ends.md).
    """
    if members is not None and len(members) == 1:
        return ()
    named = ", ".join(server.address for server in contents.meta.servers) or "it does not name them"
    warning = (
        f"the nodes in the snapshot ({named}) must be gone, or out of reach of this cluster's nodes: a"
        " standby that reaches one of them may be removed from its cluster for good"
    )
    return (warning,)


def is_from_other_servers(servers: Sequence[Server], members: Sequence[str] | None) -> bool:
    """Whether the nodes in a snapshot are known to be none of the server's Raft `members`."""
    addresses = {server.address for server in servers}
    return bool(members and addresses and addresses.isdisjoint(members))


def compare_safety_backup(
    contents: Contents, receipt: Receipt | None, members: Sequence[str] | None
) -> tuple[str, ...]:
    """A warning about the safety backup of a restore into other servers.

    It is in the cluster's own folder, and that of a restored copy even has the cluster's id and keys.
    """
    is_safety = receipt is not None and receipt.trigger is Trigger.PRE_RESTORE
    if not (is_safety and is_from_other_servers(contents.meta.servers, members)):
        return ()
    named = ", ".join(server.address for server in contents.meta.servers)
    return (f"this safety backup was taken from other servers ({named}): it does not undo a restore here",)


def is_foreign(receipt: Receipt | None, leader: Leader) -> bool:
    """Whether the backup is known to be of another cluster than the server's."""
    ids = {receipt.cluster.id if receipt else "", leader.cluster_id}
    return len(ids - {""}) == 2


def unseal_keys_differ(inventory: Inventory, server: Seal, receipt: Receipt | None, leader: Leader) -> bool:
    """Whether another key generation is certain to mean other unseal keys.

    OpenBao's `sys/rotate/root` makes a new generation, and keeps the unseal keys.
    """
    return is_foreign(receipt, leader) or inventory.seal not in (None, server)


def compare_keys(
    contents: Contents,
    server_keys: str,
    receipt: Receipt | None,
    leader: Leader,
    *,
    seal: Seal,
    accepted: bool,
) -> tuple[str, ...]:
    """Warnings about the unseal keys that are valid after a forced restore.

    Args:
        contents: of the backup.
        server_keys: the key generation of the server's data. Empty if it is unknown.
        receipt: of the backup.
        leader: of the server.
        seal: the server's.
        accepted: somebody said that the keys of the backup's time are at hand.

    Raises OtherKeysError if the backup is from this cluster, but from before a rekey: the server would
    continue to work until its next start, and then need the old keys.
    """
    if contents.inventory.seal is not None and contents.inventory.seal.automatic:
        return ()  # automatic seals: they were compared already
    backup = contents.inventory.key_generation
    if not server_keys or not backup:
        return ("the current unseal keys may not work afterwards: keep those from the time of the backup",)
    if backup == server_keys:
        return ()
    words, since = (
        "afterwards only the unseal keys from the time of the backup will unseal the server",
        "a rekey",
    )
    if unseal_keys_differ(contents.inventory, seal, receipt, leader):
        words += ", not the current seal" if seal.automatic else ", not the current ones"
    else:
        words += "; they match the current ones only if just the root key was rotated"
        since += ", or a rotation of the root key"
    same = receipt is not None and bool(leader.cluster_id) and receipt.cluster.id == leader.cluster_id
    if same and not accepted:
        why = f"the keys have changed since the backup ({since}): {words}"
        raise OtherKeysError(f"restore into {leader.address}", why)
    return (words,)


def slow_source(seconds: float) -> tuple[str, ...]:
    """A warning about a backup that took long to read."""
    if seconds < LONG_TO_READ:
        return ()
    unless = "unless the http_read_timeout of its listener is longer"
    return (
        f"reading the backup took {seconds:.0f} s: the server refuses uploads slower than 30 s, {unless}",
    )
