"""Recognises a path into a folder target, so that the file is read as that backup, with its receipt."""

import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from bao_backup.cli.selection.cluster import ClusterSelection, open_documents
from bao_backup.core.catalog.names import folder_of, receipt_key
from bao_backup.core.catalog.unmanaged import is_backup_key
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.paths import is_file


def is_local_file(name: str) -> bool:
    """Whether the name is a file's. Raises ConfigurationError for an unreachable path.

    A name that may be a stored backup's is never an error: the working directory may be another user's.
    """
    starts_at_local_entry = os.path.lexists(name.partition("/")[0])
    is_path = name.startswith(("/", ".")) or (starts_at_local_entry and not is_backup_key(name))
    return is_file(name) if is_path else os.path.isfile(name)


def key_of_file(name: str, target: Target) -> str | None:
    """Return the key of the file `name` in the target. None if it lies elsewhere, or has no receipt."""
    file = Path(os.path.realpath(name))
    root = os.path.realpath(target.path)
    is_inside = not target.provider.facts.remote and file.is_relative_to(root)
    return str(file.relative_to(root)) if is_inside and _has_receipt(name) else None


def resolve_stored_file(source: ClusterSelection, name: str) -> tuple[ClusterSelection, str]:
    """Turn the path of a backup in a selected target into its URL, and select its cluster.

    Any other name is returned unchanged, with `source`.
    """
    if not _has_receipt(name):
        return source, name
    resolved = source, name
    with suppress(ConfigurationError):  # a file can be read without a valid configuration
        for cluster, target in _selected_targets(source):
            key = key_of_file(name, target)
            if key is None:
                continue
            if folder_of(key) == f"{target.path_prefix.strip('/')}/{cluster}".lstrip("/"):
                return replace(source, cluster=cluster), f"file://{target.path.rstrip('/')}/{key}"
            # It is another cluster's, unless a later document shares this target.
            file = Path(name).resolve()
            by_folder = replace(source.without_config(), target=file.parent.as_uri(), cluster=None)
            resolved = replace(by_folder, target_name=None), file.as_uri()
    return resolved


def _has_receipt(name: str) -> bool:
    path = os.path.realpath(name)
    return is_backup_key(path) and os.path.isfile(receipt_key(path))


def _selected_targets(source: ClusterSelection) -> Iterator[tuple[str | None, Target]]:
    """Yield each target that the options select, with its cluster."""
    if source.target is not None:
        yield source.cluster, parse_target_url(source.target)
    elif source.config is not None:
        for opening in open_documents(source.config, source.cluster):
            with opening as document:
                cluster = f"{document.metadata.namespace}/{document.metadata.name}"
                if spec := document.spec.backup:
                    yield from ((cluster, spec.for_target(name).target) for name in spec.target_names)
