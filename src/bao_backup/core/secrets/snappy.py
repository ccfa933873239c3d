"""Decompresses Snappy's framing format, in which servers store entities and groups.

https://github.com/google/snappy/blob/main/framing_format.txt, and format_description.txt next to it.
Checksums are not verified: the barrier has authenticated the record.
"""

#: The canary of `sdk/helper/compressutil`, and the stream identifier.
_MAGIC = b"S\xff\x06\x00\x00sNaPpY"
_COMPRESSED = 0
_UNCOMPRESSED = 1
_HEADER_BYTES = 4
_CHECKSUM_BYTES = 4
_MAX_BLOCK_BYTES = 1 << 16
#: A literal of up to this length has its length in its tag.
_MAX_SHORT_LITERAL = 60


def decompress_snappy(value: bytes) -> bytes:
    """Decompress a value. Returns it unchanged if it is not in that format."""
    if not value.startswith(_MAGIC):
        return value
    blocks = []
    position = len(_MAGIC)
    try:
        while position < len(value):
            chunk_type = value[position]
            start = position + _HEADER_BYTES
            end = start + int.from_bytes(value[position + 1 : start], "little")
            if end > len(value) or chunk_type not in (_COMPRESSED, _UNCOMPRESSED):
                return value
            data = value[start + _CHECKSUM_BYTES : end]
            position = end
            blocks.append(_decompress_block(data) if chunk_type == _COMPRESSED else data)
    except IndexError, ValueError:
        return value
    return b"".join(blocks)


def _decompress_block(data: bytes) -> bytes:
    """Decompress one Snappy block. Raises IndexError or ValueError if it is malformed."""
    size = 0
    position = 0
    while True:  # the uncompressed size, as a varint
        size |= (data[position] & 0x7F) << 7 * position
        position += 1
        if data[position - 1] < 0x80:
            break
    block = bytearray()
    while position < len(data) and len(block) < min(size, _MAX_BLOCK_BYTES):
        tag = data[position]
        kind = tag & 3
        length = (tag >> 2) + 1
        operand_bytes = (max(length - _MAX_SHORT_LITERAL, 0), 1, 2, 4)[kind]
        operand = int.from_bytes(data[position + 1 : position + 1 + operand_bytes], "little")
        position += 1 + operand_bytes
        if kind == 0:  # a literal
            length = operand + 1 if operand_bytes else length
            block += data[position : position + length]
            position += length
            continue
        offset = operand
        if kind == 1:  # a short copy, with the high bits of its offset in the tag
            length = (tag >> 2 & 7) + 4
            offset = tag >> 5 << 8 | operand
        if not 0 < offset <= len(block):
            raise ValueError("a copy begins outside the block")
        start = len(block) - offset
        block += (block[start : start + length] * (length // offset + 1))[:length]  # it may overlap itself
    if len(block) != size or position != len(data):
        raise ValueError("the block has another size than it says")
    return bytes(block)
