"""Recognises the format of a configuration, and converts it."""

from collections.abc import Callable, Mapping
from typing import Any

from bao_backup.core.convert.conversion import Conversion
from bao_backup.core.convert.legacy_agent import REQUIRED_STORAGE_SETTINGS, convert_legacy_agent
from bao_backup.core.convert.openbao_chart import convert_openbao_chart
from bao_backup.core.convert.settings import CONVERT_ACTION, Settings
from bao_backup.core.convert.snapshot_agent import convert_agent_chart, convert_snapshot_agent
from bao_backup.core.convert.vault_enterprise import convert_vault_enterprise
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.schema.checks import check_object_name
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError

Converter = Callable[[Conversion, Settings, str], None]

#: A setting that identifies a format -> the format's converter.
_FORMATS: dict[str, Converter] = {
    "storage_type": convert_vault_enterprise,
    "snapshots": convert_snapshot_agent,
    **dict.fromkeys(("addr", *REQUIRED_STORAGE_SETTINGS), convert_legacy_agent),
}
UNKNOWN_FORMAT_MESSAGE = (
    "expected a configuration of Vault's automated snapshots (it has storage_type), of"
    " vault-raft-snapshot-agent (snapshots) or vault_raft_snapshot_agent (addr), or Helm values"
    " (snapshotAgent, or config.snapshots)"
)
#: Argo CD has values as deep as spec.source.helm.valuesObject.CHART.
_MAX_CHART_DEPTH = 5


def convert(
    content: Mapping[str, Any],
    name: str,
    addresses: tuple[str, ...] = (),
    shell_addresses: tuple[str, ...] = (),
) -> Conversion:
    """Convert a decoded configuration. Whatever is missing or wrong in it becomes a note.

    Args:
        content: the configuration, Helm values, or a whole Vault API response, which has it in `data`.
        name: the cluster's name in the documents.
        addresses: URLs of the servers, in place of those in the configuration.
        shell_addresses: the URLs in BAO_ADDR or VAULT_ADDR, for a configuration that names no server.

    Raises ConfigurationError for an unknown format, and for an invalid name.
    """
    check_object_name(name)
    converter, settings = _detect_format(content)
    conversion = Conversion(addresses=addresses, shell_addresses=shell_addresses)
    converter(conversion, settings, name)
    for number, document in enumerate(conversion.documents):
        try:
            parse_cluster(document, strict=True)
        except DocumentError as error:
            conversion.mark_invalid(number, error.problems)
    return conversion


def _detect_format(content: Mapping[str, Any]) -> tuple[Converter, Settings]:
    """Return the converter for a configuration's format, and its settings. Raises ConfigurationError."""
    data = content.get("data")
    settings = Settings(data if isinstance(data, Mapping) and "storage_type" in data else content)
    for marker, converter in _FORMATS.items():
        if marker in settings:
            return converter, settings
    charts = _find_charts(content, "", _MAX_CHART_DEPTH)
    if len(charts) > 1:
        why = f"the file has the values of {len(charts)} charts"
        raise ConfigurationError(CONVERT_ACTION, why, hint="put the values of one chart in a separate file")
    if charts:
        return charts[0]
    if _has_any_setting(content.get("vault"), "auth", "nodes", "url"):
        return convert_snapshot_agent, settings  # the `snapshots` settings were in environment variables
    raise ConfigurationError(
        CONVERT_ACTION, UNKNOWN_FORMAT_MESSAGE, hint="pass a file in one of these formats"
    )


def _find_charts(content: Mapping[str, Any], path: str, depth: int) -> list[tuple[Converter, Settings]]:
    """Search `content` recursively for the values of known Helm charts, and return each with its converter.

    The values may be nested in a parent chart or in a Flux or Argo CD document. `path` is the dotted path of
    `content`, and `depth` is how many more levels to search.
    """
    if _has_any_setting(content, "snapshotAgent"):
        return [(convert_openbao_chart, Settings(content, path))]
    if _has_any_setting(content.get("config"), "snapshots", "vault"):
        return [(convert_agent_chart, Settings(content, path))]
    charts: list[tuple[Converter, Settings]] = []
    for name, child in content.items():
        if depth and isinstance(child, Mapping):
            child_path = f"{path}.{name}" if path else str(name)
            charts += _find_charts(child, child_path, depth - 1)
    return charts


def _has_any_setting(content: object, *names: str) -> bool:
    return isinstance(content, Mapping) and any(content.get(name) for name in names)
