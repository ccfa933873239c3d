"""The JSON format in which a manager passes a run's settings to an executor, possibly of another release.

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

#: The version of the format. Increase it if a field changes its meaning or its default. A new field needs no
#: new version: it is only sent if it is set, and older readers refuse it.
FORMAT = 3
#: Format 1 had no number. Its readers parse this text as an auth method, and quote it in their error.
_FORMAT_1_REJECTION = "settings of a newer release: give manager and executor the same release"
_SAME_RELEASE_HINT = (
    "use the same release for manager and executor; `image` in the document selects the executor's"
)


class _Envelope(Value, frozen=True, kw_only=True):
    format: int = 1
    settings: msgspec.Raw = msgspec.Raw(b"{}")


def encode_settings(settings: Value) -> str:
    """Encode the settings as JSON, together with the format number."""
    # `bao` comes first: readers of format 1 stop at the first error.
    invalid_in_format_1 = {"addresses": [], "auth": {"method": _FORMAT_1_REJECTION}}
    return msgspec.json.encode({"bao": invalid_in_format_1, "format": FORMAT, "settings": settings}).decode()


def decode_settings(variable: str, text: str, kind: type[S]) -> S:
    """Decode the output of `encode_settings`. `variable` is the environment variable to name in errors.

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
            raise ConfigurationError(doing, why, hint=_SAME_RELEASE_HINT)
        return msgspec.json.decode(envelope.settings, type=kind)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise ConfigurationError(doing, one_line(f"{variable}: {error}"), hint=_SAME_RELEASE_HINT) from error
