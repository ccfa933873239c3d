"""Enough right unseal keys open a seal even among wrong ones, and each wrong key is identified."""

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
#: A share of another key, a share with a flipped bit, a share with another share's x, a whole key, and an
#: empty share.
WRONG = [split(BYTES(32), 5, 3, BYTES(64))[0], bytes([D[0] ^ 1]) + D[1:], E[:-1] + A[-1:], BYTES(32), b""]


def check(*shares: bytes, count: int = 5, threshold: int = 3):
    """Return the report on which shares are right and wrong, or None if they do not open the seal."""
    found = find_seal_key(shares, Seal(type="shamir", shares=count, threshold=threshold), KEY.__eq__)
    assert found is None or found[0] == KEY
    return found and found[1]


@settings(max_examples=60)
@given(st.data())
def test_right_and_wrong_unseal_keys_are_identified_in_any_order(data: st.DataObject) -> None:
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
def test_the_unseal_key_report_lists_right_wrong_repeated_and_unchecked_keys(
    shares: tuple[bytes, ...], expected_text: str
) -> None:
    """A repeated key counts only once."""
    assert check(*shares).describe() == expected_text


def test_a_single_key_seal_identifies_the_right_key_among_wrong_ones() -> None:
    found = check(A, BYTES(32), KEY, count=1, threshold=1)
    assert (found.right, found.wrong) == ((3,), (1, 2))


def test_two_right_keys_among_wrong_ones_do_not_open_a_seal_that_needs_three() -> None:
    assert check(A, *WRONG, B) is None


@pytest.mark.parametrize(
    ("shares", "why"),
    [((A, B), "2 of the 3"), ((A, B, A), "key 3 is repeated"), ((A, KEY, B), "key 2 is not 33 bytes long")],
)
def test_too_few_distinct_valid_unseal_keys_raise_an_error_that_gives_the_cause(
    shares: tuple[bytes, ...], why: str
) -> None:
    """The error gives the number of keys, or the position of the repeated or malformed key."""
    with pytest.raises(KeysUnusableError, match=why):
        check(*shares)


def test_a_12_of_25_seal_opens_when_three_wrong_keys_come_first() -> None:
    """There are 30 million combinations, and the search may try only a few of them."""
    shares = split(KEY, 25, 12, BYTES(11 * 32))
    assert check(BYTES(33), BYTES(33), BYTES(33), *shares, count=25, threshold=12).wrong == (1, 2, 3)


def test_a_hundred_wrong_unseal_keys_abort_the_search_as_too_many_to_try() -> None:
    """The search is incomplete, so it must not report the keys as wrong."""
    with pytest.raises(KeysUnusableError, match="too many to try"):
        check(*(BYTES(32) + b"\1" for _ in range(100)))
