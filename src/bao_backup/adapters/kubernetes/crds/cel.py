"""Renders document validation rules as CEL, for `x-kubernetes-validations`.

`self` is the value that a rule is attached to, after the API server has applied defaults.

Schedules and time zones get extra rules, which reject nothing that the parser accepts. Each applies to a
single field and never fails to evaluate, because only such rules are waived (ratcheted) when an update leaves
the stored value unchanged.
"""

from __future__ import annotations

from functools import cache
from importlib.resources import files
from typing import NamedTuple

from msgspec import NODEFAULT, inspect

from bao_backup.core.documents.backup import check_time_zone
from bao_backup.core.documents.schema.checks import TextRule, check_schedule
from bao_backup.core.documents.schema.rules import (
    AtMost,
    Both,
    Condition,
    Contains,
    EachKey,
    EachValue,
    Either,
    ExactlyOne,
    Given,
    Matches,
    Not,
    OneOf,
    Rule,
    Same,
)
from bao_backup.core.documents.schema.scalars import spellings_of, struct_info
from bao_backup.core.errors.base import InternalError
from bao_backup.core.values import Value

_EXPECTED_VALUES = (
    "expected five fields (minute 0-59, hour 0-23, day of month 1-31, month 1-12 or JAN-DEC, "
    'day of week 0-7 or SUN-SAT), @hourly, @daily, @weekly, @monthly, @yearly, "@every 5m"'
)
_STEP = r"(?:/0*[1-9][0-9]*)?"
_WEEKDAY = r"(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)"
_NAMES = r"@(?:hourly|daily|midnight|weekly|monthly|yearly|annually)"
_EVERY = r"@every +\+?(?:[0-9.]+(?:ns|us|ms|s|m|h|d|w))+"


def validation_of_text(rule: TextRule) -> dict[str, str]:
    """Build the validation for a string field. An empty string always passes."""
    matches = f"self.matches(r'^(?:{rule.pattern})$')"
    if rule.excluded:
        matches = f"({matches} && !self.matches(r'{rule.excluded}'))"
    return {"rule": f"self == '' || {matches}", "message": rule.expected}


def validation_of_part(struct: type[Value], rule: Rule) -> dict[str, str]:
    """Build the validation for a rule that relates several fields of a struct."""
    field_path = {"fieldPath": f".{rule.field}"} if rule.field else {}
    return {"rule": cel(struct, rule.condition), "message": rule.expected} | field_path


def cel(struct: type[Value], condition: Condition) -> str:  # noqa: PLR0911 - one for each kind
    """Render the condition as a CEL expression in which `self` has the type `struct`."""
    match condition:
        case Not(condition=inner):
            return f"!{_operand(struct, inner)}"
        case Both(first=first, second=second):
            return f"{_operand(struct, first)} && {_operand(struct, second)}"
        case Either(first=first, second=second):
            return f"{cel(struct, first)} || {cel(struct, second)}"
        case Given(field=path):
            return _given(struct, path)
        case OneOf(field=field, values=values):
            return _one_of(struct, field, values)
        case Matches(field=field, pattern=pattern):
            return f"self.{field}.matches(r'{pattern}')"
        case Contains(field=field, before=before, other=other, after=after):
            return f"(has(self.{other}) && self.{field}.contains('{before}' + self.{other} + '{after}'))"
        case Same(field=field, other=other):
            return f"{_text_at(struct, field)} == {_text_at(struct, other)}"
        case EachKey() | EachValue() | AtMost():
            return _about_map(condition)
        case ExactlyOne(fields=(first, second)):
            return f"{_given(struct, first)} != {_given(struct, second)}"
        case ExactlyOne(fields=fields):
            tests = ", ".join(_given(struct, name) for name in fields)
            return f"[{tests}].filter(each, each).size() == 1"
    raise InternalError("render a rule in CEL", f"{type(condition).__name__} has no expression")


def _about_map(condition: EachKey | EachValue | AtMost) -> str:
    """Render a condition on all entries of a map. It is true if the map is absent."""
    accessor = f"self.{condition.field}"
    match condition:
        case EachKey(pattern=pattern, excluded=excluded):
            exclusion = f" && !key.matches(r'{excluded}')" if excluded else ""
            test = f"{accessor}.all(key, key.matches(r'^(?:{pattern})$'){exclusion})"
        case EachValue(pattern=pattern):
            test = f"{accessor}.all(key, {accessor}[key].matches(r'^(?:{pattern})$'))"
        case AtMost(characters=max_length):
            test = f"{accessor}.map(key, key.size() + {accessor}[key].size()).sum() <= {max_length}"
    return f"!has({accessor}) || {test}"


def _operand(struct: type[Value], condition: Condition) -> str:
    """Render the condition as an operand, in parentheses if it is compound."""
    expression = cel(struct, condition)
    return f"({expression})" if isinstance(condition, _COMPOUND) else expression


