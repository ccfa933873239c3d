"""The entities, groups and MFA rules of a running server (https://openbao.org/api-docs/secret/identity/)."""

import threading
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from bao_backup.adapters.openbao.secrets.folder import ServerFolder
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.barrier.mounts import POLICIES
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.errors.restore import SecretWriteUnknownError
from bao_backup.core.secrets.bindings import LiveIdentities, RestoredAuthMethod
from bao_backup.core.secrets.identities import Alias, Identity, MfaRule, StoredIdentities
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.plan import CONFLICT_REASON, Comparison, PathCapability, Presence
from bao_backup.core.secrets.roles import AUTH

IDENTITY = "identity/"
_ENTITY_ALIASES = "entity-alias"
_GROUP_ALIASES = "group-alias"
_MFA_RULES = "mfa/login-enforcement/"
_ACCESSORS_FIELD = "auth_method_accessors"


class LiveMount(NamedTuple):
    """The attributes that distinguish a mount from an earlier one at the same path."""

    accessor: str = ""
    local: bool = False
    type: str = ""


def find_live_mount(session: Session, namespace: str, path: str) -> LiveMount:
    """Look up the mount at a full path. Its accessor is empty if it is not enabled yet.

    Any capability within the mount is enough. Raises SecretNotWrittenError.
    """
    if session.is_absent(path):
        return LiveMount()
    relative_path = path.removeprefix(namespace)
    entry = session.read(f"{namespace}sys/internal/ui/mounts/{relative_path}", optional=True)
    if entry is None:
        table = session.read(f"{namespace}sys/{'auth' if relative_path.startswith(AUTH) else 'mounts'}") or {}
        entry = table.get(relative_path.removeprefix(AUTH)) or {}
    return LiveMount(entry.get("accessor", ""), bool(entry.get("local")), entry.get("type", ""))


class ServerDirectory:
    """The `LiveDirectory` of a namespace."""

    def __init__(
        self, session: Session, namespace: str, stored: StoredIdentities, *, restores: bool, overwrites: bool
    ) -> None:
        """Create the directory.

        `restores` says whether the same restore creates missing policies, and `overwrites` whether it also
        replaces changed ones.
        """
        self._session = session
        self._namespace = namespace
        self._stored = stored
        self._restores_policies = restores
        self._overwrites_policies = restores and overwrites
        self._engine = namespace + IDENTITY
        self._read_cache: dict[str, dict[str, Any] | None] = {}
        self._denials: dict[PathCapability, str] = {}

    def read_identities(self) -> LiveIdentities:
        """List the aliases and MFA rules. A list that cannot be read is None, with the reason."""
        identities = LiveIdentities(self, None, None, self._binding_denial_reason)
        if table := self._read_cached(f"{self._namespace}sys/auth"):
            identities = identities._replace(
                enabled_accessors={method.get("accessor", "") for method in table.values()}
            )
        try:
            aliases = [*_list_aliases(self._session, self._engine, group_aliases=False)]
            aliases += _list_aliases(self._session, self._engine, group_aliases=True)
            identities = identities._replace(aliases=aliases)
        except SecretNotWrittenError as error:
            identities = identities._replace(aliases_error=error.why)
        try:
            return identities._replace(mfa_rules=[*self._read_mfa_rules()])
        except SecretNotWrittenError as error:
            return identities._replace(mfa_rules_error=error.why)

    def entity(self, identifier: str) -> Identity | None:
        """See `Directory`."""
        fields = self._read_cached(f"{self._engine}entity/id/{identifier}")
        return _parse_identity(fields, "direct_group_ids") if fields else self._stored.entity(identifier)

    def group(self, identifier: str) -> Identity | None:
        """See `Directory`."""
        fields = self._read_cached(f"{self._engine}group/id/{identifier}")
        return _parse_identity(fields, "parent_group_ids") if fields else self._stored.group(identifier)

    def policy(self, name: str) -> str:
        """Return the text that an ACL policy will have after the restore, or "" if it is unknown.

        The backup's text is used if the restore overwrites the policy, or if the server's is missing or
        unreadable.
        """
        stored = self._stored.policy(name)
        fields = (
            None
            if stored and self._overwrites_policies
            else self._read_cached(f"{self._namespace}{POLICIES}{name}")
        )
        return str(fields.get("policy", "")) if fields else stored

    def is_group_missing(self, identifier: str) -> bool:
        """See `LiveDirectory`."""
        return self._is_known_missing(f"{self._engine}group/id/{identifier}")

    def is_policy_missing(self, name: str) -> bool:
        """Return whether a policy of the backup is known to be missing on the server after the restore.

        A policy that the backup does not have never counts as missing, because it restricted no one.
        """
        if self._restores_policies or not self._stored.policy(name):
            return False
        return self._is_known_missing(f"{self._namespace}{POLICIES}{name}")

    def unreadable_reason(self, alias: Alias) -> str:
        """Return why the token cannot read the alias's entity or group, or "" if it can."""
        folder = f"{self._engine}{'group' if alias.is_group_alias else 'entity'}/id/"
        return "" if self._read_cached(folder + alias.owner) else f"the token lacks read on {folder}*"

    def _is_known_missing(self, path: str) -> bool:
        """Return whether nothing is at `path`, as opposed to the token being denied."""
        return self._read_cached(path) is None and not self._denial_reason(PathCapability(path, "read"))

    def _read_cached(self, path: str) -> dict[str, Any] | None:
        if path not in self._read_cache:
            self._read_cache[path] = self._session.read(path, optional=True)
        return self._read_cache[path]

    def _read_mfa_rules(self) -> Iterator[MfaRule]:
        # The list includes the rules of other namespaces, which cannot be read here.
        for name in self._session.list(self._engine + _MFA_RULES):
            if fields := self._session.read(self._engine + _MFA_RULES + name):
                identities = _string_list(fields, "identity_entity_ids") + _string_list(
                    fields, "identity_group_ids"
                )
                yield MfaRule(
                    name,
                    _string_list(fields, _ACCESSORS_FIELD),
                    _string_list(fields, "auth_method_types"),
                    identities,
                )

    def _binding_denial_reason(self, subject: Alias | MfaRule) -> str:
        return self._denial_reason(PathCapability(self._engine + _write_path(subject), "update"))

    def _denial_reason(self, capability: PathCapability) -> str:
        """Return why the token cannot use a capability, or "" if it can. The result is cached."""
        if capability not in self._denials:
            try:
                self._denials[capability] = (
                    f"the token lacks {capability}"
                    if self._session.missing_capabilities([capability])
                    else ""
                )
            except SecretNotWrittenError as error:
                self._denials[capability] = error.why
        return self._denials[capability]


