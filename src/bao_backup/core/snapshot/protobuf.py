"""Reads protobuf messages field by field, without a schema (protobuf.dev, "Encoding").

For the few small messages in a snapshot: seal blobs, and data of the KV engine.
"""

from collections.abc import Iterator

_VARINT = 0
_FIXED64 = 1
_BYTES = 2
_FIXED32 = 5
_MAX_VARINT_BYTES = 10


class NotProtobufError(ValueError):
    """The bytes are not a protobuf message. Callers translate this error, or treat the data as unknown."""


Fields = dict[int, list[int | bytes]]


def read_message(data: bytes) -> Fields:
    """Parse a message into its fields by number, each with its values in order. Raises NotProtobufError."""
    fields: Fields = {}
    for number, value in _read_fields(data):
        fields.setdefault(number, []).append(value)
    return fields


def bytes_field(fields: Fields, number: int) -> bytes:
    """Return the last value of a bytes, string or message field. Empty if missing or of another type."""
    value = fields.get(number, [b""])[-1]
    return value if isinstance(value, bytes) else b""


def number_field(fields: Fields, number: int) -> int:
    """Return the last value of an integer field. 0 if it is missing or has another type."""
    value = fields.get(number, [0])[-1]
    return value if isinstance(value, int) else 0


def _read_fields(data: bytes) -> Iterator[tuple[int, int | bytes]]:
    position = 0
    while position < len(data):
        tag, position = _read_varint(data, position)
        number = tag >> 3
        wire_type = tag & 7
        if not number:
            raise NotProtobufError("a field has the number 0")
        if wire_type == _VARINT:
            value, position = _read_varint(data, position)
            yield number, value
            continue
        if wire_type == _BYTES:
            size, position = _read_varint(data, position)
        elif wire_type in {_FIXED32, _FIXED64}:
            size = 4 if wire_type == _FIXED32 else 8
        else:
            raise NotProtobufError("a field has an unknown wire type")
        end = position + size
        if end > len(data):
            raise NotProtobufError("a field ends after the message")
        piece = data[position:end]
        yield number, piece if wire_type == _BYTES else int.from_bytes(piece, "little")
        position = end


def _read_varint(data: bytes, position: int) -> tuple[int, int]:
    if position < len(data) and data[position] < 128:  # fast path: most varints are one byte
        return data[position], position + 1
    number = 0
    for index, byte in enumerate(data[position : position + _MAX_VARINT_BYTES]):
        number |= (byte & 127) << (7 * index)
        if byte < 128:
            return number, position + index + 1
    raise NotProtobufError("a varint has no end")
