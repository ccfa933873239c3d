"""Builds the branches of `secrets restore`.

A branch is the items below one path of a mount in the backup, together with their destination on the server.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.auth_methods import auth_method_folders, find_auth_method
from bao_backup.adapters.openbao.secrets.destinations import Engine, find_engine, find_namespace
from bao_backup.adapters.openbao.secrets.engine_parts import EngineKind, EnginePart
from bao_backup.adapters.openbao.secrets.folder import EXTERNAL_PATH_MARKER, CompositeFolder
from bao_backup.adapters.openbao.secrets.kinds.mount_config import mount_config_part
from bao_backup.adapters.openbao.secrets.policies import PASSWORD_POLICIES, PasswordPolicies
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.adapters.openbao.secrets.temporary_settings import TemporaryFlag
from bao_backup.core import shell
from bao_backup.core.barrier.mounts import Mount, decompress
from bao_backup.core.barrier.sealed import namespace_prefix
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.formatting import format_count
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.location import resolve_location
from bao_backup.core.secrets.mount_requests import ttl_warnings
from bao_backup.core.secrets.roles import (
    CEL_ROLES,
    CONFIG,
    CRLS,
    ROLE_FOLDERS,
    ROLE_ID,
    auth_folder,
    canonical_auth_type,
    resolve_role_location,
    select_role,
    without_role_id,
)
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.snapshot.entries import Entry
from bao_backup.executor.browse import serve_backup
from bao_backup.flows.barrier.entries import raise_if_damaged
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.secrets.get import read_folder, read_records
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports import Detail
from bao_backup.ports.secrets import Destination, TemporarySetting

_UNREADABLE_ROLE_REASON = "the server that loaded the backup lists it, but does not return it"


class Branch(NamedTuple):
    """Items, and the folder on the server that their names are relative to."""

    items: Iterable[Item]
    destination: Destination


class PathSelection(NamedTuple):
    """A path in a mount of the backup, with the options of `secrets restore` that affect it."""

    name: str
    recursive: bool = True
    into: str = ""
    namespace: str = ""
    #: With --enable, a whole mount may be empty, and the mount's configuration is restored with any item.
    enable: bool = False


@dataclass
class OpenBackup:
    """The unsealed backup. `stack` stops its scratch server, and `binary` is that server's executable."""

    source: SnapshotSource
    unsealed: Unsealed
    binary: Path | None
    stack: ExitStack
    warn: Callable[[str], None]
    #: The temporary settings of the branches built so far.
    temporary_settings: list[TemporarySetting] = field(default_factory=list)
    #: The server paths of the password policies that are already in the plan. Engines may share one.
    password_policies: set[str] = field(default_factory=set)

    @cached_property
    def scratch_session(self) -> Session:
        """A session with the scratch server, which starts on first use."""
        server = self.stack.enter_context(serve_backup(self.source, self.unsealed, self.binary))
        connection = ConnectionSpec(addresses=(server.address,))
        access = ServerAccess(connection=connection, auth=Auth(method=AuthMethod.TOKEN), connect_seconds=30.0)
        return self.stack.enter_context(closing(Session(access, server.token)))


@dataclass
class OpenEngine:
    """The `StoredEngine` of a mount."""

    backup: OpenBackup
    mount: Mount

    def records(self, folder: str) -> Iterator[tuple[str, bytes]]:
        """Yield the name and the plaintext of each record in a storage folder."""
        prefix = self.mount.folder + folder.encode()
        for entry in read_folder(self.backup.source, prefix):
            yield entry[0][len(prefix) :].decode("utf-8", "replace"), self._decrypt(entry)

    def record(self, name: str) -> bytes | None:
        """Return the plaintext of one record, or None if it does not exist."""
        entries = [*read_records(self.backup.source, {self.mount.folder + name.encode()})]
        return self._decrypt(entries[0]) if entries else None

    def scratch_session(self) -> Session:
        """Return the session with the scratch server."""
        return self.backup.scratch_session

    def names(self) -> Iterator[str]:
        """Yield the storage paths of all records, relative to the engine."""
        prefix = self.mount.engine_folder
        return (
            path[len(prefix) :].decode("utf-8", "replace")
            for path, _ in read_folder(self.backup.source, prefix)
        )

    def _decrypt(self, entry: Entry) -> bytes:
        gaps = Gaps()
        text = gaps.decrypt(self.backup.unsealed.keyrings, *entry)
        raise_if_damaged(self.backup.source, gaps)
        return decompress(text or b"")


