"""Finds the unseal keys that open a seal among all that were given, and checks each of the others."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import combinations, islice

from bao_backup.core.barrier.aes_gcm import KEY_SIZE
from bao_backup.core.barrier.shamir import combine
from bao_backup.core.catalog.opened import KeyCheck, describe_keys
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.core.snapshot.contents import Seal
from bao_backup.core.text import count_in_words

#: The search takes some seconds at this limit. It covers every choice from 19 keys.
COMBINATION_LIMIT = 100_000
_DOING = "combine the unseal keys"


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
