"""For `secrets restore`: what the backup has below a path of one mount, and where it goes at the server."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.auth_methods import find_method, folders_of
from bao_backup.adapters.openbao.secrets.destinations import Engine, find_engine, find_namespace
from bao_backup.adapters.openbao.secrets.folder import OUTSIDE, Folders
from bao_backup.adapters.openbao.secrets.kind import Kind, Part
from bao_backup.adapters.openbao.secrets.kinds.mount_config import setting_of
from bao_backup.adapters.openbao.secrets.policies import PASSWORD_POLICIES, PasswordPolicies
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.temporary_settings import TemporaryFlag
from bao_backup.core.barrier.mounts import Mount, decompress
from bao_backup.core.barrier.sealed import namespace_prefix
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import read_data
from bao_backup.core.secrets.location import place_of
from bao_backup.core.secrets.mount_requests import other_lifetimes
from bao_backup.core.secrets.roles import (
    CEL_ROLES,
    CONFIG,
    CRLS,
    ROLE_FOLDERS,
    ROLE_ID,
    beside_original,
    folder_of,
    kind_of,
    place_of_roles,
    select_role,
)
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.snapshot.entries import Entry
from bao_backup.core.text import count_in_words
from bao_backup.executor.browse import serve_backup
from bao_backup.flows.barrier.entries import raise_if_damaged
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.secrets.get import read_folder, read_records
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports.secrets import Destination, TemporarySetting

_GONE = "the server that loaded the backup lists it, but does not return it"


class Branch(NamedTuple):
    """Items, and the folder at the server that their names are relative to."""

    items: Iterable[Item]
    destination: Destination


class Selection(NamedTuple):
    """A path in a mount of the backup, with the options of `secrets restore` that bear on it."""

    name: str
    recursive: bool = True
    into: str = ""
    namespace: str = ""
    #: With --enable, a whole mount may be empty, and each item brings the mount's configuration.
    enable: bool = False


@dataclass
class Backup:
    """The opened backup. `stack` ends its throwaway server, and `binary` is that server's program."""

    source: SnapshotSource
    unsealed: Unsealed
    binary: Path | None
    stack: ExitStack
    warn: Callable[[str], None]
    #: Those of the mounts whose branches were made.
    temporary: list[TemporarySetting] = field(default_factory=list)
    #: The paths at the server of the password policies that are in the plan. Engines may share one.
    password_policies: set[str] = field(default_factory=set)

    @cached_property
    def served(self) -> Session:
        """A session with the throwaway server, which starts at the first use."""
        server = self.stack.enter_context(serve_backup(self.source, self.unsealed, self.binary))
        connection = ConnectionSpec(addresses=(server.address,))
        access = ServerAccess(connection=connection, auth=Auth(method=AuthMethod.TOKEN), connect_seconds=30.0)
        return self.stack.enter_context(closing(Session(access, server.token)))


@dataclass
class OpenEngine:
    """The `StoredEngine` of a mount."""

    backup: Backup
    mount: Mount

    def records(self, folder: str) -> Iterator[tuple[str, bytes]]:
        """The opened records in a storage folder."""
        top = self.mount.folder + folder.encode()
        for entry in read_folder(self.backup.source, top):
            yield entry[0][len(top) :].decode("utf-8", "replace"), self._open(entry)

    def record(self, name: str) -> bytes | None:
        """One opened record."""
        found = [*read_records(self.backup.source, {self.mount.folder + name.encode()})]
        return self._open(found[0]) if found else None

    def served(self) -> Session:
        """The throwaway server."""
        return self.backup.served

    def names(self) -> Iterator[str]:
        """The storage paths of all its records."""
        top = self.mount.engine_folder
        return (
            path[len(top) :].decode("utf-8", "replace") for path, _ in read_folder(self.backup.source, top)
        )

    def _open(self, entry: Entry) -> bytes:
        gaps = Gaps()
        text = gaps.decrypt(self.backup.unsealed.keyrings, *entry)
        raise_if_damaged(self.backup.source, gaps)
        return decompress(text or b"")


def load_part(stored: OpenEngine, part: Part, name: str | None = None, beside: str = "") -> Iterator[Item]:
    """The items of a part, named by their paths in the engine. `beside`: the part that `name` is in."""
    for item in part.load_beside(stored, beside, name) if beside else part.load(stored, name):
        stored.backup.source.context.cancellation.raise_if_cancelled()
        stage = part.stage if item.stage == Stage.ITEM else item.stage
        blocks = item.blocks and part.blocks
        yield replace(item, name=part.prefix + item.name, stage=stage, beside=bool(beside), blocks=blocks)


