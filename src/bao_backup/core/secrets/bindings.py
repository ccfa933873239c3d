"""Plans which aliases and MFA rules to rebind when an auth method has a new accessor.

They must be rebound before the method's roles are restored. For those that cannot be, the plan says who could
log in without their restrictions.

A server keeps the entities, groups and MFA rules of a disabled method, but they refer to its old accessor. An
entity gets a second alias, so that templates with the old accessor still resolve. A group can have only one
alias, which is moved.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property
from typing import NamedTuple, Protocol

from bao_backup.core.formatting import format_count
from bao_backup.core.secrets.identities import Alias, Directory, Identity, MfaRule, StoredIdentities
from bao_backup.core.secrets.policies import Rule, parse_rules, restricting_rules, restricts_grants
from bao_backup.core.secrets.roles import canonical_auth_type

#: The maximum number of lost restrictions that are listed for one auth method.
_MAX_LISTED_LOSSES = 20
_LATER_ACCESSOR_REASON = "it refers to {}, the accessor of a disabled method that is not in the backup"


class RestoredAuthMethod(NamedTuple):
    """The auth method whose roles are restored."""

    #: The path on the server, including the namespace.
    path: str
    type: str
    old_accessor: str
    #: Empty until the method is enabled.
    accessor: str = ""
    local: bool = False
    #: Why its logins may belong to different users than in the backup. If set, nothing is bound to it.
    mismatch: str = ""
    #: The policies of each restored role. A token has those of one role, its entity and its groups.
    role_policies: Collection[frozenset[str]] = ()
    #: AppRole only: the restored role IDs, which serve as alias names. They are never shown.
    role_ids: Collection[str] | None = None
    #: The accessors of all auth methods in the backup.
    backup_accessors: Collection[str] = ()

    def can_log_in_as(self, alias: Alias) -> bool:
        """Return whether a restored role can log in under this alias."""
        return self.role_ids is None or alias.name in self.role_ids


class LiveDirectory(Directory, Protocol):
    """The `Directory` of a server. It falls back to the backup for what is deleted or unreadable."""

    def is_group_missing(self, identifier: str) -> bool:
        """Return whether the server is known to have no such group."""
        ...

    def is_policy_missing(self, name: str) -> bool:
        """Return whether the server is known to have no such policy, even after this restore."""
        ...

    def unreadable_reason(self, alias: Alias) -> str:
        """Return why the owner of an alias on the server cannot be read, or "" if it can."""
        ...


class LiveIdentities(NamedTuple):
    """The identities and MFA rules that the server has in the auth method's namespace."""

    directory: LiveDirectory
    #: Entity and group aliases. None if they cannot be listed.
    aliases: Sequence[Alias] | None
    #: None if they cannot be read.
    mfa_rules: Sequence[MfaRule] | None
    #: Why the token may not bind an alias or a rule. Empty if it may.
    denial_reason: Callable[[Alias | MfaRule], str]
    #: Why the aliases or the rules are None.
    aliases_error: str = ""
    mfa_rules_error: str = ""
    #: The accessors of the enabled auth methods. None if they cannot be read.
    enabled_accessors: Collection[str] | None = None


@dataclass
class Bindings:
    """The rebinding plan for one auth method."""

    #: The aliases and rules to bind to the new accessor.
    aliases: list[Alias] = field(default_factory=list)
    mfa_rules: list[MfaRule] = field(default_factory=list)
    #: One sentence for each lost restriction, saying who could log in.
    losses: list[str] = field(default_factory=list)
    #: The number of unrestricted aliases that are not rebound, by reason.
    unbound: dict[str, int] = field(default_factory=dict)
    #: Whether only the token's permissions keep an alias with policies or groups from being bound. A login
    #: would take an alias's name for a new entity, and no later restore could undo that.
    needs_permissions: bool = False
    #: Why the server may have restrictions that the plan does not know.
    unchecked_reason: str = ""


