"""The environment variables that pass the settings of a run to its executor.

The settings are one JSON document in `BACKUP_CONFIG`. `CLUSTER_NAMESPACE`, `CLUSTER_NAME` and `BACKUP_KEY`
are also set, for users who inspect the Job. No variable holds a secret, only the paths of secret files.
"""

from collections.abc import Mapping

from bao_backup.core.run.settings import RunSettings
from bao_backup.core.wire_format import decode_settings, encode_settings

SETTINGS_VARIABLE = "BACKUP_CONFIG"


def to_environment(settings: RunSettings) -> dict[str, str]:
    """Return the environment variables that pass these settings to an executor."""
    return {
        "CLUSTER_NAMESPACE": settings.namespace,
        "CLUSTER_NAME": settings.name,
        "BACKUP_KEY": settings.key,
        SETTINGS_VARIABLE: encode_settings(settings),
    }


def from_environment(environment: Mapping[str, str]) -> RunSettings:
    """Parse a run's settings from the variables of `to_environment`.

    Raises:
        ConfigurationError: settings are missing, wrong, or in the format of another release.
    """
    return decode_settings(SETTINGS_VARIABLE, environment.get(SETTINGS_VARIABLE, ""), RunSettings)
