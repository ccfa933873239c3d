"""What an auth method with a new accessor must get back before its roles, and who gets in without it.

A server keeps the entities, groups and MFA rules of a disabled method, but they name its old accessor. An
entity gets a second alias, so that templates with the old accessor still resolve. A group can have only one
alias, which is moved.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple, Protocol

from bao_backup.core.secrets.identities import Alias, Directory, Identity, MfaRule, StoredIdentities
from bao_backup.core.secrets.policies import Rule, narrows, parse_rules, restricting
from bao_backup.core.secrets.roles import kind_of
from bao_backup.core.text import count_in_words

#: Logins that the warnings of one auth method name.
_MAX_NAMED = 20
_LATER = "it refers to {}, the accessor of a disabled method that is not in the backup"


class Method(NamedTuple):
    """The auth method whose roles are restored."""

    #: At the server, with its namespace.
    path: str
    type: str
    old_accessor: str
    #: Empty while it is yet to be enabled.
    accessor: str = ""
    local: bool = False
    #: Why its logins may be other people than in the backup, so that nothing is bound to it.
    mismatch: str = ""
    #: Those that the restored roles give.
    policies: Collection[str] = ()
    #: Of AppRole: the restored role ids, which are the names of its logins. They are never shown.
    role_ids: Collection[str] | None = None
    #: The accessors of all auth methods in the backup.
    backed_up: Collection[str] = ()

    def admits(self, alias: Alias) -> bool:
        """Whether a restored role can log in under this alias."""
        return self.role_ids is None or alias.name in self.role_ids


class LiveDirectory(Directory, Protocol):
    """The `Directory` of a server. The backup stands in for what is gone, or hidden from the token."""

    def lacks_group(self, identifier: str) -> bool:
        """Whether the server is known to have no such group."""
        ...

    def lacks_policy(self, name: str) -> bool:
        """Whether the server is known to have no such policy, even after this restore."""
        ...

    def why_hidden(self, alias: Alias) -> str:
        """Why the owner of one of the server's aliases cannot be read. Empty if it can."""
        ...


class Survey(NamedTuple):
    """What the server has in the method's namespace."""

    directory: LiveDirectory
    #: Of entities and groups. None if they cannot be listed.
    aliases: Sequence[Alias] | None
    #: None if they cannot be read.
    mfa_rules: Sequence[MfaRule] | None
    #: Why the token may not bind an alias or a rule. Empty if it may.
    denied: Callable[[Alias | MfaRule], str]
    #: Why the aliases or the rules are None.
    why_no_aliases: str = ""
    why_no_mfa_rules: str = ""
    #: The accessors of the enabled auth methods. None if they cannot be read.
    enabled: Collection[str] | None = None


@dataclass
class Bindings:
    """The outcome for one auth method."""

    #: What is to be bound to the new accessor.
    aliases: list[Alias] = field(default_factory=list)
    mfa_rules: list[MfaRule] = field(default_factory=list)
    #: One sentence for each lost restriction, which says who gets in.
    losses: list[str] = field(default_factory=list)
    #: Why an alias without restrictions is not bound -> how many.
    unbound: dict[str, int] = field(default_factory=dict)
    #: Why the server may have restrictions that the plan does not know.
    unchecked: str = ""


def plan_bindings(method: Method, stored: StoredIdentities, server: Survey) -> Bindings:
    """Decide what is bound again, and which restrictions are lost."""
    bindings = Bindings(unchecked=server.why_no_aliases or server.why_no_mfa_rules)
    later = _later_accessors(method, stored, server)
    limits = _Limits(method, stored, server, later)
    for alias, holder, why in _match_aliases(method, stored, server, later):
        if not why:
            if not holder:
                bindings.aliases.append(alias)
            if lost := limits.deleted(holder or alias):
                gone = "the server no longer has the group, policy or rule"
                bindings.losses.append(f"{limits.who(alias)} could log in without {', '.join(lost)}: {gone}")
        elif lost := [limit for limit in limits.of(alias) if not holder or limit not in limits.of(holder)]:
            bindings.losses.append(f"{limits.who(alias)} could log in without {', '.join(lost)}: {why}")
        else:
            bindings.unbound[why] = bindings.unbound.get(why, 0) + 1
            if not bindings.unchecked and limits.is_held(alias):
                bindings.unchecked = server.directory.why_hidden(alias)
    for rule, why in _match_mfa_rules(method, stored, server, later):
        if why:
            bindings.losses.append(f"all users could log in without the MFA rule {rule.name}: {why}")
        else:
            bindings.mfa_rules.append(rule)
    for name in limits.policies_with_old_accessor():
        new = method.accessor or "the new one"
        bindings.losses.append(
            f"new users could log in without a restriction in the policy {name}, which uses the old "
            f"accessor; replace {method.old_accessor} with {new} in it"
        )
    if stored.unreadable:
        records = count_in_words(stored.unreadable, "record")
        bindings.losses.append(f"cannot tell who could log in: {records} of identities cannot be read")
    bindings.losses = [*dict.fromkeys(bindings.losses)]
    return bindings


