"""The port of a seal's key.

The private keys that decrypt backups, as flows get them.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from bao_backup.core.snapshot.seal_blob import SealBlob


class SealKey(Protocol):
    """Decrypts the blobs of one seal, with keys at hand or with a key service."""

    def decrypt(self, blobs: Sequence[SealBlob]) -> bytes | None:
        """The plain text of one value, from its blobs, one for each seal. None for a wrong key.

        Raises KeyServiceError if a service does not respond or refuses the caller. Errors and logs never
        contain a key or a plain text.
        """
        ...


@dataclass(frozen=True)
class Identity:
    """One file with private keys."""

    #: The file's name, for messages.
    name: str
    #: Its keys that can be used, as objects of the age library.
    keys: tuple[object, ...] = field(default=(), repr=False)
    #: Why its other entries cannot, such as "line 4 is a post-quantum key, which is not supported".
    problems: tuple[str, ...] = ()
    #: What to do about them.
    hint: str = ""
