"""Warns if the cleanup of vault-raft-snapshot-agent (Argelbargel) would delete bao-backup's backups.

The agent keeps the newest `retain` objects that match its `namePrefix`, and deletes the others. On the
storages `s3` and `local`, it does not look into folders, so it never finds a backup.
"""

from bao_backup.core.convert.conversion import TARGET_FIELD, Conversion, separate_target_advice
from bao_backup.core.convert.settings import Settings

_DEFAULT_NAME_PREFIX = "raft-snapshot-"
_DEFAULT_NAME_SUFFIX = ".snap"
_EXAMPLE_NAME = "pre-restore-2026-11-22T02-00-00Z-0123abcd.snap"


def note_cleanup(conversion: Conversion, snapshots: Settings) -> None:
    """Add a note for each storage in which the agent would take the document's backups for its own."""
    # A separate reader, so that these settings are not reported as unread or invalid a second time.
    defaults = Settings(snapshots.content)
    key = _example_key(conversion)
    for kind in ("aws", "azure", "gcp"):
        storage = defaults.section("storages").section(kind)
        name_prefix = storage.text("namePrefix", defaults.text("namePrefix", _DEFAULT_NAME_PREFIX))
        name_suffix = storage.text("nameSuffix", defaults.text("nameSuffix", _DEFAULT_NAME_SUFFIX))
        key_prefix = storage.text("keyPrefix")
        if kind == "aws":
            is_listed = not key_prefix or key.startswith(f"{key_prefix}/")
            is_match = is_listed and name_prefix in key and key.endswith(name_suffix)
        else:
            is_match = key.startswith(name_prefix)
        if storage.content and is_match:
            why = (
                f"the keys of backups match the agent's namePrefix, {name_prefix}, so the agent would count "
                "them as its own snapshots, and delete the oldest"
            )
            path = snapshots.full_path(f"storages.{kind}")
            advice = separate_target_advice(key_prefix)
            conversion.note(f"{path}: {why}; {advice}", f"{TARGET_FIELD}.pathPrefix", 0)


def _example_key(conversion: Conversion) -> str:
    """Return a key like those of the document's backups, which is the same in all of its targets."""
    (document,) = conversion.documents
    metadata = document["metadata"]
    path_prefix = document["spec"]["backup"]["target"].get("pathPrefix", "")
    namespace = metadata.get("namespace", "default")
    return f"{path_prefix}/{namespace}/{metadata['name']}/{_EXAMPLE_NAME}".lstrip("/")
