"""Prepares a restore of secrets or policies for the API: its plan, and what carries it out."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from bao_backup.adapters.openbao.recovery.destinations import find_destination
from bao_backup.adapters.openbao.recovery.session import Session
from bao_backup.api.server import Server, access_of
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.recovery.item import Item
from bao_backup.core.recovery.place import place_of
from bao_backup.core.recovery.plan import Action, Step
from bao_backup.core.recovery.roles import is_auth
from bao_backup.executor.roles import RoleOrder, prepare_roles
from bao_backup.flows.barrier.engines import check_named, locate
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.catalog.source import SnapshotSource
from bao_backup.flows.recovery.many import ManyRestore
from bao_backup.flows.recovery.one import OneRestore
from bao_backup.flows.recovery.parallel import pause_of
from bao_backup.flows.recovery.source import read_item, read_items
from bao_backup.ports.recovery import Destination


@dataclass(frozen=True)
class RestorePlan:
    """What a restore of secrets or policies does. It holds no value."""

    #: How many steps have each action.
    counts: Mapping[Action, int]
    #: Sorted by path. They need not fit into memory, and can be iterated many times.
    steps: Iterable[Step] = field(repr=False)


class RestoreOrder(NamedTuple):
    """The caller's arguments."""

    path: str
    recursive: bool
    overwrite: bool
    into: str
    version: int
    server_binary: Path | None


class Prepared(NamedTuple):
    """A restore that has written nothing yet."""

    plan: RestorePlan
    check_rights: Callable[[], None]
    write: Callable[[], None]


@contextmanager
def prepare(
    source: SnapshotSource,
    unsealed: Unsealed,
    order: RestoreOrder,
    server: Server,
    warn: Callable[[str], None],
) -> Iterator[Prepared]:
    """Compare the backup with the server. The connections stay open inside."""
    if order.recursive and order.version:
        why = "version is for one secret, and recursive restores the current versions"
        raise ConfigurationError(f"restore {order.path}", why, hint="leave out one of them")
    keyrings = unsealed.keyrings
    mount, name = locate(source, keyrings, "", order.path, warn)
    with closing(Session(access_of(server))) as session:
        session.pause = pause_of(source.context)
        if is_auth(mount):
            asked = RoleOrder(
                mount, name, order.recursive, order.into, "", order.version, order.server_binary
            )
            roles, folder = prepare_roles(source, unsealed, asked, session, warn)
            # As for a secret, naming one role asks for it, whatever the server has.
            order = order._replace(overwrite=order.overwrite or not order.recursive)
            yield prepare_many(source, unsealed, roles, folder, order)
            return
        check_named(mount)
        place = place_of(mount, name, recursive=order.recursive, into=order.into)
        destination = find_destination(session, place, overwrite=order.overwrite)
        if order.recursive:
            items = read_items(source, keyrings, mount, name, warn)
            yield prepare_many(source, unsealed, items, destination, order)
        else:
            _, item = read_item(source, keyrings, mount, name, order.version, place.name)
            yield _prepare_one(OneRestore(destination, item))


def prepare_many(
    source: SnapshotSource,
    unsealed: Unsealed,
    items: Iterable[Item],
    destination: Destination,
    order: RestoreOrder,
) -> Prepared:
    """Plan the restore of these items."""
    restore = ManyRestore(destination, unsealed.keyrings.aes, source.context)
    restore.plan(items, overwrite=order.overwrite, whole_folder=order.recursive)
    return Prepared(RestorePlan(restore.counts, restore.steps), restore.check_rights, restore.write)


def _prepare_one(restore: OneRestore) -> Prepared:
    """The server judges the rights for one secret, when it is written."""
    action = Action.OVERWRITE if restore.existed else Action.CREATE
    step = Step(action=action, path=restore.path, note="; ".join(restore.warnings))
    return Prepared(RestorePlan(dict.fromkeys(Action, 0) | {action: 1}, (step,)), lambda: None, restore.write)