def _one_of(struct: type[Value], name: str, values: tuple[str, ...]) -> str:
    """Render a test that the field, or its default if it is absent, has one of the values."""
    field = _fields(struct)[name]
    is_enum = isinstance(field.kind, inspect.EnumType)
    literals: list[str] = []
    for value in values:
        spellings = spellings_of(value) if is_enum else (value,)
        literals += [f"'{spelling}'" for spelling in spellings]
    test = (
        f"self.{name} == {literals[0]}" if len(literals) == 1 else f"self.{name} in [{', '.join(literals)}]"
    )
    if field.always_there:
        return test
    return f"!has(self.{name}) || {test}" if field.default in values else f"has(self.{name}) && {test}"


def _given(struct: type[Value], path: str) -> str:
    """Render a test that the field at `path` is set and not empty."""
    accessor = "self"
    tests = []
    *parents, leaf = path.split(".")
    for parent in parents:
        accessor = f"{accessor}.{parent}"
        tests.append(f"has({accessor})")
        struct = _struct_of(_fields(struct)[parent].kind)
    field = _fields(struct)[leaf]
    accessor = f"{accessor}.{leaf}"
    if not field.always_there or parents:
        tests.append(f"has({accessor})")
    match field.kind:
        case inspect.StrType():
            tests.append(f"{accessor} != ''")
        case inspect.BoolType():
            tests.append(accessor)
        case inspect.VarTupleType() | inspect.DictType():
            tests.append(f"{accessor}.size() > 0")
    return tests[0] if len(tests) == 1 else f"({' && '.join(tests)})"


def _text_at(struct: type[Value], path: str) -> str:
    """Render the string value of the field at `path`; empty if it or one of its parents is absent."""
    accessor = "self"
    tests = []
    for name in path.split("."):
        field = _fields(struct)[name]
        accessor = f"{accessor}.{name}"
        if not field.always_there:
            tests.append(f"has({accessor})")
        if isinstance(field.kind, inspect.StructType):
            struct = _struct_of(field.kind)
    if isinstance(field.kind, inspect.EnumType):
        accessor += ".lowerAscii()"
    return f"({' && '.join(tests)} ? {accessor} : '')" if tests else accessor


#: Conditions whose expression has an operator of its own.
_COMPOUND = Both | Either | OneOf | ExactlyOne | EachKey | EachValue | AtMost


class _Field(NamedTuple):
    kind: inspect.Type
    default: object
    #: Whether every stored document has the field: it is required, or has a stored default.
    always_there: bool


@cache
def _fields(struct: type[Value]) -> dict[str, _Field]:
    """Return the fields of a struct, by their names in documents."""
    info = struct_info(struct)
    return {
        field.encode_name: _Field(
            kind=_bare(field.type),
            default=None if field.default is NODEFAULT else field.default,
            always_there=field.required or _is_stored(field.type),
        )
        for field in info.fields
    }


def _is_stored(kind: inspect.Type) -> bool:
    return isinstance(kind, inspect.Metadata) and bool((kind.extra or {}).get("stored"))


def _bare(kind: inspect.Type) -> inspect.Type:
    """Strip `Annotated` and `| None` from a type."""
    match kind:
        case inspect.Metadata(type=inner):
            return _bare(inner)
        case inspect.UnionType(types=types):
            return _bare(next(member for member in types if not isinstance(member, inspect.NoneType)))
    return kind


def _struct_of(kind: inspect.Type) -> type[Value]:
    if isinstance(kind, inspect.StructType) and issubclass(kind.cls, Value):
        return kind.cls
    raise InternalError("render a rule in CEL", f"{kind} has no fields")


def calendar_validations(rule: TextRule) -> list[dict[str, str]]:
    """Return the extra validations for a schedule or time zone field; none for other fields."""
    if rule is check_schedule:
        # The parser accepts any whitespace, so only strings of printable ASCII are checked.
        test = f"!self.matches(r'^[ -~]+$') || self.matches(r'{schedule_pattern()}')"
        return [{"rule": test, "message": _EXPECTED_VALUES}]
    if rule is check_time_zone:
        zones = ", ".join(
            f"'{name}'" for name in sorted(files("tzdata").joinpath("zones").read_text().split())
        )
        # Systems keep further copies of the time zone database under posix/ and right/.
        return [
            {"rule": f"self.matches(r'^(?:posix|right)/') || self in [{zones}]", "message": rule.expected}
        ]
    return []


def schedule_pattern() -> str:
    """Return a pattern, valid in Python and RE2, for schedules whose values are all in range."""
    fields = (
        _field(r"0*[1-5]?[0-9]"),
        _field(r"0*(?:1?[0-9]|2[0-3])"),
        _field(r"0*(?:[1-9]|[12][0-9]|3[01])", rf"|\?|LW?{_STEP}"),
        _field(r"(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)"),
        _field(_WEEKDAY, rf"|\?|0*[0-7]L|{_WEEKDAY}#0*[1-5]"),
    )
    return rf"(?i)^ *(?:(?:CRON_)?TZ=[^ ]+ +)?(?:{_NAMES}|{_EVERY}|{' +'.join(fields)}) *$"


def _field(value: str, more: str = "") -> str:
    """Return the pattern for one cron field: a list of values, ranges or `*`, each with an optional step."""
    item = rf"(?:(?:\*|{value}(?:-{value})?){_STEP}{more})"
    return rf"{item}(?:,{item})*"
