"""For `secrets restore`: what must come back with a mount that has a new accessor, though it is not in it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.auth_methods import find_method
from bao_backup.adapters.openbao.secrets.identities import (
    IDENTITY,
    Binder,
    ServerDirectory,
    alias_item,
    find_live_mount,
    mfa_item,
)
from bao_backup.adapters.openbao.secrets.kinds.mount_config import setting_of
from bao_backup.adapters.openbao.secrets.quotas import QuotaFolder
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.barrier.mounts import POLICIES, Mount, MountCollector
from bao_backup.core.errors.base import printable
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.secrets.bindings import Method, deleted_limits, describe, plan_bindings
from bao_backup.core.secrets.identities import MfaRule
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import read_data
from bao_backup.core.secrets.mount_requests import lockout_item, mount_call
from bao_backup.core.secrets.plan import Presence
from bao_backup.core.secrets.quotas import QUOTAS, Quota
from bao_backup.core.secrets.roles import (
    APPROLE,
    CERT,
    ROLE_FOLDERS,
    ROLE_ID,
    kind_of,
    place_of_roles,
    policies_of,
    select_role,
)
from bao_backup.core.text import count_in_words
from bao_backup.executor.secrets.branches import Backup, Branch, OpenEngine, Selection
from bao_backup.flows.secrets.bindings import Ties, read_quotas, read_ties
from bao_backup.ports.secrets import Destination

_OR_ACCEPT = "or accept the risk with --allow-lost-restrictions"
_AS_WARNED = f"as the warnings explain; fix that, {_OR_ACCEPT}"
_WITHHELD = f"logins would lose restrictions, {_AS_WARNED}"
#: Paths that the warning about templates names.
_MAX_TEMPLATES = 20


class TieOptions(NamedTuple):
    """The options of `secrets restore` that bear on ties."""

    enable: bool
    overwrite: bool
    allow_lost_restrictions: bool


class TiePlanner:
    """Gathers the aliases, MFA rules and quotas for the mounts of one request.

    Attributes:
        folders: the destinations of its items, by the beginnings of their whole paths.
        restores_policies: whether the request also restores the policies of its namespaces.
        unrestricted: the first auth method whose logins lose restrictions, and what to do. Empty if there is
            none, or if that is allowed.
    """

    def __init__(
        self, session: Session, backup: Backup, mounts: Callable[[], MountCollector], options: TieOptions
    ) -> None:
        self._session, self._backup, self._mounts, self._options = session, backup, mounts, options
        self._items: list[Item] = []
        #: One rule may be for several methods: its namespace and the rule -> those methods.
        self._mfa_rules: dict[tuple[str, MfaRule], list[Method]] = {}
        self.folders: dict[str, Destination] = {}
        self.restores_policies = False
        self.unrestricted = ""
        self._directories: dict[tuple[str, str], ServerDirectory] = {}

    def items(self) -> Iterator[Item]:
        """All that was added, named by whole paths."""
        yield from self._items
        for (namespace, rule), methods in self._mfa_rules.items():
            yield replace(mfa_item(namespace, methods, rule), blocks=False)

    def add_engine(self, mount: Mount) -> None:
        """Add the quotas of an engine, if it is not the one that the backup has."""
        if find_live_mount(self._session, mount.namespace, mount.full_path).accessor != mount.accessor:
            self.add_quotas(mount.full_path, needs=(mount_call(mount),))

    def add_quotas(self, scope: str, needs: tuple[str, ...] = ()) -> None:
        """Add the quotas on a mount or a namespace, or warn of those that do not come back."""
        folder = QuotaFolder(self._session)
        for item in (quota.item for quota in self._quotas if quota.scope == scope):
            why = folder.why_not_restorable(item)
            if self._options.enable and not why:
                self.folders[QUOTAS] = folder
                self._items.append(replace(item, needs=needs))
            elif why or (self._session.read(item.name) or {}).get("path") != item.data["path"]:
                why = why or "--enable restores it"
                self._warn(f"{item.note} ({item.name}) is not restored: {why}")

    def add_method(self, mount: Mount, roles: Sequence[Item] = (), target: Mount | None = None) -> list[Item]:
        """Add what names the old accessor of an auth method. Returns its `roles`, which then depend on that.

        `target`: where the roles go, if not to the backup's path.
        """
        target = target or mount
        roles = [self._guard_policies(role, mount, target) for role in roles]
        live = find_live_mount(self._session, target.namespace, target.full_path)
        if live.accessor == mount.accessor:
            return [*roles]
        granting = [role.data for role in roles if role.stage == Stage.ITEM]
        method = Method(
            target.full_path,
            live.type or mount.type,
            mount.accessor,
            live.accessor,
            local=live.local,
            mismatch=self._mismatch(OpenEngine(self._backup, mount), target),
            policies={"default"}.union(*(role.get("token_policies") or () for role in granting)),
            role_ids={role.get(ROLE_ID, "") for role in granting} if mount.type == APPROLE else None,
            backed_up={other.accessor for other in self._mounts().auth_mounts},
        )
        withheld, needs = self._bind(mount, target.namespace, method)
        self._warn_of_leftovers(mount, method)
        if target.full_path == mount.full_path:
            self.add_quotas(mount.full_path, needs=(mount_call(mount),))
        else:
            for item in (quota.item for quota in self._quotas if quota.scope == mount.full_path):
                self._warn(f"{item.note} ({item.name}) does not apply to {target.full_path}")
        if self._options.allow_lost_restrictions:
            return [*roles]
        if withheld and not self.unrestricted:
            self.unrestricted = f"logins at {method.path} have lost restrictions, {_AS_WARNED}"
        return [
            replace(role, withheld=withheld or role.withheld, needs=(*role.needs, *needs))
            if role.stage == Stage.ITEM
            else role
            for role in roles
        ]

    def guard_roles(self, mount: Mount, selection: Selection, branch: Branch) -> Branch:
        """As `add_method`, for the branch of the method's roles."""
        target = mount
        if selection.into:
            role = select_role(mount, selection.name, recursive=selection.recursive)
            place = place_of_roles(mount, role, selection.into, selection.namespace)
            path = find_method(self._session, place, kind_of(mount.type)).path
            target = replace(mount, namespace=place.namespace, path=path.removeprefix(place.namespace))
        roles = self.add_method(mount, [*branch.items], target)
        if self.restores_policies:
            roles = [_after_policies(role, mount.namespace) for role in roles]
        return Branch(roles, branch.destination)

    def applies_by_identity(self, namespace: str, policy: str) -> bool:
        """Whether an entity or a group may have the policy, and so a login with any role."""
        stored = self._ties.identities[namespace]
        return bool(stored.unreadable) or policy in stored.attached_policies

    @cached_property
    def _ties(self) -> Ties:
        return read_ties(self._backup.source, self._backup.unsealed.keyrings, self._mounts())

    @cached_property
    def _quotas(self) -> list[Quota]:
        return read_quotas(self._backup.source, self._backup.unsealed.keyrings)

    def _directory(self, mount: Mount, namespace: str) -> ServerDirectory:
        """That of a namespace at the server, for the logins of a method in the backup."""
        if (key := (mount.namespace, namespace)) not in self._directories:
            self._directories[key] = ServerDirectory(
                self._session,
                namespace,
                self._ties.identities[mount.namespace],
                restores=self.restores_policies,
                overwrites=self._options.overwrite,
            )
        return self._directories[key]

    def _guard_policies(self, role: Item, mount: Mount, target: Mount) -> Item:
        """Withhold a role that would give more than it did, because one of its policies is gone."""
        if role.stage != Stage.ITEM or self.restores_policies:
            return role
        deleted = deleted_limits(policies_of(role.data) or (), self._directory(mount, target.namespace))
        if not deleted:
            return role
        paths = ", ".join(target.namespace + POLICIES + name for name in deleted)
        loss = f"its users could log in without the restrictions of {paths}, which the server lacks"
        if self._options.allow_lost_restrictions:
            return replace(role, note="; ".join(filter(None, (role.note, loss))))
        return replace(role, withheld=f"{loss}; restore that first, {_OR_ACCEPT}")

    def _bind(self, mount: Mount, namespace: str, method: Method) -> tuple[str, list[str]]:
        """Add the bindings. Returns why no role is written, or "", and the paths that roles need."""
        survey = self._directory(mount, namespace).survey()
        bindings = plan_bindings(method, self._ties.identities[mount.namespace], survey)
        for warning in describe(method, bindings):
            self._warn(warning)
        if bindings.aliases or bindings.mfa_rules:
            self.folders.setdefault(namespace + IDENTITY, Binder(self._session, namespace))
        # An alias gives its entity's policies to whoever the configuration trusts, so that comes first.
        needs, blocks = (mount_call(mount), f"{method.path}config"), not self._options.allow_lost_restrictions
        self._items += (
            replace(alias_item(namespace, method, alias), needs=needs, guards=method.path, blocks=blocks)
            for alias in bindings.aliases
        )
        for rule in bindings.mfa_rules:
            self._mfa_rules.setdefault((namespace, rule), []).append(method)
        rules = [mfa_item(namespace, [method], rule).name for rule in bindings.mfa_rules]
        return _WITHHELD if bindings.losses else "", rules

    def _mismatch(self, stored: OpenEngine, target: Mount) -> str:
        """Why the server's method may trust others than the backup's did, even after this restore."""
        if self._session.is_absent(target.full_path):
            return ""
        try:
            return self._other_configuration(stored, target) or self._other_certificates(stored, target)
        except SecretNotWrittenError as error:
            return f"its configuration cannot be compared: {error.why}"

    def _other_configuration(self, stored: OpenEngine, target: Mount) -> str:
        enable, setting = self._options.enable, setting_of(self._session, target)
        if setting is None:
            if target.type in ROLE_FOLDERS or not any(name.startswith("config") for name in stored.names()):
                return ""
            unconfigured = enable and self._session.read(f"{target.full_path}config") is None
            return "" if unconfigured else f"the configuration of a {target.type} method cannot be compared"
        for item in setting.load(stored, None):
            if item.absent:
                return f"its configuration cannot be compared: {item.absent}"
            found = setting.look(item)
            if found.presence is Presence.MISSING and not enable:
                return "the method lacks the backup's configuration, which --enable restores"
            if found.presence is Presence.DIFFERENT and not (enable and self._options.overwrite):
                return f"the method has a different configuration ({found.note})"
        return ""

    def _other_certificates(self, stored: OpenEngine, target: Mount) -> str:
        """A certificate method has its trust in its roles, and any of its CAs can issue any name."""
        if target.type != CERT:
            return ""
        trusted = {
            (read_data(text) or {}).get("Certificate", "").strip() for _, text in stored.records("cert/")
        }
        folder = target.full_path + ROLE_FOLDERS[CERT]
        for name in self._session.list(folder):
            if (self._session.read(folder + name) or {}).get("certificate", "").strip() not in trusted:
                return f"the method trusts a certificate that it did not trust in the backup ({folder}{name})"
        return ""

    def _warn_of_leftovers(self, mount: Mount, method: Method) -> None:
        old, new = method.old_accessor, method.accessor or "the new one, which bao auth list shows"
        if paths := self._ties.templates.get(old):
            more = f" and {len(paths) - _MAX_TEMPLATES:,} more" if len(paths) > _MAX_TEMPLATES else ""
            self._warn(
                f"the backup has templates with the old accessor of {method.path} in "
                f"{', '.join(paths[:_MAX_TEMPLATES])}{more}: they resolve to nothing for new users, and to "
                f"old metadata for other users, until you replace {old} with {new}"
            )
        if not self._options.enable and lockout_item(mount, self._mounts().settings_of(mount)):
            self._warn(f"the user lockout of {mount.full_path} was tuned, which only --enable restores")
        if count := self._ties.locked_users[old]:
            self._warn(f"{method.path}: the lockout of {count_in_words(count, 'user')} is not restored")

    def _warn(self, text: str) -> None:
        self._backup.warn(f"warning: {printable(text)}")


def _after_policies(role: Item, namespace: str) -> Item:
    """A role needs each of its policies, since one may deny what the others allow."""
    if role.stage != Stage.ITEM:
        return role
    folder, names = namespace + POLICIES, policies_of(role.data)
    paths = [folder] if names is None else [folder + name for name in sorted(names)]
    return replace(role, needs=(*role.needs, *paths))
