"""Derives the files of a safe from a set-up, for a new safe and for an update."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

import msgspec
from msgspec.structs import replace

from bao_backup.core.documents.connection import CaSecret, ConnectionSpec
from bao_backup.core.notify.receivers import RECEIVERS_SECRET
from bao_backup.core.setup import layout
from bao_backup.core.setup.document import Fields, backup_spec, restore_documents
from bao_backup.core.setup.safe_page import Site, safe_pages
from bao_backup.core.setup.safe_stores import SiteTarget
from bao_backup.executor.setup.certificates import read_ca
from bao_backup.executor.setup.cluster import Cluster
from bao_backup.executor.setup.document_text import format_document
from bao_backup.host.paths import exists
from bao_backup.user_input import read_text

RECEIVERS = f"{layout.SECRETS}/{RECEIVERS_SECRET}"


@dataclass(frozen=True)
class SafeSource:
    """What a safe is derived from."""

    #: NAMESPACE/NAME
    name: str
    cluster: Cluster
    #: The servers that the safe's commands use.
    connection: ConnectionSpec
    #: The host's document: its path, its content, and the text of the safe's copy.
    file: Path
    document: Fields
    text: str
    #: By the target's name. The safe gets only their names, and the CA.
    credentials: Mapping[str, Mapping[str, str]] = field(repr=False)
    receivers: Mapping[str, str] = field(repr=False)
    recipient: str
    role_prefix: str
    #: The page's line that sets SEAL, if the user has filled it in.
    seal: str | None = None

    def restore_documents(self, now: datetime) -> dict[str, Fields]:
        """Return the documents that the safe's page uses, by their file names."""
        spec = self.document["spec"] | {"connection": connection_fields(self.connection)}
        return restore_documents(self.document | {"spec": spec}, self.recipient, now)


def connection_fields(connection: ConnectionSpec) -> Fields:
    """The CA becomes a Secret: the service may be unable to read its file, and the safe needs it too."""
    if connection.ca_file:
        connection = replace(connection, ca_file="", ca_secret_ref=CaSecret(name=layout.SERVER_CA))
    return msgspec.json.decode(msgspec.json.encode(connection), type=Fields)


def ca_and_receivers(connection: ConnectionSpec, receivers: Mapping[str, str]) -> dict[str, str]:
    """Return the files that the host and the safe both have, by their relative paths."""
    files = {f"{RECEIVERS}/{name}": f"{url}\n" for name, url in receivers.items()}
    if connection.ca_file:
        files[layout.SERVER_CA_FILE] = read_ca(connection.ca_file)
    return files


def read_last_update(safe: Path, now: datetime) -> str:
    """Return the date of the safe's last change, or today's if the safe has none."""
    file = safe / layout.SAFE_LAST_UPDATE
    return read_text(file, f"read {file}").strip() if exists(file) else f"{now:%Y-%m-%d}"


def safe_content(source: SafeSource, last_update: str, now: datetime) -> dict[str, str]:
    """Return the files by their relative paths. The host's document comes last: it marks a finished safe."""
    backup = backup_spec(source.document)
    site = Site(
        cluster=source.name,
        connection=source.connection,
        product=source.cluster.leader.product,
        seal_type=source.cluster.seal_type,
        targets=[
            SiteTarget(name, backup.for_target(name).target, tuple(source.credentials[name]))
            for name in backup.target_names
        ],
        document=str(source.file),
        role_prefix=source.role_prefix,
        last_update=last_update,
        seal=source.seal,
        signs=backup.signing is not None,
        has_trusted_keys=bool(backup.trusted_keys),
        has_fallbacks=bool(backup.fallback_names),
    )
    files = {layout.SAFE_LAST_UPDATE: f"{last_update}\n"} | ca_and_receivers(
        site.connection, source.receivers
    )
    for name, credentials in source.credentials.items():
        if ca := credentials.get(layout.CA_KEY):
            files[layout.store_ca_file(name)] = ca
    documents = {name: format_document(content) for name, content in source.restore_documents(now).items()}
    return files | safe_pages(site) | documents | {layout.SAFE_DOCUMENT: source.text}
