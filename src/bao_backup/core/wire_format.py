"""The JSON format in which a manager passes a run's settings to an executor, possibly of another release.

`spec.backup.image` chooses the executor. If it ignored unknown settings, it would back up without the lock or
the encryption in the document. So it refuses other formats and unknown fields.
"""

import msgspec

from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.values import Value

#: The version of the format. Increase it if a field changes its meaning or its default. A new field needs no
#: new version: it is only sent if it is set, and older readers refuse it.
FORMAT = 4
_SAME_RELEASE_HINT = (
    "use the same release for manager and executor: restart serve after an upgrade; on Kubernetes, change or "
    "remove a pinned image in the document and in the chart's run.image"
)


class _Envelope(Value, frozen=True, kw_only=True):
    format: int
    settings: msgspec.Raw = msgspec.Raw(b"{}")


def encode_settings(settings: Value) -> str:
    """Encode the settings as JSON, together with the format number."""
    return msgspec.json.encode({"format": FORMAT, "settings": settings}).decode()


def decode_settings[S](variable: str, text: str, kind: type[S]) -> S:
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
