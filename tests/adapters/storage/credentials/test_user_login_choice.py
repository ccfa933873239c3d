"""When the cloud login of a person counts: decided from variables and files alone."""

from __future__ import annotations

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
    """The identity for a bucket."""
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
def test_a_profile_of_aws(environment: dict[str, str], role: str, expected: type[Identity]) -> None:
    """A profile comes after explicit credentials, and only counts if it is allowed."""
    found = choose(environment, role)
    assert type(found) is expected
    if isinstance(found, Profile):
        assert (found.name, found.role) == ("team-a", role)


def test_a_role_without_a_login_is_refused() -> None:
    """Nothing could assume the role."""
    with pytest.raises(ConfigurationError, match="without a token file"):
        choose({"AWS_PROFILE": "team-a"}, ROLE)


def test_files_count_only_for_a_person(tmp_path: Path) -> None:
    """Files in ~/.aws replace the machine's role only for a person, and only if they have a login."""
    (tmp_path / ".aws").mkdir()
    user = {USER_LOGIN_VARIABLE: "true", "HOME": str(tmp_path)}
    (tmp_path / ".aws" / "config").write_text("[default]\nregion = a\n[profile other]\nsso_session = a\n")
    assert isinstance(choose(user), InstanceIdentity)
    (tmp_path / ".aws" / "credentials").write_text("[default]\naws_access_key_id = a\n")
    assert isinstance(choose(user), Profile)
    assert isinstance(choose({"HOME": str(tmp_path)}), InstanceIdentity)