def load_part(
    stored: OpenEngine, part: EnginePart, name: str | None = None, related_to: str = ""
) -> Iterator[Item]:
    """Yield the items of a part, named by their paths in the engine.

    With `related_to`, the prefix of another part, yield the items that accompany `name` in that part.
    """
    items = part.load_related(stored, related_to, name) if related_to else part.load(stored, name)
    for item in items:
        stored.backup.source.context.cancellation.raise_if_cancelled()
        stage = part.stage if item.stage == Stage.ITEM else item.stage
        blocks = item.blocks and part.blocks
        yield replace(
            item, name=part.prefix + item.name, stage=stage, implicit=bool(related_to), blocks=blocks
        )


def build_engine_branch(
    session: Session, stored: OpenEngine, kind: EngineKind, selection: PathSelection
) -> Branch:
    """Build the branch for a whole engine, one of its parts, or one item with its related items."""
    mount = stored.mount
    name = selection.name
    doing = f"restore {mount.full_path}{name}"
    location = resolve_location(
        mount, name, recursive=selection.recursive, into=selection.into, namespace=selection.namespace
    )
    live = find_engine(session, location, {mount.type}, mount.type)
    engine = _check_ttls(stored, live)
    parts = kind.parts(session, engine)
    target_path = location.path.removeprefix(engine)
    for flag in (part for part in parts if isinstance(part, TemporaryFlag)):
        # For a single item, skip a flag that blocks clients. The write is as fast as setting the flag, and
        # reverting the flag afterwards would expose a mount whose earlier restore is incomplete.
        if selection.recursive or selection.enable or not flag.blocks_clients:
            flag.attach(stored)
            stored.backup.temporary_settings.append(flag)

    def branch(items: Iterable[Item], listed: Sequence[EnginePart]) -> Branch:
        folders: dict[str, Destination] = {part.prefix: part for part in parts}
        if kind.uses_password_policies:
            policies = PasswordPolicies(session, find_namespace(session, location, engine))
            folders[EXTERNAL_PATH_MARKER + policies.path("")] = policies
            items = _with_password_policies(stored, items, policies)
        return Branch(items, CompositeFolder(session, engine, folders, [part.prefix for part in listed]))

    if not name:
        if target_path:
            raise ConfigurationError(
                doing, "--into names a path inside an engine", hint=f"use {shell.quote(engine)}"
            )
        unrestored = _report_unrestored_records(stored, kind, lost=live.accessor != mount.accessor)
        return branch(chain(*(load_part(stored, part) for part in parts), unrestored), parts)
    part, wanted = _select_part(parts, name, doing, recursive=selection.recursive)
    new_name = target_path.removeprefix(part.prefix)
    if not target_path.startswith(part.prefix) or bool(new_name) != bool(wanted) or "/" in new_name:
        into = engine + part.prefix + ("NAME" if wanted else "")
        hint = f"use --into {shell.quote(into)}"
        raise ConfigurationError(doing, "--into names a different kind of path", hint=hint)
    renamed = new_name and new_name != wanted
    if wanted == "default" and part.prefix in kind.defaults:
        default_config = parse_json_object(stored.record(kind.defaults[part.prefix]) or b"") or {}
        wanted = default_config.get("default") or wanted
    selected_items = load_part(stored, part, wanted)
    first = next(selected_items, None)
    if first is None:
        hint = "to find the backups that have it, run bao-backup secrets history"
        raise SecretNotInBackupError(
            f"read {mount.full_path}{name}", "the backup has nothing at this path", hint=hint
        )
    first = replace(
        first, name=target_path if renamed else first.name, requested_by_name=not selection.recursive
    )
    included_parts = [
        other
        for other in parts
        if other is not part and (other.always_included or (other.included_with_enable and selection.enable))
    ]
    remaining_parts = [other for other in parts if other is not part and other not in included_parts]
    items = chain(
        [first],
        selected_items,
        *(load_part(stored, other) for other in included_parts),
        *(load_part(stored, other, wanted, part.prefix) for other in remaining_parts),
    )
    return branch(items, (part, *included_parts))


