"""Reads the roles of a backup from a throwaway server, by its API, and finds their place in the live one."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.openbao.recovery.roles import RoleFolder, find_roles
from bao_backup.adapters.openbao.recovery.session import Session
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.recovery.item import Item
from bao_backup.core.recovery.roles import ROLE_ID, beside_original, kind_of, place_of_roles, select_role
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.executor.browse import serve_backup
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.catalog.source import SnapshotSource

_GONE = "the backup's server lists it, and does not return it"


class RoleOrder(NamedTuple):
    """Which roles are restored, and where to."""

    #: The backup's auth method, and the path in it.
    mount: Mount
    name: str
    recursive: bool
    into: str
    namespace: str
    version: int
    server_binary: Path | None


def prepare_roles(
    source: SnapshotSource, unsealed: Unsealed, order: RoleOrder, live: Session, warn: Callable[[str], None]
) -> tuple[list[Item], RoleFolder]:
    """The backup's roles, and their destination. The throwaway server has ended by then.

    Raises ConfigurationError, SecretNotInBackupError, SecretNotWrittenError, and as `serve_backup`.
    """
    mount = order.mount
    role = select_role(mount, order.name, recursive=order.recursive)
    if order.version:
        doing = f"restore {mount.full_path}{order.name}"
        raise ConfigurationError(doing, "roles have no versions", hint="name an older backup instead")
    place = place_of_roles(mount, role, order.into, order.namespace)
    destination = find_roles(live, place, kind_of(mount.type))
    if not order.name:
        warn(f"warning: only the roles of {mount.full_path} are restored, not its configuration")
    items = _read_roles(source, unsealed, order, role)
    if place.name == role:
        return items, destination
    item = replace(items[0], name=place.name)
    if ROLE_ID in item.data and (destination.read(role) or {}).get(ROLE_ID) == item.data[ROLE_ID]:
        item = beside_original(item, destination.path(role))
    return [item], destination


def _read_roles(source: SnapshotSource, unsealed: Unsealed, order: RoleOrder, role: str) -> list[Item]:
    """One role, or all of them."""
    with serve_backup(source, unsealed, order.server_binary) as server:
        connection = ConnectionSpec(addresses=(server.address,))
        access = ServerAccess(connection=connection, auth=Auth(method=AuthMethod.TOKEN), connect_seconds=30.0)
        with closing(Session(access, server.token)) as session:
            roles = RoleFolder(session, order.mount.full_path, kind_of(order.mount.type))
            items = []
            for name in roles.names():
                source.context.cancellation.raise_if_cancelled()
                if role in ("", name):
                    fields = roles.read(name)
                    items.append(Item(name, fields) if fields else Item(name, absent=_GONE, unreadable=True))
    if not items:
        hint = f"try an older backup; bao-backup browse ... -- bao list {roles.path('')} shows its roles"
        raise SecretNotInBackupError(f"read {roles.path(role)}", "the backup has no such role", hint=hint)
    return items