def plan_bindings(method: RestoredAuthMethod, stored: StoredIdentities, server: LiveIdentities) -> Bindings:
    """Decide which aliases and MFA rules to bind to an auth method's new accessor.

    The result also lists the restrictions that logins would lose. A restriction is lost if its alias or MFA
    rule cannot be rebound, if its group or policy was deleted, or if a policy template contains the old
    accessor.
    """
    bindings = Bindings(unchecked_reason=server.aliases_error or server.mfa_rules_error)
    later_accessors = _later_accessors(method, stored, server)
    finder = _RestrictionFinder(method, stored, server, later_accessors)
    for alias, existing, obstacle in _match_aliases(method, stored, server, later_accessors):
        if not obstacle:
            if not existing:
                bindings.aliases.append(alias)
            if lost := finder.deleted_restrictions(existing or alias):
                cause = "the server no longer has the group, policy or rule"
                bindings.losses.append(
                    f"{finder.describe_user(alias)} could log in without {', '.join(lost)}: {cause}"
                )
        elif lost := [
            restriction
            for restriction in finder.restrictions(alias)
            if not existing or restriction not in finder.restrictions(existing)
        ]:
            bindings.losses.append(
                f"{finder.describe_user(alias)} could log in without {', '.join(lost)}: {obstacle}"
            )
        else:
            bindings.unbound[obstacle] = bindings.unbound.get(obstacle, 0) + 1
            is_denied = obstacle in (server.aliases_error, server.denial_reason(alias))
            bindings.needs_permissions |= is_denied and finder.grants(alias)
            if not bindings.unchecked_reason and finder.exists_on_server(alias):
                bindings.unchecked_reason = server.directory.unreadable_reason(alias)
    for rule, obstacle in _match_mfa_rules(method, stored, server, later_accessors):
        if obstacle:
            bindings.losses.append(f"all users could log in without the MFA rule {rule.name}: {obstacle}")
        else:
            bindings.mfa_rules.append(rule)
    for name in finder.policies_with_old_accessor():
        new_accessor = method.accessor or "the new one"
        bindings.losses.append(
            f"new users could log in without a restriction in the policy {name}, which uses the old "
            f"accessor; replace {method.old_accessor} with {new_accessor} in it"
        )
    if stored.unreadable:
        records = format_count(stored.unreadable, "record")
        bindings.losses.append(f"cannot tell who could log in: {records} of identities cannot be read")
    bindings.losses = [*dict.fromkeys(bindings.losses)]
    return bindings


def deleted_restricting_policies(policies: Collection[str], server: LiveDirectory) -> list[str]:
    """Return those `policies` that the server no longer has, and whose loss gives a token more access.

    An example is a deleted policy that denied a path which one of the remaining `policies` grants.
    """
    deleted = sorted(filter(server.is_policy_missing, policies))
    if not deleted:
        return []
    remaining = {*policies} - {*deleted}
    granted = [rule for name in remaining for rule in parse_rules(server.policy(name))]
    return [name for name in deleted if restricts_grants(parse_rules(server.policy(name)), granted)]


def binding_warnings(method: RestoredAuthMethod, bindings: Bindings) -> Iterator[str]:
    """Yield warnings about lost restrictions, aliases that are not rebound, and skipped checks."""
    yield from (f"{method.path}: {loss}" for loss in bindings.losses[:_MAX_LISTED_LOSSES])
    if (omitted := len(bindings.losses) - _MAX_LISTED_LOSSES) > 0:
        yield f"{method.path}: {omitted:,} more could log in without their restrictions"
    for reason, count in bindings.unbound.items():
        aliases = "1 alias is" if count == 1 else f"{count:,} aliases are"
        yield (
            f"{method.path}: {aliases} not rebound by this restore, so logins may lose their entities or "
            f"groups: {reason}"
        )
    if reason := bindings.unchecked_reason:
        yield (
            f"{method.path} has a new accessor, and restrictions that were added after the backup "
            f"cannot be checked: {reason}"
        )


def _later_accessors(
    method: RestoredAuthMethod, stored: StoredIdentities, server: LiveIdentities
) -> set[str]:
    """Return the accessors that `method` may have had between the backup and now.

    These belong to auth methods of the same type that were enabled after the backup and then disabled. The
    server forgets a disabled method's path and which users it trusted, so the aliases and MFA rules of these
    accessors are not rebound.
    """
    disabled = {alias.accessor for alias in server.aliases or () if not alias.method}
    if server.enabled_accessors is not None:
        disabled |= {accessor for rule in server.mfa_rules or () for accessor in rule.accessors}
        disabled -= {*server.enabled_accessors}
    disabled -= {method.old_accessor, method.accessor, *method.backup_accessors}
    disabled -= {alias.accessor for alias in stored.aliases}
    disabled -= {accessor for rule in stored.mfa_rules for accessor in rule.accessors}
    return {
        accessor
        for accessor in disabled
        if canonical_auth_type(accessor.removeprefix("auth_").rpartition("_")[0])
        == canonical_auth_type(method.type)
    }


