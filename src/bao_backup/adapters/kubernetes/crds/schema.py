"""Generates the structural schema of a CRD from the structs that parse the document.

Types, bounds, enums, defaults, descriptions and rules come from the structs. This module adds only what is
specific to the API server.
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
#: All fields of these structs are known, so the API server can report any other as a typo. Other structs may
#: have additional fields of the OpenBao operator, which are preserved.
_KNOWN_WHOLLY = (BackupSpec, ConnectionSpec, RestoreSpec)
_LARGEST_INT32 = 2**31 - 1

#: Struct -> additions to its schema.
_MORE_OF_STRUCTS: dict[type[Any], Schema] = {
    # As in the OpenBao operator's CRD, so that an apply never merges two references.
    SecretName: {"x-kubernetes-map-type": "atomic"},
    # Later versions of the OpenBao operator have more fields there.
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
    """Build the schema of a struct, recursively.

    Args:
        struct: a `Value` or `Part`; fields have their JSON names.
        strict: whether the API server prunes unknown fields.
        is_status: if true, only a condition's type and status are required, because programs of other
            versions write the status too.
    """
    return _Walk(of_status=of_status).object(struct, wholly=wholly)


class _Walk:
    def __init__(self, *, of_status: bool) -> None:
        self._of_status = of_status

    def object(self, struct: type[Value], *, wholly: bool) -> Schema:
        wholly = wholly or struct in _KNOWN_WHOLLY
        info = struct_info(struct)
        schema: Schema = {"description": first_words(struct), "type": "object"}
        if not wholly:
            schema[KEPT] = True
        schema |= _MORE_OF_STRUCTS.get(struct, {})
        required = [field.encode_name for field in info.fields if self._required(struct, field)]
        if required:
            schema["required"] = required
        if rules := _rules(struct):
            schema["x-kubernetes-validations"] = rules
        schema["properties"] = {
            field.encode_name: self._field(struct, field, wholly=wholly) for field in info.fields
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
            default_text = str(default).lower() if isinstance(default, bool) else default
            schema["description"] = f"{schema.get('description', '')} Default: {default_text}.".lstrip()
        return schema | _MORE_OF_FIELDS.get((struct, field.name), {})

    def _kind(self, kind: inspect.Type, *, wholly: bool) -> Schema:  # noqa: PLR0911 - one for each kind
        match kind:
            case inspect.Metadata(type=inner, extra_json_schema=extra_schema, extra=extra):
                schema = self._kind(inner, wholly=wholly) | (extra_schema or {})
                return _as_size(schema) if (extra or {}).get("size") else _with_check(schema, extra or {})
            case inspect.UnionType(types=types):
                inner = next(member for member in types if not isinstance(member, inspect.NoneType))
                return self._kind(inner, wholly=wholly)
            case inspect.StructType(cls=struct) if issubclass(struct, Value):
                return self.object(struct, wholly=wholly)
            case inspect.VarTupleType(item_type=item, max_length=max_length):
                bounds = {} if max_length is None else {"maxItems": max_length}
                schema = {"type": "array", **bounds, "items": self._kind(item, wholly=wholly)}
                return schema | (_BY_TYPE if _is_condition(item) else {})
            case inspect.DictType(value_type=inspect.AnyType()):
                return {"type": "object", KEPT: True}
            case inspect.DictType(value_type=item, max_length=max_length):
                bounds = {} if max_length is None else {"maxProperties": max_length}
                return {"type": "object", **bounds, "additionalProperties": self._kind(item, wholly=wholly)}
            case _:
                return _scalar(kind) if self._of_status else _with_spellings(_scalar(kind))


#: A transition rule: it compares two versions of a document, so only the API server can check it.
_UNCHANGED: Schema = {
    "rule": "self == oldSelf",
    "message": "expected no change: a restore is made once, by a document of its own",
}
#: A list of conditions is merged by their types, as is the convention in Kubernetes.
_BY_TYPE: Schema = {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"]}
#: RFC 3339 requires an offset, but the API server's date-time format accepts a time without one.
_ZONE = r"([Zz]|[+-][0-9]{2}:[0-9]{2})$"


def first_words(struct: type[Any]) -> str:
    """Return the first paragraph of the struct's docstring, on one line."""
    return " ".join((struct.__doc__ or "").strip().partition("\n\n")[0].split())


def _is_condition(kind: inspect.Type) -> bool:
    return isinstance(kind, inspect.StructType) and kind.cls is Condition


def _scalar(kind: inspect.Type) -> Schema:
    match kind:
        case inspect.BoolType():
            return {"type": "boolean"}
        case inspect.IntType(ge=minimum, le=maximum):
            needs_int64 = maximum is None or maximum > _LARGEST_INT32
            return {
                "type": "integer",
                "format": "int64" if needs_int64 else "int32",
                **_given(minimum=minimum, maximum=maximum),
            }
        case inspect.StrType(min_length=minimum, max_length=maximum):
            return {"type": "string", **_given(minLength=minimum, maxLength=maximum)}
        case inspect.EnumType(cls=cls):
            return {"type": "string", "enum": [member.value for member in cls]}
        case inspect.DateTimeType(tz=requires_tz):
            return {"type": "string", "format": "date-time", **_given(pattern=_ZONE if requires_tz else None)}
        case inspect.AnyType():
            return {KEPT: True}
    raise InternalError("generate a schema", f"{kind} has no schema")


def _with_spellings(schema: Schema) -> Schema:
    """Widen the schema of a user-written value: other letter cases of enums, and times as in backup keys."""
    if "enum" in schema:
        variants = [variant for choice in schema["enum"] for variant in spellings_of(choice)[1:]]
        return schema | {"enum": [*schema["enum"], *variants]}
    if schema.get("format") == "date-time":
        rfc3339 = {name: value for name, value in schema.items() if name != "type"}
        return {"type": "string", "anyOf": [rfc3339, {"pattern": KEY_TIME}]}
    return schema


def _as_size(schema: Schema) -> Schema:
    """Return the schema for a size: a number of bytes, or a string with a unit.

    Only the parser checks the bounds of a string.
    """
    other_keywords = {name: value for name, value in schema.items() if name not in ("type", "format")}
    types = [{"type": "integer"}, {"type": "string"}]
    return {"x-kubernetes-int-or-string": True, "anyOf": types, "pattern": SIZE_PATTERN, **other_keywords}


def _given(**bounds: object) -> Schema:
    return {name: bound for name, bound in bounds.items() if bound is not None}


def _rules(struct: type[Value]) -> list[Schema]:
    """Return the cross-field validations of a struct."""
    rules = [validation_of_part(struct, rule) for rule in getattr(struct, "rules", ())]
    return rules + ([_UNCHANGED] if struct is RestoreSpec else [])


def _with_check(schema: Schema, extra: dict[str, Any]) -> Schema:
    """Add the field's `TextRule`, if it has one, to the schema."""
    rule: TextRule | None = extra.get("rule")
    if rule is None:
        return schema
    length_limit = {} if rule.max_length is None else {"maxLength": rule.max_length}
    return (
        schema
        | length_limit
        | {"x-kubernetes-validations": [validation_of_text(rule), *calendar_validations(rule)]}
    )


def _plain_default(field: inspect.Field) -> object:
    """Return the field's default as a JSON scalar, or None if it is not one."""
    default = field.default
    if isinstance(default, StrEnum):
        return default.value
    return default if isinstance(default, bool | int | str) else None
