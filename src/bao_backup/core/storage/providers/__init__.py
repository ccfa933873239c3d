"""The storage providers, each described by a `ProviderFacts` record.

Code that depends on a target's provider reads that record instead of comparing names. CONTRIBUTING.md
explains how to add a provider. Start with `facts`.
"""

from collections.abc import Mapping
from enum import StrEnum

from bao_backup.core.storage.providers.azure import AZURE
from bao_backup.core.storage.providers.facts import ProviderFacts
from bao_backup.core.storage.providers.file import FOLDER
from bao_backup.core.storage.providers.gcs import GCS
from bao_backup.core.storage.providers.s3 import S3

__all__ = ["Provider"]


class Provider(StrEnum):
    """The providers that a document may name."""

    S3 = "s3"
    GCS = "gcs"
    AZURE = "azure"
    FILE = "file"

    @property
    def facts(self) -> ProviderFacts:
        """The record of this provider."""
        return _FACTS[self]


_FACTS: Mapping[Provider, ProviderFacts] = {
    Provider.S3: S3,
    Provider.GCS: GCS,
    Provider.AZURE: AZURE,
    Provider.FILE: FOLDER,
}
