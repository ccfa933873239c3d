"""Plans the aliases, MFA rules and quotas that `secrets restore` must restore with a recreated mount."""

from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.auth_methods import find_auth_method
from bao_backup.adapters.openbao.secrets.identities import (
    IDENTITY,
    Binder,
    ServerDirectory,
    alias_item,
    find_live_mount,
    mfa_item,
)
from bao_backup.adapters.openbao.secrets.kinds.mount_config import mount_config_part
from bao_backup.adapters.openbao.secrets.quotas import QuotaFolder
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.barrier.mounts import POLICIES, Mount, MountCollector
from bao_backup.core.errors.base import printable
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.formatting import format_count
from bao_backup.core.secrets.bindings import (
    RestoredAuthMethod,
    binding_warnings,
    deleted_restricting_policies,
    plan_bindings,
)
from bao_backup.core.secrets.identities import MfaRule
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.mount_requests import is_configured, lockout_item, mount_api_path
from bao_backup.core.secrets.plan import Presence
from bao_backup.core.secrets.quotas import QUOTAS, Quota
from bao_backup.core.secrets.roles import (
    APPROLE,
    CERT,
    ROLE_FOLDERS,
    ROLE_ID,
    canonical_auth_type,
    resolve_role_location,
    role_policies,
    select_role,
)
from bao_backup.executor.secrets.branches import Branch, OpenBackup, OpenEngine, PathSelection
from bao_backup.flows.secrets.bindings import StoredBindings, read_bindings, read_quotas
from bao_backup.ports.secrets import Destination

_ACCEPT_RISK_HINT = "or accept the risk with --allow-lost-restrictions"
_WITHHELD_REASON = (
    "logins would lose restrictions, as the warnings explain; fix that and run the same command again, which "
    f"finishes the restore, {_ACCEPT_RISK_HINT}"
)
_DENIED_REASON = (
    "logins would lose their entities and groups, because the token cannot rebind aliases; run the same "
    f"command again with permissions on identity/*, which finishes the restore, {_ACCEPT_RISK_HINT}"
)
_UNCOMPARED_REASON = (
    "the method's configuration cannot be compared; restore with --enable while the method is disabled or "
    "not configured yet, and configure it afterwards"
)
_LOST_REASON = "it was lost with its namespace, and cannot be restored; create it again under this name"
#: The maximum number of paths in the warning about templates.
_MAX_TEMPLATES = 20


class BindingOptions(NamedTuple):
    """The options of `secrets restore` that affect bindings."""

    enable: bool
    overwrite: bool
    allow_lost_restrictions: bool