def alias_item(namespace: str, method: RestoredAuthMethod, alias: Alias) -> Item:
    """Return the item that binds an alias to the method. Its name is the path of the old alias."""
    body: dict[str, Any] = {"name": alias.name, "canonical_id": alias.owner}
    if alias.is_group_alias:
        body["id"] = alias.id
        subject = f"the group {alias.name}"
    else:
        body["custom_metadata"] = dict(alias.custom_metadata or {})
        subject = f"the login {alias.name}" if method.role_ids is None else "an AppRole"
    return Item(
        f"{namespace}{IDENTITY}{_write_path(alias)}/id/{alias.id}",
        body,
        {"methods": {method.path: method.old_accessor}},
        note=(
            f"rebinds {subject} of {method.path} to its "
            f"{'external group' if alias.is_group_alias else 'entity'}"
        ),
        group=f"aliases of {method.path}",
        stage=Stage.DEPENDENCY,
    )


def mfa_item(namespace: str, methods: Iterable[RestoredAuthMethod], rule: MfaRule) -> Item:
    """Return the item that makes an MFA rule apply to these methods again."""
    old_accessors = {method.path: method.old_accessor for method in methods}
    note = f"reapplies the MFA rule to {', '.join(old_accessors)}"
    if {*rule.accessors} - {*old_accessors.values()}:
        note += "; the server removes any other disabled methods from the rule"
    return Item(
        namespace + IDENTITY + _write_path(rule),
        {},
        {"methods": old_accessors},
        note=note,
        stage=Stage.DEPENDENCY,
    )


