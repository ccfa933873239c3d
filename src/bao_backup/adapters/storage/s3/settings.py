"""Reads the AWS settings other than the identity (endpoint, region, CAs) from variables and the profile."""

import os
import ssl
from collections.abc import Mapping
from urllib.parse import urlsplit

from msgspec.structs import replace

from bao_backup.adapters.storage.http.connection import split_endpoint, validate_ca_certificates
from bao_backup.adapters.storage.s3.endpoints import is_amazon_host
from bao_backup.adapters.storage.s3.identity import Profile, choose_identity, has_profile
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageLoginError
from bao_backup.core.storage.providers.s3 import DEFAULT_REGION
from bao_backup.user_input import MAX_LIST_BYTES, read_text


def apply_aws_settings(
    target: Target, credentials: Mapping[str, str], doing: str
) -> tuple[Target, Mapping[str, str]]:
    """Return the target and the environment, completed with the settings in AWS's variables and profile.

    The profile applies only if it also provides the identity. Raises ConfigurationError, and
    StorageLoginError for an unreadable profile.
    """
    environment = os.environ
    ignores_endpoints = environment.get("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "").strip().lower() == "true"
    if not ignores_endpoints and not target.endpoint:
        s3_endpoint = environment.get("AWS_ENDPOINT_URL_S3", "").strip()
        target = replace(target, endpoint=s3_endpoint or environment.get("AWS_ENDPOINT_URL", "").strip())
    if not has_profile(environment):
        return target, environment
    identity = choose_identity(target, credentials, DEFAULT_REGION, environment, doing)
    if not isinstance(identity, Profile):
        return target, environment
    from bao_backup.adapters.storage.s3.profile import read_profile  # noqa: PLC0415 - it loads botocore

    profile = read_profile(doing)
    path_style = profile.addressing_style == "path"
    if not target.endpoint and profile.endpoint:
        split_endpoint(profile.endpoint, "endpoint_url of the AWS profile")
        target = replace(target, endpoint=profile.endpoint)
        # As in AWS's tools: other stores rarely have a host name for each bucket.
        host = urlsplit(profile.endpoint).hostname or ""
        if profile.addressing_style != "virtual" and not is_amazon_host(host):
            path_style = True
    target = replace(target, use_path_style=target.use_path_style or path_style)
    return target, {**environment, **profile.variables}


def find_profile_region(target: Target, credentials: Mapping[str, str], doing: str) -> str:
    """Return the region in the user's AWS profile, or "" if there is none.

    The region is read even if the credentials do not come from the profile. An unreadable profile raises
    StorageLoginError only if AWS_PROFILE selects it.
    """
    # Keys for a custom endpoint are unrelated to a profile that was not selected explicitly.
    has_static_keys = "accessKeyId" in credentials or "AWS_ACCESS_KEY_ID" in os.environ
    is_profile_unrelated = has_static_keys and target.endpoint and not os.environ.get("AWS_PROFILE")
    if is_profile_unrelated or not has_profile(os.environ):
        return ""
    from bao_backup.adapters.storage.s3.profile import read_region  # noqa: PLC0415 - it loads botocore

    try:
        return read_region(doing)
    except StorageLoginError:
        if os.environ.get("AWS_PROFILE"):
            raise
        return ""


def load_ca_certificates(credentials: Mapping[str, str], environment: Mapping[str, str]) -> str:
    """Return the private CA certificates in PEM: caCert from the credentials, and AWS_CA_BUNDLE."""
    ca_cert = validate_ca_certificates(
        credentials.get("caCert", ""), "read caCert from the storage credentials"
    )
    bundle_file = environment.get("AWS_CA_BUNDLE", "").strip()
    system_file = ssl.get_default_verify_paths().cafile
    # The system's file is trusted anyway. Reading it twice would be slow.
    if not bundle_file or (system_file and os.path.realpath(bundle_file) == os.path.realpath(system_file)):
        return ca_cert
    doing = f"read the CA bundle {bundle_file} (ca_bundle or AWS_CA_BUNDLE)"
    bundle = validate_ca_certificates(read_text(bundle_file, doing, limit=MAX_LIST_BYTES) or " ", doing)
    return "\n".join(part for part in (ca_cert, bundle) if part)
