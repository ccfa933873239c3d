"""Shamir's secret sharing in the servers' share format."""

from itertools import combinations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bao_backup.core.barrier.shamir import combine, split


@settings(max_examples=50)
@given(secret=st.binary(min_size=1, max_size=8), data=st.data())
def test_any_threshold_of_shares_in_any_order_recovers_the_secret(secret: bytes, data: st.DataObject) -> None:
    count = data.draw(st.integers(1, 6))
    threshold = data.draw(st.integers(1, count))
    size = (threshold - 1) * len(secret)
    shares = split(secret, count, threshold, data.draw(st.binary(min_size=size, max_size=size)))
    for subset in combinations(data.draw(st.permutations(shares)), threshold):
        assert combine(subset) == secret


def test_split_multiplies_in_the_same_finite_field_as_aes() -> None:
    """The expected share follows from 0x57 * 0x83 = 0xc1 (FIPS 197, 4.2)."""
    (*_, share) = split(b"\x00", 0x83, 2, b"\x57")
    assert share == b"\xc1\x83"


def test_combining_too_few_shares_returns_a_wrong_secret_without_an_error() -> None:
    """This matters because the only sign of too few shares is then that the result decrypts nothing."""
    shares = split(bytes(32), 5, 3, bytes(range(1, 65)))
    assert combine(shares[:2]) != bytes(32)


@pytest.mark.parametrize(
    "shares", [[], [b""], [b"a\x01", b"ab\x02"], [b"a\x01", b"b\x01"], [b"a\x00", b"b\x01"]]
)
def test_combine_refuses_shares_that_cannot_belong_to_one_secret(shares: list[bytes]) -> None:
    """The cases are no share, an empty share, different sizes, a repeated x, and x = 0.

    No server uses x = 0.
    """
    with pytest.raises(ValueError, match="share"):
        combine(shares)


@pytest.mark.parametrize(("shares", "threshold"), [(0, 0), (2, 3), (256, 2), (3, 0)])
def test_split_refuses_an_impossible_share_count_or_threshold(shares: int, threshold: int) -> None:
    """The threshold must be from 1 to the number of shares, which is at most 255."""
    with pytest.raises(ValueError, match="do not go together"):
        split(b"k", shares, threshold, bytes(max(threshold - 1, 0)))
