"""The environment variables that pass the settings of a run to its executor.

The settings are one JSON document in `BACKUP_CONFIG`. `CLUSTER_NAMESPACE`, `CLUSTER_NAME` and `BACKUP_KEY`
are also set, for users who inspect the Job. No variable holds a secret, only the paths of secret files.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from bao_backup.core.run.settings import ExpectedRetention, RunSettings
from bao_backup.core.wire_format import decode_settings, encode_settings

SETTINGS_VARIABLE = "BACKUP_CONFIG"
#: A separate variable, because an older executor rejects unknown settings, but must still take the backup
#: when the primary target fails.
_FALLBACK_VARIABLE = "BACKUP_FALLBACK"
#: The manager retries a run that fails before this time. Separate for the same reason.
RETRIED_UNTIL_VARIABLE = "BACKUP_RETRIED_UNTIL"
#: Separate, so that an older executor still runs the check.
_PRUNE_VARIABLE = "BACKUP_PRUNE_FOLDER"
#: Separate, so that an older executor still runs the scrub.
_RETENTION_VARIABLE = "BACKUP_EXPECTED_RETENTION"


def to_environment(settings: RunSettings) -> dict[str, str]:
    """Return the environment variables that pass these settings to an executor."""
    fallback_variable = {_FALLBACK_VARIABLE: settings.fallback} if settings.fallback and settings.key else {}
    prune_variable = {_PRUNE_VARIABLE: settings.prune_folder} if settings.prune_folder else {}
    retention = settings.expected_retention
    retention_variable = {_RETENTION_VARIABLE: encode_settings(retention)} if retention else {}
    settings = replace(settings, prune_folder="", expected_retention=None)
    return {
        **retention_variable,
        **prune_variable,
        **fallback_variable,
        "CLUSTER_NAMESPACE": settings.namespace,
        "CLUSTER_NAME": settings.name,
        "BACKUP_KEY": settings.key,
        SETTINGS_VARIABLE: encode_settings(replace(settings, fallback="") if fallback_variable else settings),
    }


def from_environment(environment: Mapping[str, str]) -> RunSettings:
    """Parse a run's settings from variables set by `to_environment` or by the OpenBao operator.

    Raises:
        ConfigurationError: settings are missing, wrong, or in the format of another release.
    """
    text = environment.get(SETTINGS_VARIABLE, "").strip()
    if text:
        settings = decode_settings(SETTINGS_VARIABLE, text, RunSettings)
        if retention := environment.get(_RETENTION_VARIABLE):
            expected = decode_settings(_RETENTION_VARIABLE, retention, ExpectedRetention)
            settings = replace(settings, expected_retention=expected)
        return replace(
            settings,
            fallback=settings.fallback or environment.get(_FALLBACK_VARIABLE, ""),
            prune_folder=environment.get(_PRUNE_VARIABLE, ""),
        )
    # Most runs do not need this module, so load it only here.
    from bao_backup.core.run.operator_job import settings_from_operator_environment  # noqa: PLC0415

    return settings_from_operator_environment(environment)
