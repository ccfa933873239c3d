"""Builds targets from flat keyword options, whether they belong to the target or to its provider."""

from typing import Any

from bao_backup.core.documents.provider_options import AzureOptions, GcsOptions, S3Options
from bao_backup.core.documents.target import Target
from bao_backup.core.storage.providers import Provider

_PARTS = {
    Provider.S3: ("s3", S3Options),
    Provider.GCS: ("gcs", GcsOptions),
    Provider.AZURE: ("azure", AzureOptions),
}


def target_with(provider: Provider = Provider.S3, **options: Any) -> Target:
    """Return a target with these options. Those that `Target` lacks go into the provider's section."""
    # The region is empty by default, so that the region stored with the credentials applies.
    own = {"region": ""} | {
        name: value for name, value in options.items() if name in Target.__struct_fields__
    }
    of_provider = {name: value for name, value in options.items() if name not in own}
    if of_provider:
        name, kind = _PARTS[provider]
        own[name] = kind(**of_provider)
    return Target(provider=provider, **own)
