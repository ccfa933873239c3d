"""`secrets restore`, for the command line and the API: plans the restore of items, mounts and namespaces."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from itertools import chain
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.destinations import find_destination
from bao_backup.adapters.openbao.secrets.kinds import KINDS
from bao_backup.adapters.openbao.secrets.kinds.mount_config import mount_config_part
from bao_backup.adapters.openbao.secrets.kv import KvV2Folder
from bao_backup.adapters.openbao.secrets.mounts import (
    CONFIG_MARKER,
    MountCreator,
    MountTree,
    UserLockout,
    find_missing_contents,
    has_namespace,
    read_mount_entry,
    read_mount_type,
    supports_namespaces,
)
from bao_backup.adapters.openbao.secrets.policies import (
    PASSWORD_POLICIES,
    REPLACES_INITIAL_DEFAULT,
    PasswordPolicies,
)
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.barrier.mounts import KV_TYPES, POLICIES, Mount, MountCollector
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import SecretNotInBackupError, SecretNotWrittenError
from bao_backup.core.formatting import format_count
from bao_backup.core.secrets.gaps import Gaps, namespace_keys_hint
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv_plan import EngineConfig
from bao_backup.core.secrets.location import RestoreLocation, resolve_location
from bao_backup.core.secrets.mount_requests import (
    TTL_FIELDS,
    differing_tuning,
    lockout_item,
    mount_item,
    namespace_item,
)
from bao_backup.core.secrets.plan import Action, Step
from bao_backup.core.secrets.roles import AUTH, ROLE_FOLDERS, canonical_auth_type, is_auth, is_auth_config
from bao_backup.core.secrets.stored_items import parse_engine_config
from bao_backup.executor.secrets.bindings import BindingOptions, BindingPlanner
from bao_backup.executor.secrets.branches import (
    Branch,
    OpenBackup,
    OpenEngine,
    PathSelection,
    build_auth_config_branch,
    build_engine_branch,
    build_password_policies_branch,
    build_roles_branch,
    load_part,
)
from bao_backup.flows.barrier.entries import raise_if_damaged
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.secrets.bulk_restore import BulkRestore, create_backoff
from bao_backup.flows.secrets.get import locate_mount, read_mounts
from bao_backup.flows.secrets.items import read_item, read_items, unrestored_warnings
from bao_backup.flows.secrets.single_restore import SingleRestore
from bao_backup.flows.verify.reader import verify_whole_snapshot
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports.secrets import Destination


class SecretsRestoreRequest(NamedTuple):
    """What is restored, and where to. The fields are the options of `secrets restore`."""

    path: str
    recursive: bool = False
    overwrite: bool = False
    into: str = ""
    #: 0 means the current version.
    version: int = 0
    #: Ends with a slash. Empty for the root.
    namespace: str = ""
    enable: bool = False
    allow_lost_restrictions: bool = False


@dataclass(frozen=True)
class RestorePlan:
    """What a restore of secrets or policies does. It holds no value."""

    #: How many steps have each action.
    counts: Mapping[Action, int]
    #: Sorted by path. They need not fit into memory, and can be iterated many times.
    steps: Iterable[Step] = field(repr=False)
    #: Warnings about the whole restore, such as what is not restored.
    warnings: tuple[str, ...] = ()


def to_restore_plan(restore: SingleRestore | BulkRestore) -> RestorePlan:
    """Return the plan of a restore in the form that the API exposes."""
    return RestorePlan(restore.counts, restore.steps, (*restore.earlier_warnings, *restore.warnings))


class SecretsRestore:
    """One secrets restore into one running cluster. Close it after the writes.

    The constructor finds the leader, so that a wrong address fails before the user types any key. It raises
    ConfigurationError, and the errors of `Session`.
    """

    def __init__(self, request: SecretsRestoreRequest, access: ServerAccess) -> None:
        if request.recursive and request.version:
            why = "--version applies to one secret, but --recursive restores the current versions"
            raise ConfigurationError(f"restore {request.path}", why, hint="remove one of the two options")
        if request.enable and request.into:
            why = "--enable only restores to the backup's own paths"
            raise ConfigurationError(
                f"restore {request.path}", why, hint="enable the --into mount yourself, and remove --enable"
            )
        self._request = request
        self._session = Session(access)
        #: The leader's address.
        self.address = self._session.address

    def close(self) -> None:
        """Close the connections."""
        self._session.close()

    def plan(
        self, source: SnapshotSource, unsealed: Unsealed, binary: Path | None, warn: Callable[[str], None]
    ) -> SingleRestore | BulkRestore:
        """Compare the backup with the server, and return the planned restore. Nothing is written.

        `binary` is the executable of the scratch server from which roles are read. Raises ConfigurationError,
        SecretNotInBackupError, SecretNotWrittenError, and the errors of `serve_backup`.
        """
        warnings: list[str] = []

        def warn_once(message: str) -> None:
            if (text := message.removeprefix("warning: ")) not in warnings:
                warnings.append(text)
                warn(message)

        restore = self._plan(source, unsealed, binary, warn_once)
        restore.earlier_warnings = warnings
        return restore

    def _plan(
        self, source: SnapshotSource, unsealed: Unsealed, binary: Path | None, warn: Callable[[str], None]
    ) -> SingleRestore | BulkRestore:
        """Plan a single restore for one secret or policy, and a bulk restore for anything else."""
        request = self._request
        keyrings = unsealed.keyrings
        self._session.set_backoff(create_backoff(source.context))
        with ExitStack() as stack:
            backup = OpenBackup(source, unsealed, binary, stack, warn)
            planner = _Planner(self._session, backup, request)
            try:
                mount, name = locate_mount(source, keyrings, request.namespace, request.path, warn)
            except SecretNotInBackupError:
                path = f"{request.namespace}{request.path.strip('/')}".removesuffix("/") + "/"
                # Only a slash selects the root: an empty path may come from an unset shell variable.
                top = "" if path == "/" and request.path else path
                if top not in planner.mounts.namespaces:
                    raise
                branch = planner.plan_namespace(top)
            else:
                if _has_secrets(mount) and not (request.recursive or request.enable):
                    location = resolve_location(
                        mount, name, recursive=False, into=request.into, namespace=request.namespace
                    )
                    secret, item = read_item(source, keyrings, mount, name, request.version, location.name)
                    destination = planner.find_secrets_folder(mount, location)
                    return SingleRestore(destination, secret, item)
                branch = (
                    planner.plan_with_enable(mount, name)
                    if request.enable
                    else planner.plan_existing_mount(mount, name)
                )
                path = mount.full_path + name
            restore = BulkRestore(branch.destination, keyrings.aes, source.context)
            restore.path = restore.path or path
            restore.incomplete = planner.incomplete
            # As with a secret, requesting one role by name overwrites whatever the server has.
            overwrite = request.overwrite or not request.recursive
            # Without --overwrite, only the requested path is overwritten, not the configuration that --enable
            # adds.
            only = path if request.enable and not request.overwrite else ""
            restore.plan(
                branch.items,
                overwrite=overwrite,
                whole_folder=request.recursive,
                only=only,
                force=request.overwrite,
                temporary=backup.temporary_settings,
            )
            # Lost restrictions fail the restore even if no role is withheld, as when the server already has
            # all roles, or the auth method has users instead of roles.
            restore.unsafe = restore.unsafe or planner.lost_restrictions
        return restore


class _Planner:
    """Gathers the items of one request.

    Attributes:
        incomplete: why items may be missing from the backup, if that is known.
    """

    def __init__(self, session: Session, backup: OpenBackup, request: SecretsRestoreRequest) -> None:
        self._session = session
        self._backup = backup
        self._request = request
        self._gaps = Gaps()
        self._mounts: MountCollector | None = None
        #: The items of several mounts, named by full paths, and their destinations.
        self._items: list[Iterable[Item]] = []
        self._folders: dict[str, Destination] = {}
        options = BindingOptions(request.enable, request.overwrite, request.allow_lost_restrictions)
        self._bindings = BindingPlanner(session, backup, lambda: self.mounts, options)
        self.incomplete = ""

    @property
    def mounts(self) -> MountCollector:
        """All mounts and namespaces of the backup."""
        if self._mounts is None:
            source = self._backup.source
            keyrings = self._backup.unsealed.keyrings
            self._mounts = read_mounts(source, keyrings, everywhere=True, gaps=self._gaps)
            raise_if_damaged(source, self._gaps)
        return self._mounts

    @property
    def lost_restrictions(self) -> str:
        """A message about the first auth method whose logins lose restrictions, or ""."""
        return self._bindings.lost_restrictions

    def build_branch(self, mount: Mount, name: str, *, may_be_empty: bool = False) -> Branch:
        """Build the branch for a path in a mount, according to the mount's type."""
        request = self._request
        stored = OpenEngine(self._backup, mount)
        doing = f"restore {mount.full_path}{name}"
        enable = request.enable or may_be_empty
        selection = PathSelection(name, request.recursive, request.into, request.namespace, enable)
        if mount.tainted and request.recursive:
            self.incomplete = (
                f"the backup may lack part of {mount.full_path}: the mount was being removed or moved"
            )
            self._backup.warn(f"warning: {self.incomplete}")
        if _has_secrets(mount):
            return self._build_secrets_branch(stored, selection)
        if request.version:
            raise ConfigurationError(
                doing, "only KV secrets have versions", hint="use an older backup instead"
            )
        if is_auth_config(mount, name):
            return build_auth_config_branch(self._session, stored, selection)
        if mount.type == "system" and f"{mount.path}{name}/".startswith(PASSWORD_POLICIES):
            return build_password_policies_branch(self._session, stored, selection)
        if is_auth(mount):
            return self._bindings.guard_roles(
                mount, selection, build_roles_branch(self._session, stored, selection)
            )
        if mount.type not in KINDS:
            why = (
                f"the engine at {mount.path} is of type {mount.type}; only kv, {', '.join(KINDS)} can be "
                "restored"
            )
            policies = f"policies are under {POLICIES}; " if mount.type == "system" else ""
            raise ConfigurationError(
                doing, why, hint=f"{policies}bao-backup browse can read anything that the API returns"
            )
        verify_whole_snapshot(self._backup.source)
        return build_engine_branch(self._session, stored, KINDS[mount.type], selection)

    def find_secrets_folder(self, mount: Mount, location: RestoreLocation) -> Destination:
        """Return the KV or policy folder at `location`, which receives items of the backup's `mount`.

        If the engine is that mount, and its settings cannot be read, the plan assumes the backup's.
        """
        folder = find_destination(
            self._session, location, self._backup.warn, overwrite=self._request.overwrite
        )
        is_same_engine = mount.version == 2 and location.path.startswith(mount.full_path)
        if is_same_engine and isinstance(folder, KvV2Folder) and folder.config is None:
            config = parse_engine_config(OpenEngine(self._backup, mount).record("config") or b"")
            folder.assumed_config = msgspec.convert(config or {}, EngineConfig)
        return folder

    def plan_existing_mount(self, mount: Mount, name: str) -> Branch:
        """Build the branch for a path in a mount that already exists on the server.

        If the mount was recreated since the backup, the branch also rebinds its aliases and MFA rules.
        """
        items, destination = self.build_branch(mount, name)
        if not (name or self._request.into or is_auth(mount) or mount.is_policies):
            self._bindings.add_engine(mount)
        if not self._bindings.folders:
            return Branch(items, destination)
        folder = destination.path("")
        self._folders[folder] = destination
        self._items.append(_prefix_names(folder, items, folder))
        return self._combined_branch()

    def plan_with_enable(self, mount: Mount, name: str) -> Branch:
        """Build the branch for a path, plus the items that create its missing namespaces and mount."""
        enclosing = [path for path in self.mounts.namespaces if path and mount.namespace.startswith(path)]
        for path in sorted(enclosing):
            self._add_namespace(path, path)
            if self._session.is_absent(path):
                self._bindings.add_quotas(path)
        self._add_mount(mount, name, required=True)
        return self._combined_branch()

    def plan_namespace(self, top: str) -> Branch:
        """Build the branch for everything in the namespace `top` and its descendants. The root is ""."""
        if not self._request.recursive or self._request.into:
            why = "the path is a namespace, which can only be restored as a whole and to its own path"
            raise ConfigurationError(f"restore {top or '/'}", why, hint="use --recursive, without --into")
        mounts = self.mounts
        skipped = list[str]()
        if self._gaps.unknown or self._gaps.wrapped:
            self.incomplete = f"the backup may have more mounts: {self._gaps.warnings[-1]}"
        for path in sorted(mounts.namespaces):
            related = path and (top.startswith(path) or path.startswith(top))
            if related and not path.startswith(tuple(skipped)) and not self._add_namespace(path, top):
                skipped.append(path)
        for path in mounts.namespaces:
            if path and path.startswith(top) and not path.startswith(tuple(skipped)):
                self._bindings.add_quotas(path)
        self._bindings.restores_policies = True
        for mount in (*mounts.policy_mounts, *mounts.mounts, *mounts.auth_mounts):
            if mount.namespace.startswith(top) and not mount.namespace.startswith(tuple(skipped)):
                self._add_whole_mount(mount)
        for warning in unrestored_warnings(self._backup.source, self._backup.unsealed.keyrings, mounts, top):
            self._backup.warn(warning)
        return self._combined_branch()

    def _add_whole_mount(self, mount: Mount) -> None:
        """Add what the restore of a namespace takes from one of its mounts."""
        if mount.type == "system":
            self._add_password_policies(mount)
        elif mount.type == "identity":
            self._bindings.add_lost_objects(mount)
        elif not _is_built_in(mount):
            self._add_mount(mount, "", required=False)

    def _add_namespace(self, path: str, top: str) -> bool:
        """Plan to create the namespace `path` if it is missing. Return whether its contents can be restored.

        `top` is the namespace that the user asked to restore. A namespace below `top` that cannot be restored
        is left out of the plan. If `top` itself or an ancestor cannot be restored, raise
        SecretNotWrittenError.
        """
        item = namespace_item(path, self.mounts.metadata[path])
        if path in self._gaps.closed:
            why = "the namespace is sealed, and its keys were not provided"
            hint = namespace_keys_hint(path)
        elif not supports_namespaces(self._session, item):
            why = "this server does not support namespaces"
            hint = "restore each of its mounts with --into"
        elif self._namespace_exists(item, is_ancestor=path != top and top.startswith(path)):
            return True
        elif path in self._backup.unsealed.namespaces:
            why = "the namespace had its own seal, and is missing on the server"
            hint = "create it with a seal, and unseal it"
        elif self._request.enable:
            self._add_item(item, MountCreator(self._session, item))
            return True
        else:
            why = "the server has no such namespace"
            hint = "if it was deleted by accident, use --enable to recreate it"
        if top.startswith(path):
            raise SecretNotWrittenError(f"restore {path}", why, hint=hint)
        self._leave_out(path, f"{why}; {hint}")
        return False

    def _namespace_exists(self, item: Item, *, is_ancestor: bool) -> bool:
        """Return whether the namespace of a `namespace_item` exists on the server.

        The lookup is made in the parent namespace, which a token from inside the namespace may not access. If
        the lookup fails, the namespace still counts as existing if its mounts can be read, or if it is an
        ancestor of the namespace being restored (`is_ancestor`).
        """
        try:
            return has_namespace(self._session, item)
        except SecretNotWrittenError:
            if is_ancestor or self._session.read(f"{item.guards}sys/mounts", optional=True):
                return True
            raise

    def _add_mount(self, mount: Mount, name: str, *, required: bool) -> None:
        """Add a mount, its configuration, its bindings and its items below `name` to the plan.

        If the server has a mount of another type at that path, a `required` mount raises
        SecretNotWrittenError, and any other is left out.
        """
        session = self._session
        enable = self._request.enable
        stored = OpenEngine(self._backup, mount)
        if not (mount.is_policies or _is_built_in(mount)) and not self._ensure_mount(
            mount, required=required
        ):
            return
        has_adapter = (
            canonical_auth_type(mount.type) in ROLE_FOLDERS if is_auth(mount) else mount.type in KINDS
        )
        is_supported = _has_secrets(mount) or has_adapter
        if not (is_auth(mount) or mount.is_policies or _is_built_in(mount)):
            self._bindings.add_engine(mount)
        if not (is_supported or name or _is_built_in(mount)) and self._request.recursive:
            if is_auth(mount):
                self._bindings.add_auth_method(mount)
            self._add_unrestorable_contents(stored)
            return
        if enable and not is_auth_config(mount, name) and (config_part := mount_config_part(session, mount)):
            self._folders[mount.full_path + CONFIG_MARKER + config_part.prefix] = config_part
            self._items.append(
                _prefix_names(
                    mount.full_path + CONFIG_MARKER, load_part(stored, config_part), mount.full_path
                )
            )
        items, destination = self.build_branch(mount, name, may_be_empty=True)
        self._folders[destination.path("")] = destination
        if mount.is_policies:  # a policy may deny what a login's other policies allow
            blocks = partial(self._bindings.applies_by_identity, mount.namespace)
            settings = {REPLACES_INITIAL_DEFAULT: bool(mount.namespace)}
            items = (
                replace(item, settings=settings, stage=Stage.RESTRICTION, blocks=blocks(item.name))
                for item in items
            )
        guards = mount.namespace + AUTH if mount.is_policies else mount.full_path
        self._items.append(_prefix_names(destination.path(""), items, guards))

    def _add_unrestorable_contents(self, stored: OpenEngine) -> None:
        """Add the row for a mount of a type that cannot be restored. It is left out if something is lost."""
        path = stored.mount.full_path
        why = f"the contents of {stored.mount.type} mounts cannot be restored"
        if not (count := sum(1 for _ in stored.names())):
            return
        if self._session.is_absent(path):
            self._leave_out(path, f"{format_count(count, 'record')}: {why}; set it up again by hand")
        elif missing := find_missing_contents(self._session, stored):
            lost = f"the server lacks {format_count(len(missing), 'item')}, such as {missing[0]}"
            self._leave_out(path, f"{lost}: {why}; set them up again by hand")
        else:
            note = f"the server has this mount; {why}, or compared in full"
            self._items.append([Item(path, absent_reason=note, not_compared=True)])

    def _add_password_policies(self, system: Mount) -> None:
        policies = PasswordPolicies(self._session, system.namespace)
        items = load_part(OpenEngine(self._backup, system), policies)
        if policy_items := [*_prefix_names(system.namespace, items, policies.path(""))]:
            self._backup.password_policies.update(item.name for item in policy_items)
            self._folders[policies.path("")] = policies
            self._items.append(policy_items)

    def _ensure_mount(self, mount: Mount, *, required: bool) -> bool:
        """Plan to enable a mount if it is missing. Return whether its contents can be restored.

        If the server has a mount of another type there, a `required` mount raises SecretNotWrittenError, and
        any other is left out.
        """
        session = self._session
        server_type = read_mount_type(self._session, mount)
        if (
            server_type
            and canonical_auth_type(server_type) != canonical_auth_type(mount.type)
            and not (mount.is_kv and server_type in KV_TYPES)
        ):
            why = f"the server has a mount of type {server_type} at this path, not {mount.type}"
            if required:
                raise SecretNotWrittenError(
                    f"restore {mount.full_path}", why, hint="move that mount, or use --into"
                )
            self._leave_out(mount.full_path, why)
            return False
        if not (server_type or self._request.enable):
            self._leave_out(mount.full_path, "not enabled on the server; use --enable to enable it")
            return False
        entry = self.mounts.mount_settings(mount)
        if not server_type:
            item = mount_item(mount, entry)
            self._add_item(item, MountCreator(session, item, mount))
        elif self._request.enable:
            self._warn_about_tuning(mount, mount_item(mount, entry))
        if self._request.enable and (lockout := lockout_item(mount, entry)):
            self._add_item(lockout, UserLockout(session, "", lockout.name))
        return True

    def _build_secrets_branch(self, stored: OpenEngine, selection: PathSelection) -> Branch:
        request = self._request
        mount = stored.mount
        name = selection.name
        backup = self._backup
        source = backup.source
        keyrings = backup.unsealed.keyrings
        location = resolve_location(
            mount, name, recursive=request.recursive, into=request.into, namespace=request.namespace
        )
        destination = self.find_secrets_folder(mount, location)
        if request.recursive:
            return Branch(
                read_items(source, keyrings, mount, name, backup.warn, enable=selection.enable), destination
            )
        _, item = read_item(source, keyrings, mount, name, request.version, location.name)
        return Branch([item], destination)

    def _warn_about_tuning(self, mount: Mount, item: Item) -> None:
        """Warn if an existing mount's tuning differs from the backup's.

        TTLs are reported here only for KV engines. For other mounts, `branches._check_ttls` reports them,
        with or without --enable.
        """
        changed = differing_tuning(item.data, read_mount_entry(self._session, mount))
        if names := [name for name in changed if mount.is_kv or name not in TTL_FIELDS]:
            self._backup.warn(
                f"warning: {mount.full_path} differs from the backup in {', '.join(names)}; a restore never "
                "tunes an existing mount"
            )

    def _add_item(self, item: Item, destination: Destination) -> None:
        self._items.append([item])
        self._folders[item.name] = destination

    def _leave_out(self, path: str, why: str) -> None:
        self._items.append([Item(path, absent_reason=why, left_out=True)])

    def _combined_branch(self) -> Branch:
        tree = MountTree(self._session, "", self._folders | self._bindings.folders)
        return Branch(chain(*self._items, self._bindings.items()), tree)


def _has_secrets(mount: Mount) -> bool:
    return mount.is_kv or mount.is_policies


def _is_built_in(mount: Mount) -> bool:
    """Return whether the server enables this mount on its own."""
    return mount.is_built_in or mount.type == "token"


def _prefix_names(folder: str, items: Iterable[Item], guards: str) -> Iterator[Item]:
    return (replace(item, name=folder + item.name, guards=guards) for item in items)
