"""The keys of a person's AWS profile, by boto3: shared configuration, SSO, AssumeRole, a process."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

from bao_backup.adapters.storage.credentials.user_login import load_library
from bao_backup.adapters.storage.s3.identity import IssuedKeys, Keys, Profile
from bao_backup.core.errors.storage import StorageLoginError

#: Keys of boto3 are valid for at least this time. boto3 renews them itself.
LIFE = timedelta(minutes=10)


def fetch_profile(identity: Profile, doing: str) -> IssuedKeys:
    """Valid keys. Raises StorageLoginError or ExtraMissingError."""
    doing = f"{doing} with {identity.in_words}"
    session, errors = _open_session(doing), load_library("botocore.exceptions", "aws", doing)
    try:
        if identity.role:
            order = {"RoleArn": identity.role, "RoleSessionName": "bao-backup"}
            given = session.client("sts", region_name=identity.region).assume_role(**order)["Credentials"]
            keys = Keys(given["AccessKeyId"], given["SecretAccessKey"], given["SessionToken"])
            return IssuedKeys(keys, given["Expiration"])
        found = session.get_credentials()
        frozen = found.get_frozen_credentials() if found is not None else None
    except errors.ClientError as error:
        code = str(error.response.get("Error", {}).get("Code", ""))
        hint = "check that your profile may assume the role, and that its login is valid"
        raise StorageLoginError(doing, f"AWS answers {code}", hint=hint) from None
    except errors.BotoCoreError as error:
        why = f"the profile gives no keys ({type(error).__name__})"
        raise StorageLoginError(doing, why, hint="log in again: aws sso login, or aws configure") from None
    if frozen is None:
        hint = "log in with aws sso login or aws configure, or set AWS_ACCESS_KEY_ID"
        raise StorageLoginError(doing, "no credentials were found", hint=hint)
    return IssuedKeys(Keys(frozen.access_key, frozen.secret_key, frozen.token), datetime.now(UTC) + LIFE)


def region_of_profile(doing: str) -> str:
    """The region of the profile. Empty if it has none. Raises StorageLoginError or ExtraMissingError."""
    return str(_open_session(doing).region_name or "")


def _open_session(doing: str) -> Any:
    boto3, errors = load_library("boto3", "aws", doing), load_library("botocore.exceptions", "aws", doing)
    try:
        return boto3.Session()
    except errors.BotoCoreError as error:
        why = f"the AWS profile cannot be read ({type(error).__name__})"
        hint = "correct AWS_PROFILE or ~/.aws/config; aws configure list-profiles shows the names"
        raise StorageLoginError(doing, why, hint=hint) from None
