"""The cloud logins of a person, read by the vendors' own libraries, each in a process that has them."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from tests.cli.world import Answer, plain_environment
from tests.harness import build
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer
from tests.harness.storage.s3_servers import S3Server

from bao_backup.core.storage.settings import USER_LOGIN

pytestmark = pytest.mark.servers

#: The program with the vendors' libraries behind its own: an installation with all their extras.
PROGRAM = "import sys; sys.path.append(sys.argv.pop(1)); from bao_backup.cli.main import run; run()"
#: Prints the token that requests to the store would carry.
GOOGLE = """
import os, sys; sys.path.append(sys.argv.pop(1))
from datetime import UTC, datetime
from bao_backup.adapters.storage.gcs.identity import choose_identity
from bao_backup.adapters.storage.gcs.token_services import fetch
identity = choose_identity({}, os.environ, "open it")
print(identity.in_words, fetch(identity, None, datetime.now(UTC)).token)
"""
AZURE = """
import os, sys; sys.path.append(sys.argv.pop(1))
from bao_backup.adapters.storage.azure.identity import choose_account
from bao_backup.adapters.storage.azure.token_services import fetch
from bao_backup.core.documents.target_url import parse_target_url
identity = choose_account(parse_target_url("azure://b?account=team"), {}, os.environ, "open it").identity
print(identity.in_words, fetch(identity, None).access.token)
"""


def run(program: str, *arguments: str, **variables: str) -> Answer:
    """Run the program with the libraries, without other settings of this machine."""
    done = subprocess.run(
        [sys.executable, "-c", program, str(build.binary("key-services")), *arguments],
        env=plain_environment(**variables) | {"PATH": variables.get("PATH", os.environ["PATH"])},
        capture_output=True,
        text=True,
        check=False,
    )
    return Answer(done.returncode, done.stdout, done.stderr)


def test_a_profile_of_aws_that_assumes_a_role(tmp_path: Path) -> None:
    """`check` names the login. A run in a Job has no options, and does not use the profile."""
    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws" / "config").write_text(
        "[profile team-a]\nregion = eu-central-1\nsource_profile = base\n"
        "role_arn = arn:aws:iam::123456789012:role/backups\n"
        "[profile base]\naws_access_key_id = of-the-base\naws_secret_access_key = PRIVATE\n"
    )
    with S3Server("moto", tmp_path, build.binary("moto")) as server:
        server.root.make_bucket("backups")
        login = {"HOME": str(tmp_path), "AWS_PROFILE": "team-a", "AWS_ENDPOINT_URL": server.url}
        target = "s3://backups/team-a?pathStyle=true"
        answer = run(PROGRAM, "check", "--target", target, "--cluster", "default/vault", **login)
        assert "store login: the AWS profile team-a" in answer.err
        assert "PRIVATE" not in answer.out + answer.err
        assert "write" in {line.split()[0] for line in answer.out.splitlines() if "Passed" in line}
        nobody = run(PROGRAM, "list", "--target", target, **login | {USER_LOGIN: "false"})
        assert "no credentials were found" in nobody.complaint


@pytest.mark.parametrize("options", ["", "&region=eu-central-1"])
@pytest.mark.parametrize(
    ("program", "reason"),
    [(PROGRAM, "correct AWS_PROFILE"), (PROGRAM.replace("sys.path.append", ""), "ExtraMissing")],
    ids=["mistyped", "without the library"],
)
def test_a_profile_that_cannot_be_used(tmp_path: Path, program: str, reason: str, options: str) -> None:
    """The error names the cause, whether the profile is first needed for the region or for the keys."""
    target = f"s3://backups?endpoint=http://127.0.0.1:1{options}"
    answer = run(program, "list", "--target", target, HOME=str(tmp_path), AWS_PROFILE="typo")
    assert reason in answer.complaint


def test_a_login_of_gcloud(tmp_path: Path) -> None:
    """As `gcloud auth application-default login` writes it for a person of another identity provider."""

    def answer(_: HttpRequest) -> HttpResponse:
        return HttpResponse(200, json.dumps({"access_token": "of-a-person", "expires_in": 3600}))

    with HttpServer(answer) as service:
        login = {
            "type": "external_account_authorized_user",
            "audience": "//iam.googleapis.com/locations/global/workforcePools/pool/providers/provider",
            "client_id": "client",
            "client_secret": "secret",
            "refresh_token": "refresh",
            "token_url": f"{service.url}/token",
            "token_info_url": f"{service.url}/info",
        }
        (tmp_path / "application_default_credentials.json").write_text(json.dumps(login))
        folder = {"CLOUDSDK_CONFIG": str(tmp_path)}
        found = run(GOOGLE, **folder, **{USER_LOGIN: "true"})
        assert found.out == "the login of gcloud (application default credentials) of-a-person\n", found.err


def test_a_login_of_az(tmp_path: Path) -> None:
    """The library asks the program `az`, which has the login."""
    (tmp_path / "azureProfile.json").write_text("{}")
    token = json.dumps(
        {"accessToken": "of-a-person", "expires_on": 4102444800, "expiresOn": "2100-01-01 00:00:00"}
    )
    program = tmp_path / "az"
    program.write_text(f"#!/bin/sh\necho '{token}'\n")
    program.chmod(0o755)
    login = {"AZURE_CONFIG_DIR": str(tmp_path), "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    found = run(AZURE, **login, **{USER_LOGIN: "true"})
    assert found.out == "the login of az of-a-person\n", found.err
