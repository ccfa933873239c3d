"""Enough right unseal keys open a seal, wherever wrong ones stand, and each wrong one is found."""

from __future__ import annotations

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bao_backup.core.barrier.shamir import find_seal_key, split
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.core.snapshot.contents import Seal

BYTES = random.Random(1).randbytes
KEY = BYTES(32)
A, B, C, D, E = split(KEY, 5, 3, BYTES(64))
#: Of another key, with one wrong bit, with the x of another share, a whole key, and a malformed one.
WRONG = [split(BYTES(32), 5, 3, BYTES(64))[0], bytes([D[0] ^ 1]) + D[1:], E[:-1] + A[-1:], BYTES(32), b""]


def check(*shares: bytes, count: int = 5, threshold: int = 3):
    """The result for these shares, or None if they do not open the seal."""
    found = find_seal_key(shares, Seal(type="shamir", shares=count, threshold=threshold), KEY.__eq__)
    assert found is None or found[0] == KEY
    return found and found[1]


@settings(max_examples=60)
@given(st.data())
def test_every_key_is_judged_in_any_order(data: st.DataObject) -> None:
    """Three to five right keys among any of the wrong ones."""
    right = data.draw(st.lists(st.sampled_from([A, B, C, D, E]), min_size=3, unique=True))
    shares = data.draw(st.permutations(right + data.draw(st.lists(st.sampled_from(WRONG), unique=True))))
    found = check(*shares)
    assert found.right == tuple(at for at, share in enumerate(shares, 1) if share in right)
    assert found.wrong == tuple(at for at, share in enumerate(shares, 1) if share not in right)


@pytest.mark.parametrize(
    ("shares", "expected_text"),
    [
        ((A, B, C, D, E), "keys 1, 2, 3, 4 and 5 are right"),
        ((A, B, C), "keys 1, 2 and 3 are right; not checked: 2 of the seal's 5"),
        (
            (WRONG[0], A, A, B, C, D),
            "keys 2, 4, 5 and 6 are right; key 1 is wrong; key 3 is repeated; not checked: 1 of the seal's 5",
        ),
    ],
)
def test_the_result_in_words(shares: tuple[bytes, ...], expected_text: str) -> None:
    """A repeated key does not count as one more."""
    assert check(*shares).describe() == expected_text


def test_a_seal_with_one_key() -> None:
    """Each given key is tried by itself."""
    found = check(A, BYTES(32), KEY, count=1, threshold=1)
    assert (found.right, found.wrong) == ((3,), (1, 2))


def test_two_right_keys_open_nothing() -> None:
    """However many wrong ones stand beside them."""
    assert check(A, *WRONG, B) is None


@pytest.mark.parametrize(
    ("shares", "why"),
    [((A, B), "2 of the 3"), ((A, B, A), "key 3 is repeated"), ((A, KEY, B), "key 2 is not 33 bytes long")],
)
def test_too_few_different_keys(shares: tuple[bytes, ...], why: str) -> None:
    """The error names the key."""
    with pytest.raises(KeysUnusableError, match=why):
        check(*shares)


def test_a_large_seal_with_wrong_keys_in_front() -> None:
    """Of 30 million choices, few are tried."""
    shares = split(KEY, 25, 12, BYTES(11 * 32))
    assert check(BYTES(33), BYTES(33), BYTES(33), *shares, count=25, threshold=12).wrong == (1, 2, 3)


def test_the_search_has_an_end() -> None:
    """It says so, and does not call the keys wrong."""
    with pytest.raises(KeysUnusableError, match="too many to try"):
        check(*(BYTES(32) + b"\1" for _ in range(100)))
