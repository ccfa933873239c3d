"""Shamir's secret sharing over GF(2^8), in the share format of Vault and OpenBao (`sdk/helper/shamir`).

A share is the value of one polynomial for each byte of the secret, followed by one byte x: where the
polynomials were evaluated. The secret is their value at 0. The field is that of AES (FIPS 197, 4.2).
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache

_POLYNOMIAL = 0x11B
#: x is one byte, and never 0.
MOST_SHARES = 255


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
