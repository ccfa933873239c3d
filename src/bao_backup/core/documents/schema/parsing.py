"""Parses a document into frozen structs, and reports all invalid fields together, with their paths.

The structs describe the document: types, limits and descriptions are msgspec annotations. The CRD's schema is
generated from the same annotations. msgspec's own conversion stops at the first invalid field, so this module
visits the fields itself, with readers that are built once from the annotations. `null` means absent, as on
Kubernetes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from difflib import get_close_matches
from functools import cache, lru_cache, partial
from typing import Any, NamedTuple, TypeVar

import msgspec
from msgspec import NODEFAULT, inspect

from bao_backup.core.decoding import name_look_alike
from bao_backup.core.documents.schema.checks import TextRule
from bao_backup.core.documents.schema.part import DocumentPart
from bao_backup.core.documents.schema.scalars import Leaf, any_text, bytes_of, in_words, leaf_of, struct_info
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError, Problem

P = TypeVar("P", bound=DocumentPart)

#: Fields of the structs that authors do not write.
_NOT_READ = ("status", "warnings", "ignored")
_OWN_NAMESPACE = (
    "expected the document's own namespace: runs cannot read Secrets in other namespaces, so copy the Secret"
)

#: Reads the value at a path. An invalid value is reported to the reader, and treated as absent.
Read = Callable[["DocumentReader", object, str], object]


class DocumentReader:
    """Reads one document and collects its problems. Not reusable."""

    def __init__(self, *, strict_below: Iterable[str], namespace: object = "default") -> None:
        """Reject unknown fields at and below the paths `strict_below`. `namespace` is the document's."""
        self._namespace = namespace
        #: Path -> problem. Only the first problem of each path is kept.
        self._found: dict[str, Problem] = {}
        self._strict_below = tuple(strict_below)

    @property
    def problems(self) -> tuple[Problem, ...]:
        """All problems so far."""
        return tuple(self._found.values())

    @property
    def noted(self) -> int:
        """The number of problems so far."""
        return len(self._found)

    def wrong(self, path: str, expected: str) -> None:
        """Record a problem, unless its path already has one."""
        self._found.setdefault(path, Problem(path=path, expected=expected))

    def part(self, kind: type[P], value: object, path: str) -> P | None:
        """Read an object into a `part_type`. If it is invalid, record its problems and return None."""
        if not isinstance(value, Mapping):
            self.wrong(path, _with_look_alike("expected an object", value))
            return None
        problems_before_part = len(self._found)
        self._check_names(kind, value, path)
        values: dict[str, Any] = {}
        can_check_rules = True
        for field in _fields_to_read(kind, frozenset(value.keys() & parts_of(kind).keys())):
            raw_value = value.get(field.key)
            if raw_value is None and not field.missing:
                continue  # use the default
            problems_before_field = len(self._found)
            if raw_value is None:
                self.wrong(below(path, field.key), field.missing)
            else:
                values[field.name] = field.read(self, raw_value, below(path, field.key))
            if len(self._found) > problems_before_field:
                values[field.name] = field.default()
                can_check_rules &= not field.decides
        part = kind(**values)
        if can_check_rules:
            self._check_rules(part, path)
        return part.canonical() if len(self._found) == problems_before_part else None

    def _check_rules(self, part: DocumentPart, path: str) -> None:
        """Record the part's cross-field problems, except for fields that already have a problem."""
        invalid_paths = tuple(self._found)
        for name, expected in part.faults():
            field = below(path, name)
            nested_prefixes = (f"{field}.", f"{field}[")
            if not any(invalid == field or invalid.startswith(nested_prefixes) for invalid in invalid_paths):
                self.wrong(field, expected)

    def _check_names(self, kind: type[DocumentPart], value: Mapping[Any, object], path: str) -> None:
        """Record a reference to another namespace and, below a strict path, each unknown field."""
        if kind.is_local and "namespace" in value:
            if value["namespace"] not in (None, "", self._namespace):
                self.wrong(below(path, "namespace"), _OWN_NAMESPACE)
            value = {name: item for name, item in value.items() if name != "namespace"}
        is_strict = any(path == strict or path.startswith(f"{strict}.") for strict in self._strict_below)
        if not (is_strict and kind.__struct_config__.forbid_unknown_fields):
            return
        valid_names = [field.key for field in _fields_of(kind)]
        for name in value:
            if not isinstance(name, str):
                self.wrong(path, "expected field names to be strings")
            elif name not in valid_names:
                matches = _encryption_fields(kind, name) or get_close_matches(
                    name, valid_names, n=1, cutoff=0.7
                )
                hint = (
                    f'Did you mean "{matches[0]}"?'
                    if matches
                    else f"Valid fields: {', '.join(sorted(valid_names))}"
                )
                self.wrong(below(path, name), _with_look_alike(f'unknown field "{name[:100]}". {hint}', name))