def _match_aliases(
    method: RestoredAuthMethod,
    stored: StoredIdentities,
    server: LiveIdentities,
    later_accessors: Collection[str],
) -> Iterator[tuple[Alias, Alias | None, str]]:
    """Yield (alias, existing, obstacle) for each of the method's old aliases.

    `existing` is the alias of the same name at the new accessor, if any. `obstacle` says why the alias cannot
    be rebound, and is empty if it can.
    """
    backed_up = {alias.id: alias for alias in stored.aliases if alias.accessor == method.old_accessor}
    current = [alias for alias in server.aliases or () if alias.accessor == method.accessor]
    by_name = {(alias.is_group_alias, alias.name.lower()): alias for alias in current}
    owners = {alias.owner for alias in current}
    # An earlier restore may have moved a group's alias to a method that was then disabled, too.
    on_server = {
        alias.id: alias
        for alias in server.aliases or ()
        if alias.accessor == method.old_accessor or alias.id in backed_up
    }
    deleted = [alias for alias in backed_up.values() if alias.id not in on_server]
    newer = [
        alias
        for alias in server.aliases or ()
        if alias.accessor in later_accessors and alias.id not in on_server
    ]
    for alias in filter(method.can_log_in_as, [*on_server.values(), *deleted, *newer]):
        existing = by_name.get((alias.is_group_alias, alias.name.lower()))
        kind = "group" if alias.is_group_alias else "entity"
        if existing and existing.owner == alias.owner:
            obstacle = ""
        elif existing:
            obstacle = f"another {kind} already has this name at the new accessor"
        elif alias.accessor in later_accessors and alias.id not in on_server:
            obstacle = _LATER_ACCESSOR_REASON.format(alias.accessor)
        elif server.aliases is None:
            obstacle = server.aliases_error
        elif alias.id not in on_server:
            obstacle = f"the server no longer has the {kind} or its alias"
        elif alias.owner in owners:
            obstacle = f"the {kind} has a different name at the new accessor"
        elif alias.is_group_alias and alias.method:
            obstacle = f"a group has only one alias, and {alias.method} uses it"
        elif alias.is_group_alias and method.local:
            obstacle = "a local auth method cannot have group aliases"
        else:
            obstacle = method.mismatch or server.denial_reason(alias)
        if not (obstacle or existing):
            owners.add(alias.owner)
            by_name[alias.is_group_alias, alias.name.lower()] = alias
        yield alias, existing, obstacle


def _match_mfa_rules(
    method: RestoredAuthMethod,
    stored: StoredIdentities,
    server: LiveIdentities,
    later_accessors: Collection[str],
) -> Iterator[tuple[MfaRule, str]]:
    """Yield each MFA rule that no longer covers the method, with why it cannot be rebound ("" if it can)."""

    def applies(rule: MfaRule, accessor: str) -> bool:
        return accessor in rule.accessors or method.type in rule.types

    current = {rule.name: rule for rule in server.mfa_rules or ()}
    # Rebinding a rule to one auth method removes the accessors of all other disabled methods from the rule.
    # So the backup's version of the rule is checked as well as the server's.
    rules = {
        rule.name: rule
        for rule in (*stored.mfa_rules, *current.values())
        if applies(rule, method.old_accessor)
    }
    backup_names = {rule.name for rule in stored.mfa_rules}
    covered_by_new_rule = any(
        applies(rule, method.accessor) for name, rule in current.items() if name not in backup_names
    )
    for name, rule in rules.items():
        if server.mfa_rules is None:
            yield rule, server.mfa_rules_error
        elif name not in current:
            if not covered_by_new_rule:
                yield rule, "the rule no longer exists on the server"
        elif not applies(current[name], method.accessor):
            yield current[name], method.mismatch or server.denial_reason(rule)
    for name, rule in current.items():
        referenced = [accessor for accessor in rule.accessors if accessor in later_accessors]
        if referenced and name not in rules and not applies(rule, method.accessor):
            yield rule, _LATER_ACCESSOR_REASON.format(referenced[0])


