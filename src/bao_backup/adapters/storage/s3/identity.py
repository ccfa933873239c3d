"""Chooses the identity for S3: the first one that is configured, in the order of AWS's own tools.

The order is: static keys, a role by web identity, the user's profile, the container's identity (ECS, EKS Pod
Identity), the instance's role. Source: AWS SDKs and Tools Reference Guide, "Standardized credential
providers".
"""

import os
from collections.abc import Iterator, Mapping
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from bao_backup.adapters.storage.credentials.user_login import (
    home_file,
    is_user_login_allowed,
    login_file_exists,
)
from bao_backup.adapters.storage.s3.endpoints import (
    TokenService,
    choose_token_service,
    container_credentials_url,
    instance_metadata_url,
)
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.settings import find_credentials

NO_CREDENTIALS_HINT = (
    "set accessKeyId and secretAccessKey (or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY), set roleArn "
    "with a token file, or give the pod or machine an IAM role (for a restore Job, with policy store "
    "--for restore)"
)
CREDENTIAL_VARIABLES = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
#: Prefixes of common profile settings that are unrelated to logging in.
_PREFERENCE_PREFIXES = ("region", "output", "cli_", "s3", "retry_mode", "max_attempts")


class Keys(NamedTuple):
    """The keys that sign requests."""

    key: str
    secret: str
    token: str | None

    @property
    def description(self) -> str:
        """The identity's name in messages. It shows only the key's last characters, since it is logged."""
        return f"the access key ending in {self.key[-4:]}"


class IssuedKeys(NamedTuple):
    """Keys, and when they expire. None: never."""

    keys: Keys
    expires: datetime | None

    @property
    def secrets(self) -> tuple[str | None, ...]:
        """The parts that must not appear in logs and errors."""
        return self.keys


class WebIdentity(NamedTuple):
    """A role assumed by web identity. The token file is reread for each login."""

    role: str
    token_file: str
    service: TokenService
    session: str

    @property
    def description(self) -> str:
        """The identity's name in messages."""
        return f"the role {self.role} via web identity"


class ContainerIdentity(NamedTuple):
    """The identity of this container, from a local service."""

    url: str
    #: The file with the authorization token, or the token itself. Both may be empty.
    token_file: str
    token: str

    @property
    def description(self) -> str:
        """The identity's name in messages."""
        return "the container's identity"


class InstanceIdentity(NamedTuple):
    """The role of this machine, from its metadata service."""

    url: str

    @property
    def description(self) -> str:
        """The identity's name in messages."""
        return "the machine's role"


class Profile(NamedTuple):
    """A profile of AWS's tools. It requires `is_user_login_allowed`."""

    name: str
    #: The role to assume with the profile. Empty: only the roles in the profile.
    role: str
    region: str

    @property
    def description(self) -> str:
        """The identity's name in messages."""
        as_role = f", as the role {self.role}" if self.role else ""
        return f"the AWS profile {self.name or 'default'}{as_role}"


Identity = Keys | WebIdentity | Profile | ContainerIdentity | InstanceIdentity


def choose_identity(
    target: Target,
    credentials: Mapping[str, str],
    region: str,
    environment: Mapping[str, str],
    doing: str,
) -> Identity:
    """Choose the identity. Reads no token, and sends no request.

    Args:
        target: the target. Its role cannot be combined with static keys.
        credentials: from `core.storage.settings.find_credentials`.
        region: the bucket's region, which is also that of Amazon's token service.
        environment: AWS's own variables.
        doing: the action, for errors.

    Raises ConfigurationError if credentials are missing, incomplete or contradictory.
    """
    key_variables = {name: environment[name] for name in CREDENTIAL_VARIABLES if name in environment}
    keys = _find_static_keys(credentials, doing) or _find_static_keys(find_credentials(key_variables), doing)
    if keys and target.role_arn:
        raise ConfigurationError(
            doing,
            "both static keys and a role are configured",
            hint="keep only one of them: credentialsSecretRef (or AWS_ACCESS_KEY_ID) or roleArn",
        )
    return (
        keys
        or _find_web_identity(target, credentials, region, environment, doing)
        or _find_profile(target, region, environment)
        or _ambient_identity(environment, doing)
    )


