"""Parses entities, groups, aliases and login MFA from a backup's records (`helper/identity/types.proto`)."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple, Protocol

from bao_backup.core.secrets.areas import is_from_login, read_bucket
from bao_backup.core.snapshot.protobuf import Fields, bytes_field, number_field, read_message

#: The storage folders of entities, of the aliases of local auth methods, and of groups.
ENTITY_FOLDER = "packer/buckets/"
LOCAL_ALIAS_FOLDER = "packer/local-aliases/"
GROUP_FOLDER = "packer/group/"


class Alias(NamedTuple):
    """Binds a user or group name of an auth method to an entity or an external group."""

    id: str
    name: str
    accessor: str
    #: The id of its entity or group.
    owner: str
    is_group_alias: bool = False
    custom_metadata: Mapping[str, str] | None = None
    #: The path of the auth method that has the accessor now. Only a server knows it.
    method: str = ""


class Identity(NamedTuple):
    """An entity or a group."""

    id: str
    name: str
    policies: tuple[str, ...] = ()
    #: The ids of the groups that it is a direct member of.
    groups: tuple[str, ...] = ()
    disabled: bool = False
    #: External groups only: the accessor of the group's alias.
    accessor: str = ""
    has_metadata: bool = False


class MfaRule(NamedTuple):
    """A login MFA enforcement. It applies to a login that matches any of its fields."""

    name: str
    accessors: tuple[str, ...] = ()
    types: tuple[str, ...] = ()
    #: The ids of entities and groups.
    identities: tuple[str, ...] = ()


class Directory(Protocol):
    """Looks up the entities, groups and policies of one namespace."""

    def entity(self, identifier: str) -> Identity | None:
        """Return the entity with this ID, or None if it is unknown."""
        ...

    def group(self, identifier: str) -> Identity | None:
        """Return the group with this ID, or None if it is unknown."""
        ...

    def policy(self, name: str) -> str:
        """Return the text of an ACL policy, or "" if it is unknown."""
        ...


@dataclass
class StoredIdentities:
    """The `Directory` of one namespace in a backup."""

    aliases: list[Alias] = field(default_factory=list)
    mfa_rules: list[MfaRule] = field(default_factory=list)
    policies: dict[str, str] = field(default_factory=dict)
    entities: dict[str, Identity] = field(default_factory=dict)
    groups: dict[str, Identity] = field(default_factory=dict)
    #: Entity ID -> the IDs of its groups. Membership is stored only in the group records.
    memberships: dict[str, list[str]] = field(default_factory=dict)
    #: An API folder -> the names in it that neither a restore nor a login brings back.
    unrestorable: defaultdict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    #: The number of its records that cannot be read.
    unreadable: int = 0

    @cached_property
    def attached_policies(self) -> set[str]:
        """The policy names of all entities and groups. Cached, so add all records before using it."""
        identities = (*self.entities.values(), *self.groups.values())
        return {name.lower() for identity in identities for name in identity.policies}

    def entity(self, identifier: str) -> Identity | None:
        """See `Directory`."""
        entity = self.entities.get(identifier)
        if entity is None:
            return None
        return entity._replace(groups=tuple(self.memberships.get(identifier, ())))

    def group(self, identifier: str) -> Identity | None:
        """See `Directory`."""
        return self.groups.get(identifier)

    def policy(self, name: str) -> str:
        """See `Directory`."""
        return self.policies.get(name.lower(), "")

    def add_bucket(self, name: str, plaintext: bytes) -> None:
        """Add the contents of an identity engine bucket with the storage path `name`. Raises ValueError."""
        for fields in read_bucket(plaintext):
            if name.startswith(GROUP_FOLDER):
                self._add_group(fields)
                continue
            self.aliases += _parse_aliases(fields.get(1, ()))
            if name.startswith(ENTITY_FOLDER):
                self._add_entity(fields)

    def add_mfa_rule(self, plaintext: bytes) -> None:
        """Add an MFA enforcement message {1: name, 4: accessors, 5: types, 6: groups, 7: entities}."""
        fields = read_message(plaintext)
        identities = _repeated_string_field(fields, 6) + _repeated_string_field(fields, 7)
        self.mfa_rules.append(
            MfaRule(
                _string_field(fields, 1),
                _repeated_string_field(fields, 4),
                _repeated_string_field(fields, 5),
                identities,
            )
        )

    def _add_entity(self, fields: Fields) -> None:
        """Add an Entity message {1: aliases, 2: id, 3: name, 4: metadata, 8: policies, 11: disabled}."""
        entity = Identity(
            _string_field(fields, 2),
            _string_field(fields, 3),
            _repeated_string_field(fields, 8),
            has_metadata=4 in fields,
        )
        self.entities[entity.id] = entity._replace(disabled=bool(number_field(fields, 11)))
        if not is_from_login(fields):
            self.unrestorable["identity/entity/name/"].append(entity.name)

    def _add_group(self, fields: Fields) -> None:
        """Add a Group message {1: id, 2: name, 3: policies, 4: parents, 5: entities, 11: alias}."""
        aliases = [alias._replace(is_group_alias=True) for alias in _parse_aliases(fields.get(11, ()))]
        accessor = aliases[0].accessor if aliases else ""
        group = Identity(
            id=_string_field(fields, 1),
            name=_string_field(fields, 2),
            policies=_repeated_string_field(fields, 3),
            groups=_repeated_string_field(fields, 4),
            accessor=accessor,
        )
        self.groups[group.id] = group
        self.unrestorable["identity/group/name/"].append(group.name)
        self.aliases += aliases
        for member in _repeated_string_field(fields, 5):
            self.memberships.setdefault(member, []).append(group.id)


def _parse_aliases(messages: Iterable[int | bytes]) -> Iterator[Alias]:
    """Parse Alias messages {1: id, 2: its entity or group, 4: accessor, 7: name, 12: custom metadata}."""
    for fields in (read_message(message) for message in messages if isinstance(message, bytes)):
        pairs = (read_message(pair) for pair in fields.get(12, ()) if isinstance(pair, bytes))
        custom = {_string_field(pair, 1): _string_field(pair, 2) for pair in pairs} or None
        yield Alias(
            id=_string_field(fields, 1),
            name=_string_field(fields, 7),
            accessor=_string_field(fields, 4),
            owner=_string_field(fields, 2),
            custom_metadata=custom,
        )


def _string_field(fields: Fields, number: int) -> str:
    return bytes_field(fields, number).decode("utf-8", "replace")


def _repeated_string_field(fields: Fields, number: int) -> tuple[str, ...]:
    return tuple(
        value.decode("utf-8", "replace") for value in fields.get(number, ()) if isinstance(value, bytes)
    )
