"""The keys of a person's AWS profile, by botocore: shared configuration, SSO, AssumeRole, a process."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from functools import partial

from botocore.awsrequest import AWSPreparedRequest
from botocore.exceptions import BotoCoreError, ClientError
from botocore.session import Session

from bao_backup.adapters.storage.credentials.transport import plain_http_refused
from bao_backup.adapters.storage.s3.identity import REMEDY, IssuedKeys, Keys, Profile
from bao_backup.core.errors.storage import StorageLoginError
from bao_backup.core.plain_http import is_exposed

#: Keys of botocore are valid for at least this time. It renews them itself.
LIFE = timedelta(minutes=10)


def fetch_profile(identity: Profile, doing: str) -> IssuedKeys:
    """Valid keys. Raises StorageLoginError, and ConfigurationError for a service without TLS."""
    doing = f"{doing} with {identity.in_words}"
    session = _open_session(doing)
    session.register("before-send", partial(_check_request, doing))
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
        hint = "check that your profile may assume the role, and that its login is valid"
        raise StorageLoginError(doing, f"AWS answers {code}", hint=hint) from None
    except (BotoCoreError, OSError, ValueError) as error:  # the last two: of a `credential_process`
        why = f"the profile gives no keys ({type(error).__name__})"
        raise StorageLoginError(doing, why, hint="log in again: aws sso login, or aws configure") from None
    if frozen is None:
        hint = f"log in with aws sso login or aws configure, or {REMEDY}"
        raise StorageLoginError(doing, "no credentials were found", hint=hint)
    return IssuedKeys(Keys(frozen.access_key, frozen.secret_key, frozen.token), datetime.now(UTC) + LIFE)


def region_of_profile(doing: str) -> str:
    """The region of the profile. Empty if it has none. Raises StorageLoginError."""
    return str(_open_session(doing).get_config_variable("region") or "")


def _check_request(doing: str, request: AWSPreparedRequest, **_event: object) -> None:
    if is_exposed(request.url):
        raise plain_http_refused(doing, request.url)


def _open_session(doing: str) -> Session:
    session = Session()
    try:
        session.get_scoped_config()
    except BotoCoreError as error:
        why = f"the AWS profile cannot be read ({type(error).__name__})"
        hint = "correct AWS_PROFILE or ~/.aws/config; aws configure list-profiles shows the names"
        raise StorageLoginError(doing, why, hint=hint) from None
    return session
