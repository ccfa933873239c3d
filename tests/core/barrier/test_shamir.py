"""Shamir's secret sharing in the servers' share format."""

from __future__ import annotations

from itertools import combinations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bao_backup.core.barrier.shamir import combine, split


@settings(max_examples=50)
@given(secret=st.binary(min_size=1, max_size=8), data=st.data())
def test_every_subset_of_the_threshold_gives_the_secret(secret: bytes, data: st.DataObject) -> None:
    """All subsets, in any order; one share fewer does not."""
    count = data.draw(st.integers(1, 6))
    threshold = data.draw(st.integers(1, count))
    size = (threshold - 1) * len(secret)
    shares = split(secret, count, threshold, data.draw(st.binary(min_size=size, max_size=size)))
    for subset in combinations(data.draw(st.permutations(shares)), threshold):
        assert combine(subset) == secret


def test_the_field_is_that_of_aes() -> None:
    """A share worked out by hand: 0x57 * 0x83 = 0xc1 (FIPS 197, 4.2)."""
    (*_, share) = split(b"\x00", 0x83, 2, b"\x57")
    assert share == b"\xc1\x83"


def test_too_few_shares_give_something_else() -> None:
    """The only sign is that the result decrypts nothing."""
    shares = split(bytes(32), 5, 3, bytes(range(1, 65)))
    assert combine(shares[:2]) != bytes(32)


@pytest.mark.parametrize(
    "shares", [[], [b""], [b"a\x01", b"ab\x02"], [b"a\x01", b"b\x01"], [b"a\x00", b"b\x01"]]
)
def test_what_cannot_be_shares_of_one_secret(shares: list[bytes]) -> None:
    """No share at all, different sizes, one share twice, and an x that no server uses."""
    with pytest.raises(ValueError, match="share"):
        combine(shares)


@pytest.mark.parametrize(("shares", "threshold"), [(0, 0), (2, 3), (256, 2), (3, 0)])
def test_impossible_numbers_are_refused(shares: int, threshold: int) -> None:
    """A threshold above the number of shares, or more shares than x has values."""
    with pytest.raises(ValueError, match="do not go together"):
        split(b"k", shares, threshold, bytes(max(threshold - 1, 0)))
