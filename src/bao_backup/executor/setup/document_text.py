"""Formats the documents that `init` writes as commented YAML."""

from collections.abc import Mapping
from typing import Any

import msgspec
import yaml

from bao_backup.adapters.documents import SCHEMA_COMMENT

_FILE_HEADER = (
    "# What bao-backup backs up, where to, and when. Created by `bao-backup init`.\n" + SCHEMA_COMMENT
)
#: The comment above each field of the document, by the beginning of its line.
_FIELD_COMMENTS = {
    "  connection": "List every node of the cluster: each backup finds the leader among them.",
    "    caSecretRef": "A copy of the servers' CA. Replace it, here and in the safe, when the CA changes.",
    "    schedule": "Minute, hour, day of the month, month, day of the week. Or @daily, @every 6h.",
    "    auth": "The login. Each Secret is a folder in `secrets`, with one file per key.",
    "    target": "Where the backups go. The bucket or folder must exist.",
    "        recipients": "Public keys, the safe's first. Without their identities, no backup opens.",
    "    retention": "Keep one backup for each of this many days, weeks and months. The others are deleted.",
    "      keepBefore": "Every backup from before this time stays. Remove the line to thin those out, too.",
    "    secondaryTargets": "Each gets a copy of every backup, and by default keeps them all.",
    "    prune": "A separate run deletes old backups, so the backups' keys need no permission to delete.",
    "    scrub": "Reads stored backups back, and verifies them.",
    "    restoreTest": "A drill: loads the newest backup into a scratch server without a network.",
}


def format_document(document: Mapping[str, Any]) -> str:
    """Return the text of a cluster's document."""
    text = yaml.safe_dump(msgspec.to_builtins(document), sort_keys=False, width=100, allow_unicode=True)
    for field, comment in _FIELD_COMMENTS.items():
        indent = field.removesuffix(field.lstrip())
        text = text.replace(f"\n{field}:", f"\n{indent}# {comment}\n{field}:")
    return _FILE_HEADER + text