def branch_of_kind(session: Session, stored: OpenEngine, kind: Kind, selection: Selection) -> Branch:
    """An engine, one of its parts, or one item with the parts that come along."""
    mount, name = stored.mount, selection.name
    doing = f"restore {mount.full_path}{name}"
    place = place_of(
        mount, name, recursive=selection.recursive, into=selection.into, namespace=selection.namespace
    )
    engine = _checked(stored, find_engine(session, place, {mount.type}, mount.type))
    parts, inner = kind.parts(session, engine), place.path.removeprefix(engine)
    for flag in (part for part in parts if isinstance(part, TemporaryFlag)):
        # One item is written as fast as the flag, and must not end the protection of an unfinished mount.
        if selection.recursive or selection.enable or not flag.protects:
            flag.attach(stored)
            stored.backup.temporary.append(flag)

    def branch(items: Iterable[Item], listed: Sequence[Part]) -> Branch:
        folders: dict[str, Destination] = {part.prefix: part for part in parts}
        if kind.uses_password_policies:
            policies = PasswordPolicies(session, find_namespace(session, place, engine))
            folders[OUTSIDE + policies.path("")] = policies
            items = _with_password_policies(stored, items, policies)
        return Branch(items, Folders(session, engine, folders, [part.prefix for part in listed]))

    if not name:
        if inner:
            raise ConfigurationError(doing, "--into names a path inside an engine", hint=f"use {engine}")
        return branch(chain(*(load_part(stored, part) for part in parts), _account(stored, kind)), parts)
    part, wanted = _select(parts, name, doing, recursive=selection.recursive)
    new_name = inner.removeprefix(part.prefix)
    if not inner.startswith(part.prefix) or bool(new_name) != bool(wanted) or "/" in new_name:
        hint = f"use --into {engine}{part.prefix}{'NAME' if wanted else ''}"
        raise ConfigurationError(doing, "--into names a different kind of path", hint=hint)
    renamed = new_name and new_name != wanted
    if wanted == "default" and part.prefix in kind.defaults:
        wanted = (read_data(stored.record(kind.defaults[part.prefix]) or b"") or {}).get(wanted) or wanted
    found = load_part(stored, part, wanted)
    if (first := next(found, None)) is None:
        hint = "to find the backups that have it, run bao-backup secrets history"
        raise SecretNotInBackupError(
            f"read {mount.full_path}{name}", "the backup has nothing at this path", hint=hint
        )
    first = replace(first, name=inner if renamed else first.name, named=not selection.recursive)
    others = [
        each
        for each in parts
        if each is not part and (each.always or (each.with_enable and selection.enable))
    ]
    rest = [each for each in parts if each is not part and each not in others]
    items = chain(
        [first],
        found,
        *(load_part(stored, each) for each in others),
        *(load_part(stored, each, wanted, part.prefix) for each in rest),
    )
    return branch(items, (part, *others))


def _with_password_policies(
    stored: OpenEngine, items: Iterable[Item], policies: PasswordPolicies
) -> Iterator[Item]:
    """The items, and the password policies that they need, as far as the backup has them."""
    folder = namespace_prefix(stored.mount.folder) + b"sys/"
    system = OpenEngine(stored.backup, replace(stored.mount, path="sys/", type="system", folder=folder))
    planned = stored.backup.password_policies
    for item in items:
        names = {
            path: path.removeprefix(PASSWORD_POLICIES)
            for path in item.needs
            if path.startswith(PASSWORD_POLICIES)
        }
        for name in names.values():
            if (path := policies.path(name)) not in planned:
                planned.add(path)
                for policy in load_part(system, policies, name):
                    yield replace(policy, name=OUTSIDE + path, beside=True)
        needs = (policies.path(names[path]) if path in names else path for path in item.needs)
        yield replace(item, needs=tuple(needs))


def _checked(stored: OpenEngine, found: Engine) -> str:
    """The path of the server's mount, after a warning if it has other lifetimes than the backup's."""
    for warning in other_lifetimes(stored.mount, found.path, found.config):
        stored.backup.warn(warning)
    return found.path


def _select(parts: Sequence[Part], name: str, doing: str, *, recursive: bool) -> tuple[Part, str | None]:
    """The part that a path is in, and the name in it. None for a whole folder."""
    for part in parts:
        is_folder = part.prefix.endswith("/")
        if is_folder and name in (part.prefix, part.prefix[:-1]):
            if not recursive:
                raise ConfigurationError(doing, "the path is a folder", hint="use --recursive")
            return part, None
        if name == part.prefix or (is_folder and name.startswith(part.prefix)):
            if recursive:
                raise ConfigurationError(doing, "the path is not a folder", hint="remove --recursive")
            return part, name.removeprefix(part.prefix)
    paths = ", ".join(part.prefix + "NAME" * part.prefix.endswith("/") for part in parts)
    raise ConfigurationError(
        doing, "this path cannot be restored", hint=f"in this engine, you can restore: {paths}"
    )


def _account(stored: OpenEngine, kind: Kind) -> Iterator[Item]:
    """Warn of the records that cannot come back. Returns an item for each folder of unknown ones."""
    known, counts = sorted(kind.records, key=len, reverse=True), Counter[str]()
    for name in stored.names():
        counts[next((each for each in known if name.startswith(each)), "".join(name.partition("/")[:2]))] += 1
    for prefix, count in counts.items():
        records = count_in_words(count, "record")
        if prefix not in kind.records:
            yield Item(
                prefix, absent=f"{records} of an unknown kind; secrets list --raw shows more", left_out=True
            )
        elif consequence := kind.records[prefix]:
            stored.backup.warn(
                f"warning: {stored.mount.full_path}{prefix}: {records} cannot be restored: {consequence}"
            )


