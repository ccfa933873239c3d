"""Generates the structural schema of a CRD from the structs that parse the document.

Types, bounds, enums, defaults, descriptions and rules are the structs' own. This module adds only what the
API server alone needs.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Any

from msgspec import inspect

from bao_backup.adapters.kubernetes.crds.cel import (
    calendar_validations,
    validation_of_part,
    validation_of_text,
)
from bao_backup.core.catalog.selection import KEY_TIME
from bao_backup.core.documents.backup import BackupSpec, JobTemplate
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.maintenance import RestoreTestSpec
from bao_backup.core.documents.restore import RestoreSpec
from bao_backup.core.documents.schema.checks import TextRule
from bao_backup.core.documents.schema.scalars import SIZE_PATTERN, spellings_of, struct_info
from bao_backup.core.documents.status import Condition, OperationLock
from bao_backup.core.documents.target import SecretName
from bao_backup.core.errors.base import InternalError
from bao_backup.core.values import Value

Schema = dict[str, Any]

KEPT = "x-kubernetes-preserve-unknown-fields"
#: Every field of these parts is known: the API server can report another one as a typo.
#: Other parts may have further fields of the existing operator, which are kept.
_KNOWN_WHOLLY = (BackupSpec, ConnectionSpec, RestoreSpec)
_LARGEST_INT32 = 2**31 - 1

#: Struct -> additions to its schema.
_MORE_OF_STRUCTS: dict[type[Any], Schema] = {
    # As the existing operator's, so that one apply never mixes two names.
    SecretName: {"x-kubernetes-map-type": "atomic"},
    # Later versions of the existing operator have more fields there.
    RestoreTestSpec: {KEPT: True},
}
#: Struct and field -> additions to the field's schema.
_MORE_OF_FIELDS: dict[tuple[type[Any], str], Schema] = {
    (OperationLock, "operation"): {"enum": ["Backup", "Restore", "Upgrade"]},
    (Condition, "status"): {"enum": ["True", "False", "Unknown"]},
    (JobTemplate, "env"): {
        "items": {
            "type": "object",
            "required": ["name"],
            "properties": {"name": {"type": "string", "minLength": 1}},
            KEPT: True,
        }
    },
}


def schema_of(struct: type[Value], *, wholly: bool = False, of_status: bool = False) -> Schema:
    """The schema of a struct and of all in it.

    Args:
        struct: a `Value` or `Part`; fields have their JSON names.
        wholly: the API server prunes unknown fields.
        of_status: no field is required, except the type of a condition: programs of other versions write
            there, too.
    """
    return _Walk(of_status=of_status).object(struct, wholly=wholly)


class _Walk:
    def __init__(self, *, of_status: bool) -> None:
        self._of_status = of_status

    def object(self, struct: type[Value], *, wholly: bool) -> Schema:
        wholly = wholly or struct in _KNOWN_WHOLLY
        described = struct_info(struct)
        schema: Schema = {"description": first_words(struct), "type": "object"}
        if not wholly:
            schema[KEPT] = True
        schema |= _MORE_OF_STRUCTS.get(struct, {})
        required = [field.encode_name for field in described.fields if self._required(struct, field)]
        if required:
            schema["required"] = required
        if rules := _rules(struct):
            schema["x-kubernetes-validations"] = rules
        schema["properties"] = {
            field.encode_name: self._field(struct, field, wholly=wholly) for field in described.fields
        }
        return schema

    def _required(self, struct: type[Value], field: inspect.Field) -> bool:
        if self._of_status:
            return struct is Condition and field.name in {"type", "status"}
        return field.required

    def _field(self, struct: type[Value], field: inspect.Field, *, wholly: bool) -> Schema:
        schema = self._kind(field.type, wholly=wholly)
        extra = (field.type.extra or {}) if isinstance(field.type, inspect.Metadata) else {}
        default = _plain_default(field)
        if extra.get("stored"):
            schema["default"] = default
        elif default and not self._of_status:
            said = str(default).lower() if isinstance(default, bool) else default
            schema["description"] = f"{schema.get('description', '')} Default: {said}.".lstrip()
        return schema | _MORE_OF_FIELDS.get((struct, field.name), {})

    def _kind(self, kind: inspect.Type, *, wholly: bool) -> Schema:  # noqa: PLR0911 - one for each kind
        match kind:
            case inspect.Metadata(type=inner, extra_json_schema=described, extra=extra):
                schema = self._kind(inner, wholly=wholly) | (described or {})
                return _as_size(schema) if (extra or {}).get("size") else _with_check(schema, extra or {})
            case inspect.UnionType(types=types):
                inner = next(member for member in types if not isinstance(member, inspect.NoneType))
                return self._kind(inner, wholly=wholly)
            case inspect.StructType(cls=struct) if issubclass(struct, Value):
                return self.object(struct, wholly=wholly)
            case inspect.VarTupleType(item_type=item, max_length=most):
                bounds = {} if most is None else {"maxItems": most}
                schema = {"type": "array", **bounds, "items": self._kind(item, wholly=wholly)}
                return schema | (_BY_TYPE if _is_condition(item) else {})
            case inspect.DictType(value_type=inspect.AnyType()):
                return {"type": "object", KEPT: True}
            case inspect.DictType(value_type=item, max_length=most):
                bounds = {} if most is None else {"maxProperties": most}
                return {"type": "object", **bounds, "additionalProperties": self._kind(item, wholly=wholly)}
            case _:
                return _scalar(kind) if self._of_status else _with_spellings(_scalar(kind))


#: A rule between two versions of a document, which only the API server sees.
_UNCHANGED: Schema = {
    "rule": "self == oldSelf",
    "message": "expected no change: a restore is made once, by a document of its own",
}
#: A list of conditions is merged by their types, as everywhere on Kubernetes.
_BY_TYPE: Schema = {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"]}
#: RFC 3339 has a zone; the API server's own format would take a time without.
_ZONE = r"([Zz]|[+-][0-9]{2}:[0-9]{2})$"


def first_words(struct: type[Any]) -> str:
    """The first paragraph of its docstring, on one line."""
    return " ".join((struct.__doc__ or "").strip().partition("\n\n")[0].split())


def _is_condition(kind: inspect.Type) -> bool:
    return isinstance(kind, inspect.StructType) and kind.cls is Condition


def _scalar(kind: inspect.Type) -> Schema:
    match kind:
        case inspect.BoolType():
            return {"type": "boolean"}
        case inspect.IntType(ge=least, le=most):
            large = most is None or most > _LARGEST_INT32
            return {
                "type": "integer",
                "format": "int64" if large else "int32",
                **_given(minimum=least, maximum=most),
            }
        case inspect.StrType(min_length=least, max_length=most):
            return {"type": "string", **_given(minLength=least, maxLength=most)}
        case inspect.EnumType(cls=cls):
            return {"type": "string", "enum": [each.value for each in cls]}
        case inspect.DateTimeType(tz=zoned):
            return {"type": "string", "format": "date-time", **_given(pattern=_ZONE if zoned else None)}
        case inspect.AnyType():
            return {KEPT: True}
    raise InternalError("generate a schema", f"{kind} has no schema")


def _with_spellings(schema: Schema) -> Schema:
    """The schema of a value that people write: with the other cases of a choice, and the time of a key."""
    if "enum" in schema:
        others = [other for each in schema["enum"] for other in spellings_of(each)[1:]]
        return schema | {"enum": [*schema["enum"], *others]}
    if schema.get("format") == "date-time":
        usual = {name: value for name, value in schema.items() if name != "type"}
        return {"type": "string", "anyOf": [usual, {"pattern": KEY_TIME}]}
    return schema


def _as_size(schema: Schema) -> Schema:
    """The schema of a number of bytes, or a text with a unit. Only the reader checks the bounds of a text."""
    rest = {name: value for name, value in schema.items() if name not in ("type", "format")}
    either = [{"type": "integer"}, {"type": "string"}]
    return {"x-kubernetes-int-or-string": True, "anyOf": either, "pattern": SIZE_PATTERN, **rest}


def _given(**bounds: object) -> Schema:
    return {name: bound for name, bound in bounds.items() if bound is not None}


def _rules(struct: type[Value]) -> list[Schema]:
    """The validation rules between the fields of a struct."""
    rules = [validation_of_part(struct, rule) for rule in getattr(struct, "rules", ())]
    return rules + ([_UNCHANGED] if struct is RestoreSpec else [])


def _with_check(schema: Schema, extra: dict[str, Any]) -> Schema:
    """The schema with the rule of a text, if the field has one."""
    rule: TextRule | None = extra.get("rule")
    if rule is None:
        return schema
    longest = {} if rule.max_length is None else {"maxLength": rule.max_length}
    return (
        schema
        | longest
        | {"x-kubernetes-validations": [validation_of_text(rule), *calendar_validations(rule)]}
    )


def _plain_default(field: inspect.Field) -> object:
    """The default as JSON. None if it is not a plain value."""
    default = field.default
    if isinstance(default, StrEnum):
        return default.value
    return default if isinstance(default, bool | int | str) else None