def _with_password_policies(
    stored: OpenEngine, items: Iterable[Item], policies: PasswordPolicies
) -> Iterator[Item]:
    """Yield the items, each preceded by the password policies that it needs and that the backup has.

    Each policy is added to the plan only once. In an item's `needs`, the policy's path is replaced with its
    full path on the server.
    """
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
                    yield replace(policy, name=EXTERNAL_PATH_MARKER + path, implicit=True)
        needs = (policies.path(names[path]) if path in names else path for path in item.needs)
        yield replace(item, needs=tuple(needs))


def _check_ttls(stored: OpenEngine, engine: Engine) -> str:
    """Warn if the server's mount has other TTLs than the backup's. Return the mount's path."""
    for warning in ttl_warnings(stored.mount, engine.path, engine.config):
        stored.backup.warn(warning)
    return engine.path


def _select_part(
    parts: Sequence[EnginePart], name: str, doing: str, *, recursive: bool
) -> tuple[EnginePart, str | None]:
    """Split a path in an engine into the part that restores it and the name of the item.

    For example, "roles/web" gives the part for "roles/" and "web". The name is None for a whole folder.
    Raises ConfigurationError if no part has the path, or if the path does not agree with `recursive`.
    """
    for part in parts:
        is_folder = part.prefix.endswith("/")
        if is_folder and name in (part.prefix, part.prefix[:-1]):
            if not recursive:
                raise ConfigurationError(doing, "the path is a folder", hint="use --recursive")
            return part, None
        if name == part.prefix or (is_folder and name.startswith(part.prefix)):
            if recursive:
                raise ConfigurationError(
                    doing, "the path is not a folder", hint="remove --recursive, and any final slash"
                )
            return part, name.removeprefix(part.prefix)
    paths = ", ".join(part.prefix + "NAME" if part.prefix.endswith("/") else part.prefix for part in parts)
    raise ConfigurationError(
        doing, "this path cannot be restored", hint=f"in this engine, you can restore: {paths}"
    )


def _report_unrestored_records(stored: OpenEngine, kind: EngineKind, *, lost: bool) -> Iterator[Item]:
    """Warn about records that cannot be restored. Yield a left-out item for each folder of unknown ones.

    They are `lost` only if the server's engine is not the backup's. Otherwise there is no warning, and the
    items are not compared.
    """
    if not lost:
        kind = kind._replace(records=dict.fromkeys(kind.records, ""))
    known_prefixes = sorted(kind.records, key=len, reverse=True)
    counts = Counter[str]()
    for name in stored.names():
        top_folder = "".join(name.partition("/")[:2])
        group = next((prefix for prefix in known_prefixes if name.startswith(prefix)), top_folder)
        counts[group] += 1
    for prefix, count in counts.items():
        records = format_count(count, "record")
        if prefix not in kind.records:
            yield Item(
                prefix,
                absent_reason=f"{records} of an unknown kind; secrets list --raw shows more",
                left_out=lost,
                not_compared=not lost,
            )
        elif consequence := kind.records[prefix]:
            folder = stored.mount.full_path + prefix
            warning = f"warning: {folder}: {records} cannot be restored: {consequence}"
            stored.backup.warn(Detail(warning) if isinstance(consequence, Detail) else warning)


def build_roles_branch(session: Session, stored: OpenEngine, selection: PathSelection) -> Branch:
    """Build the branch for an auth method's roles and revocation lists, read from a scratch server."""
    mount = stored.mount
    name = selection.name
    auth_type = canonical_auth_type(stored.mount.type)
    role = select_role(mount, name, recursive=selection.recursive)
    main_folder = auth_folder(mount, name)
    if selection.into and main_folder != ROLE_FOLDERS[auth_type]:
        why = f"--into cannot be used for {main_folder} alone"
        hint = "remove --into, or restore the whole auth method"
        raise ConfigurationError(f"restore {mount.full_path}{name}", why, hint=hint)
    location = resolve_role_location(mount, role, selection.into, selection.namespace)
    absent = session.is_absent(location.path)
    engine = (
        mount.full_path if absent else _check_ttls(stored, find_auth_method(session, location, auth_type))
    )
    if not (name or selection.enable):
        warning = f"only the roles of {mount.full_path} are restored; --enable adds its configuration"
        stored.backup.warn(f"warning: {warning}")
    items_by_folder = _read_roles(stored, main_folder if name else "", role)
    folders = auth_method_folders(session, engine, auth_type)
    may_be_empty = not name and (selection.enable or CEL_ROLES in items_by_folder)
    if main_folder not in items_by_folder and not may_be_empty:
        path = mount.full_path + main_folder
        hint = f"try an older backup; bao-backup secrets history {shell.operands(path)} finds one"
        label = "revocation list" if main_folder == CRLS else "role"
        raise SecretNotInBackupError(f"read {path}{role}", f"the backup has no such {label}", hint=hint)
    if selection.into and location.name != role:
        item = replace(items_by_folder[main_folder][0], name=location.name)
        if (
            ROLE_ID in item.data
            and (folders[main_folder].read(role) or {}).get(ROLE_ID) == item.data[ROLE_ID]
        ):
            item = without_role_id(item, folders[main_folder].path(role))
        items_by_folder[main_folder] = [item]
    if items_by_folder.keys() == {main_folder}:
        return Branch(items_by_folder[main_folder], folders[main_folder])
    items = [
        replace(item, name=folder + item.name)
        for folder in items_by_folder
        for item in items_by_folder[folder]
    ]
    return Branch(
        items,
        CompositeFolder(
            session, engine, {folder: folders[folder] for folder in (main_folder, *items_by_folder)}
        ),
    )