def deleted_limits(policies: Collection[str], server: LiveDirectory) -> list[str]:
    """Those of a token's policies that the server lacks, and that took something from the remaining ones."""
    deleted = sorted(filter(server.lacks_policy, policies))
    if not deleted:
        return []
    granted = [rule for name in {*policies} - {*deleted} for rule in parse_rules(server.policy(name))]
    return [name for name in deleted if narrows(parse_rules(server.policy(name)), granted)]


def describe(method: Method, bindings: Bindings) -> Iterator[str]:
    """The warnings for the plan."""
    yield from (f"{method.path}: {loss}" for loss in bindings.losses[:_MAX_NAMED])
    if (more := len(bindings.losses) - _MAX_NAMED) > 0:
        yield f"{method.path}: {more:,} more could log in without their restrictions"
    for why, count in bindings.unbound.items():
        aliases = "1 alias is" if count == 1 else f"{count:,} aliases are"
        yield f"{method.path}: {aliases} not rebound, so logins lose their entities or groups: {why}"
    if why := bindings.unchecked:
        yield (
            f"{method.path} has a new accessor, and restrictions that were added after the backup "
            f"cannot be checked: {why}"
        )


def _later_accessors(method: Method, stored: StoredIdentities, server: Survey) -> set[str]:
    """Those of the methods of this type that were enabled after the backup, and are disabled again.

    Each may have been this method. The server forgets its path and whom it trusted, so nothing is bound.
    """
    disabled = {alias.accessor for alias in server.aliases or () if not alias.method}
    if server.enabled is not None:
        disabled |= {accessor for rule in server.mfa_rules or () for accessor in rule.accessors}
        disabled -= {*server.enabled}
    disabled -= {method.old_accessor, method.accessor, *method.backed_up}
    disabled -= {alias.accessor for alias in stored.aliases}
    disabled -= {accessor for rule in stored.mfa_rules for accessor in rule.accessors}
    return {
        accessor
        for accessor in disabled
        if kind_of(accessor.removeprefix("auth_").rpartition("_")[0]) == kind_of(method.type)
    }


def _match_aliases(
    method: Method, stored: StoredIdentities, server: Survey, later: Collection[str]
) -> Iterator[tuple[Alias, Alias | None, str]]:
    """Each old alias, the alias that has its name at the new accessor, and why it cannot be bound."""
    backed_up = {alias.id: alias for alias in stored.aliases if alias.accessor == method.old_accessor}
    current = [alias for alias in server.aliases or () if alias.accessor == method.accessor]
    by_name = {(alias.of_group, alias.name.lower()): alias for alias in current}
    owners = {alias.owner for alias in current}
    # An earlier restore may have moved a group's alias to a method that was then disabled, too.
    held = {
        alias.id: alias
        for alias in server.aliases or ()
        if alias.accessor == method.old_accessor or alias.id in backed_up
    }
    gone = [alias for alias in backed_up.values() if alias.id not in held]
    newer = [alias for alias in server.aliases or () if alias.accessor in later and alias.id not in held]
    for alias in filter(method.admits, [*held.values(), *gone, *newer]):
        holder = by_name.get((alias.of_group, alias.name.lower()))
        kind = "group" if alias.of_group else "entity"
        if holder and holder.owner == alias.owner:
            why = ""
        elif holder:
            why = f"another {kind} already has this name at the new accessor"
        elif alias.accessor in later and alias.id not in held:
            why = _LATER.format(alias.accessor)
        elif server.aliases is None:
            why = server.why_no_aliases
        elif alias.id not in held:
            why = f"the server no longer has the {kind} or its alias"
        elif alias.owner in owners:
            why = f"the {kind} has a different name at the new accessor"
        elif alias.of_group and alias.method:
            why = f"a group has only one alias, and {alias.method} uses it"
        elif alias.of_group and method.local:
            why = "a local auth method cannot have group aliases"
        else:
            why = method.mismatch or server.denied(alias)
        if not (why or holder):
            owners.add(alias.owner)
            by_name[alias.of_group, alias.name.lower()] = alias
        yield alias, holder, why


