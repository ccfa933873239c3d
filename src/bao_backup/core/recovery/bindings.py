"""What an auth method with a new accessor must get back before its roles, and who gets in without it.

A server keeps the entities, groups and MFA rules of a disabled method, but they name its old accessor. An
entity gets a second alias, so that templates with the old accessor still resolve. A group can have only one
alias, which is moved.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple

from bao_backup.core.recovery.acl import Rule, parse_rules, restricting
from bao_backup.core.recovery.identities import Alias, Directory, Identity, MfaRule, StoredIdentities
from bao_backup.core.text import count_in_words

#: Logins that the warnings of one auth method name.
_MAX_NAMED = 20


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

    def admits(self, alias: Alias) -> bool:
        """Whether a restored role can log in under this alias."""
        return self.role_ids is None or alias.name in self.role_ids


class Survey(NamedTuple):
    """What the server has in the method's namespace."""

    directory: Directory
    #: Of entities and groups. None if they cannot be listed.
    aliases: Sequence[Alias] | None
    #: None if they cannot be read.
    mfa_rules: Sequence[MfaRule] | None
    #: Why the token may not bind an alias or a rule. Empty if it may.
    denied: Callable[[Alias | MfaRule], str]
    #: Why the aliases or the rules are None.
    why_no_aliases: str = ""
    why_no_mfa_rules: str = ""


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


def plan_bindings(method: Method, stored: StoredIdentities, server: Survey) -> Bindings:
    """Decide what is bound again, and which restrictions are lost."""
    bindings, limits = Bindings(), _Limits(method, stored, server)
    for alias, holder, why in _match_aliases(method, stored, server):
        if not why:
            bindings.aliases.append(alias)
        elif lost := [limit for limit in limits.of(alias) if not holder or limit not in limits.of(holder)]:
            bindings.losses.append(f"{limits.who(alias)} would get in without {', '.join(lost)}: {why}")
        else:
            bindings.unbound[why] = bindings.unbound.get(why, 0) + 1
    for rule, why in _match_mfa_rules(method, stored, server):
        if why:
            bindings.losses.append(f"everybody would get in without the MFA rule {rule.name}: {why}")
        else:
            bindings.mfa_rules.append(rule)
    for name in limits.policies_with_old_accessor():
        new = method.accessor or "the new one"
        bindings.losses.append(
            f"new users would get in without a restriction in the policy {name}: "
            f"it names the old accessor; replace {method.old_accessor} with {new} in it"
        )
    if stored.unreadable:
        records = count_in_words(stored.unreadable, "record")
        bindings.losses.append(f"it is not known who would get in: {records} of identities cannot be read")
    return bindings


def describe(method: Method, bindings: Bindings, server: Survey) -> Iterator[str]:
    """The warnings for the plan."""
    yield from (f"{method.path}: {loss}" for loss in bindings.losses[:_MAX_NAMED])
    if (more := len(bindings.losses) - _MAX_NAMED) > 0:
        yield f"{method.path}: {more:,} more would get in without their restrictions"
    for why, count in bindings.unbound.items():
        aliases = "1 alias is" if count == 1 else f"{count:,} aliases are"
        yield f"{method.path}: {aliases} not bound again, so logins lose their entities or groups: {why}"
    if why := server.why_no_aliases or server.why_no_mfa_rules:
        yield (
            f"{method.path} has a new accessor, and restrictions that were added after the backup "
            f"cannot be checked: {why}"
        )


def _match_aliases(
    method: Method, stored: StoredIdentities, server: Survey
) -> Iterator[tuple[Alias, Alias | None, str]]:
    """Each old alias that is not bound yet, the alias that has its name now, and why it cannot be bound."""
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
    for alias in filter(method.admits, (backed_up | held).values()):
        holder = by_name.get((alias.of_group, alias.name.lower()))
        kind = "group" if alias.of_group else "entity"
        if holder and holder.owner == alias.owner:
            continue
        if holder:
            why = f"another {kind} has this name at the new accessor"
        elif server.aliases is None:
            why = server.why_no_aliases
        elif alias.id not in held:
            why = f"the server no longer has the {kind} or its alias"
        elif alias.owner in owners:
            why = f"the {kind} has another name at the new accessor"
        elif alias.of_group and alias.method:
            why = f"a group has only one alias, and {alias.method} uses it"
        elif alias.of_group and method.local:
            why = "a local auth method cannot have group aliases"
        else:
            why = method.mismatch or server.denied(alias)
        if not why:
            owners.add(alias.owner)
        yield alias, holder, why


def _match_mfa_rules(
    method: Method, stored: StoredIdentities, server: Survey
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
                yield rule, "the server no longer has it"
        elif not applies(current[name], method.accessor):
            yield current[name], method.mismatch or server.denied(rule)


class _Limits:
    """Finds what restricts the logins under an alias."""

    def __init__(self, method: Method, stored: StoredIdentities, server: Survey) -> None:
        self._method, self._stored, self._directory = method, stored, server.directory
        self._mfa_rules = [*stored.mfa_rules, *(server.mfa_rules or ())]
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
        identities = [*self._with_groups(self._owner(alias))]
        policies = {name.lower() for identity in identities for name in identity.policies}
        ids = {identity.id for identity in identities}
        return [
            *("being disabled" for identity in identities if identity.disabled),
            *(f"the policy {name}" for name in sorted(policies) if self._restricts(name)),
            *sorted({f"the MFA rule {rule.name}" for rule in self._mfa_rules if ids & {*rule.identities}}),
            *(f"the templates of the policy {name}" for name in self._templated(alias, identities)),
        ]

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
        directory = self._directory if alias.id in self._held else self._stored
        return directory.group(alias.owner) if alias.of_group else directory.entity(alias.owner)

    def _with_groups(self, owner: Identity | None) -> Iterator[Identity]:
        """A login sets its own membership in the method's external groups, so those have their own alias."""
        own = {self._method.old_accessor, self._method.accessor} - {""}
        pending, seen = [owner] if owner else [], set[str]()
        while pending:
            identity = pending.pop()
            yield identity
            groups = [self._directory.group(group) for group in identity.groups if group not in seen]
            seen.update(identity.groups)
            pending += (group for group in groups if group and group.accessor not in own)
