"""Shamir's secret sharing over GF(2^8), in the share format of Vault and OpenBao (`sdk/helper/shamir`).

A share is the value of one polynomial for each byte of the secret, followed by one byte x: where the
polynomials were evaluated. The secret is their value at 0. The field is that of AES (FIPS 197, 4.2).

`split` and `combine` implement the scheme. `find_seal_key` searches the provided unseal keys for a
combination that opens a seal, and then checks each of the other keys.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import cache
from itertools import combinations, islice

from bao_backup.core.attestations.opened import KeyCheck, describe_keys
from bao_backup.core.barrier.aes_gcm import KEY_SIZE
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.core.formatting import format_count
from bao_backup.core.snapshot.contents import Seal

_POLYNOMIAL = 0x11B
#: x is one byte, and never 0.
MAX_SHARES = 255

#: The search takes a few seconds at this limit. It covers every combination of up to 19 keys.
MAX_COMBINATIONS = 100_000
_DOING = "combine the unseal keys"


def combine(shares: Sequence[bytes]) -> bytes:
    """Reconstruct the secret from its shares. Fewer shares than the threshold give a wrong result.

    Raises ValueError for shares of different lengths, and for duplicates.
    """
    x_values = [share[-1] for share in shares if share]
    if not x_values or len(x_values) != len(shares) or len({len(share) for share in shares}) != 1:
        raise ValueError("the shares differ in length")
    if 0 in x_values or len(set(x_values)) != len(x_values):
        raise ValueError("the same share is there twice")
    secret = 0
    for share in shares:
        weight = _lagrange_weight(share[-1], x_values)
        secret ^= int.from_bytes(share[:-1].translate(_product_table(weight)))
    return secret.to_bytes(len(shares[0]) - 1)


def split(secret: bytes, shares: int, threshold: int, random: bytes) -> list[bytes]:
    """Split `secret` into shares. Any `threshold` of them restore it.

    Args:
        secret: the secret.
        shares: how many shares to create, at most 255.
        threshold: how many shares are needed to restore the secret.
        random: secret random bytes. Use them only here: `(threshold - 1) * len(secret)` of them.
    """
    if not 1 <= threshold <= shares <= MAX_SHARES or len(random) != (threshold - 1) * len(secret):
        raise ValueError("shares, threshold and random bytes do not go together")
    size = len(secret)
    coefficients = [secret, *(random[start : start + size] for start in range(0, len(random), size))]
    return [
        bytes(_evaluate_polynomial(column, x) for column in zip(*coefficients, strict=True)) + bytes([x])
        for x in range(1, shares + 1)
    ]


def _lagrange_weight(x: int, x_values: Sequence[int]) -> int:
    """Evaluate the Lagrange basis polynomial of the point `x` at 0."""
    weight = 1
    for other in x_values:
        if other != x:
            weight = _product_table(weight)[_product_table(other)[_invert(other ^ x)]]
    return weight


def _evaluate_polynomial(coefficients: Sequence[int], x: int) -> int:
    value = 0
    for coefficient in reversed(coefficients):
        value = _multiply(value, x) ^ coefficient
    return value


def _multiply(a: int, b: int) -> int:
    """Multiply two elements of GF(2^8)."""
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
def _product_table(a: int) -> bytes:
    """Return the product of `a` with every byte. Cached: a search combines shares thousands of times."""
    return bytes(_multiply(a, b) for b in range(256))


def _invert(a: int) -> int:
    return _product_table(a).index(1)


def find_seal_key(
    shares: Sequence[bytes], seal: Seal, opens: Callable[[bytes], bool], namespace: str = ""
) -> tuple[bytes, KeyCheck] | None:
    """Find a combination of `shares` that yields the seal key, and check every share against that key.

    `opens` tests whether a candidate key opens the seal. `namespace` only labels the result.

    Returns the seal key and the positions of the right, wrong and repeated shares, or None if no combination
    fits. Raises KeysUnusableError if there are too few shares, or too many combinations.
    """
    threshold = max(seal.threshold, 1)
    choices = _share_combinations(_usable_shares(shares, threshold), threshold)
    for chosen in islice(choices, MAX_COMBINATIONS):
        key = _try_combine(chosen)
        if key is not None and opens(key):
            break
    else:
        if next(choices, None) is None:
            return None
        why = (
            f"none of {MAX_COMBINATIONS:,} combinations of {threshold} keys opens the seal, and there are "
            "too many to try them all"
        )
        raise KeysUnusableError(
            _DOING, why, hint="remove keys that may belong to another cluster, or to another rekey"
        )
    right: list[int] = []
    wrong: list[int] = []
    repeated: list[int] = []
    for position, share in enumerate(shares, 1):
        if share not in chosen and _try_combine((share, *chosen[1:])) != key:
            wrong.append(position)
        elif share in shares[: position - 1]:
            repeated.append(position)
        else:
            right.append(position)
    return key, KeyCheck(
        namespace=namespace,
        shares=seal.shares,
        right=tuple(right),
        wrong=tuple(wrong),
        repeated=tuple(repeated),
    )


def summarize_auto_seal_keys(opens: Sequence[bool]) -> KeyCheck:
    """Build the `KeyCheck` of an automatic seal. `opens` says for each key whether it opens the seal."""
    right = tuple(position for position, is_right in enumerate(opens, 1) if is_right)
    wrong = tuple(position for position, is_right in enumerate(opens, 1) if not is_right)
    return KeyCheck(shares=1, right=right, wrong=wrong)


def _usable_shares(shares: Sequence[bytes], threshold: int) -> list[bytes]:
    """Return the distinct shares of the right size. Raises KeysUnusableError if there are too few."""
    if len(shares) < threshold:
        why = f"got only {len(shares)} of the {threshold} required"
        raise KeysUnusableError(_DOING, why, hint="add the missing keys")
    size = KEY_SIZE if threshold == 1 else KEY_SIZE + 1
    candidates = [share for share in dict.fromkeys(shares) if len(share) == size]
    if len(candidates) >= threshold:
        return candidates
    numbered = list(enumerate(shares, 1))
    wrong_size = [position for position, share in numbered if len(share) != size]
    repeated = [position for position, share in numbered if share in shares[: position - 1]]
    problems = ((wrong_size, f"not {size} bytes long"), (repeated, "repeated"))
    why = ", and ".join(describe_keys(positions, state) for positions, state in problems if positions)
    needed = format_count(threshold, "different key")
    raise KeysUnusableError(_DOING, why, hint=f"provide {needed} of the cluster that made the backup")


def _share_combinations(shares: Sequence[bytes], threshold: int) -> Iterator[tuple[bytes, ...]]:
    """Yield every combination of `threshold` shares.

    Combinations of earlier shares come first, so that a few wrong shares cost few attempts.
    """
    for last in range(threshold - 1, len(shares)):
        for others in combinations(shares[:last], threshold - 1):
            yield (*others, shares[last])


def _try_combine(shares: Sequence[bytes]) -> bytes | None:
    """Combine shares into a key. Returns None if they cannot be shares of one key."""
    if len(shares) == 1:
        return shares[0]
    try:
        return combine(shares)
    except ValueError:
        return None