def _match_mfa_rules(
    method: Method, stored: StoredIdentities, server: Survey, later: Collection[str]
) -> Iterator[tuple[MfaRule, str]]:
    """Each rule that applied to all logins of the method and no longer does, and why it cannot be bound."""

    def applies(rule: MfaRule, accessor: str) -> bool:
        return accessor in rule.accessors or method.type in rule.types

    current = {rule.name: rule for rule in server.mfa_rules or ()}
    # Binding one disabled method drops the others from a rule, so the backup's rule counts, too.
    rules = {
        rule.name: rule
        for rule in (*stored.mfa_rules, *current.values())
        if applies(rule, method.old_accessor)
    }
    known = {rule.name for rule in stored.mfa_rules}
    replaced = any(applies(rule, method.accessor) for name, rule in current.items() if name not in known)
    for name, rule in rules.items():
        if server.mfa_rules is None:
            yield rule, server.why_no_mfa_rules
        elif name not in current:
            if not replaced:
                yield rule, "the rule no longer exists on the server"
        elif not applies(current[name], method.accessor):
            yield current[name], method.mismatch or server.denied(rule)
    for name, rule in current.items():
        named = [accessor for accessor in rule.accessors if accessor in later]
        if named and name not in rules and not applies(rule, method.accessor):
            yield rule, _LATER.format(named[0])


