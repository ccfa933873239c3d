"""Passes the settings of a run to its executor: one JSON document in the variable `BACKUP_CONFIG`.

`CLUSTER_NAMESPACE`, `CLUSTER_NAME` and `BACKUP_KEY` are also set, for people who read the Job. None of these
variables holds a secret: they only name the files with secrets.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from bao_backup.core.run.settings import RunSettings
from bao_backup.core.wire_format import decode_settings, encode_settings

VARIABLE = "BACKUP_CONFIG"
#: An older executor refuses unknown settings. It must still take the backup when the primary target fails.
_FALLBACK = "BACKUP_FALLBACK"


def to_environment(settings: RunSettings) -> dict[str, str]:
    """The environment variables that pass these settings to an executor."""
    apart = {_FALLBACK: settings.fallback} if settings.fallback and settings.key else {}
    return {
        **apart,
        "CLUSTER_NAMESPACE": settings.namespace,
        "CLUSTER_NAME": settings.name,
        "BACKUP_KEY": settings.key,
        VARIABLE: encode_settings(replace(settings, fallback="") if apart else settings),
    }


def from_environment(environment: Mapping[str, str]) -> RunSettings:
    """Read the settings of one run: those of `to_environment`, or of the existing operator's Job.

    Raises:
        ConfigurationError: settings are missing, wrong, or in the format of another release.
    """
    text = environment.get(VARIABLE, "").strip()
    if text:
        settings = decode_settings(VARIABLE, text, RunSettings)
        return replace(settings, fallback=settings.fallback or environment.get(_FALLBACK, ""))
    # Most runs do not need this module, so load it only here.
    from bao_backup.core.run.operator_job import settings_of_operator  # noqa: PLC0415

    return settings_of_operator(environment)
