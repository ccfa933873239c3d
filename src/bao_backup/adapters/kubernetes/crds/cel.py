"""Renders the rules of documents in CEL, for `x-kubernetes-validations`.

`self` is the part that a rule belongs to, with the defaults that the API server has filled in.

Rules in CEL for what the reader checks with its calendar: the values in a schedule, and time zones.

They refuse nothing that the reader accepts. Each is a plain rule of one field that never ends in an error,
because the API server waives only such rules for a stored value that an update leaves unchanged.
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
    """The rule of a single text; an empty text passes."""
    matches = f"self.matches(r'^(?:{rule.pattern})$')"
    if rule.excluded:
        matches = f"({matches} && !self.matches(r'{rule.excluded}'))"
    return {"rule": f"self == '' || {matches}", "message": rule.expected}


def validation_of_part(struct: type[Value], rule: Rule) -> dict[str, str]:
    """A rule between the fields of a part."""
    place = {"fieldPath": f".{rule.field}"} if rule.field else {}
    return {"rule": cel(struct, rule.condition), "message": rule.expected} | place


def cel(struct: type[Value], condition: Condition) -> str:  # noqa: PLR0911 - one for each kind
    """The condition as an expression about `self`, which is of this struct."""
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
            return f"[{', '.join(_given(struct, each) for each in fields)}].filter(each, each).size() == 1"
    raise InternalError("render a rule in CEL", f"{type(condition).__name__} has no expression")


def _about_map(condition: EachKey | EachValue | AtMost) -> str:
    """A condition of all entries of a map, which holds where the map is absent."""
    place = f"self.{condition.field}"
    match condition:
        case EachKey(pattern=pattern, excluded=excluded):
            also = f" && !key.matches(r'{excluded}')" if excluded else ""
            test = f"{place}.all(key, key.matches(r'^(?:{pattern})$'){also})"
        case EachValue(pattern=pattern):
            test = f"{place}.all(key, {place}[key].matches(r'^(?:{pattern})$'))"
        case AtMost(characters=most):
            test = f"{place}.map(key, key.size() + {place}[key].size()).sum() <= {most}"
    return f"!has({place}) || {test}"


def _operand(struct: type[Value], condition: Condition) -> str:
    """The condition, in brackets if they are necessary beside another operator."""
    text = cel(struct, condition)
    return f"({text})" if isinstance(condition, _COMPOUND) else text


def _one_of(struct: type[Value], name: str, values: tuple[str, ...]) -> str:
    field = _fields(struct)[name]
    is_choice = isinstance(field.kind, inspect.EnumType)
    texts = [f"'{each}'" for value in values for each in (spellings_of(value) if is_choice else (value,))]
    is_one = f"self.{name} == {texts[0]}" if len(texts) == 1 else f"self.{name} in [{', '.join(texts)}]"
    if field.always_there:
        return is_one
    return f"!has(self.{name}) || {is_one}" if field.default in values else f"has(self.{name}) && {is_one}"


def _given(struct: type[Value], path: str) -> str:
    """An expression that is true if the field at the path is set and not empty."""
    place, tests = "self", []
    *parents, last = path.split(".")
    for parent in parents:
        place = f"{place}.{parent}"
        tests.append(f"has({place})")
        struct = _struct_of(_fields(struct)[parent].kind)
    field = _fields(struct)[last]
    place = f"{place}.{last}"
    if not field.always_there or parents:
        tests.append(f"has({place})")
    match field.kind:
        case inspect.StrType():
            tests.append(f"{place} != ''")
        case inspect.BoolType():
            tests.append(place)
        case inspect.VarTupleType() | inspect.DictType():
            tests.append(f"{place}.size() > 0")
    return tests[0] if len(tests) == 1 else f"({' && '.join(tests)})"


def _text_at(struct: type[Value], path: str) -> str:
    """The text of the field at the path. Empty if it, or a part on its path, is absent."""
    place, tests = "self", []
    for name in path.split("."):
        field, place = _fields(struct)[name], f"{place}.{name}"
        if not field.always_there:
            tests.append(f"has({place})")
        if isinstance(field.kind, inspect.StructType):
            struct = _struct_of(field.kind)
    if isinstance(field.kind, inspect.EnumType):
        place += ".lowerAscii()"
    return f"({' && '.join(tests)} ? {place} : '')" if tests else place


#: Conditions whose expression has an operator of its own.
_COMPOUND = Both | Either | OneOf | ExactlyOne | EachKey | EachValue | AtMost


class _Field(NamedTuple):
    kind: inspect.Type
    default: object
    #: Whether every stored document has the field: it is required, or has a stored default.
    always_there: bool


@cache
def _fields(struct: type[Value]) -> dict[str, _Field]:
    """The fields of a struct, by their names in documents."""
    described = struct_info(struct)
    return {
        field.encode_name: _Field(
            kind=_bare(field.type),
            default=None if field.default is NODEFAULT else field.default,
            always_there=field.required or _is_stored(field.type),
        )
        for field in described.fields
    }


def _is_stored(kind: inspect.Type) -> bool:
    return isinstance(kind, inspect.Metadata) and bool((kind.extra or {}).get("stored"))


def _bare(kind: inspect.Type) -> inspect.Type:
    """The type without its annotations, and without None."""
    match kind:
        case inspect.Metadata(type=inner):
            return _bare(inner)
        case inspect.UnionType(types=types):
            return _bare(next(each for each in types if not isinstance(each, inspect.NoneType)))
    return kind


def _struct_of(kind: inspect.Type) -> type[Value]:
    if isinstance(kind, inspect.StructType) and issubclass(kind.cls, Value):
        return kind.cls
    raise InternalError("render a rule in CEL", f"{kind} has no fields")


def calendar_validations(rule: TextRule) -> list[dict[str, str]]:
    """The further rules of a text field with this rule. Most have none."""
    if rule is check_schedule:
        # The reader takes any white space, so only texts of plain characters are judged.
        test = f"!self.matches(r'^[ -~]+$') || self.matches(r'{schedule_pattern()}')"
        return [{"rule": test, "message": _EXPECTED_VALUES}]
    if rule is check_time_zone:
        zones = ", ".join(
            f"'{name}'" for name in sorted(files("tzdata").joinpath("zones").read_text().split())
        )
        # Machines have the database a second and third time in these folders.
        return [
            {"rule": f"self.matches(r'^(?:posix|right)/') || self in [{zones}]", "message": rule.expected}
        ]
    return []


def schedule_pattern() -> str:
    """The pattern of schedules whose values are all in range, for Python and for RE2."""
    fields = (
        _field(r"0*[1-5]?[0-9]"),
        _field(r"0*(?:1?[0-9]|2[0-3])"),
        _field(r"0*(?:[1-9]|[12][0-9]|3[01])", rf"|\?|LW?{_STEP}"),
        _field(r"(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)"),
        _field(_WEEKDAY, rf"|\?|0*[0-7]L|{_WEEKDAY}#0*[1-5]"),
    )
    return rf"(?i)^ *(?:(?:CRON_)?TZ=[^ ]+ +)?(?:{_NAMES}|{_EVERY}|{' +'.join(fields)}) *$"


def _field(value: str, more: str = "") -> str:
    item = rf"(?:(?:\*|{value}(?:-{value})?){_STEP}{more})"
    return rf"{item}(?:,{item})*"
