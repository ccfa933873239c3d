"""Reads unseal keys, also from YAML, for which the core has no parser."""

from __future__ import annotations

from collections.abc import Mapping

from bao_backup.core.barrier.key_files import find_shares
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.user_input import load_yaml


def read_shares(source: bytes | Mapping[str, bytes], *, recovery: bool = False) -> tuple[bytes, ...]:
    """The shares in a file, or in the files of a folder, in their order. Raises KeysUnusableError.

    With `recovery`, recovery keys count where there are no unseal keys.
    """
    shares = []
    for share in find_shares(source, _load_yaml, recovery=recovery):
        if isinstance(share, KeysUnusableError):
            raise share
        shares.append(share)
    return tuple(shares)


def list_shares(source: bytes | Mapping[str, bytes]) -> list[bytes | KeysUnusableError]:
    """As `read_shares`, with its error in the place of each malformed share."""
    return find_shares(source, _load_yaml)


def _load_yaml(text: str) -> list[object]:
    import yaml  # noqa: PLC0415 - most keys are not in YAML

    try:
        return load_yaml(text, getattr(yaml, "CBaseLoader", yaml.BaseLoader))
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        # libyaml ends the last line itself.
        where = f"line {min(mark.line, text.count(chr(10))) + 1}" if mark else "a control character"
        raise ValueError(where) from None  # the cause quotes a line
