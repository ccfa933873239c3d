"""Splitting a stream into blocks, each with the SHA-256 of the stream up to the block's end."""

import hashlib

from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.snapshot.blocks import Block, BlockSplitter

SIZE = 5


@given(st.lists(st.binary(max_size=13), max_size=12))
def test_any_chunking_of_a_stream_gives_the_same_blocks_and_running_digests(chunks: list[bytes]) -> None:
    fed = BlockSplitter(SIZE)
    found = [block for chunk in chunks for block in fed.feed(chunk)]
    rest, whole = fed.flush(), b"".join(chunks)
    assert [block.content for block in found] == [
        whole[start : start + SIZE] for start in range(0, len(whole) - SIZE + 1, SIZE)
    ]
    assert rest == Block(whole[len(found) * SIZE :], hashlib.sha256(whole).digest())
    for number, block in enumerate(found, 1):
        assert block.digest == hashlib.sha256(whole[: number * SIZE]).digest()