class Binder(ServerFolder):
    """Writes the items from `alias_item` and `mfa_item`, which are one namespace's missing bindings."""

    #: An MFA rule is read back. An alias has no field that a server could ignore.
    verifies_writes = True

    def __init__(self, session: Session, namespace: str) -> None:
        super().__init__(session, namespace + IDENTITY, "")
        self._namespace = namespace
        self._lock = threading.Lock()
        self._accessors: dict[str, str] = {}
        self._owners: dict[tuple[str, str], str] | None = None

    def names(self) -> Iterator[str]:
        """Return no names: bindings are not listed."""
        return iter(())

    def compare(self, item: Item) -> Comparison:  # noqa: ARG002 - required by the port
        """Always report the binding as missing. `write` checks for conflicts itself."""
        return Comparison(Presence.MISSING, guarded=True)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:  # noqa: ARG002 - required by the port
        """Return no capabilities: only bindings that the token may write get an item."""
        return ()

    def write(self, item: Item, comparison: Comparison) -> str:  # noqa: ARG002 - required by the port
        """Bind an alias or an MFA rule to the current accessors of its methods."""
        try:
            return self._bind(item)
        except SecretWriteUnknownError as error:  # `compare` cannot read a binding back
            return f"the server may not have stored it ({error.why}); rerun the command to find out"

    def _bind(self, item: Item) -> str:
        """Write one alias or MFA rule. Return why that failed, or ""."""
        accessors = {old: self._current_accessor(path) for path, old in item.settings["methods"].items()}
        if item.name.startswith(_MFA_RULES):
            return self._write_mfa_rule(self.path(item.name), accessors)
        (accessor,) = accessors.values()
        folder = item.name.partition("/")[0]
        # The server would take an alias of this name away from the entity that has it.
        if folder == _ENTITY_ALIASES and (owner := self._alias_owner(accessor, item.data["name"])):
            return "" if owner == item.data["canonical_id"] else CONFLICT_REASON
        body = item.data | {"mount_accessor": accessor}
        return self._session.post(self.path(folder), body, secrets=[item.data["name"]])

    def _current_accessor(self, method: str) -> str:
        with self._lock:
            if method not in self._accessors:
                self._accessors[method] = find_live_mount(self._session, self._namespace, method).accessor
            return self._accessors[method]

    def _alias_owner(self, accessor: str, name: str) -> str:
        """Return the ID of the entity that has this alias, or "".

        The first call lists the aliases again, because the plan may be stale by then.
        """
        with self._lock:
            if self._owners is None:
                aliases = _list_aliases(self._session, self._engine, group_aliases=False)
                self._owners = {(alias.accessor, alias.name.lower()): alias.owner for alias in aliases}
            return self._owners.get((accessor, name.lower()), "")

    def _write_mfa_rule(self, path: str, accessors: dict[str, str]) -> str:
        """Add the new accessors of auth methods to an MFA rule. Return why that failed, or "".

        `accessors` maps each old accessor to the new one. The accessors of disabled methods are removed,
        because a server rejects a rule that contains one. If the token cannot list the auth methods, the
        write is tried first with the old accessors and then without them.
        """
        rule = self._session.read(path)
        if rule is None:
            return CONFLICT_REASON
        current_accessors = _string_list(rule, _ACCESSORS_FIELD)
        if table := self._session.read(f"{self._namespace}sys/auth", optional=True):
            enabled = {method.get("accessor") for method in table.values()}
            attempts = [[accessor for accessor in current_accessors if accessor in enabled]]
        else:  # only a rejected write shows that the old method no longer exists
            attempts = [
                [*current_accessors],
                [accessor for accessor in current_accessors if accessor not in accessors],
            ]
        for kept in attempts:
            wanted = [*dict.fromkeys([*kept, *accessors.values()])]
            body = {"mfa_method_ids": rule.get("mfa_method_ids"), _ACCESSORS_FIELD: wanted}
            if not (rejection := self._session.post(path, body, secrets=())):
                stored = _string_list(self._session.read(path) or {}, _ACCESSORS_FIELD)
                return "" if {*wanted} <= {*stored} else "the server did not store the new accessor"
        return (
            rejection
            if table
            else f"{rejection}; finding that accessor needs read on {self._namespace}sys/auth"
        )


def _list_aliases(session: Session, engine: str, *, group_aliases: bool) -> Iterator[Alias]:
    folder = _GROUP_ALIASES if group_aliases else _ENTITY_ALIASES
    for identifier, fields in session.list_details(f"{engine}{folder}/id/").items():
        yield Alias(
            identifier,
            fields["name"],
            fields["mount_accessor"],
            fields["canonical_id"],
            group_aliases,
            fields.get("custom_metadata"),
            fields.get("mount_path", ""),
        )


def _write_path(subject: Alias | MfaRule) -> str:
    """Return the path in the identity engine to which an alias or an MFA rule is written."""
    if isinstance(subject, MfaRule):
        return _MFA_RULES + subject.name
    return _GROUP_ALIASES if subject.is_group_alias else _ENTITY_ALIASES


def _parse_identity(fields: dict[str, Any], groups_field: str) -> Identity:
    accessor = (fields.get("alias") or {}).get("mount_accessor", "")
    return Identity(
        fields["id"],
        fields["name"],
        _string_list(fields, "policies"),
        _string_list(fields, groups_field),
        disabled=bool(fields.get("disabled")),
        accessor=accessor,
        has_metadata=bool(fields.get("metadata")),
    )


def _string_list(fields: dict[str, Any], name: str) -> tuple[str, ...]:
    return tuple(fields.get(name) or ())