def is_issued_by_store(identity: Identity) -> bool:
    """Return whether the store itself issues this identity's keys."""
    return isinstance(identity, WebIdentity) and identity.service.is_store


def _find_static_keys(credentials: Mapping[str, str], doing: str) -> Keys | None:
    key = credentials.get("accessKeyId")
    secret = credentials.get("secretAccessKey")
    if bool(key) != bool(secret):
        raise ConfigurationError(doing, "only one of accessKeyId and secretAccessKey is set")
    return Keys(key, secret, credentials.get("sessionToken")) if key and secret else None


def _find_web_identity(
    target: Target, credentials: Mapping[str, str], region: str, environment: Mapping[str, str], doing: str
) -> WebIdentity | None:
    """Return the role to assume with a web identity token, or None if no role is configured.

    The role comes from the target, or from the variables that EKS sets in a pod. A role without a token file
    raises ConfigurationError, unless the user has an AWS profile to log in with, in which case None is
    returned.
    """
    role = target.role_arn or environment.get("AWS_ROLE_ARN", "").strip()
    if not role:
        return None
    token_file = (
        credentials.get("roleTokenFile") or environment.get("AWS_WEB_IDENTITY_TOKEN_FILE", "").strip()
    )
    if not token_file and has_profile(environment):
        return None
    if not token_file:
        raise ConfigurationError(
            doing,
            "a role is configured without a token file",
            hint="set AWS_WEB_IDENTITY_TOKEN_FILE, or remove roleArn and AWS_ROLE_ARN",
        )
    session = environment.get("AWS_ROLE_SESSION_NAME", "").strip() or "bao-backup"
    return WebIdentity(role, token_file, choose_token_service(target, region, environment), session)


def has_profile(environment: Mapping[str, str]) -> bool:
    """Return whether the user has an AWS profile, and it may be used."""
    if not is_user_login_allowed(environment):
        return False
    if _profile_name(environment):
        return True
    return any(map(login_file_exists, _profile_files(environment)))


def _profile_files(environment: Mapping[str, str]) -> Iterator[Path]:
    for variable, name in (("AWS_CONFIG_FILE", "config"), ("AWS_SHARED_CREDENTIALS_FILE", "credentials")):
        override = environment.get(variable)
        yield Path(os.path.expanduser(override)) if override else home_file(environment, ".aws", name)


def _find_profile(target: Target, region: str, environment: Mapping[str, str]) -> Profile | None:
    """Return the user's AWS profile if it should provide the identity, else None.

    It should if a variable such as AWS_PROFILE selects it, if the target has a role to assume, or if the
    default profile configures a login.
    """
    name = _profile_name(environment)
    if not has_profile(environment) or not (name or target.role_arn or _has_default_login(environment)):
        return None
    return Profile(name, target.role_arn, region)


def _profile_name(environment: Mapping[str, str]) -> str:
    return environment.get("AWS_DEFAULT_PROFILE") or environment.get("AWS_PROFILE", "")


def _has_default_login(environment: Mapping[str, str]) -> bool:
    """Return whether the default AWS profile configures a login.

    On a machine with an IAM role, that profile often contains only preferences such as the region.
    """
    import configparser  # noqa: PLC0415 - only for a user's profile

    config = configparser.RawConfigParser()
    try:
        config.read(_profile_files(environment))
    except configparser.Error, UnicodeError:
        return True  # let botocore report the problem
    sections = (config[name] for name in ("default", "profile default") if config.has_section(name))
    return any(not key.startswith(_PREFERENCE_PREFIXES) for section in sections for key in section)


def _ambient_identity(environment: Mapping[str, str], doing: str) -> ContainerIdentity | InstanceIdentity:
    """Return the container's identity, or as a last resort the instance's role."""
    url = container_credentials_url(environment)
    if url:
        return ContainerIdentity(
            url,
            environment.get("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "").strip(),
            environment.get("AWS_CONTAINER_AUTHORIZATION_TOKEN", "").strip(),
        )
    url = instance_metadata_url(environment)
    if not url:
        raise ConfigurationError(
            doing,
            "no credentials were found, and AWS_EC2_METADATA_DISABLED turns off the instance metadata "
            "service",
            hint=NO_CREDENTIALS_HINT,
        )
    return InstanceIdentity(url)
