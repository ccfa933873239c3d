"""Reads what a host's files say today, for the update of its safe."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from bao_backup.adapters.documents import read_documents
from bao_backup.adapters.notify.receivers import Receivers
from bao_backup.adapters.system import read_secret_folder
from bao_backup.core.documents.cluster import CLUSTER_KIND, parse_cluster
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.notify.receivers import parse_receivers, with_unique_names
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.setup import layout
from bao_backup.core.setup.document import Fields, require_backup
from bao_backup.core.storage.settings import find_credentials
from bao_backup.executor.setup.certificates import read_ca
from bao_backup.executor.setup.document_text import format_document
from bao_backup.executor.setup.safe_content import RECEIVERS
from bao_backup.host.paths import may_exist


@dataclass(frozen=True)
class HostFiles:
    """The host's document, and what its Secrets add to it."""

    file: Path
    content: Fields
    #: The cluster's document alone, with its comments if the file has no other.
    text: str
    #: NAMESPACE/NAME
    name: str
    #: With the files of its Secrets, to reach the servers.
    connection: ConnectionSpec
    #: As the document has it, except for the CA.
    own_connection: ConnectionSpec
    target: Target
    #: By the target's name. A secondary target whose Secret is missing has no entry.
    credentials: Mapping[str, Mapping[str, str]] = field(repr=False)
    receivers: Mapping[str, str] = field(repr=False)


def read_host_files(file: Path) -> HostFiles:
    """Read the document and its Secrets. Raises ConfigurationError."""
    documents = read_documents(file)
    clusters = [entry for entry in documents if entry.content.get("kind") == CLUSTER_KIND]
    if len(clusters) != 1:
        why = f"{file} must describe exactly one cluster"
        hint = "give each cluster a file of its own; serve then needs their folder as --config"
        raise ConfigurationError(layout.UPDATE_ACTION, why, hint=hint)
    (cluster,) = clusters
    document = parse_cluster(cluster.content, strict=True)
    settings = settings_from_document(document, str(file.parent / layout.SECRETS))
    connection = settings.bao.connection
    backup = require_backup(document)
    credentials: dict[str, Mapping[str, str]] = {}
    for name in backup.target_names:
        secret = backup.for_target(name).target.credentials_secret
        folder = file.parent / layout.SECRETS / secret
        if not secret:
            credentials[name] = {}
        elif name == PRIMARY or may_exist(folder):
            credentials[name] = _read_credentials(folder)
    lines = Receivers(path=file.parent / RECEIVERS, optional=True).read_lines()
    receivers = with_unique_names(parse_receivers(lines))
    return HostFiles(
        file=file,
        content=cluster.content,
        text=cluster.text if len(documents) == 1 else format_document(cluster.content),
        name=f"{settings.namespace}/{settings.name}",
        connection=connection,
        own_connection=replace(document.spec.connection or connection, service=None, ca_secret_ref=None),
        target=settings.target,
        credentials=credentials,
        receivers={receiver.name: receiver.url for receiver in receivers},
    )


def _read_credentials(folder: Path) -> dict[str, str]:
    credentials = find_credentials(read_secret_folder(str(folder)))
    if layout.CA_KEY in credentials:
        credentials[layout.CA_KEY] = read_ca(folder / layout.CA_KEY)
    return credentials
