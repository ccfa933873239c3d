"""Finds the archived blobs of a container, and exempts blobs from the account's lifecycle rules.

Source: Azure Storage REST API Reference, "List Blobs", "Get Blob Properties" and "Set Blob Tags".
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import NamedTuple
from xml.etree import ElementTree as ET

from bao_backup.adapters.storage.azure.listing import blobs_query, read_blobs
from bao_backup.adapters.storage.errors.translate import Translator
from bao_backup.adapters.storage.http.request import HttpAnswer
from bao_backup.adapters.storage.http.xml import read_xml
from bao_backup.adapters.storage.object_store.pages import ListingPage, list_pages
from bao_backup.adapters.storage.object_store.tiers import retag
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.objects import Stored


class AzureTiers(NamedTuple):
    """The tiers of one container."""

    account: str
    container: str
    translator: Translator
    #: Sends a request from verb, method, key (empty: the container), query and body. Raises StorageError.
    ask: Callable[[str, str, str, Mapping[str, str], bytes], HttpAnswer]

    def list(self, beginning: str) -> Iterator[Stored]:
        """One LIST."""
        return list_pages(
            partial(self._page, beginning), self.translator.named("list", beginning.rstrip("/"))
        )

    def thaw_command(self, key: str) -> Sequence[str]:
        """The command of the Azure CLI."""
        if self.ask("inspect", "HEAD", key, {}, b"").headers.get("x-ms-archive-status"):
            return ()
        return (
            *("az", "storage", "blob", "set-tier", "--account-name", self.account),
            *("--container-name", self.container, "--name", key, "--tier", "Hot"),
        )

    def exempt(self, key: str, until: datetime | None) -> bool:
        """Change the tag that a rule may be limited to."""
        try:
            tags = read_xml(self.ask("inspect", "GET", key, {"comp": "tags"}, b"").body)
        except ValueError as error:
            raise StorageError(self.translator.named("inspect", key), str(error)) from error
        if not retag(tags, until):
            return False
        self.ask("tag", "PUT", key, {"comp": "tags"}, ET.tostring(tags, "utf-8", xml_declaration=True))
        return True

    def _page(self, beginning: str, token: str) -> ListingPage:
        query = blobs_query("", token) | ({"prefix": beginning} if beginning else {})
        return read_blobs(read_xml(self.ask("list", "GET", "", query, b"").body))
