"""Derives the files of a safe from a set-up, for a new safe and for an update."""

from collections.abc import Mapping

import msgspec
from msgspec.structs import replace

from bao_backup.core.documents.connection import CaSecret, ConnectionSpec
from bao_backup.core.notify.receivers import RECEIVERS_SECRET
from bao_backup.core.setup import layout
from bao_backup.core.setup.document import Fields
from bao_backup.core.setup.safe_page import Site, safe_page
from bao_backup.executor.setup.certificates import read_ca
from bao_backup.executor.setup.document_text import format_document

RECEIVERS = f"{layout.SECRETS}/{RECEIVERS_SECRET}"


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


def safe_content(
    site: Site, receivers: Mapping[str, str], store_ca: str | None, for_restores: Fields, document: str
) -> dict[str, str]:
    """Return the files by their relative paths. The host's document comes last: it marks a finished safe."""
    files = ca_and_receivers(site.connection, receivers)
    if store_ca:
        files[layout.STORE_CA_FILE] = store_ca
    return files | {
        layout.SAFE_PAGE: safe_page(site),
        layout.SAFE_RESTORE_DOCUMENT: format_document(for_restores),
        layout.SAFE_DOCUMENT: document,
    }