class _Limits:
    """Finds what restricts the logins under an alias."""

    def __init__(
        self, method: Method, stored: StoredIdentities, server: Survey, later: Iterable[str]
    ) -> None:
        self._method, self._stored, self._directory = method, stored, server.directory
        self._mfa_rules = [*stored.mfa_rules, *(server.mfa_rules or ())]
        self._server = server
        self._own_accessors = {method.old_accessor, method.accessor, *later} - {""}
        self._held = {alias.id for alias in server.aliases or ()}
        self._parsed: dict[str, list[Rule]] = {}
        self._verdicts: dict[str, bool] = {}

    def who(self, alias: Alias) -> str:
        """Such as "mallory (entity m.smith)"."""
        owner = self._owner(alias)
        name = owner.name if owner else alias.owner
        if alias.of_group:
            return f"the members of {alias.name} (group {name})"
        return f"{alias.name if self._method.role_ids is None else 'an AppRole'} (entity {name})"

    def of(self, alias: Alias) -> list[str]:
        """The restrictions of its entity or group, and of all groups above that."""
        identities = [*self._with_groups(self._owner(alias), self._directory.group)]
        return [
            *("being disabled" for identity in identities if identity.disabled),
            *(f"the policy {name}" for name in sorted(_policies(identities)) if self._restricts(name)),
            *(f"the MFA rule {name}" for name in sorted(_requiring(self._mfa_rules, identities))),
            *(f"the templates of the policy {name}" for name in self._templated(alias, identities)),
        ]

    def deleted(self, alias: Alias) -> list[str]:
        """The restrictions that a bound alias loses, because a group, a policy or an MFA rule is gone.

        Not those that somebody has lifted since, such as by taking the entity out of a group.
        """
        stored, server = self._stored, self._directory
        owner = stored.group(alias.owner) if alias.of_group else stored.entity(alias.owner)
        before = [*self._with_groups(owner, stored.group)]
        through_deleted = [
            identity
            for group in before[1:]
            if server.lacks_group(group.id)
            for identity in self._with_groups(group, stored.group)
        ]
        policies = {name for name in _policies(through_deleted) if self._restricts(name)}
        rules = _requiring(stored.mfa_rules, through_deleted) | _requiring(self._deleted_mfa_rules, before)
        if not (policies or rules or any(map(server.lacks_policy, _policies(before)))):
            return []
        now = [*self._with_groups(self._owner(alias), self._existing_group)]
        if any(identity.disabled for identity in now):
            return []
        policies -= _policies(now)
        policies |= _policies(now) & {*deleted_limits({*self._method.policies, *_policies(now)}, server)}
        live_rules = stored.mfa_rules if self._server.mfa_rules is None else self._server.mfa_rules
        if _requiring(live_rules, now) or any(map(self._covers_method, live_rules)):
            rules = set()
        return [
            *(f"the policy {name}" for name in sorted(policies)),
            *(f"the MFA rule {name}" for name in sorted(rules)),
        ]

    def is_held(self, alias: Alias) -> bool:
        """Whether the server has the alias."""
        return alias.id in self._held

    def policies_with_old_accessor(self) -> list[str]:
        """The policies that restrict by a template which only an old alias resolves."""
        marker = f"aliases.{self._method.old_accessor}."
        backed_up = (name for name, text in self._stored.policies.items() if marker in text)
        return sorted(self._having(marker, {*backed_up, *self._method.policies}))

    def _templated(self, alias: Alias, identities: Sequence[Identity]) -> list[str]:
        """The roles' policies that restrict by a template which a new entity would resolve otherwise."""
        entity = identities[0] if identities and not alias.of_group else None
        has = {
            "identity.entity.name": entity and not entity.name.startswith("entity_"),
            "identity.entity.metadata.": entity and entity.has_metadata,
            "identity.groups.": alias.of_group or len(identities) > 1,
            ".custom_metadata.": alias.custom_metadata,
        }
        markers = [marker for marker, present in has.items() if present]
        return sorted({name for marker in markers for name in self._having(marker, self._method.policies)})

    @cached_property
    def _granted(self) -> list[Rule]:
        return [rule for name in self._method.policies for rule in self._rules(name)]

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
        return None if self._directory.lacks_group(identifier) else self._directory.group(identifier)

    def _having(self, marker: str, policies: Iterable[str]) -> Iterator[str]:
        """The policies that restrict by a path with this template. Their other rules stay without it."""
        for name in policies:
            templated = [rule for rule in self._rules(name) if marker in rule.path]
            if templated and any(restricting(templated, [*self._granted, *self._rules(name)])):
                yield name

    def _restricts(self, policy: str) -> bool:
        if policy not in self._verdicts:
            self._verdicts[policy] = any(restricting(self._rules(policy), self._granted))
        return self._verdicts[policy]

    def _rules(self, policy: str) -> list[Rule]:
        if policy not in self._parsed:
            self._parsed[policy] = parse_rules(self._directory.policy(policy))
        return self._parsed[policy]

    def _owner(self, alias: Alias) -> Identity | None:
        """As it is now if the server holds the alias, and otherwise as it was."""
        directory: Directory = self._directory if self.is_held(alias) else self._stored
        return directory.group(alias.owner) if alias.of_group else directory.entity(alias.owner)

    def _with_groups(
        self, owner: Identity | None, find_group: Callable[[str], Identity | None]
    ) -> Iterator[Identity]:
        """A login sets its own membership in the method's external groups, so those have their own alias."""
        pending, seen = [owner] if owner else [], set[str]()
        while pending:
            identity = pending.pop()
            yield identity
            groups = [find_group(group) for group in identity.groups if group not in seen]
            seen.update(identity.groups)
            pending += (group for group in groups if group and group.accessor not in self._own_accessors)


def _policies(identities: Iterable[Identity]) -> set[str]:
    return {name.lower() for identity in identities for name in identity.policies}


def _requiring(rules: Iterable[MfaRule], identities: Iterable[Identity]) -> set[str]:
    """The names of the MFA rules that name one of these entities or groups."""
    ids = {identity.id for identity in identities}
    return {rule.name for rule in rules if not ids.isdisjoint(rule.identities)}
