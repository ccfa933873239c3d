"""The servers' known reasons for refusing a write, in our own words.

Servers answer many certain refusals with 500, and their texts may repeat a secret of the request.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from bao_backup.adapters.openbao.reply import Reply
from bao_backup.core.recovery.plan import CONFLICT


class Reason(NamedTuple):
    """An error after which the server has certainly not stored the write."""

    #: A part of the server's error, or several that must all occur. Case does not matter.
    signs: str | tuple[str, ...]
    #: Why the item is not restored, and what to do.
    words: str


TOO_LARGE = "it is too large for the server"
#: What any write may get.
_COMMON = (
    Reason("check-and-set", CONFLICT),
    Reason("too large", TOO_LARGE),
)


def known_reason(reply: Reply, reasons: Sequence[Reason] = ()) -> str:
    """The words of the first of these reasons, or of the common ones, that the response has. Or ""."""
    errors = reply.decode().get("errors")
    text = " ".join(map(str, errors)).lower() if isinstance(errors, list) else ""
    for signs, words in (*reasons, *_COMMON):
        if all(sign.lower() in text for sign in ((signs,) if isinstance(signs, str) else signs)):
            return words
    return ""
