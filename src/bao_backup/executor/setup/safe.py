"""Reads an existing safe, and keeps a safe from the wrong place and the wrong cluster."""

import os
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from bao_backup.adapters.documents import read_documents
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.setup.document import Fields
from bao_backup.core.setup.layout import (
    SAFE_CLUSTER_ID,
    SAFE_DOCUMENT,
    SAFE_IDENTITY,
    SAFE_PAGE,
    SETUP_ACTION,
)
from bao_backup.core.setup.logins import DEFAULT_ROLE_PREFIX
from bao_backup.core.setup.safe_page import role_prefix_of
from bao_backup.executor.setup.identities import read_recipient
from bao_backup.executor.setup.store import ExistingBackups
from bao_backup.host.paths import exists
from bao_backup.user_input import read_text


class SavedSetup(NamedTuple):
    """The set-up that a finished safe describes."""

    content: Fields
    #: NAMESPACE/NAME
    cluster: str
    connection: ConnectionSpec
    backup: BackupSpec
    recipients: tuple[str, ...]


def read_safe(safe: Path) -> SavedSetup | None:
    """Return the safe's set-up, or None for a new or unfinished safe. Raises ConfigurationError."""
    file = safe / SAFE_DOCUMENT
    if not exists(file, follow_symlinks=False):
        return None
    doing = f"read the safe {safe}"
    hint = "give the safe that init made for this cluster, or an empty folder for a new set-up"
    documents = read_documents(file)
    if len(documents) != 1:
        raise ConfigurationError(doing, f"{file.name} must describe exactly one cluster", hint=hint)
    content = dict(documents[0].content)
    document = parse_cluster(content, strict=True)
    connection, backup = document.spec.connection, document.spec.backup
    if connection is None or backup is None or backup.target.encryption is None:
        raise ConfigurationError(doing, f"{file.name} describes no encrypted backups", hint=hint)
    recipients = backup.target.encryption.recipients
    if read_recipient(safe / SAFE_IDENTITY) not in recipients:
        raise ConfigurationError(doing, f"{SAFE_IDENTITY} is no recipient of {file.name}", hint=hint)
    cluster = f"{document.metadata.namespace}/{document.metadata.name}"
    return SavedSetup(content, cluster, connection, backup, recipients)


def read_role_prefix(safe: Path) -> str:
    """Return the role prefix that the safe's page names, or the default one if it has no readable page."""
    file = safe / SAFE_PAGE
    with suppress(ConfigurationError):  # a damaged page must not hold up a new host's backups
        return role_prefix_of(read_text(file, f"read {file}"))
    return DEFAULT_ROLE_PREFIX


def overlap(first: str | Path, second: str | Path) -> bool:
    """Whether two folders are the same, or one is inside the other."""
    first, second = Path(os.path.realpath(first)), Path(os.path.realpath(second))
    return first.is_relative_to(second) or second.is_relative_to(first)


def check_apart(safe: Path, folder: Path, role: str) -> None:
    """Raise ConfigurationError if the safe is inside the folder, or contains it. `role` names the folder."""
    safe, folder = Path(os.path.realpath(safe)), Path(os.path.realpath(folder))
    if overlap(safe, folder):
        why = f"the safe must be apart from {role}, {folder}: it would be lost or stolen with it"
        raise ConfigurationError(f"use {safe} as the safe", why, hint="give --safe a folder of its own")


def check_cluster_of_safe(safe: Path, cluster_id: str) -> bool:
    """Return whether the safe names its cluster. Raises ConfigurationError if that is another one."""
    file = safe / SAFE_CLUSTER_ID
    if not exists(file):
        return False
    saved = read_text(file, f"read {file}").strip()
    if saved != cluster_id:
        why = f"the safe belongs to the cluster {saved}, but the server is the cluster {cluster_id}"
        hint = (
            "check the server's address; restore a lost cluster first, as the safe's README says;"
            " a second cluster needs its own --safe and --cluster"
        )
        raise ConfigurationError(SETUP_ACTION, why, hint=hint)
    return True


def check_cluster_of_backups(existing: ExistingBackups | None, cluster_id: str, *, is_used: bool) -> None:
    """Raise ConfigurationError if the newest backup is another cluster's.

    With `is_used`, it is the only evidence of whose safe this is, so there must be one.
    """
    stored_id = (existing or ExistingBackups()).cluster_id
    if stored_id not in (None, cluster_id):
        why = f"the target's newest backup is of the cluster {stored_id}, but the server is {cluster_id}"
        hint = "check the server's address; a second or rebuilt cluster needs its own --cluster and --safe"
        raise ConfigurationError(SETUP_ACTION, why, hint=hint)
    if is_used and stored_id is None:
        why = "neither the safe nor a readable backup says which cluster the safe belongs to"
        hint = f"if it is this one, write {cluster_id} into the safe's file {SAFE_CLUSTER_ID}"
        raise ConfigurationError(SETUP_ACTION, why, hint=hint)


def check_offsite_backups(existing: ExistingBackups | None, cluster_id: str) -> None:
    """Raise ConfigurationError if the folder has another cluster's backups, which `latest` could take."""
    if others := (existing or ExistingBackups()).cluster_ids - {cluster_id}:
        why = (
            f"the offsite target has backups of the cluster {', '.join(sorted(others))} under this name,"
            f" but the server is {cluster_id}"
        )
        hint = "give this cluster a name of its own with --cluster, or choose another offsite target"
        raise ConfigurationError(SETUP_ACTION, why, hint=hint)
