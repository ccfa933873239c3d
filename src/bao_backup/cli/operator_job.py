"""Refuses the Jobs of the OpenBao operator, which start their image without arguments."""

from collections.abc import Mapping

from bao_backup.core.errors.configuration import ConfigurationError


def is_operator_job(environment: Mapping[str, str]) -> bool:
    """Whether these are the variables of such a Job. Backups have no mode, unlike restores and retention."""
    return "EXECUTOR_MODE" in environment or {"CLUSTER_NAME", "BACKUP_BUCKET"} <= environment.keys()


def operator_job_error() -> ConfigurationError:
    """Build the refusal."""
    return ConfigurationError(
        "run as a Job of the OpenBao operator",
        "no command was given, and this image does not replace the operator's own",
        hint="remove spec.backup.image from the OpenBaoCluster, and spec.image from any OpenBaoRestore; "
        'then run "serve" beside the operator: see "From the OpenBao operator" in the manual',
    )
