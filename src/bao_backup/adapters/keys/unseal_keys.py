"""Parses files with unseal keys: `core.barrier.key_files`, plus the YAML parser that the core lacks."""

from collections.abc import Mapping

from bao_backup.core.barrier.key_files import find_shares
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.user_input import load_yaml


def read_shares(source: bytes | Mapping[str, bytes], *, allow_recovery: bool = False) -> tuple[bytes, ...]:
    """Return the shares in a file, or in the files of a folder, in order. Raises KeysUnusableError.

    With `allow_recovery`, recovery keys are returned if there are no unseal keys.
    """
    shares = []
    for share in find_shares(source, _load_yaml, allow_recovery=allow_recovery):
        if isinstance(share, KeysUnusableError):
            raise share
        shares.append(share)
    return tuple(shares)


def read_shares_or_errors(source: bytes | Mapping[str, bytes]) -> list[bytes | KeysUnusableError]:
    """Like `read_shares`, but return the error of each malformed share in its position."""
    return find_shares(source, _load_yaml)


def _load_yaml(text: str) -> list[object]:
    import yaml  # noqa: PLC0415 - most keys are not in YAML

    try:
        return load_yaml(text, getattr(yaml, "CBaseLoader", yaml.BaseLoader))
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        # libyaml appends a newline, so it may report a line past the end.
        location = f"line {min(mark.line, text.count(chr(10))) + 1}" if mark else "a control character"
        raise ValueError(location) from None  # the cause quotes a line
