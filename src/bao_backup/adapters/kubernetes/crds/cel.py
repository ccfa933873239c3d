"""Renders document validation rules as CEL, for `x-kubernetes-validations`.

`self` is the value that a rule is attached to, after the API server has applied defaults.

Schedules and time zones get extra rules, which reject nothing that the parser accepts. Each applies to a
single field and never fails to evaluate, because only such rules are waived (ratcheted) when an update leaves
the stored value unchanged.
"""

from functools import cache
from importlib.resources import files
from typing import NamedTuple

from msgspec import NODEFAULT, inspect

from bao_backup.core.documents.backup import check_time_zone
from bao_backup.core.documents.schema.checks import TextRule, check_schedule
from bao_backup.core.documents.schema.rules import (
    Both,
    Condition,
    Contains,
    EachKey,
    EachValue,
    Either,
    ExactlyOne,
    IsSet,
    Matches,
    MaxTotalLength,
    Not,
    OneOf,
    Rule,
    Same,
)
from bao_backup.core.documents.schema.scalars import accepted_spellings, optional_type, struct_info
from bao_backup.core.errors.base import InternalError
from bao_backup.core.values import Value

_SCHEDULE_MESSAGE = (
    "expected five fields (minute 0-59, hour 0-23, day of month 1-31, month 1-12 or JAN-DEC, "
    'day of week 0-7 or SUN-SAT), @hourly, @daily, @weekly, @monthly, @yearly, "@every 5m"'
)
_STEP_PATTERN = r"(?:/0*[1-9][0-9]*)?"
_WEEKDAY_PATTERN = r"(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)"
_MACRO_PATTERN = r"@(?:hourly|daily|midnight|weekly|monthly|yearly|annually)"
_INTERVAL_PATTERN = r"@every +\+?(?:[0-9.]+(?:ns|us|ms|s|m|h|d|w))+"


def string_validation(rule: TextRule) -> dict[str, str]:
    """Build the validation for a string field. An empty string always passes."""
    matches = f"self.matches(r'^(?:{rule.pattern})$')"
    if rule.excluded:
        matches = f"({matches} && !self.matches(r'{rule.excluded}'))"
    return {"rule": f"self == '' || {matches}", "message": rule.expected}


def struct_validation(struct: type[Value], rule: Rule) -> dict[str, str]:
    """Build the validation for a rule that relates several fields of a struct."""
    field_path = {"fieldPath": f".{rule.field}"} if rule.field else {}
    return {"rule": render_cel(struct, rule.condition), "message": rule.expected} | field_path


def render_cel(struct: type[Value], condition: Condition) -> str:  # noqa: PLR0911 - one for each kind
    """Render the condition as a CEL expression in which `self` has the type `struct`."""
    match condition:
        case Not(condition=inner):
            return f"!{_render_operand(struct, inner)}"
        case Both(first=first, second=second):
            return f"{_render_operand(struct, first)} && {_render_operand(struct, second)}"
        case Either(first=first, second=second):
            return f"{render_cel(struct, first)} || {render_cel(struct, second)}"
        case IsSet(field=path):
            return _render_is_set(struct, path)
        case OneOf(field=field, values=values):
            return _render_one_of(struct, field, values)
        case Matches(field=field, pattern=pattern):
            return f"self.{field}.matches(r'{pattern}')"
        case Contains(field=field, before=before, other=other, after=after):
            return f"(has(self.{other}) && self.{field}.contains('{before}' + self.{other} + '{after}'))"
        case Same(field=field, other=other):
            return f"{_render_string_value(struct, field)} == {_render_string_value(struct, other)}"
        case EachKey() | EachValue() | MaxTotalLength():
            return _render_map_condition(condition)
        case ExactlyOne(fields=(first, second)):
            return f"{_render_is_set(struct, first)} != {_render_is_set(struct, second)}"
        case ExactlyOne(fields=fields):
            tests = ", ".join(_render_is_set(struct, name) for name in fields)
            return f"[{tests}].filter(each, each).size() == 1"
    raise InternalError("render a rule in CEL", f"{type(condition).__name__} has no expression")


def _render_map_condition(condition: EachKey | EachValue | MaxTotalLength) -> str:
    """Render a condition on all entries of a map. It is true if the map is absent."""
    accessor = f"self.{condition.field}"
    match condition:
        case EachKey(pattern=pattern, excluded=excluded):
            exclusion = f" && !key.matches(r'{excluded}')" if excluded else ""
            test = f"{accessor}.all(key, key.matches(r'^(?:{pattern})$'){exclusion})"
        case EachValue(pattern=pattern):
            test = f"{accessor}.all(key, {accessor}[key].matches(r'^(?:{pattern})$'))"
        case MaxTotalLength(characters=max_length):
            test = f"{accessor}.map(key, key.size() + {accessor}[key].size()).sum() <= {max_length}"
    return f"!has({accessor}) || {test}"


def _render_operand(struct: type[Value], condition: Condition) -> str:
    """Render the condition as an operand, in parentheses if it is compound."""
    expression = render_cel(struct, condition)
    return f"({expression})" if isinstance(condition, _COMPOUND_CONDITIONS) else expression


