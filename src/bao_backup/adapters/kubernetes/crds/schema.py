"""Generates the structural schema of a CRD from the structs that parse the document.

Types, bounds, enums, defaults, descriptions and rules come from the structs. This module adds only what is
specific to the API server.
"""

from enum import StrEnum
from typing import Any

from msgspec import inspect

from bao_backup.adapters.kubernetes.crds.cel import (
    calendar_validations,
    string_validation,
    struct_validation,
)
from bao_backup.core.catalog.selection import KEY_TIME_PATTERN
from bao_backup.core.documents.backup import BackupSpec, JobTemplate
from bao_backup.core.documents.cluster import KubernetesAuth
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.maintenance import RestoreTestSpec
from bao_backup.core.documents.restore import RestoreSpec
from bao_backup.core.documents.schema.checks import TextRule
from bao_backup.core.documents.schema.scalars import (
    SIZE_PATTERN,
    accepted_spellings,
    optional_type,
    struct_info,
)
from bao_backup.core.documents.status import Condition, OperationLock
from bao_backup.core.documents.target import SecretName
from bao_backup.core.errors.base import InternalError
from bao_backup.core.values import Value

Schema = dict[str, Any]

PRESERVE_UNKNOWN_FIELDS = "x-kubernetes-preserve-unknown-fields"
#: All fields of these structs are known, so the API server can report any other as a typo. Other structs may
#: have additional fields of the OpenBao operator, which are preserved.
_STRICT_STRUCTS = (BackupSpec, ConnectionSpec, KubernetesAuth, RestoreSpec)
_MAX_INT32 = 2**31 - 1

#: Struct -> additions to its schema.
_STRUCT_EXTRAS: dict[type[Any], Schema] = {
    # As in the OpenBao operator's CRD, so that an apply never merges two references.
    SecretName: {"x-kubernetes-map-type": "atomic"},
    # Later versions of the OpenBao operator have more fields there.
    RestoreTestSpec: {PRESERVE_UNKNOWN_FIELDS: True},
}
#: Struct and field -> additions to the field's schema.
_FIELD_EXTRAS: dict[tuple[type[Any], str], Schema] = {
    (OperationLock, "operation"): {"enum": ["Backup", "Restore", "Upgrade"]},
    (Condition, "status"): {"enum": ["True", "False", "Unknown"]},
    (JobTemplate, "env"): {
        "items": {
            "type": "object",
            "required": ["name"],
            "properties": {
                "name": {"description": "Name of the variable.", "type": "string", "minLength": 1}
            },
            PRESERVE_UNKNOWN_FIELDS: True,
        }
    },
}


def build_schema(struct: type[Value], *, strict: bool = False, is_status: bool = False) -> Schema:
    """Build the schema of a struct, recursively.

    Args:
        struct: a `Value` or `Part`; fields have their JSON names.
        strict: whether the API server prunes unknown fields.
        is_status: if true, only a condition's type and status are required, because programs of other
            versions write the status too.
    """
    return _SchemaBuilder(is_status=is_status).struct_schema(struct, strict=strict)


class _SchemaBuilder:
    def __init__(self, *, is_status: bool) -> None:
        self._is_status = is_status

    def struct_schema(self, struct: type[Value], *, strict: bool) -> Schema:
        strict = strict or struct in _STRICT_STRUCTS
        info = struct_info(struct)
        schema: Schema = {"description": docstring_summary(struct), "type": "object"}
        if not strict:
            schema[PRESERVE_UNKNOWN_FIELDS] = True
        schema |= _STRUCT_EXTRAS.get(struct, {})
        required = [field.encode_name for field in info.fields if self._is_required(struct, field)]
        if required:
            schema["required"] = required
        if rules := _struct_validations(struct):
            schema["x-kubernetes-validations"] = rules
        schema["properties"] = {
            field.encode_name: self._field_schema(struct, field, strict=strict) for field in info.fields
        }
        return schema

    def _is_required(self, struct: type[Value], field: inspect.Field) -> bool:
        if self._is_status:
            return struct is Condition and field.name in {"type", "status"}
        return field.required

    def _field_schema(self, struct: type[Value], field: inspect.Field, *, strict: bool) -> Schema:
        schema = self._type_schema(field.type, strict=strict)
        extra = (field.type.extra or {}) if isinstance(field.type, inspect.Metadata) else {}
        default = _scalar_default(field)
        if extra.get("stored"):
            schema["default"] = default
        elif default and not self._is_status:
            default_text = str(default).lower() if isinstance(default, bool) else default
            schema["description"] = f"{schema.get('description', '')} Default: {default_text}.".lstrip()
        return schema | _FIELD_EXTRAS.get((struct, field.name), {})

    def _type_schema(self, kind: inspect.Type, *, strict: bool) -> Schema:  # noqa: PLR0911 - one for each kind
        match kind:
            case inspect.Metadata(type=inner, extra_json_schema=extra_schema, extra=extra):
                schema = self._type_schema(inner, strict=strict) | (extra_schema or {})
                return (
                    _size_schema(schema)
                    if (extra or {}).get("size")
                    else _with_string_validations(schema, extra or {})
                )
            case inspect.UnionType():
                inner = optional_type(kind)
                return self._type_schema(inner, strict=strict)
            case inspect.StructType(cls=struct) if issubclass(struct, Value):
                return self.struct_schema(struct, strict=strict)
            case inspect.VarTupleType(item_type=item, max_length=max_length):
                bounds = {} if max_length is None else {"maxItems": max_length}
                schema = {"type": "array", **bounds, "items": self._type_schema(item, strict=strict)}
                return schema | (_LIST_MAP_BY_TYPE if _is_condition(item) else {})
            case inspect.DictType(value_type=inspect.AnyType()):
                return {"type": "object", PRESERVE_UNKNOWN_FIELDS: True}
            case inspect.DictType(value_type=item, max_length=max_length):
                bounds = {} if max_length is None else {"maxProperties": max_length}
                return {
                    "type": "object",
                    **bounds,
                    "additionalProperties": self._type_schema(item, strict=strict),
                }
            case _:
                return _scalar_schema(kind) if self._is_status else _with_spellings(_scalar_schema(kind))


