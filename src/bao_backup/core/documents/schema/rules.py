"""Cross-field validation rules for one part of a document.

A part lists its rules in `DocumentPart.rules`. The reader evaluates them, and the CRD contains them in CEL,
the API server's expression language. Fields have their names in documents ("secretRef"). A path such as
"secretRef.name" names a nested field. An absent field has its default.
"""

import re
from abc import abstractmethod
from collections.abc import Mapping
from functools import cache
from typing import NamedTuple

from bao_backup.core.errors.base import InternalError
from bao_backup.core.values import Value


class Condition(Value, frozen=True):
    """A condition on a part of a document."""

    @abstractmethod
    def holds(self, part: Value) -> bool:
        """Whether the part satisfies the condition."""

    def __and__(self, other: Condition) -> Condition:
        """Return the condition that both hold."""
        return Both(self, other)

    def __or__(self, other: Condition) -> Condition:
        """Return the condition that at least one holds."""
        return Either(self, other)

    def __invert__(self) -> Condition:
        """Return the negated condition."""
        return Not(self)


class IsSet(Condition, frozen=True):
    """The field is set: an object, a time, true, or a text, list or map that is not empty."""

    field: str

    def holds(self, part: Value) -> bool:
        """Whether the field is set."""
        value = value_at(part, self.field)
        return isinstance(value, Value) or bool(value)


class OneOf(Condition, frozen=True):
    """The field has one of these values."""

    field: str
    values: tuple[str, ...]

    def holds(self, part: Value) -> bool:
        """Whether the field's value is in `values`."""
        return value_at(part, self.field) in self.values


class Matches(Condition, frozen=True):
    """A pattern matches somewhere in the field's text. It has the same meaning in Python and RE2."""

    field: str
    pattern: str

    def holds(self, part: Value) -> bool:
        """Whether the pattern is found."""
        return re.search(self.pattern, str(value_at(part, self.field))) is not None


class Contains(Condition, frozen=True):
    """The field contains the value of the field `other`, between the strings `before` and `after`."""

    field: str
    before: str
    other: str
    after: str

    def holds(self, part: Value) -> bool:
        """Whether `field` contains `before`, the value of the field `other` and `after`, concatenated."""
        return f"{self.before}{value_at(part, self.other)}{self.after}" in str(value_at(part, self.field))


class Same(Condition, frozen=True):
    """Two fields have the same text. An absent field is an empty text."""

    field: str
    other: str

    def holds(self, part: Value) -> bool:
        """Whether the texts are equal."""
        return (value_at(part, self.field) or "") == (value_at(part, self.other) or "")


class EachKey(Condition, frozen=True):
    """Every key of a map fully matches `pattern`, and none contains `excluded`. True for an empty map."""

    field: str
    pattern: str
    excluded: str = ""

    def holds(self, part: Value) -> bool:
        """Whether all keys match."""
        return all(
            re.fullmatch(self.pattern, key) and not (self.excluded and re.search(self.excluded, key))
            for key in _map_at(part, self.field)
        )


class EachValue(Condition, frozen=True):
    """Every value of a map matches a pattern as a whole."""

    field: str
    pattern: str

    def holds(self, part: Value) -> bool:
        """Whether all values match."""
        return all(re.fullmatch(self.pattern, value) for value in _map_at(part, self.field).values())


class MaxTotalLength(Condition, frozen=True):
    """The keys and values of a map have at most this many characters in total."""

    field: str
    characters: int

    def holds(self, part: Value) -> bool:
        """Whether the total is within the limit."""
        entries = _map_at(part, self.field).items()
        return sum(len(key) + len(value) for key, value in entries) <= self.characters


class Not(Condition, frozen=True):
    """The negation of a condition."""

    condition: Condition

    def holds(self, part: Value) -> bool:
        """Whether the condition does not hold."""
        return not self.condition.holds(part)


class Both(Condition, frozen=True):
    """Both conditions hold."""

    first: Condition
    second: Condition

    def holds(self, part: Value) -> bool:
        """Whether both hold."""
        return self.first.holds(part) and self.second.holds(part)


class Either(Condition, frozen=True):
    """At least one of two conditions holds."""

    first: Condition
    second: Condition

    def holds(self, part: Value) -> bool:
        """Whether at least one holds."""
        return self.first.holds(part) or self.second.holds(part)


class ExactlyOne(Condition, frozen=True):
    """Exactly one of these fields is set."""

    fields: tuple[str, ...]

    def set_fields(self, part: Value) -> tuple[str, ...]:
        """Return the fields that are set."""
        return tuple(field for field in self.fields if IsSet(field).holds(part))

    def holds(self, part: Value) -> bool:
        """Whether one is set, and no other."""
        return len(self.set_fields(part)) == 1


class Rule(NamedTuple):
    """A rule between the fields of a part."""

    #: The field to report. "" for the part itself.
    field: str
    condition: Condition
    #: The error message. It begins with "expected".
    expected: str
    #: Whether it always holds while `field` is absent, so that the reader need not evaluate it then.
    only_if_given: bool = False

    def problem(self, part: Value) -> str:
        """Return the error message if the part violates the rule, or else ""."""
        if self.only_if_given and not getattr(part, _attribute_names(type(part))[self.field]):
            return ""
        if self.condition.holds(part):
            return ""
        if isinstance(self.condition, ExactlyOne):
            field_names = " and ".join(self.condition.set_fields(part)) or "none of them"
            return f"{self.expected}, but found {field_names}"
        return self.expected


def only_if(path: str, condition: Condition, expected: str) -> Rule:
    """Return a rule that allows the field at `path` to be set only if the condition holds."""
    return Rule(path.partition(".")[0], ~IsSet(path) | condition, expected, only_if_given=True)


def value_at(part: Value, path: str) -> object:
    """Return the value at a dotted document path, or None if a part along the path is absent."""
    value: object = part
    for name in path.split("."):
        if not isinstance(value, Value):
            return None
        attribute = _attribute_names(type(value)).get(name)
        if attribute is None:
            raise InternalError("evaluate a rule", f"{type(value).__name__} has no field {name}")
        value = getattr(value, attribute)
    return value


def _map_at(part: Value, path: str) -> Mapping[str, str]:
    value = value_at(part, path)
    return value if isinstance(value, Mapping) else {}


@cache
def _attribute_names(struct_type: type[Value]) -> Mapping[str, str]:
    """Map each field's name in documents to its Python attribute."""
    return dict(zip(struct_type.__struct_encode_fields__, struct_type.__struct_fields__, strict=True))
