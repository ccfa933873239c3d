"""The private keys that decrypt backups, as flows get them."""

from __future__ import annotations

from dataclasses import dataclass, field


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
