"""The keys that flows decrypt backups with: `SealKey` for a cluster's seal, `Identity` for age."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from bao_backup.core.snapshot.seal_blob import SealBlob


class SealKey(Protocol):
    """Decrypts the blobs of one seal, with local keys or with a key service."""

    def decrypt(self, blobs: Sequence[SealBlob]) -> bytes | None:
        """Decrypt one value, given as one blob for each seal. Returns None for a wrong key.

        Raises KeyServiceError if a service does not respond or refuses the caller. Errors and logs never
        contain a key or a plain text.
        """
        ...


@dataclass(frozen=True)
class Identity:
    """One file with private keys."""

    #: The file's name, for messages.
    name: str
    #: The usable keys, as objects of the age library.
    keys: tuple[object, ...] = field(default=(), repr=False)
    #: Why other entries are unusable, such as "line 4 is a post-quantum key, which is not supported".
    problems: tuple[str, ...] = ()
    #: How to fix these problems.
    hint: str = ""
