"""The answers of `init`, the tests of each answer, and the document that they make."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

import msgspec
import yaml

from bao_backup.adapters.documents import SCHEMA_COMMENT
from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.cluster import API_VERSION, CLUSTER_KIND
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.settings import find_credentials
from bao_backup.core.text import count_in_words, time_in_words
from bao_backup.wiring import connect

#: The name of the cluster: the same as for backups without a document.
NAME = "openbao"
#: How many of the next scheduled backups are shown.
SLOTS = 3
_HEAD = "# What bao-backup backs up, where to, and when. Created by `bao-backup init`.\n" + SCHEMA_COMMENT
#: The comment above each field of the document, by the beginning of its line.
_COMMENTS = {
    "  connection": "List every node of the cluster: each backup finds the leader among them.",
    "    schedule": "Minute, hour, day of the month, month, day of the week. Or @daily, @every 6h.",
    "    auth": "The login. Each Secret is a folder in `secrets`, with one file per key.",
    "    target": "Where the backups go. The bucket or folder must exist.",
    "    retention": "Keep one backup for each of this many days, weeks and months. The others are deleted.",
}


def format_document(connection: ConnectionSpec, backup: Mapping[str, Any]) -> str:
    """The document as YAML, with comments. `backup` is `spec.backup`; its empty fields are left out."""
    spec = {"connection": connection, "backup": {name: value for name, value in backup.items() if value}}
    document = {"apiVersion": API_VERSION, "kind": CLUSTER_KIND, "metadata": {"name": NAME}, "spec": spec}
    text = yaml.safe_dump(msgspec.to_builtins(document), sort_keys=False, width=100, allow_unicode=True)
    for field, comment in _COMMENTS.items():
        indent = field.removesuffix(field.lstrip())
        text = text.replace(f"\n{field}:", f"\n{indent}# {comment}\n{field}:")
    return _HEAD + text


def target_fields(url: str, region: str) -> dict[str, Any]:
    """The target of a URL. `region` is the shell's, for a URL without one: a service may lack it."""
    parsed = parse_target_url(url)
    # The provider is written even if it is the default: people read the document.
    target = {"provider": str(parsed.provider), **msgspec.to_builtins(parsed)}
    del target["region"]
    if "region" in parsed.provider.facts.url_options and (region := parsed.region or region):
        target["region"] = region
    return target


def try_server(connection: ConnectionSpec) -> str:
    """Find the leader, and return a sentence about it. Raises ConfigurationError, LeaderError."""
    leader = connect(ServerAccess(connection=connection, auth=Auth(method=AuthMethod.TOKEN))).find_leader()
    return f"the leader is {leader.address}, version {leader.version or 'unknown'}"


def try_target(url: str, credentials: Mapping[str, str]) -> str:
    """List the target, and return a sentence about it. Raises ConfigurationError, StorageError."""
    target = parse_target_url(url)
    store = open_store(target, credentials)
    prefix = target.path_prefix.strip("/")
    objects = count_in_words(sum(1 for _ in store.list(prefix)), "object")
    return f"{store.location}/{prefix}".rstrip("/") + f" is reachable, and has {objects}"


def missing_keys(url: str, environment: Mapping[str, str]) -> tuple[str, ...]:
    """The names of the keys to ask for, if the environment has no credentials for the target."""
    target = parse_target_url(url)
    facts = target.provider.facts
    found = find_credentials(environment).keys() & facts.credentials.keys()
    return () if found - {"region"} or target.role_arn else facts.personal_keys


def next_slots(schedule: str, time_zone: str) -> str:
    """The next times of a schedule. Raises ConfigurationError."""
    parsed, moment, slots = Schedule.parse(schedule, time_zone), datetime.now(UTC), list[str]()
    for _ in range(SLOTS):
        moment = parsed.next_after(moment)
        slots.append(time_in_words(moment))
    return "next backups: " + ", ".join(slots)
