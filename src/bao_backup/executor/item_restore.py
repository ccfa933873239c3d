"""`secrets restore`, for the command line and the API: plans the restore of secrets, policies or roles."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.openbao.recovery.destinations import find_destination
from bao_backup.adapters.openbao.recovery.logins import Folders, folders_of
from bao_backup.adapters.openbao.recovery.roles import find_method
from bao_backup.adapters.openbao.recovery.session import Session
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.recovery.item import Item
from bao_backup.core.recovery.place import place_of
from bao_backup.core.recovery.plan import Action, Step
from bao_backup.core.recovery.roles import (
    CEL_ROLES,
    CRLS,
    ROLE_FOLDERS,
    ROLE_ID,
    beside_original,
    is_auth,
    kind_of,
    place_of_roles,
    select_role,
)
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.executor.browse import serve_backup
from bao_backup.flows.barrier.engines import check_named, locate
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.catalog.source import SnapshotSource
from bao_backup.flows.recovery.many import ManyRestore
from bao_backup.flows.recovery.one import OneRestore
from bao_backup.flows.recovery.parallel import pause_of
from bao_backup.flows.recovery.source import read_item, read_items
from bao_backup.ports.recovery import Destination

_GONE = "the backup's server lists it, and does not return it"
#: Items by the folder of the API. No list is empty.
_ByFolder = dict[str, list[Item]]


class ItemRequest(NamedTuple):
    """What is restored, and where to. The fields are the options of `secrets restore`."""

    path: str
    recursive: bool = False
    overwrite: bool = False
    into: str = ""
    #: 0 is the current one.
    version: int = 0
    #: With a slash at its end. Empty for the root.
    namespace: str = ""


@dataclass(frozen=True)
class RestorePlan:
    """What a restore of secrets or policies does. It holds no value."""

    #: How many steps have each action.
    counts: Mapping[Action, int]
    #: Sorted by path. They need not fit into memory, and can be iterated many times.
    steps: Iterable[Step] = field(repr=False)


class ItemRestore:
    """One request to one running cluster. Close it after the writes.

    Making it finds the leader, so that a wrong address fails before anybody types a key. Raises
    ConfigurationError, and as `Session`.
    """

    def __init__(self, request: ItemRequest, access: ServerAccess) -> None:
        if request.recursive and request.version:
            why = "--version is for one secret, and --recursive restores the current versions"
            raise ConfigurationError(f"restore {request.path}", why, hint="leave out one of them")
        self._request = request
        self._session = Session(access)
        #: The leader's.
        self.address = self._session.address

    def close(self) -> None:
        """Close the connections."""
        self._session.close()

    def plan(
        self, source: SnapshotSource, unsealed: Unsealed, binary: Path | None, warn: Callable[[str], None]
    ) -> OneRestore | ManyRestore:
        """Compare the backup with the server, and write nothing. `binary`: the server that reads roles.

        Raises ConfigurationError, SecretNotInBackupError, SecretNotWrittenError, and as `serve_backup`.
        """
        request, keyrings = self._request, unsealed.keyrings
        self._session.set_pause(pause_of(source.context))
        mount, name = locate(source, keyrings, request.namespace, request.path, warn)
        items: Iterable[Item]
        destination: Destination
        if is_auth(mount):
            items, destination = self._roles(
                mount, name, partial(_read_roles, source, unsealed, binary), warn
            )
        else:
            check_named(mount)
            place = place_of(
                mount, name, recursive=request.recursive, into=request.into, namespace=request.namespace
            )
            if not request.recursive:
                secret, item = read_item(source, keyrings, mount, name, request.version, place.name)
                destination = find_destination(self._session, place, warn, overwrite=request.overwrite)
                return OneRestore(destination, secret, item)
            destination = find_destination(self._session, place, warn, overwrite=request.overwrite)
            items = read_items(source, keyrings, mount, name, warn)
        restore = ManyRestore(destination, keyrings.aes, source.context)
        if mount.tainted and request.recursive:
            restore.incomplete = (
                f"the backup may lack a part of {mount.full_path}: it was being removed or moved"
            )
            warn(f"warning: {restore.incomplete}")
        # As for a secret, naming one role asks for it, whatever the server has.
        overwrite = request.overwrite or not request.recursive
        restore.plan(items, overwrite=overwrite, whole_folder=request.recursive)
        return restore

    def _roles(
        self, mount: Mount, name: str, read: Callable[[Mount, str], _ByFolder], warn: Callable[[str], None]
    ) -> tuple[list[Item], Destination]:
        """The backup's roles with what restricts them, and their destination."""
        request, kind = self._request, kind_of(mount.type)
        role = select_role(mount, name, recursive=request.recursive)
        if request.version:
            doing = f"restore {mount.full_path}{name}"
            raise ConfigurationError(doing, "roles have no versions", hint="name an older backup instead")
        place = place_of_roles(mount, role, request.into, request.namespace)
        engine = find_method(self._session, place, kind)
        if not name:
            warn(f"warning: only the roles of {mount.full_path} are restored, not its configuration")
        found, folders, main = read(mount, role), folders_of(self._session, engine, kind), ROLE_FOLDERS[kind]
        if name:
            found.pop(CEL_ROLES, None)
        if not found.keys() - {CRLS}:
            path = mount.full_path + main
            hint = f"try an older backup; bao-backup browse ... -- bao list {path} shows its roles"
            raise SecretNotInBackupError(f"read {path}{role}", "the backup has no such role", hint=hint)
        if place.name != role:
            item = replace(found[main][0], name=place.name)
            if ROLE_ID in item.data and (folders[main].read(role) or {}).get(ROLE_ID) == item.data[ROLE_ID]:
                item = beside_original(item, folders[main].path(role))
            found[main] = [item]
        if found.keys() == {main}:
            return found[main], folders[main]
        items = [replace(item, name=folder + item.name) for folder in found for item in found[folder]]
        return items, Folders(self._session, engine, {folder: folders[folder] for folder in (main, *found)})


def _read_roles(
    source: SnapshotSource, unsealed: Unsealed, binary: Path | None, mount: Mount, role: str
) -> _ByFolder:
    """One role or all of them, and all revocation lists, by the API of a throwaway server."""
    found: _ByFolder = {}
    with serve_backup(source, unsealed, binary) as server:
        connection = ConnectionSpec(addresses=(server.address,))
        access = ServerAccess(connection=connection, auth=Auth(method=AuthMethod.TOKEN), connect_seconds=30.0)
        with closing(Session(access, server.token)) as session:
            for prefix, folder in folders_of(session, mount.full_path, kind_of(mount.type)).items():
                for name in folder.names():
                    source.context.cancellation.raise_if_cancelled()
                    if role in ("", name) or prefix == CRLS:
                        fields = folder.read(name)
                        item = Item(name, fields) if fields else Item(name, absent=_GONE, unreadable=True)
                        found.setdefault(prefix, []).append(replace(item, restricts=prefix == CRLS))
    return found
