"""A person's AWS profile, by botocore: its settings, and its keys by SSO, AssumeRole or a process."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from botocore.configprovider import ConfiguredEndpointProvider
from botocore.exceptions import BotoCoreError, ClientError, MissingDependencyException
from botocore.session import Session

from bao_backup.adapters.storage.s3.identity import REMEDY, IssuedKeys, Keys, Profile
from bao_backup.core.errors.storage import StorageLoginError

#: Keys of botocore are valid for at least this time. It renews them itself.
LIFE = timedelta(minutes=10)


class ProfileSettings(NamedTuple):
    """What a profile says about S3, unless a variable says otherwise."""

    endpoint: str
    addressing_style: str
    #: Further settings, by the names of their variables.
    variables: Mapping[str, str]


def read_profile(doing: str) -> ProfileSettings:
    """The settings of the profile. Raises StorageLoginError."""
    with _reading(doing) as session:
        get = session.get_config_variable
        of_s3 = get("s3") or {}
        endpoint = None
        if not get("ignore_configured_endpoint_urls"):
            endpoint = ConfiguredEndpointProvider(
                session.full_config, session.get_scoped_config(), "s3"
            ).provide()
        dual_stack = get("use_dualstack_endpoint") or of_s3.get("use_dualstack_endpoint")
        variables = {
            "AWS_DEFAULT_REGION": get("region") or "",
            "AWS_CA_BUNDLE": os.path.expanduser(get("ca_bundle") or ""),
            "AWS_USE_FIPS_ENDPOINT": str(get("use_fips_endpoint")),
            "AWS_USE_DUALSTACK_ENDPOINT": str(dual_stack),
        }
        return ProfileSettings(endpoint or "", of_s3.get("addressing_style", ""), variables)


def read_region(doing: str) -> str:
    """The region of the profile. Empty if it has none. Raises StorageLoginError."""
    with _reading(doing) as session:
        return str(session.get_config_variable("region") or "")


def fetch_profile(identity: Profile, doing: str, send: Callable[..., object]) -> IssuedKeys:
    """Valid keys. `send` carries the library's requests. Raises its errors, and StorageLoginError."""
    with _reading(doing) as session:
        session.register("before-send", send)
    try:
        if identity.role:
            order = {"RoleArn": identity.role, "RoleSessionName": "bao-backup"}
            given = session.create_client("sts", identity.region).assume_role(**order)["Credentials"]
            keys = Keys(given["AccessKeyId"], given["SecretAccessKey"], given["SessionToken"])
            return IssuedKeys(keys, given["Expiration"].astimezone(UTC))
        found = session.get_credentials()
        frozen = found.get_frozen_credentials() if found is not None else None
    except ClientError as error:
        code = str(error.response.get("Error", {}).get("Code", ""))
        hint = "check that your profile is allowed to assume the role, and that its login is valid"
        raise StorageLoginError(doing, f"AWS returned {code}", hint=hint) from None
    except MissingDependencyException:
        why = "profiles from aws login require botocore[crt], which is not installed"
        hint = "run pip install 'botocore[crt]' or use aws configure export-credentials"
        raise StorageLoginError(doing, why, hint=hint) from None
    except (BotoCoreError, OSError, ValueError) as error:  # the last two: of a `credential_process`
        why = f"the profile returned no credentials ({type(error).__name__})"
        hint = "log in again: aws login, aws sso login, or aws configure"
        raise StorageLoginError(doing, why, hint=hint) from None
    if frozen is None:
        hint = f"log in with aws sso login or aws configure, or {REMEDY}"
        raise StorageLoginError(doing, "no credentials were found", hint=hint)
    return IssuedKeys(Keys(frozen.access_key, frozen.secret_key, frozen.token), datetime.now(UTC) + LIFE)


@contextmanager
def _reading(doing: str) -> Iterator[Session]:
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
