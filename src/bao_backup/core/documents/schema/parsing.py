"""Parses a document into frozen structs, and reports all invalid fields together, with their paths.

The structs describe the document: types, limits and descriptions are msgspec annotations. The CRD's schema is
generated from the same annotations. msgspec's own conversion stops at the first invalid field, so this module
visits the fields itself, with readers that are built once from the annotations. `null` means absent, as on
Kubernetes.
"""

from collections.abc import Callable, Iterable, Mapping
from difflib import get_close_matches
from functools import cache, lru_cache, partial
from typing import Any, NamedTuple

import msgspec
from msgspec import NODEFAULT, inspect

from bao_backup.core.decoding import describe_look_alike
from bao_backup.core.documents.schema.checks import TextRule
from bao_backup.core.documents.schema.part import DocumentPart
from bao_backup.core.documents.schema.scalars import (
    ScalarParser,
    describe_type,
    optional_type,
    parse_any_text,
    scalar_parser,
    size_to_bytes,
    struct_info,
)
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError, Problem

#: Fields of the structs that authors do not write.
_SKIPPED_FIELDS = ("status", "warnings", "ignored")
_EXPECTED_SAME_NAMESPACE = (
    "expected the document's own namespace: runs cannot read Secrets in other namespaces, so copy the Secret"
)

#: Reads the value at a path. An invalid value is reported to the reader, and treated as absent.
ValueReader = Callable[["DocumentReader", object, str], object]


class DocumentReader:
    """Reads one document and collects its problems. Not reusable."""

    def __init__(self, *, strict_below: Iterable[str], namespace: object = "default") -> None:
        """Create a reader for a document in `namespace`.

        Unknown fields are errors at and below the paths in `strict_below`, such as "spec.backup".
        """
        self._namespace = namespace
        #: Path -> problem. Only the first problem of each path is kept.
        self._problems: dict[str, Problem] = {}
        self._strict_below = tuple(strict_below)

    @property
    def problems(self) -> tuple[Problem, ...]:
        """All problems so far."""
        return tuple(self._problems.values())

    @property
    def problem_count(self) -> int:
        """The number of problems so far."""
        return len(self._problems)

    def add_problem(self, path: str, expected: str) -> None:
        """Record a problem, unless its path already has one."""
        self._problems.setdefault(path, Problem(path=path, expected=expected))

    def read_part[P: DocumentPart](self, part_type: type[P], value: object, path: str) -> P | None:
        """Read an object into a `part_type`. If it is invalid, record its problems and return None."""
        if not isinstance(value, Mapping):
            self.add_problem(path, _add_look_alike_hint("expected an object", value))
            return None
        problems_before_part = len(self._problems)
        self._check_field_names(part_type, value, path)
        values: dict[str, Any] = {}
        can_check_rules = True
        for field in _fields_to_read(
            part_type, frozenset(value.keys() & nested_part_types(part_type).keys())
        ):
            raw_value = value.get(field.key)
            if raw_value is None and not field.missing_message:
                continue  # use the default
            problems_before_field = len(self._problems)
            if raw_value is None:
                self.add_problem(field_path(path, field.key), field.missing_message)
            else:
                values[field.name] = field.read(self, raw_value, field_path(path, field.key))
            if len(self._problems) > problems_before_field:
                values[field.name] = field.default()
                can_check_rules &= not field.is_decisive
        part = part_type(**values)
        if can_check_rules:
            self._check_rules(part, path)
        return part.canonical() if len(self._problems) == problems_before_part else None

    def _check_rules(self, part: DocumentPart, path: str) -> None:
        """Record the part's cross-field problems, except for fields that already have a problem."""
        invalid_paths = tuple(self._problems)
        for name, expected in part.find_problems():
            field = field_path(path, name)
            nested_prefixes = (f"{field}.", f"{field}[")
            if not any(invalid == field or invalid.startswith(nested_prefixes) for invalid in invalid_paths):
                self.add_problem(field, expected)

    def _check_field_names(
        self, part_type: type[DocumentPart], value: Mapping[Any, object], path: str
    ) -> None:
        """Record a problem for each field of the raw object `value` that is not allowed.

        A reference to a Secret must not name another namespace. Unknown fields are only problems at or below
        one of the `strict_below` paths.
        """
        if part_type.is_local and "namespace" in value:
            if value["namespace"] not in (None, "", self._namespace):
                self.add_problem(field_path(path, "namespace"), _EXPECTED_SAME_NAMESPACE)
            value = {name: item for name, item in value.items() if name != "namespace"}
        is_strict = any(path == strict or path.startswith(f"{strict}.") for strict in self._strict_below)
        if not (is_strict and part_type.__struct_config__.forbid_unknown_fields):
            return
        valid_names = [field.key for field in _describe_fields(part_type)]
        for name in value:
            if not isinstance(name, str):
                self.add_problem(path, "expected field names to be strings")
            elif name not in valid_names:
                matches = _suggest_encryption_field(part_type, name) or get_close_matches(
                    name, valid_names, n=1, cutoff=0.7
                )
                hint = (
                    f'Did you mean "{matches[0]}"?'
                    if matches
                    else f"Valid fields: {', '.join(sorted(valid_names))}"
                )
                self.add_problem(
                    field_path(path, name),
                    _add_look_alike_hint(f'unknown field "{name[:100]}". {hint}', name),
                )


