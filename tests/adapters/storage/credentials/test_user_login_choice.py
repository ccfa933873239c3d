"""When a user's own cloud login is chosen. The choice depends only on variables and files."""

from pathlib import Path

import pytest
from tests.adapters.storage.targets import target_with

from bao_backup.adapters.storage.s3.identity import (
    Identity,
    InstanceIdentity,
    Keys,
    Profile,
    WebIdentity,
    choose_identity,
)
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.settings import USER_LOGIN_VARIABLE

ALLOWED = {USER_LOGIN_VARIABLE: "true", "AWS_PROFILE": "team-a"}
ROLE = "arn:aws:iam::1:role/x"


def choose(environment: dict[str, str], role: str = "") -> Identity:
    """Return the identity chosen for an S3 target with an empty Secret."""
    return choose_identity(target_with(bucket="b", role_arn=role), {}, "eu-central-1", environment, "open it")


@pytest.mark.parametrize(
    ("environment", "role", "expected"),
    [
        (ALLOWED, "", Profile),
        (ALLOWED, ROLE, Profile),
        (ALLOWED | {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}, "", Keys),
        (ALLOWED | {"AWS_WEB_IDENTITY_TOKEN_FILE": "/token"}, ROLE, WebIdentity),
        ({"AWS_PROFILE": "team-a"}, "", InstanceIdentity),
        (ALLOWED | {USER_LOGIN_VARIABLE: "false"}, "", InstanceIdentity),
    ],
    ids=["a profile", "with a role", "keys first", "a token of the pod first", "not asked", "refused"],
)
def test_an_aws_profile_is_chosen_only_if_allowed_and_no_keys_or_pod_token_are_set(
    environment: dict[str, str], role: str, expected: type[Identity]
) -> None:
    found = choose(environment, role)
    assert type(found) is expected
    if isinstance(found, Profile):
        assert (found.name, found.role) == ("team-a", role)


def test_a_role_without_a_token_file_or_an_allowed_profile_is_refused() -> None:
    """An S3 target names an AWS role, but there are no credentials with which to assume it."""
    with pytest.raises(ConfigurationError, match="without a token file"):
        choose({"AWS_PROFILE": "team-a"}, ROLE)


def test_aws_files_are_chosen_only_if_user_logins_are_allowed_and_they_hold_a_login(tmp_path: Path) -> None:
    """Otherwise the files in ~/.aws are ignored, and the instance role is used."""
    (tmp_path / ".aws").mkdir()
    user = {USER_LOGIN_VARIABLE: "true", "HOME": str(tmp_path)}
    (tmp_path / ".aws" / "config").write_text("[default]\nregion = a\n[profile other]\nsso_session = a\n")
    assert isinstance(choose(user), InstanceIdentity)
    (tmp_path / ".aws" / "credentials").write_text("[default]\naws_access_key_id = a\n")
    assert isinstance(choose(user), Profile)
    assert isinstance(choose({"HOME": str(tmp_path)}), InstanceIdentity)