def _encryption_fields(kind: type[DocumentPart], name: str) -> list[str]:
    """Return the relative path of `recipients` if `name` looks like an encryption setting, or else []."""
    if not name.lower().startswith(("encrypt", "recipient")):
        return []
    parts = parts_of(kind)
    if "encryption" in parts:
        return ["encryption.recipients"]
    target = parts.get("target")
    return ["target.encryption.recipients"] if target and "encryption" in parts_of(target) else []


def read_document(kind: type[P], document: Mapping[str, object], strict_below: Iterable[str]) -> P:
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
    namespace, name = _names_of(document)
    reader = DocumentReader(strict_below=strict_below, namespace=namespace)
    content = {key: value for key, value in document.items() if key not in _NOT_READ}
    parsed = reader.part(kind, content, "")
    if parsed is None or reader.problems:
        full_name = f"{namespace}/{name}"[:200]
        raise DocumentError(f"read the document {full_name}", reader.problems)
    return parsed


def _names_of(document: Mapping[str, object]) -> tuple[object, object]:
    metadata = document.get("metadata")
    names = metadata if isinstance(metadata, Mapping) else {}
    return names.get("namespace") or "default", names.get("name") or "(no name)"


def below(path: str, name: str) -> str:
    """Join a part's path and a field name. An empty `path` is the root; an empty `name`, the part itself."""
    return f"{path}.{name}" if path and name else path or name


class _Field(NamedTuple):
    """How to read one field of a part. Computed once, since managers read thousands of documents."""

    name: str
    #: The name in documents.
    key: str
    read: Read
    #: The message for a missing field. Empty for an optional field.
    missing: str
    default: Callable[[], object]
    #: Whether the cross-field rules are skipped while this field is invalid.
    decides: bool


@cache
def _fields_of(kind: type[DocumentPart]) -> tuple[_Field, ...]:
    info = struct_info(kind)
    return tuple(
        _Field(
            name=field.name,
            key=field.encode_name,
            read=_reader(field.type),
            missing=f"required field is missing (expected {in_words(field.type)})" if field.required else "",
            default=partial(_default, field),
            decides=_decides(kind, field),
        )
        for field in info.fields
    )


@lru_cache(maxsize=256)
def _fields_to_read(kind: type[DocumentPart], given: frozenset[str]) -> tuple[_Field, ...]:
    """Return the fields that are present or required. Cached, because documents resemble each other."""
    return tuple(field for field in _fields_of(kind) if field.missing or field.key in given)


@cache
def parts_of(kind: type[DocumentPart]) -> Mapping[str, type[DocumentPart] | None]:
    """Map each field's name in documents to its `DocumentPart` type, or to None if it has another type."""
    info = struct_info(kind)
    return {field.encode_name: _part_of(field.type) for field in info.fields}


@cache
def items_of(kind: type[DocumentPart]) -> Mapping[str, type[DocumentPart] | None]:
    """Map each list field's name in documents to the `DocumentPart` type of its items, or to None."""
    info = struct_info(kind)
    field_types = {
        field.encode_name: field.type.type if isinstance(field.type, inspect.Metadata) else field.type
        for field in info.fields
    }
    return {
        name: _part_of(field.item_type)
        for name, field in field_types.items()
        if isinstance(field, inspect.VarTupleType)
    }


def _part_of(kind: inspect.Type) -> type[DocumentPart] | None:
    """Return the `DocumentPart` class behind an annotated or optional type, or None."""
    match kind:
        case inspect.Metadata(type=inner) | inspect.UnionType(types=(inner, *_)):
            return _part_of(inner)
        case inspect.StructType(cls=cls) if issubclass(cls, DocumentPart):
            return cls
    return None