def branch_of_roles(session: Session, stored: OpenEngine, selection: Selection) -> Branch:
    """The roles of an auth method with what restricts them, by the API of a throwaway server."""
    mount, name, kind = stored.mount, selection.name, kind_of(stored.mount.type)
    role = select_role(mount, name, recursive=selection.recursive)
    main = folder_of(mount, name)
    if selection.into and main != ROLE_FOLDERS[kind]:
        why, hint = (
            f"--into cannot be used for {main} alone",
            "remove --into, or restore the whole auth method",
        )
        raise ConfigurationError(f"restore {mount.full_path}{name}", why, hint=hint)
    place = place_of_roles(mount, role, selection.into, selection.namespace)
    absent = session.is_absent(place.path)
    engine = mount.full_path if absent else _checked(stored, find_method(session, place, kind))
    if not (name or selection.enable):
        what = f"only the roles of {mount.full_path} are restored; --enable adds its configuration"
        stored.backup.warn(f"warning: {what}")
    found, folders = _read_roles(stored, main if name else "", role), folders_of(session, engine, kind)
    if main not in found and (name or not (selection.enable or CEL_ROLES in found)):
        path = mount.full_path + main
        hint = f"try an older backup; bao-backup secrets history {path} finds one"
        what = "revocation list" if main == CRLS else "role"
        raise SecretNotInBackupError(f"read {path}{role}", f"the backup has no such {what}", hint=hint)
    if selection.into and place.name != role:
        item = replace(found[main][0], name=place.name)
        if ROLE_ID in item.data and (folders[main].read(role) or {}).get(ROLE_ID) == item.data[ROLE_ID]:
            item = beside_original(item, folders[main].path(role))
        found[main] = [item]
    if found.keys() == {main}:
        return Branch(found[main], folders[main])
    items = [replace(item, name=folder + item.name) for folder in found for item in found[folder]]
    return Branch(items, Folders(session, engine, {folder: folders[folder] for folder in (main, *found)}))


def _read_roles(stored: OpenEngine, only: str, role: str) -> dict[str, list[Item]]:
    """The items by the folders of the API. No list is empty.

    With `only`, those of that folder, or its one `role`. Certificates bring all revocation lists.
    """
    found: dict[str, list[Item]] = {}
    mount = stored.mount
    if all(name in ("config", "salt") for name in stored.names()):
        return found  # no server needs to start
    for prefix, folder in folders_of(stored.served(), mount.full_path, kind_of(mount.type)).items():
        stage = Stage.RESTRICTION if prefix == CRLS else Stage.ITEM
        for name in folder.names():
            stored.backup.source.context.cancellation.raise_if_cancelled()
            selected = role in ("", name) if prefix == only else not only or prefix == CRLS
            if selected:
                fields = folder.read(name)
                item = Item(name, fields) if fields else Item(name, absent=_GONE, unreadable=True)
                found.setdefault(prefix, []).append(replace(item, stage=stage))
    return found


def branch_of_password_policies(session: Session, stored: OpenEngine, selection: Selection) -> Branch:
    """One password policy or all of them. `stored` is the system mount of their namespace."""
    path = stored.mount.path + selection.name
    doing, policies = (
        f"restore {stored.mount.namespace}{path}",
        PasswordPolicies(session, stored.mount.namespace),
    )
    if selection.into:
        why = "engines refer to a password policy by its name"
        raise ConfigurationError(doing, why, hint="remove --into")
    _, name = _select([policies], path, doing, recursive=selection.recursive)
    if not (items := [*policies.load(stored, name)]):
        raise SecretNotInBackupError(doing, "the backup has nothing at this path", hint="try an older backup")
    return Branch(items, policies)


def branch_of_setting(session: Session, stored: OpenEngine, selection: Selection) -> Branch:
    """The configuration of an auth method, named alone."""
    mount, into = stored.mount, selection.into
    doing = f"restore {mount.full_path}{CONFIG}"
    if selection.recursive:
        raise ConfigurationError(doing, "the path is not a folder", hint="remove --recursive")
    if into and not into.endswith(f"/{CONFIG}"):
        raise ConfigurationError(
            doing, "--into names a different kind of path", hint=f"use auth/METHOD/{CONFIG}"
        )
    place = place_of_roles(mount, "", into.removesuffix(CONFIG), selection.namespace)
    absent = session.is_absent(place.path)
    engine = mount.full_path if absent else find_method(session, place, kind_of(mount.type)).path
    setting = setting_of(session, mount, engine)
    if not (setting and (items := [*setting.load(stored, "")])):
        raise SecretNotInBackupError(doing, "the backup has nothing at this path", hint="try an older backup")
    return Branch([replace(item, named=True, stage=setting.stage) for item in items], setting)