def _read_roles(stored: OpenEngine, only_folder: str, role: str) -> dict[str, list[Item]]:
    """Read an auth method's items from the scratch server, by API folder. Empty folders are omitted.

    With `only_folder`, read just that folder, or one `role` in it. Certificate roles always come with all
    revocation lists.
    """
    items_by_folder: dict[str, list[Item]] = {}
    mount = stored.mount
    if all(name in ("config", "salt") for name in stored.names()):
        return items_by_folder  # avoid starting the scratch server
    for prefix, folder in auth_method_folders(
        stored.scratch_session(), mount.full_path, canonical_auth_type(mount.type)
    ).items():
        stage = Stage.RESTRICTION if prefix == CRLS else Stage.ITEM
        for name in folder.names():
            stored.backup.source.context.cancellation.raise_if_cancelled()
            requested = prefix == only_folder and role in ("", name)
            included = prefix != only_folder and (not only_folder or prefix == CRLS)
            if requested or included:
                fields = folder.read(name)
                item = (
                    Item(name, fields)
                    if fields
                    else Item(name, absent_reason=_UNREADABLE_ROLE_REASON, unreadable=True)
                )
                items_by_folder.setdefault(prefix, []).append(replace(item, stage=stage))
    return items_by_folder


def build_password_policies_branch(session: Session, stored: OpenEngine, selection: PathSelection) -> Branch:
    """Build the branch for one or all password policies. `stored` is their namespace's system mount."""
    path = stored.mount.path + selection.name
    doing = f"restore {stored.mount.namespace}{path}"
    policies = PasswordPolicies(session, stored.mount.namespace)
    if selection.into:
        why = "engines refer to a password policy by its name"
        raise ConfigurationError(doing, why, hint="remove --into")
    _, name = _select_part([policies], path, doing, recursive=selection.recursive)
    items = [*policies.load(stored, name)]
    if not items:
        raise SecretNotInBackupError(doing, "the backup has nothing at this path", hint="try an older backup")
    return Branch(items, policies)


def build_auth_config_branch(session: Session, stored: OpenEngine, selection: PathSelection) -> Branch:
    """Build the branch for an auth method's configuration, when that is requested by its own path."""
    mount = stored.mount
    into = selection.into
    doing = f"restore {mount.full_path}{CONFIG}"
    if selection.recursive:
        raise ConfigurationError(doing, "the path is not a folder", hint="remove --recursive")
    if into and not into.endswith(f"/{CONFIG}"):
        raise ConfigurationError(
            doing, "--into names a different kind of path", hint=f"use auth/METHOD/{CONFIG}"
        )
    location = resolve_role_location(mount, "", into.removesuffix(CONFIG), selection.namespace)
    absent = session.is_absent(location.path)
    engine = (
        mount.full_path
        if absent
        else find_auth_method(session, location, canonical_auth_type(mount.type)).path
    )
    config_part = mount_config_part(session, mount, engine)
    items = [*config_part.load(stored, "")] if config_part else []
    if config_part is None or not items:
        raise SecretNotInBackupError(doing, "the backup has nothing at this path", hint="try an older backup")
    return Branch(
        [replace(item, requested_by_name=True, stage=config_part.stage) for item in items], config_part
    )
