"""Reads the user's AWS profile with botocore: its settings, and keys from SSO, AssumeRole or a process."""

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from botocore.configprovider import ConfiguredEndpointProvider
from botocore.exceptions import BotoCoreError, ClientError, MissingDependencyException
from botocore.session import Session

from bao_backup.adapters.storage.s3.identity import NO_CREDENTIALS_HINT, IssuedKeys, Keys, Profile
from bao_backup.core.errors.storage import StorageLoginError

#: Keys from botocore stay valid for at least this long, because it renews them itself.
MIN_KEY_LIFETIME = timedelta(minutes=10)


class ProfileSettings(NamedTuple):
    """A profile's S3 settings, with overrides from environment variables applied."""

    endpoint: str
    addressing_style: str
    #: Further settings, by the names of their variables.
    variables: Mapping[str, str]


def read_profile(doing: str) -> ProfileSettings:
    """Read the profile's S3 settings. Raises StorageLoginError."""
    with _profile_session(doing) as session:
        get_setting = session.get_config_variable
        s3_settings = get_setting("s3") or {}
        endpoint = None
        if not get_setting("ignore_configured_endpoint_urls"):
            endpoint = ConfiguredEndpointProvider(
                session.full_config, session.get_scoped_config(), "s3"
            ).provide()
        dual_stack = get_setting("use_dualstack_endpoint") or s3_settings.get("use_dualstack_endpoint")
        variables = {
            "AWS_DEFAULT_REGION": get_setting("region") or "",
            "AWS_CA_BUNDLE": os.path.expanduser(get_setting("ca_bundle") or ""),
            "AWS_USE_FIPS_ENDPOINT": str(get_setting("use_fips_endpoint")),
            "AWS_USE_DUALSTACK_ENDPOINT": str(dual_stack),
        }
        return ProfileSettings(endpoint or "", s3_settings.get("addressing_style", ""), variables)


def read_region(doing: str) -> str:
    """Return the profile's region, or "" if it has none. Raises StorageLoginError."""
    with _profile_session(doing) as session:
        return str(session.get_config_variable("region") or "")


def fetch_profile_keys(identity: Profile, doing: str, send: Callable[..., object]) -> IssuedKeys:
    """Fetch the profile's keys, assuming `identity.role` if it is set.

    botocore sends its requests through `send`. Raises the errors of `send`, and StorageLoginError.
    """
    with _profile_session(doing) as session:
        session.register("before-send", send)
    try:
        if identity.role:
            request = {"RoleArn": identity.role, "RoleSessionName": "bao-backup"}
            assumed = session.create_client("sts", identity.region).assume_role(**request)["Credentials"]
            keys = Keys(assumed["AccessKeyId"], assumed["SecretAccessKey"], assumed["SessionToken"])
            return IssuedKeys(keys, assumed["Expiration"].astimezone(UTC))
        credentials = session.get_credentials()
        frozen = credentials.get_frozen_credentials() if credentials is not None else None
    except ClientError as error:
        code = str(error.response.get("Error", {}).get("Code", ""))
        hint = (
            "if the role trusts only pods, use --target or a copy of the document without roleArn; otherwise "
            "check that your profile is allowed to assume the role, and that its login is valid"
        )
        raise StorageLoginError(doing, f"AWS returned {code}", hint=hint) from None
    except MissingDependencyException:
        why = "profiles from aws login require botocore[crt], which is not installed"
        hint = "run pip install 'botocore[crt]' or use aws configure export-credentials"
        raise StorageLoginError(doing, why, hint=hint) from None
    except (BotoCoreError, OSError, ValueError) as error:  # the last two come from a `credential_process`
        why = f"the profile returned no credentials ({type(error).__name__})"
        hint = "log in again: aws login, aws sso login, or aws configure"
        raise StorageLoginError(doing, why, hint=hint) from None
    if frozen is None:
        hint = f"log in with aws sso login or aws configure, or {NO_CREDENTIALS_HINT}"
        raise StorageLoginError(doing, "no credentials were found", hint=hint)
    return IssuedKeys(
        Keys(frozen.access_key, frozen.secret_key, frozen.token), datetime.now(UTC) + MIN_KEY_LIFETIME
    )


@contextmanager
def _profile_session(doing: str) -> Iterator[Session]:
    """Yield a botocore session, turning errors in the profile into StorageLoginError."""
    session = Session()
    try:
        session.get_scoped_config()
        yield session
    except (BotoCoreError, AttributeError) as error:  # the second: a value where a section belongs
        why = f"the AWS profile is unreadable ({type(error).__name__})"
        hint = (
            "correct AWS_PROFILE or ~/.aws/config; run aws configure list-profiles to see the available "
            "profiles"
        )
        raise StorageLoginError(doing, why, hint=hint) from None
