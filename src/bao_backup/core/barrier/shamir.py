"""Shamir's secret sharing over GF(2^8), in the share format of Vault and OpenBao (`sdk/helper/shamir`).

A share is the value of one polynomial for each byte of the secret, followed by one byte x: where the
polynomials were evaluated. The secret is their value at 0. The field is that of AES (FIPS 197, 4.2).

Finds the unseal keys that open a seal among all that were given, and checks each of the others.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cache
from itertools import combinations, islice

from bao_backup.core.attestations.opened import KeyCheck, describe_keys
from bao_backup.core.barrier.aes_gcm import KEY_SIZE
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.core.snapshot.contents import Seal
from bao_backup.core.text import count_in_words

_POLYNOMIAL = 0x11B
#: x is one byte, and never 0.
MOST_SHARES = 255

#: The search takes some seconds at this limit. It covers every choice from 19 keys.
COMBINATION_LIMIT = 100_000
_DOING = "combine the unseal keys"


def combine(shares: Sequence[bytes]) -> bytes:
    """The secret from exactly as many shares as the threshold. Other numbers give a wrong result.

    Raises ValueError for shares of different lengths, and for the same share twice.
    """
    places = [share[-1] for share in shares if share]
    if not places or len(places) != len(shares) or len({len(share) for share in shares}) != 1:
        raise ValueError("the shares differ in length")
    if 0 in places or len(set(places)) != len(places):
        raise ValueError("the same share is there twice")
    secret = 0
    for share in shares:
        secret ^= int.from_bytes(share[:-1].translate(_products(_weight(share[-1], places))))
    return secret.to_bytes(len(shares[0]) - 1)


def split(secret: bytes, shares: int, threshold: int, random: bytes) -> list[bytes]:
    """Split `secret` into shares. Any `threshold` of them restore it.

    Args:
        secret: the secret.
        shares: their number, at most 255.
        threshold: how many are needed.
        random: secret random bytes. Use them only here: `(threshold - 1) * len(secret)` of them.
    """
    if not 1 <= threshold <= shares <= MOST_SHARES or len(random) != (threshold - 1) * len(secret):
        raise ValueError("shares, threshold and random bytes do not go together")
    size = len(secret)
    coefficients = [secret, *(random[at : at + size] for at in range(0, len(random), size))]
    return [
        bytes(_evaluate(column, place) for column in zip(*coefficients, strict=True)) + bytes([place])
        for place in range(1, shares + 1)
    ]


def _weight(place: int, places: Sequence[int]) -> int:
    """Lagrange's basis polynomial of `place`, at 0."""
    weight = 1
    for other in places:
        if other != place:
            weight = _products(weight)[_products(other)[_invert(other ^ place)]]
    return weight


def _evaluate(coefficients: Sequence[int], place: int) -> int:
    value = 0
    for coefficient in reversed(coefficients):
        value = _multiply(value, place) ^ coefficient
    return value


def _multiply(a: int, b: int) -> int:
    product = 0
    while b:
        if b & 1:
            product ^= a
        a <<= 1
        if a > 255:
            a ^= _POLYNOMIAL
        b >>= 1
    return product


@cache
def _products(a: int) -> bytes:
    """The product of `a` with every byte. A search among many shares combines thousands of times."""
    return bytes(_multiply(a, b) for b in range(256))


def _invert(a: int) -> int:
    return _products(a).index(1)


def find_seal_key(
    shares: Sequence[bytes], seal: Seal, opens: Callable[[bytes], bool], namespace: str = ""
) -> tuple[bytes, KeyCheck] | None:
    """The key of a Shamir seal, and the result for each share. None if no choice of them `opens` the seal.

    Raises KeysUnusableError if there are too few shares, or too many choices.
    """
    threshold = max(seal.threshold, 1)
    choices = _choices(_candidates(shares, threshold), threshold)
    for chosen in islice(choices, COMBINATION_LIMIT):
        key = _combine(chosen)
        if key is not None and opens(key):
            break
    else:
        if next(choices, None) is None:
            return None
        why = (
            f"none of {COMBINATION_LIMIT:,} combinations of {threshold} keys opens the seal, and there are "
            "too many to try them all"
        )
        raise KeysUnusableError(
            _DOING, why, hint="remove keys that may belong to another cluster, or to another rekey"
        )
    right, wrong, repeated = list[int](), list[int](), list[int]()
    for position, share in enumerate(shares, 1):
        if share not in chosen and _combine((share, *chosen[1:])) != key:
            wrong.append(position)
        else:
            (repeated if share in shares[: position - 1] else right).append(position)
    return key, KeyCheck(
        namespace=namespace,
        shares=seal.shares,
        right=tuple(right),
        wrong=tuple(wrong),
        repeated=tuple(repeated),
    )


def check_whole_keys(opens: Sequence[bool]) -> KeyCheck:
    """The result for the keys of an automatic seal, from whether each opens it."""
    right = tuple(position for position, each in enumerate(opens, 1) if each)
    wrong = tuple(position for position, each in enumerate(opens, 1) if not each)
    return KeyCheck(shares=1, right=right, wrong=wrong)


def _candidates(shares: Sequence[bytes], threshold: int) -> list[bytes]:
    """The different shares that have the right size. Raises KeysUnusableError if they are too few."""
    if len(shares) < threshold:
        why = f"got only {len(shares)} of the {threshold} required"
        raise KeysUnusableError(_DOING, why, hint="add the missing keys")
    size = KEY_SIZE if threshold == 1 else KEY_SIZE + 1
    candidates = [share for share in dict.fromkeys(shares) if len(share) == size]
    if len(candidates) >= threshold:
        return candidates
    numbered = list(enumerate(shares, 1))
    unfit = [position for position, share in numbered if len(share) != size]
    repeated = [position for position, share in numbered if share in shares[: position - 1]]
    faults = ((unfit, f"not {size} bytes long"), (repeated, "repeated"))
    why = ", and ".join(describe_keys(positions, state) for positions, state in faults if positions)
    needed = count_in_words(threshold, "different key")
    raise KeysUnusableError(_DOING, why, hint=f"provide {needed} of the cluster that made the backup")


def _choices(shares: Sequence[bytes], threshold: int) -> Iterator[tuple[bytes, ...]]:
    """Every choice of `threshold` shares. Later shares come last, so a few wrong ones cost few attempts."""
    for last in range(threshold - 1, len(shares)):
        for others in combinations(shares[:last], threshold - 1):
            yield (*others, shares[last])


def _combine(shares: Sequence[bytes]) -> bytes | None:
    """The key that these shares give. None if they cannot be shares of one key."""
    if len(shares) == 1:
        return shares[0]
    try:
        return combine(shares)
    except ValueError:
        return None
