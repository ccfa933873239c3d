"""AWS's settings beside the identity: the variables, and the rest of a profile whose keys are used."""

from __future__ import annotations

import os
import ssl
from collections.abc import Mapping
from urllib.parse import urlsplit

from msgspec.structs import replace

from bao_backup.adapters.storage.http.connection import checked_authorities, split_endpoint
from bao_backup.adapters.storage.s3.endpoints import is_amazon
from bao_backup.adapters.storage.s3.identity import Profile, choose_identity, has_profile
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageLoginError
from bao_backup.core.storage.providers.s3 import DEFAULT_REGION
from bao_backup.user_input import LIST, read_text


def with_settings(
    target: Target, credentials: Mapping[str, str], doing: str
) -> tuple[Target, Mapping[str, str]]:
    """The target with its endpoint, and the variables with what the profile says in their place.

    Raises ConfigurationError, and StorageLoginError for a profile that cannot be read.
    """
    environment = os.environ
    ignored = environment.get("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "").strip().lower() == "true"
    names = () if ignored else ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
    named = next((url for name in names if (url := environment.get(name, "").strip())), "")
    target = replace(target, endpoint=target.endpoint or named)
    if not has_profile(environment) or not isinstance(
        choose_identity(target, credentials, DEFAULT_REGION, environment, doing), Profile
    ):
        return target, environment
    from bao_backup.adapters.storage.s3.profile import read_profile  # noqa: PLC0415 - a person's

    profile = read_profile(doing)
    by_path = profile.addressing_style == "path"
    if not target.endpoint and profile.endpoint:
        split_endpoint(profile.endpoint, "endpoint_url of the AWS profile")
        target = replace(target, endpoint=profile.endpoint)
        # As in AWS's tools: other stores rarely have a name for each bucket.
        by_path |= profile.addressing_style != "virtual" and not is_amazon(
            urlsplit(profile.endpoint).hostname or ""
        )
    return replace(target, use_path_style=target.use_path_style or by_path), {
        **environment,
        **profile.variables,
    }


def region_of_profile(target: Target, credentials: Mapping[str, str], doing: str) -> str:
    """The region of a person's profile, also for other keys than its own. Empty if there is none."""
    # Keys for another store than Amazon's have nothing to do with a profile that nobody has named.
    keys = "accessKeyId" in credentials or "AWS_ACCESS_KEY_ID" in os.environ
    foreign = keys and target.endpoint and not os.environ.get("AWS_PROFILE")
    if foreign or not has_profile(os.environ):
        return ""
    from bao_backup.adapters.storage.s3.profile import read_region  # noqa: PLC0415 - a person's

    try:
        return read_region(doing)
    except StorageLoginError:
        if os.environ.get("AWS_PROFILE"):
            raise
        return ""


def authorities_of(credentials: Mapping[str, str], environment: Mapping[str, str]) -> str:
    """The private CAs in PEM: caCert beside the credentials, and those in AWS_CA_BUNDLE."""
    found = checked_authorities(credentials.get("caCert", ""), "read caCert from the storage credentials")
    file, systems = environment.get("AWS_CA_BUNDLE", "").strip(), ssl.get_default_verify_paths().cafile
    # The system's file is trusted anyway. Reading it twice would be slow.
    if not file or (systems and os.path.realpath(file) == os.path.realpath(systems)):
        return found
    doing = f"read the CA bundle {file} (ca_bundle or AWS_CA_BUNDLE)"
    bundle = checked_authorities(read_text(file, doing, limit=LIST) or " ", doing)
    return "\n".join(part for part in (found, bundle) if part)