class _RestrictionFinder:
    """Finds the restrictions that apply to logins under an alias."""

    def __init__(
        self,
        method: RestoredAuthMethod,
        stored: StoredIdentities,
        server: LiveIdentities,
        later_accessors: Iterable[str],
    ) -> None:
        self._method = method
        self._stored = stored
        self._directory = server.directory
        self._role_policies = frozenset[str]().union(*method.role_policies)
        self._mfa_rules = [*stored.mfa_rules, *(server.mfa_rules or ())]
        self._server = server
        self._own_accessors = {method.old_accessor, method.accessor, *later_accessors} - {""}
        self._live_alias_ids = {alias.id for alias in server.aliases or ()}
        self._parse_policy = cache(lambda name: parse_rules(server.directory.policy(name)))
        self._restricts = cache(self._restricts_a_role)

    def describe_user(self, alias: Alias) -> str:
        """Describe who logs in under an alias, such as "mallory (entity m.smith)"."""
        owner = self._owner(alias)
        name = owner.name if owner else alias.owner
        if alias.is_group_alias:
            return f"the members of {alias.name} (group {name})"
        return f"{alias.name if self._method.role_ids is None else 'an AppRole'} (entity {name})"

    def restrictions(self, alias: Alias) -> list[str]:
        """Describe the restrictions on the alias's entity or group, and on all of its parent groups."""
        identities = [*self._with_groups(self._owner(alias), self._directory.group)]
        return [
            *("being disabled" for identity in identities if identity.disabled),
            *(f"the policy {name}" for name in sorted(_policy_names(identities)) if self._restricts(name)),
            *(f"the MFA rule {name}" for name in sorted(_mfa_rules_covering(self._mfa_rules, identities))),
            *(f"the templates of the policy {name}" for name in self._templated_policies(alias, identities)),
        ]

    def grants(self, alias: Alias) -> bool:
        """Return whether the alias belongs to a group, or to an entity that has policies or groups."""
        owner = self._owner(alias)
        return alias.is_group_alias or bool(owner and (owner.policies or owner.groups))

    def deleted_restrictions(self, alias: Alias) -> list[str]:
        """Describe the restrictions that a bound alias loses because a group, policy or MFA rule is gone.

        Restrictions that were lifted deliberately, such as by removing the entity from a group, do not count.
        """
        stored = self._stored
        server = self._directory
        owner = stored.group(alias.owner) if alias.is_group_alias else stored.entity(alias.owner)
        old_identities = [*self._with_groups(owner, stored.group)]
        via_deleted_groups = [
            identity
            for group in old_identities[1:]
            if server.is_group_missing(group.id)
            for identity in self._with_groups(group, stored.group)
        ]
        policies = {name for name in _policy_names(via_deleted_groups) if self._restricts(name)}
        rules = _mfa_rules_covering(stored.mfa_rules, via_deleted_groups) | _mfa_rules_covering(
            self._deleted_mfa_rules, old_identities
        )
        if not (policies or rules or any(map(server.is_policy_missing, _policy_names(old_identities)))):
            return []
        live_identities = [*self._with_groups(self._owner(alias), self._existing_group)]
        if any(identity.disabled for identity in live_identities):
            return []
        live_policies = _policy_names(live_identities)
        policies -= live_policies
        for role in self._method.role_policies:
            policies |= live_policies & {*deleted_restricting_policies(role | live_policies, server)}
        live_rules = stored.mfa_rules if self._server.mfa_rules is None else self._server.mfa_rules
        if _mfa_rules_covering(live_rules, live_identities) or any(map(self._covers_method, live_rules)):
            rules = set()
        return [
            *(f"the policy {name}" for name in sorted(policies)),
            *(f"the MFA rule {name}" for name in sorted(rules)),
        ]

    def exists_on_server(self, alias: Alias) -> bool:
        """Return whether the server has the alias."""
        return alias.id in self._live_alias_ids

    def policies_with_old_accessor(self) -> list[str]:
        """Return the policies whose restrictions use a template that contains the old accessor."""
        marker = f"aliases.{self._method.old_accessor}."
        backed_up = (name for name, text in self._stored.policies.items() if marker in text)
        return sorted(self._policies_restricting_by(marker, {*backed_up, *self._role_policies}))

    def _templated_policies(self, alias: Alias, identities: Sequence[Identity]) -> list[str]:
        """Return the policies whose templated restrictions would change if the alias were not rebound.

        A login would then get a new entity, without the old name, metadata and groups, so templates such as
        `{{identity.entity.name}}` would resolve differently. Only the policies of the restored roles are
        checked. `identities` holds the alias's entity or group, followed by its parent groups.
        """
        entity = identities[0] if identities and not alias.is_group_alias else None
        attributes = {
            "identity.entity.name": entity and not entity.name.startswith("entity_"),
            "identity.entity.metadata.": entity and entity.has_metadata,
            "identity.groups.": alias.is_group_alias or len(identities) > 1,
            ".custom_metadata.": alias.custom_metadata,
        }
        markers = [marker for marker, present in attributes.items() if present]
        return sorted(
            {
                name
                for marker in markers
                for name in self._policies_restricting_by(marker, self._role_policies)
            }
        )

    @cached_property
    def _deleted_mfa_rules(self) -> list[MfaRule]:
        if self._server.mfa_rules is None:
            return []
        names = {rule.name for rule in self._server.mfa_rules}
        return [rule for rule in self._stored.mfa_rules if rule.name not in names]

    def _covers_method(self, rule: MfaRule) -> bool:
        method = self._method
        return method.type in rule.types or bool({method.old_accessor, method.accessor} & {*rule.accessors})

    def _existing_group(self, identifier: str) -> Identity | None:
        return None if self._directory.is_group_missing(identifier) else self._directory.group(identifier)

    def _policies_restricting_by(self, marker: str, policies: Iterable[str]) -> Iterator[str]:
        """Yield the policies that have a restricting rule whose path contains `marker`.

        If the template does not resolve, only the rules without it still apply.
        """
        for name in policies:
            if templated := [rule for rule in self._rules(name) if marker in rule.path]:
                remaining = [rule for rule in self._rules(*self._companions(name)) if marker not in rule.path]
                if any(restricting_rules(templated, remaining)):
                    yield name

    def _companions(self, policy: str) -> frozenset[str]:
        """Return `policy`, and those policies of the restored roles that one token can have with it.

        Policies of different roles never meet, unless an entity or a group has one of them, too.
        """
        attached = self._stored.attached_policies
        if policy in attached:
            return self._role_policies | {policy}
        roles = (role for role in self._method.role_policies if policy in role)
        return (self._role_policies & attached).union({policy}, *roles)

    def _restricts_a_role(self, policy: str) -> bool:
        """Return whether the named policy denies or limits anything that a restored role may grant."""
        rules = self._rules(policy)
        return any(any(restricting_rules(rules, self._rules(*role))) for role in self._method.role_policies)

    def _rules(self, *policies: str) -> list[Rule]:
        return [rule for name in policies for rule in self._parse_policy(name)]

    def _owner(self, alias: Alias) -> Identity | None:
        """Return the alias's entity or group: from the server if it has the alias, else from the backup."""
        directory: Directory = self._directory if self.exists_on_server(alias) else self._stored
        return directory.group(alias.owner) if alias.is_group_alias else directory.entity(alias.owner)

    def _with_groups(
        self, owner: Identity | None, find_group: Callable[[str], Identity | None]
    ) -> Iterator[Identity]:
        """Yield `owner` and all groups that it belongs to, directly or indirectly.

        The method's external groups are skipped: each login sets that membership, and they have aliases of
        their own.
        """
        pending = [owner] if owner else []
        seen: set[str] = set()
        while pending:
            identity = pending.pop()
            yield identity
            groups = [find_group(group) for group in identity.groups if group not in seen]
            seen.update(identity.groups)
            pending += (group for group in groups if group and group.accessor not in self._own_accessors)


def _policy_names(identities: Iterable[Identity]) -> set[str]:
    return {name.lower() for identity in identities for name in identity.policies}


def _mfa_rules_covering(rules: Iterable[MfaRule], identities: Iterable[Identity]) -> set[str]:
    """Return the names of the MFA rules that apply to one of these entities or groups."""
    ids = {identity.id for identity in identities}
    return {rule.name for rule in rules if not ids.isdisjoint(rule.identities)}