def _render_one_of(struct: type[Value], name: str, values: tuple[str, ...]) -> str:
    """Render a test that the field, or its default if it is absent, has one of the values."""
    field = _fields_by_name(struct)[name]
    is_enum = isinstance(field.kind, inspect.EnumType)
    literals: list[str] = []
    for value in values:
        spellings = accepted_spellings(value) if is_enum else (value,)
        literals += [f"'{spelling}'" for spelling in spellings]
    test = (
        f"self.{name} == {literals[0]}" if len(literals) == 1 else f"self.{name} in [{', '.join(literals)}]"
    )
    if field.always_present:
        return test
    return f"!has(self.{name}) || {test}" if field.default in values else f"has(self.{name}) && {test}"


def _render_is_set(struct: type[Value], path: str) -> str:
    """Render a test that the field at `path` is set and not empty."""
    accessor = "self"
    tests = []
    *parents, leaf = path.split(".")
    for parent in parents:
        accessor = f"{accessor}.{parent}"
        tests.append(f"has({accessor})")
        struct = _struct_class(_fields_by_name(struct)[parent].kind)
    field = _fields_by_name(struct)[leaf]
    accessor = f"{accessor}.{leaf}"
    if not field.always_present or parents:
        tests.append(f"has({accessor})")
    match field.kind:
        case inspect.StrType():
            tests.append(f"{accessor} != ''")
        case inspect.BoolType():
            tests.append(accessor)
        case inspect.VarTupleType() | inspect.DictType():
            tests.append(f"{accessor}.size() > 0")
    return tests[0] if len(tests) == 1 else f"({' && '.join(tests)})"


def _render_string_value(struct: type[Value], path: str) -> str:
    """Render the string value of the field at `path`; empty if it or one of its parents is absent."""
    accessor = "self"
    tests = []
    for name in path.split("."):
        field = _fields_by_name(struct)[name]
        accessor = f"{accessor}.{name}"
        if not field.always_present:
            tests.append(f"has({accessor})")
        if isinstance(field.kind, inspect.StructType):
            struct = _struct_class(field.kind)
    if isinstance(field.kind, inspect.EnumType):
        accessor += ".lowerAscii()"
    return f"({' && '.join(tests)} ? {accessor} : '')" if tests else accessor


#: Conditions whose expression has an operator of its own.
_COMPOUND_CONDITIONS = Both | Either | OneOf | ExactlyOne | EachKey | EachValue | MaxTotalLength


class _Field(NamedTuple):
    kind: inspect.Type
    default: object
    #: Whether every stored document has the field: it is required, or has a stored default.
    always_present: bool


@cache
def _fields_by_name(struct: type[Value]) -> dict[str, _Field]:
    """Return the fields of a struct, by their names in documents."""
    info = struct_info(struct)
    return {
        field.encode_name: _Field(
            kind=_unwrap_type(field.type),
            default=None if field.default is NODEFAULT else field.default,
            always_present=field.required or _has_stored_default(field.type),
        )
        for field in info.fields
    }


def _has_stored_default(kind: inspect.Type) -> bool:
    return isinstance(kind, inspect.Metadata) and bool((kind.extra or {}).get("stored"))


def _unwrap_type(kind: inspect.Type) -> inspect.Type:
    """Strip `Annotated` and `| None` from a type."""
    match kind:
        case inspect.Metadata(type=inner):
            return _unwrap_type(inner)
        case inspect.UnionType():
            return _unwrap_type(optional_type(kind))
    return kind


def _struct_class(kind: inspect.Type) -> type[Value]:
    if isinstance(kind, inspect.StructType) and issubclass(kind.cls, Value):
        return kind.cls
    raise InternalError("render a rule in CEL", f"{kind} has no fields")


def calendar_validations(rule: TextRule) -> list[dict[str, str]]:
    """Return the extra validations for a schedule or time zone field; none for other fields."""
    if rule is check_schedule:
        # The parser accepts any whitespace, so only strings of printable ASCII are checked.
        test = f"!self.matches(r'^[ -~]+$') || self.matches(r'{schedule_pattern()}')"
        return [{"rule": test, "message": _SCHEDULE_MESSAGE}]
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
        _cron_field_pattern(r"0*[1-5]?[0-9]"),
        _cron_field_pattern(r"0*(?:1?[0-9]|2[0-3])"),
        _cron_field_pattern(r"0*(?:[1-9]|[12][0-9]|3[01])", rf"|\?|LW?{_STEP_PATTERN}"),
        _cron_field_pattern(r"(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)"),
        _cron_field_pattern(_WEEKDAY_PATTERN, rf"|\?|0*[0-7]L|{_WEEKDAY_PATTERN}#0*[1-5]"),
    )
    return rf"(?i)^ *(?:(?:CRON_)?TZ=[^ ]+ +)?(?:{_MACRO_PATTERN}|{_INTERVAL_PATTERN}|{' +'.join(fields)}) *$"


def _cron_field_pattern(value: str, alternatives: str = "") -> str:
    """Return the pattern for one cron field: a list of values, ranges or `*`, each with an optional step.

    `value` is the pattern for a single value. `alternatives` has the patterns of further list items, such as
    `L`, each preceded by `|`.
    """
    item = rf"(?:(?:\*|{value}(?:-{value})?){_STEP_PATTERN}{alternatives})"
    return rf"{item}(?:,{item})*"
