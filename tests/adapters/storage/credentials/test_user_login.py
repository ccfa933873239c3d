"""A user's own cloud logins (AWS profile, gcloud), read by the vendors' libraries."""

import json
import os
import ssl
import subprocess
import sys
from pathlib import Path

import pytest
from tests.cli.world import Answer, plain_environment
from tests.harness import build
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer
from tests.harness.storage.s3_servers import S3Server

from bao_backup.adapters.storage.credentials.context import RequestContext
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.adapters.storage.gcs import identity as gcs_identity
from bao_backup.adapters.storage.gcs import token_services as gcs_services
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.settings import USER_LOGIN_VARIABLE

pytestmark = pytest.mark.servers

PROGRAM = "from bao_backup.cli.main import run; run()"
REQUEST_CONTEXT = RequestContext("log in", ssl.create_default_context, ErrorTranslator("it"))


def run(program: str, *arguments: str, **variables: str) -> Answer:
    """Run the program in a subprocess that does not inherit this machine's settings."""
    done = subprocess.run(
        [sys.executable, "-c", program, *arguments],
        env=plain_environment(**variables) | {"PATH": variables.get("PATH", os.environ["PATH"])},
        capture_output=True,
        text=True,
        check=False,
    )
    return Answer(done.returncode, done.stdout, done.stderr)


def test_check_uses_and_names_an_aws_profile_that_assumes_a_role(tmp_path: Path) -> None:
    """With user logins disabled, as for a run in a Job, the profile is not used."""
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
        nobody = run(PROGRAM, "list", "--target", target, **login | {USER_LOGIN_VARIABLE: "false"})
        assert "no credentials were found" in nobody.error_line


@pytest.mark.parametrize("options", ["", "&region=eu-central-1"])
def test_an_unknown_aws_profile_fails_with_a_hint_to_correct_the_variable(
    tmp_path: Path, options: str
) -> None:
    """The hint is the same whether the profile is first needed for the region or for the keys."""
    target = f"s3://backups?endpoint=http://127.0.0.1:1{options}"
    answer = run(PROGRAM, "list", "--target", target, HOME=str(tmp_path), AWS_PROFILE="typo")
    assert "correct AWS_PROFILE" in answer.error_line


def test_a_gcloud_workforce_login_yields_a_token_but_a_remote_http_token_url_is_refused(
    tmp_path: Path,
) -> None:
    """`gcloud auth application-default login` writes such a file for a user of another identity provider."""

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
        identity = of_gcloud(tmp_path, login)
        assert identity.description == "the gcloud login (application default credentials)"
        assert gcs_services.fetch_token(identity, REQUEST_CONTEXT).token == "of-a-person"
    # The host name does not resolve, and the URL is refused before any lookup.
    exposed = of_gcloud(tmp_path, login | {"token_url": "http://sts.invalid/token"})
    with pytest.raises(ConfigurationError, match="without TLS"):
        gcs_services.fetch_token(exposed, REQUEST_CONTEXT)


def test_a_gcloud_impersonation_login_whose_source_is_an_executable_is_refused(tmp_path: Path) -> None:
    source = {"type": "external_account", "credential_source": {"executable": {"command": "/bin/true"}}}
    with pytest.raises(ConfigurationError, match="does not run"):
        of_gcloud(tmp_path, {"type": "impersonated_service_account", "source_credentials": source})


def of_gcloud(folder: Path, login: dict[str, object]) -> gcs_identity.Identity:
    """Write this gcloud login to the folder, and return the identity that is chosen from it."""
    (folder / "application_default_credentials.json").write_text(json.dumps(login))
    return gcs_identity.choose_identity(
        {}, {"CLOUDSDK_CONFIG": str(folder), USER_LOGIN_VARIABLE: "true"}, "open it"
    )
