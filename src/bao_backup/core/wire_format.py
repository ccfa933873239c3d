"""The settings of a run as JSON, between a manager and an executor that may be of another release.

`spec.backup.image` chooses the executor. If it ignored unknown settings, it would back up without the lock or
the encryption in the document. So it refuses other formats and unknown fields.
"""

from __future__ import annotations

from typing import TypeVar

import msgspec

from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.values import Value

S = TypeVar("S")

#: Increase it if a field changes its meaning or its default. New fields do not need that: they are only sent
#: if they are set, and older readers refuse them.
FORMAT = 3
#: Format 1 had no number. Its readers take this for a login method, and repeat it in their error.
_REFUSAL = "settings of a newer release: give manager and executor the same release"
_HINT = "use the same release for manager and executor; `image` in the document selects the executor's"


class _Envelope(Value, frozen=True, kw_only=True):
    format: int = 1
    settings: msgspec.Raw = msgspec.Raw(b"{}")


def encode_settings(settings: Value) -> str:
    """The settings as JSON, with the number of their format."""
    # `bao` comes first: readers of format 1 stop at the first fault.
    refusal = {"addresses": [], "auth": {"method": _REFUSAL}}
    return msgspec.json.encode({"bao": refusal, "format": FORMAT, "settings": settings}).decode()


def decode_settings(variable: str, text: str, kind: type[S]) -> S:
    """Read what `encode_settings` wrote into this variable.

    Raises:
        ConfigurationError: the settings have another format, a field that this release does not know, or a
            wrong value.
    """
    doing = "read the environment"
    try:
        envelope = msgspec.json.decode(text, type=_Envelope)
        if envelope.format != FORMAT:
            why = (
                f"{variable} has settings of format {envelope.format}, but this release reads format {FORMAT}"
            )
            raise ConfigurationError(doing, why, hint=_HINT)
        return msgspec.json.decode(envelope.settings, type=kind)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise ConfigurationError(doing, one_line(f"{variable}: {error}"), hint=_HINT) from error