#: A transition rule: it compares two versions of a document, so only the API server can check it.
_IMMUTABLE_RULE: Schema = {
    "rule": "self == oldSelf",
    "message": "expected no change: a restore is made once, by a document of its own",
}
#: A list of conditions is merged by their types, as is the convention in Kubernetes.
_LIST_MAP_BY_TYPE: Schema = {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"]}
#: RFC 3339 requires an offset, but the API server's date-time format accepts a time without one.
_UTC_OFFSET_PATTERN = r"([Zz]|[+-][0-9]{2}:[0-9]{2})$"


def docstring_summary(struct: type[Any]) -> str:
    """Return the first paragraph of the struct's docstring, on one line."""
    return " ".join((struct.__doc__ or "").strip().partition("\n\n")[0].split())


def _is_condition(kind: inspect.Type) -> bool:
    return isinstance(kind, inspect.StructType) and kind.cls is Condition


def _scalar_schema(kind: inspect.Type) -> Schema:
    match kind:
        case inspect.BoolType():
            return {"type": "boolean"}
        case inspect.IntType(ge=minimum, le=maximum):
            needs_int64 = maximum is None or maximum > _MAX_INT32
            return {
                "type": "integer",
                "format": "int64" if needs_int64 else "int32",
                **_without_none(minimum=minimum, maximum=maximum),
            }
        case inspect.StrType(min_length=minimum, max_length=maximum):
            return {"type": "string", **_without_none(minLength=minimum, maxLength=maximum)}
        case inspect.EnumType(cls=cls):
            return {"type": "string", "enum": [member.value for member in cls]}
        case inspect.DateTimeType(tz=requires_tz):
            return {
                "type": "string",
                "format": "date-time",
                **_without_none(pattern=_UTC_OFFSET_PATTERN if requires_tz else None),
            }
        case inspect.AnyType():
            return {PRESERVE_UNKNOWN_FIELDS: True}
    raise InternalError("generate a schema", f"{kind} has no schema")


def _with_spellings(schema: Schema) -> Schema:
    """Extend a scalar's schema to accept the alternative spellings that users may write.

    An enum also accepts its values in other letter cases. A date-time also accepts the format used in backup
    keys. Any other schema is returned unchanged.
    """
    if "enum" in schema:
        variants = [variant for choice in schema["enum"] for variant in accepted_spellings(choice)[1:]]
        return schema | {"enum": [*schema["enum"], *variants]}
    if schema.get("format") == "date-time":
        rfc3339 = {name: value for name, value in schema.items() if name != "type"}
        return {"type": "string", "anyOf": [rfc3339, {"pattern": KEY_TIME_PATTERN}]}
    return schema


def _size_schema(schema: Schema) -> Schema:
    """Return the schema for a size: a number of bytes, or a string with a unit.

    Only the parser checks the bounds of a string.
    """
    other_keywords = {name: value for name, value in schema.items() if name not in ("type", "format")}
    types = [{"type": "integer"}, {"type": "string"}]
    return {"x-kubernetes-int-or-string": True, "anyOf": types, "pattern": SIZE_PATTERN, **other_keywords}


def _without_none(**bounds: object) -> Schema:
    return {name: bound for name, bound in bounds.items() if bound is not None}


def _struct_validations(struct: type[Value]) -> list[Schema]:
    """Return the cross-field validations of a struct."""
    rules = [struct_validation(struct, rule) for rule in getattr(struct, "rules", ())]
    return rules + ([_IMMUTABLE_RULE] if struct is RestoreSpec else [])


def _with_string_validations(schema: Schema, extra: dict[str, Any]) -> Schema:
    """Add the field's `TextRule`, if it has one, to the schema."""
    rule: TextRule | None = extra.get("rule")
    if rule is None:
        return schema
    length_limit = {} if rule.max_length is None else {"maxLength": rule.max_length}
    return (
        schema
        | length_limit
        | {"x-kubernetes-validations": [string_validation(rule), *calendar_validations(rule)]}
    )


def _scalar_default(field: inspect.Field) -> object:
    """Return the field's default as a JSON scalar, or None if it is not one."""
    default = field.default
    if isinstance(default, StrEnum):
        return default.value
    return default if isinstance(default, bool | int | str) else None