def _suggest_encryption_field(part_type: type[DocumentPart], name: str) -> list[str]:
    """Suggest the correct field for an unknown field `name` that looks like an encryption setting.

    Returns a list with the relative path of `recipients`, or an empty list if there is no suggestion.
    """
    if not name.lower().startswith(("encrypt", "recipient")):
        return []
    parts = nested_part_types(part_type)
    if "encryption" in parts:
        return ["encryption.recipients"]
    target = parts.get("target")
    return ["target.encryption.recipients"] if target and "encryption" in nested_part_types(target) else []


def read_document[P: DocumentPart](
    document_type: type[P], document: Mapping[str, object], strict_below: Iterable[str]
) -> P:
    """Read a decoded YAML or JSON document, without its status.

    Args:
        document_type: the type of the document.
        document: the whole document, with apiVersion, kind, metadata and spec.
        strict_below: the paths below which unknown fields are errors.

    Raises:
        DocumentError: the document has problems. The error lists all of them.
    """
    if not isinstance(document, Mapping):
        raise DocumentError("read a document", [Problem("document", "expected an object")])
    namespace, name = _namespace_and_name(document)
    reader = DocumentReader(strict_below=strict_below, namespace=namespace)
    content = {key: value for key, value in document.items() if key not in _SKIPPED_FIELDS}
    parsed = reader.read_part(document_type, content, "")
    if parsed is None or reader.problems:
        full_name = f"{namespace}/{name}"[:200]
        raise DocumentError(f"read the document {full_name}", reader.problems)
    return parsed


def _namespace_and_name(document: Mapping[str, object]) -> tuple[object, object]:
    metadata = document.get("metadata")
    names = metadata if isinstance(metadata, Mapping) else {}
    return names.get("namespace") or "default", names.get("name") or "(no name)"


def field_path(path: str, name: str) -> str:
    """Join a dotted path and a field name, as in "spec.backup". Either may be empty."""
    return f"{path}.{name}" if path and name else path or name


class _Field(NamedTuple):
    """How to read one field of a part. Computed once, since managers read thousands of documents."""

    name: str
    #: The name in documents.
    key: str
    read: ValueReader
    #: The message for a missing field. Empty for an optional field.
    missing_message: str
    default: Callable[[], object]
    #: Whether the cross-field rules are skipped while this field is invalid.
    is_decisive: bool


@cache
def _describe_fields(part_type: type[DocumentPart]) -> tuple[_Field, ...]:
    info = struct_info(part_type)
    return tuple(
        _Field(
            name=field.name,
            key=field.encode_name,
            read=_build_reader(field.type),
            missing_message=f"required field is missing (expected {describe_type(field.type)})"
            if field.required
            else "",
            default=partial(_default_value, field),
            is_decisive=_is_decisive(part_type, field),
        )
        for field in info.fields
    )


@lru_cache(maxsize=256)
def _fields_to_read(part_type: type[DocumentPart], present_keys: frozenset[str]) -> tuple[_Field, ...]:
    """Return the fields that are present or required. Cached, because documents resemble each other."""
    return tuple(
        field for field in _describe_fields(part_type) if field.missing_message or field.key in present_keys
    )


@cache
def nested_part_types(part_type: type[DocumentPart]) -> Mapping[str, type[DocumentPart] | None]:
    """Map each field's name in documents to its `DocumentPart` type, or to None if it has another type."""
    info = struct_info(part_type)
    return {field.encode_name: _as_part_type(field.type) for field in info.fields}


@cache
def list_item_types(part_type: type[DocumentPart]) -> Mapping[str, type[DocumentPart] | None]:
    """Map each list field's name in documents to the `DocumentPart` type of its items, or to None."""
    info = struct_info(part_type)
    field_types = {
        field.encode_name: field.type.type if isinstance(field.type, inspect.Metadata) else field.type
        for field in info.fields
    }
    return {
        name: _as_part_type(field.item_type)
        for name, field in field_types.items()
        if isinstance(field, inspect.VarTupleType)
    }


def _as_part_type(type_info: inspect.Type) -> type[DocumentPart] | None:
    """Return the `DocumentPart` class behind an annotated or optional type, or None."""
    match type_info:
        case inspect.Metadata(type=inner) | inspect.UnionType(types=(inner, *_)):
            return _as_part_type(inner)
        case inspect.StructType(cls=cls) if issubclass(cls, DocumentPart):
            return cls
    return None