def _default(field: inspect.Field) -> object:
    """Return the value of an absent field, or None for a required one."""
    if field.default is not NODEFAULT:
        return field.default
    return None if field.default_factory is NODEFAULT else field.default_factory()


def _decides(kind: type[DocumentPart], field: inspect.Field) -> bool:
    """Whether the cross-field rules must be skipped while this field is invalid."""
    field_type = field.type.type if isinstance(field.type, inspect.Metadata) else field.type
    is_part = isinstance(field_type, inspect.StructType)
    return field.name in kind.decisive or (field.required and not is_part)


def _reader(kind: inspect.Type) -> Read:  # noqa: PLR0911 - one for each kind
    """Build the function that reads values of this type."""
    match kind:
        case inspect.Metadata(type=inner, extra={"size": True}):
            return partial(_read_size, leaf_of(inner), f"expected {in_words(inner)}")
        case inspect.Metadata(extra={"any_text": True}):
            return partial(_read_plain, any_text, "expected a string")
        case inspect.Metadata(type=inner, extra=extra):
            rule = (extra or {}).get("rule")
            return _reader(inner) if rule is None else partial(_read_checked, _reader(inner), rule)
        case inspect.UnionType(types=types):
            return _reader(next(member for member in types if not isinstance(member, inspect.NoneType)))
        case inspect.StructType(cls=cls) if issubclass(cls, DocumentPart):
            return partial(_read_part, cls)
        case inspect.VarTupleType(item_type=item, max_length=max_length):
            return partial(_read_list, _reader(item), in_words(kind), max_length)
        case inspect.DictType(value_type=item, max_length=max_length):
            return partial(_read_mapping, _reader(item), in_words(kind), max_length)
        case _:
            return partial(_read_plain, leaf_of(kind), f"expected {in_words(kind)}")


def _read_checked(read: Read, rule: TextRule, reading: DocumentReader, value: object, path: str) -> object:
    """Read a string with `read`, then validate it with `rule` unless it is empty or already invalid."""
    problems_before = reading.noted
    text = read(reading, value, path)
    if isinstance(text, str) and text and reading.noted == problems_before:
        try:
            _check_text(rule, text)
        except ConfigurationError as error:
            reading.wrong(path, _with_look_alike(error.why, text))
    return text


@lru_cache(maxsize=256)
def _check_text(rule: TextRule, text: str) -> None:
    """Validate a string. Successes are cached, because documents share most names."""
    rule(text)


def _read_part(
    kind: type[DocumentPart], reading: DocumentReader, value: object, path: str
) -> DocumentPart | None:
    return reading.part(kind, value, path)


def _read_list(
    read: Read, words: str, most: int | None, reading: DocumentReader, value: object, path: str
) -> object:
    if not isinstance(value, list | tuple):
        reading.wrong(path, f"expected {words}")
        return None
    if most is not None and len(value) > most:
        reading.wrong(path, f"expected {words} with at most {most} entries")
        return None
    return tuple(read(reading, item, f"{path}[{index}]") for index, item in enumerate(value))


def _read_mapping(
    read: Read, words: str, most: int | None, reading: DocumentReader, value: object, path: str
) -> object:
    if not isinstance(value, Mapping):
        reading.wrong(path, f"expected {words}")
        return None
    if most is not None and len(value) > most:
        reading.wrong(path, f"expected {words} with at most {most} entries")
        return None
    if not all(isinstance(name, str) for name in value):
        reading.wrong(path, "expected field names to be strings")
        return {}
    return {name: read(reading, item, below(path, name)) for name, item in value.items()}


def _read_size(leaf: Leaf, expected: str, reading: DocumentReader, value: object, path: str) -> object:
    if isinstance(value, str) and not value.isdecimal():
        expected += ' bytes, or a size like "10MiB" or "10MB" in that range'
    return _read_plain(leaf, expected, reading, bytes_of(value), path)


def _read_plain(leaf: Leaf, expected: str, reading: DocumentReader, value: object, path: str) -> object:
    try:
        return leaf(value)
    except (ValueError, msgspec.ValidationError):
        reading.wrong(path, _with_look_alike(expected, value))
        return None


def _with_look_alike(expected: str, value: object) -> str:
    """Append a hint to the message if the value contains an invisible or look-alike character."""
    name = name_look_alike(value) if isinstance(value, str) else ""
    return f"{expected} (found {name}: retype it)" if name else expected