class BindingPlanner:
    """Gathers the aliases, MFA rules and quotas for the mounts of one request.

    Attributes:
        folders: the destinations of its items, by full path prefix.
        restores_policies: whether the request also restores the policies of its namespaces.
        lost_restrictions: a message about the first auth method whose logins lose restrictions or groups.
            Empty if there is none, or if that is allowed.
    """

    def __init__(
        self,
        session: Session,
        backup: OpenBackup,
        mounts: Callable[[], MountCollector],
        options: BindingOptions,
    ) -> None:
        self._session = session
        self._backup = backup
        self._mounts = mounts
        self._options = options
        self._items: list[Item] = []
        #: One rule may be for several methods: its namespace and the rule -> those methods.
        self._mfa_rules: dict[tuple[str, MfaRule], list[RestoredAuthMethod]] = {}
        self.folders: dict[str, Destination] = {}
        self.restores_policies = False
        self.lost_restrictions = ""
        self._directories: dict[tuple[str, str], ServerDirectory] = {}

    def items(self) -> Iterator[Item]:
        """Yield all items that were added, named by their full paths."""
        yield from self._items
        for (namespace, rule), methods in self._mfa_rules.items():
            yield replace(mfa_item(namespace, methods, rule), blocks=False)

    def add_engine(self, mount: Mount) -> None:
        """Add the quotas of an engine if it is missing or was recreated since the backup."""
        if find_live_mount(self._session, mount.namespace, mount.full_path).accessor != mount.accessor:
            self.add_quotas(mount.full_path, needs=(mount_api_path(mount),))

    def add_quotas(self, scope: str, needs: tuple[str, ...] = ()) -> None:
        """Add the quotas on a mount or a namespace, and warn about those that are not restored."""
        folder = QuotaFolder(self._session)
        for item in (quota.item for quota in self._quotas if quota.scope == scope):
            why = folder.unrestorable_reason(item)
            if self._options.enable and not why:
                self.folders[QUOTAS] = folder
                self._items.append(replace(item, needs=needs))
            elif self._session.is_absent(scope):  # the server deleted the quota with its mount or namespace
                self.folders[QUOTAS] = folder
                self._items.append(Item(item.name, absent_reason=f"{item.note}: {why}", left_out=True))
            elif why or (self._session.read(item.name) or {}).get("path") != item.data["path"]:
                why = why or "--enable restores it"
                self._warn(f"{item.note} ({item.name}) is not restored: {why}")

    def add_lost_objects(self, identity: Mount) -> None:
        """Leave out the groups, entities and other unrestorable objects that a recreated namespace lacks.

        A namespace gets a new `identity` mount when it is created, so a repeated restore notices the loss,
        too. Objects are matched by name, because their IDs cannot be set.
        """
        namespace = identity.namespace
        for folder, names in self._stored_bindings.identities[namespace].unrestorable.items():
            try:
                if (
                    find_live_mount(self._session, namespace, identity.full_path).accessor
                    == identity.accessor
                ):
                    return
                present = set(map(str.lower, self._session.list(namespace + folder)))
                why = _LOST_REASON
            except SecretNotWrittenError as error:
                present = set()
                why = f"it cannot be restored, and the server may lack it: {error.why}"
            self._items += (
                Item(namespace + folder + name, absent_reason=why, left_out=True)
                for name in names
                if name.lower() not in present
            )

    def add_auth_method(
        self, mount: Mount, roles: Sequence[Item] = (), target: Mount | None = None
    ) -> list[Item]:
        """Plan to rebind an auth method's aliases, MFA rules and quotas, if it has a new accessor.

        Return `roles`, updated to depend on the rebound MFA rules. A role is marked as withheld, and so is
        not written, if its logins would lose restrictions. `mount` is the method in the backup. `target` is
        the mount that receives the roles, if --into selects another one.
        """
        target = target or mount
        roles = [self._withhold_if_policy_missing(role, mount, target) for role in roles]
        live = find_live_mount(self._session, target.namespace, target.full_path)
        if live.accessor == mount.accessor:
            return [*roles]
        role_fields = [role.data for role in roles if role.stage == Stage.ITEM]
        method = RestoredAuthMethod(
            target.full_path,
            live.type or mount.type,
            mount.accessor,
            live.accessor,
            local=live.local,
            mismatch=self._trust_mismatch(OpenEngine(self._backup, mount), target),
            # A method without roles gives its users the default policy, too.
            role_policies={
                frozenset({"default", *(role.get("token_policies") or ())}) for role in role_fields or [{}]
            },
            role_ids={role.get(ROLE_ID, "") for role in role_fields} if mount.type == APPROLE else None,
            backup_accessors={other.accessor for other in self._mounts().auth_mounts},
        )
        withheld, needs = self._add_bindings(mount, target.namespace, method)
        self._warn_about_templates_and_lockout(mount, target.namespace, method)
        if target.full_path == mount.full_path:
            self.add_quotas(mount.full_path, needs=(mount_api_path(mount),))
        else:
            for item in (quota.item for quota in self._quotas if quota.scope == mount.full_path):
                self._warn(f"{item.note} ({item.name}) does not apply to {target.full_path}")
        if self._options.allow_lost_restrictions:
            return [*roles]
        return [
            replace(role, withheld=withheld or role.withheld, needs=(*role.needs, *needs))
            if role.stage == Stage.ITEM
            else role
            for role in roles
        ]

    def guard_roles(self, mount: Mount, selection: PathSelection, branch: Branch) -> Branch:
        """Plan the bindings of an auth method, and return its branch with the unsafe roles withheld.

        See `add_auth_method`. If this restore includes policies, each role also depends on its policies.
        """
        target = mount
        if selection.into:
            role = select_role(mount, selection.name, recursive=selection.recursive)
            location = resolve_role_location(mount, role, selection.into, selection.namespace)
            path = find_auth_method(self._session, location, canonical_auth_type(mount.type)).path
            target = replace(mount, namespace=location.namespace, path=path.removeprefix(location.namespace))
        roles = self.add_auth_method(mount, [*branch.items], target)
        if self.restores_policies:
            roles = [_with_policy_dependencies(role, mount.namespace) for role in roles]
        return Branch(roles, branch.destination)

    def applies_by_identity(self, namespace: str, policy: str) -> bool:
        """Return whether an entity or group in the backup may have this policy.

        Such a policy can apply to a login through any role. If some identities are unreadable, assume that it
        does.
        """
        stored = self._stored_bindings.identities[namespace]
        return bool(stored.unreadable) or policy in stored.attached_policies

    @cached_property
    def _stored_bindings(self) -> StoredBindings:
        return read_bindings(self._backup.source, self._backup.unsealed.keyrings, self._mounts())

    @cached_property
    def _quotas(self) -> list[Quota]:
        return read_quotas(self._backup.source, self._backup.unsealed.keyrings)

    def _directory(self, mount: Mount, namespace: str) -> ServerDirectory:
        """Return the cached `ServerDirectory` of `namespace`, a namespace on the server.

        It falls back to the backup's identities in the namespace of `mount`, which may be another one with
        --into.
        """
        key = (mount.namespace, namespace)
        if key not in self._directories:
            self._directories[key] = ServerDirectory(
                self._session,
                namespace,
                self._stored_bindings.identities[mount.namespace],
                restores=self.restores_policies,
                overwrites=self._options.overwrite,
            )
        return self._directories[key]

    def _withhold_if_policy_missing(self, role: Item, mount: Mount, target: Mount) -> Item:
        """Withhold a role that would grant more than in the backup, because one of its policies is gone."""
        if role.stage != Stage.ITEM or self.restores_policies:
            return role
        deleted = deleted_restricting_policies(
            role_policies(role.data) or (), self._directory(mount, target.namespace)
        )
        if not deleted:
            return role
        paths = ", ".join(target.namespace + POLICIES + name for name in deleted)
        loss = f"its users could log in without the restrictions of {paths}, which the server lacks"
        if self._options.allow_lost_restrictions:
            return replace(role, note="; ".join(filter(None, (role.note, loss))))
        return replace(role, withheld=f"{loss}; restore that first, {_ACCEPT_RISK_HINT}")

    def _add_bindings(
        self, mount: Mount, namespace: str, method: RestoredAuthMethod
    ) -> tuple[str, list[str]]:
        """Add the aliases and MFA rules that must be rebound to an auth method's new accessor.

        Return why the method's roles must be withheld ("" if they need not be), and the paths of the
        MFA rules that must be written before those roles.
        """
        live_identities = self._directory(mount, namespace).read_identities()
        bindings = plan_bindings(method, self._stored_bindings.identities[mount.namespace], live_identities)
        for warning in binding_warnings(method, bindings):
            self._warn(warning)
        if bindings.aliases or bindings.mfa_rules:
            self.folders.setdefault(namespace + IDENTITY, Binder(self._session, namespace))
        # An alias gives its entity's policies to whoever the method's configuration trusts, so the
        # configuration is written first.
        needs = (mount_api_path(mount), f"{method.path}config")
        blocks = not self._options.allow_lost_restrictions
        self._items += (
            replace(alias_item(namespace, method, alias), needs=needs, guards=method.path, blocks=blocks)
            for alias in bindings.aliases
        )
        for rule in bindings.mfa_rules:
            self._mfa_rules.setdefault((namespace, rule), []).append(method)
        rule_paths = [mfa_item(namespace, [method], rule).name for rule in bindings.mfa_rules]
        if not (bindings.losses or bindings.needs_permissions):
            return "", rule_paths
        withheld = _WITHHELD_REASON if bindings.losses else _DENIED_REASON
        # A token that cannot list aliases does not see whether an earlier restore has bound them. That alone
        # fails a restore only if it has a role to write.
        may_be_bound = method.accessor and live_identities.aliases is None
        if blocks and (bindings.losses or not may_be_bound):
            self.lost_restrictions = self.lost_restrictions or f"{method.path}: {withheld}"
        return withheld, rule_paths

    def _trust_mismatch(self, stored: OpenEngine, target: Mount) -> str:
        """Return why the auth method on the server may trust other users than the backup's did, or "".

        For example, a JWT method may be configured for another provider. The same user name could then belong
        to someone else, so the old aliases must not be bound to the method.
        """
        if self._session.is_absent(target.full_path):
            return ""
        try:
            return self._config_mismatch(stored, target) or self._certificate_mismatch(stored, target)
        except SecretNotWrittenError as error:
            return f"its configuration cannot be compared: {error.why}"

    def _config_mismatch(self, stored: OpenEngine, target: Mount) -> str:
        """Return how the method's configuration will differ from the backup's after the restore, or ""."""
        enable = self._options.enable
        config_part = mount_config_part(self._session, target)
        if config_part is None:
            if target.type in ROLE_FOLDERS or not any(name.startswith("config") for name in stored.names()):
                return ""
            unconfigured = enable and not is_configured(self._session.read(f"{target.full_path}config"))
            return "" if unconfigured else _UNCOMPARED_REASON
        for item in config_part.load(stored, None):
            if item.absent_reason:
                return f"its configuration cannot be compared: {item.absent_reason}"
            comparison = config_part.compare(item)
            if comparison.presence is Presence.MISSING and not enable:
                return "the method lacks the backup's configuration, which --enable restores"
            if comparison.presence is Presence.DIFFERENT and not (enable and self._options.overwrite):
                return f"the method has a different configuration ({comparison.note})"
        return ""

    def _certificate_mismatch(self, stored: OpenEngine, target: Mount) -> str:
        """Return a message if a cert auth method trusts a certificate that it did not in the backup, or "".

        This method keeps its trusted CAs in its roles. Any trusted CA can issue a certificate for any user
        name.
        """
        if target.type != CERT:
            return ""
        trusted = {
            (parse_json_object(text) or {}).get("Certificate", "").strip()
            for _, text in stored.records("cert/")
        }
        folder = target.full_path + ROLE_FOLDERS[CERT]
        for name in self._session.list(folder):
            if (self._session.read(folder + name) or {}).get("certificate", "").strip() not in trusted:
                return f"the method trusts a certificate that it did not trust in the backup ({folder}{name})"
        return ""

    def _warn_about_templates_and_lockout(
        self, mount: Mount, namespace: str, method: RestoredAuthMethod
    ) -> None:
        old = method.old_accessor
        new = method.accessor or "the new one, which bao auth list shows"
        directory = self._directory(mount, namespace)
        policies = mount.namespace + POLICIES
        paths = [
            path
            for path in self._stored_bindings.templates[old]
            # Somebody may have replaced the accessor in the server's policy already.
            if not path.startswith(policies) or old in directory.policy(path.removeprefix(policies))
        ]
        if paths:
            more = f" and {len(paths) - _MAX_TEMPLATES:,} more" if len(paths) > _MAX_TEMPLATES else ""
            self._warn(
                f"the backup has templates with the old accessor of {method.path} in "
                f"{', '.join(paths[:_MAX_TEMPLATES])}{more}: they resolve to nothing for new users, and to "
                f"old metadata for other users, until you replace {old} with {new}"
            )
        if not self._options.enable and lockout_item(mount, self._mounts().mount_settings(mount)):
            self._warn(f"the user lockout of {mount.full_path} was tuned, which only --enable restores")
        if count := self._stored_bindings.locked_users[old]:
            self._warn(f"{method.path}: the lockout of {format_count(count, 'user')} is not restored")

    def _warn(self, text: str) -> None:
        self._backup.warn(f"warning: {printable(text)}")


def _with_policy_dependencies(role: Item, namespace: str) -> Item:
    """Make a role depend on all of its policies, since one may deny what the others allow."""
    if role.stage != Stage.ITEM:
        return role
    folder = namespace + POLICIES
    names = role_policies(role.data)
    paths = [folder] if names is None else [folder + name for name in sorted(names)]
    return replace(role, needs=(*role.needs, *paths))