def _default_value(field: inspect.Field) -> object:
    """Return the value of an absent field, or None for a required one."""
    if field.default is not NODEFAULT:
        return field.default
    return None if field.default_factory is NODEFAULT else field.default_factory()


def _is_decisive(part_type: type[DocumentPart], field: inspect.Field) -> bool:
    """Whether the cross-field rules must be skipped while this field is invalid."""
    field_type = field.type.type if isinstance(field.type, inspect.Metadata) else field.type
    is_part = isinstance(field_type, inspect.StructType)
    return field.name in part_type.decisive or (field.required and not is_part)


def _build_reader(type_info: inspect.Type) -> ValueReader:  # noqa: PLR0911 - one for each kind
    """Build the function that reads values of this type."""
    match type_info:
        case inspect.Metadata(type=inner, extra={"size": True}):
            return partial(_read_size, scalar_parser(inner), f"expected {describe_type(inner)}")
        case inspect.Metadata(extra={"any_text": True}):
            return partial(_read_scalar, parse_any_text, "expected a string")
        case inspect.Metadata(type=inner, extra=extra):
            rule = (extra or {}).get("rule")
            return (
                _build_reader(inner) if rule is None else partial(_read_with_rule, _build_reader(inner), rule)
            )
        case inspect.UnionType():
            return _build_reader(optional_type(type_info))
        case inspect.StructType(cls=cls) if issubclass(cls, DocumentPart):
            return partial(_read_part, cls)
        case inspect.VarTupleType(item_type=item, max_length=max_length):
            return partial(_read_list, _build_reader(item), describe_type(type_info), max_length)
        case inspect.DictType(value_type=item, max_length=max_length):
            return partial(_read_mapping, _build_reader(item), describe_type(type_info), max_length)
        case _:
            return partial(_read_scalar, scalar_parser(type_info), f"expected {describe_type(type_info)}")


def _read_with_rule(
    read: ValueReader, rule: TextRule, reader: DocumentReader, value: object, path: str
) -> object:
    """Read a string with `read`, then validate it with `rule` unless it is empty or already invalid."""
    problems_before = reader.problem_count
    text = read(reader, value, path)
    if isinstance(text, str) and text and reader.problem_count == problems_before:
        try:
            _check_text(rule, text)
        except ConfigurationError as error:
            reader.add_problem(path, _add_look_alike_hint(error.why, text))
    return text


@lru_cache(maxsize=256)
def _check_text(rule: TextRule, text: str) -> None:
    """Validate a string. Successes are cached, because documents share most names."""
    rule(text)


def _read_part(
    part_type: type[DocumentPart], reader: DocumentReader, value: object, path: str
) -> DocumentPart | None:
    return reader.read_part(part_type, value, path)


def _read_list(
    read_item: ValueReader,
    description: str,
    max_length: int | None,
    reader: DocumentReader,
    value: object,
    path: str,
) -> object:
    if not isinstance(value, list | tuple):
        reader.add_problem(path, f"expected {description}")
        return None
    if max_length is not None and len(value) > max_length:
        reader.add_problem(path, f"expected {description} with at most {max_length} entries")
        return None
    return tuple(read_item(reader, item, f"{path}[{index}]") for index, item in enumerate(value))


def _read_mapping(
    read_item: ValueReader,
    description: str,
    max_length: int | None,
    reader: DocumentReader,
    value: object,
    path: str,
) -> object:
    if not isinstance(value, Mapping):
        reader.add_problem(path, f"expected {description}")
        return None
    if max_length is not None and len(value) > max_length:
        reader.add_problem(path, f"expected {description} with at most {max_length} entries")
        return None
    if not all(isinstance(name, str) for name in value):
        reader.add_problem(path, "expected field names to be strings")
        return {}
    return {name: read_item(reader, item, field_path(path, name)) for name, item in value.items()}


def _read_size(
    parse: ScalarParser, expected: str, reader: DocumentReader, value: object, path: str
) -> object:
    """Read a size, written as a number of bytes or as a string such as "10MiB".

    `parse` validates the number of bytes, and `expected` is the message for an invalid value.
    """
    if isinstance(value, str) and not value.isdecimal():
        expected += ' bytes, or a size like "10MiB" or "10MB" in that range'
    return _read_scalar(parse, expected, reader, size_to_bytes(value), path)


def _read_scalar(
    parse: ScalarParser, expected: str, reader: DocumentReader, value: object, path: str
) -> object:
    """Return `parse(value)`. If that fails, record the message `expected` for `path` and return None."""
    try:
        return parse(value)
    except ValueError, msgspec.ValidationError:
        reader.add_problem(path, _add_look_alike_hint(expected, value))
        return None


def _add_look_alike_hint(expected: str, value: object) -> str:
    """Append a hint to the message if the value contains an invisible or look-alike character."""
    name = describe_look_alike(value) if isinstance(value, str) else ""
    return f"{expected} (found {name}: retype it)" if name else expected
