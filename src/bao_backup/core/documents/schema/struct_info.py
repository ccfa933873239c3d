"""msgspec's description of a struct, computed once for each struct."""

from __future__ import annotations

from msgspec import Struct, inspect

_known: dict[type[Struct], inspect.StructType] = {}


def struct_info(struct: type[Struct]) -> inspect.StructType:
    """The struct's fields and their types.

    `inspect.type_info` evaluates the annotations of all nested structs on every call, which takes tens of
    milliseconds for a document. So the nested descriptions are kept, too.
    """
    if struct not in _known:
        _remember(inspect.type_info(struct))
    return _known[struct]


def _remember(kind: inspect.Type) -> None:
    match kind:
        case inspect.StructType(cls=struct, fields=fields) if struct not in _known:
            _known[struct] = kind
            for field in fields:
                _remember(field.type)
        case (
            inspect.Metadata(type=inner)
            | inspect.VarTupleType(item_type=inner)
            | inspect.DictType(value_type=inner)
        ):
            _remember(inner)
        case inspect.UnionType(types=members):
            for member in members:
                _remember(member)
