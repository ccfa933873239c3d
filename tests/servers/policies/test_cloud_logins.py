"""Logins with a cloud identity, against a real Vault and a mock token service that checks signatures."""

import json
import re
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest
from tests.harness import build
from tests.harness.certificates import Authority
from tests.harness.client import request
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import KEY_ID, TokenIssuer
from tests.harness.proxies.forward_proxy import ForwardProxy
from tests.harness.storage.azure_identities import TENANT, Machine
from tests.harness.storage.gcs_identities import EMAIL, AccountKey, GoogleMetadata
from tests.harness.storage.s3_servers import S3Server
from tests.servers.places import FolderPlace
from tests.servers.policies.site import CLUSTER, Printed, tokens
from tests.servers.program import Site

pytestmark = pytest.mark.servers

USER = "arn:aws:iam::123456789012:user/backup"
#: This header only tells moto which service a request is for. Signatures are not checked until `reset-auth`.
UNSIGNED = (
    "AWS4-HMAC-SHA256 Credential=x/20260101/us-east-1/iam/aws4_request, SignedHeaders=host, Signature=0"
)


@dataclass
class Clouds:
    """A mock of the Google and Microsoft endpoints that a server calls to validate identity tokens."""

    issuer: TokenIssuer
    authority: Authority

    def answer(self, incoming: HttpRequest) -> HttpResponse:
        """Return the response for the requested host and path."""
        host = incoming.headers["host"].partition(":")[0]
        answers: dict[tuple[str, str], object] = {
            ("www.googleapis.com", "/oauth2/v1/certs"): {KEY_ID: self.issuer.certificate},
            ("oauth2.googleapis.com", "/token"): {
                "access_token": "x",
                "token_type": "Bearer",
                "expires_in": 3600,
            },
            ("iam.googleapis.com", f"/v1/projects/-/serviceAccounts/{EMAIL}"): {
                "email": EMAIL,
                "uniqueId": "1",
                "projectId": "project",
            },
            ("login.microsoftonline.com", f"/{TENANT}/.well-known/openid-configuration"): {
                "issuer": self.issuer.issuer,
                "jwks_uri": "https://login.microsoftonline.com/keys",
            },
            ("login.microsoftonline.com", "/keys"): {"keys": [self.issuer.public_jwk]},
        }
        if (host, incoming.path) not in answers:
            return HttpResponse(404)
        body = json.dumps(answers[host, incoming.path])
        return HttpResponse(200, body, {"Content-Type": "application/json"})


@pytest.fixture(scope="module")
def clouds(authority: Authority) -> Clouds:
    """The mock clouds, whose tokens are all signed with one key."""
    return Clouds(TokenIssuer(), authority)


@pytest.fixture(scope="module")
def vault(tmp_path_factory: pytest.TempPathFactory, clouds: Clouds) -> Iterator[RaftCluster]:
    """A Vault release, which includes the cloud auth methods and reaches the mock clouds through a proxy."""
    program = build.binary("vault")
    hosts = ("*.googleapis.com", "login.microsoftonline.com")
    with ExitStack() as stack:
        context = clouds.authority.server_context("clouds", hosts)
        server = stack.enter_context(HttpServer(clouds.answer, context=context))
        proxy = stack.enter_context(ForwardProxy(server.url))
        variables = stack.enter_context(pytest.MonkeyPatch.context())
        variables.setenv("HTTPS_PROXY", proxy.url)
        variables.setenv("NO_PROXY", "127.0.0.1")
        variables.setenv("SSL_CERT_FILE", str(clouds.authority.ca_file))
        cluster = stack.enter_context(RaftCluster(tmp_path_factory.mktemp("vault"), program))
        for name in ("HTTPS_PROXY", "NO_PROXY", "SSL_CERT_FILE"):
            variables.delenv(name)
        yield cluster


@pytest.fixture
def aws(tmp_path: Path) -> Iterator[S3Server]:
    """A moto server that stands in for AWS IAM and STS."""
    with S3Server("moto", tmp_path / "aws", build.binary("moto")) as server:
        yield server


def create_user(aws: S3Server) -> dict[str, str]:
    """Create the IAM user, turn on signature checks, and return the variables with the user's keys."""

    def call_iam(action: str) -> str:
        form = {"Authorization": UNSIGNED, "Content-Type": "application/x-www-form-urlencoded"}
        body = f"Action={action}&Version=2010-05-08&UserName=backup".encode()
        return request("POST", f"{aws.url}/", body=body, headers=form).body.decode()

    call_iam("CreateUser")
    answer = call_iam("CreateAccessKey")
    assert request("POST", f"{aws.url}/moto-api/reset-auth", body=b"0").status == 200
    names = {"AWS_ACCESS_KEY_ID": "AccessKeyId", "AWS_SECRET_ACCESS_KEY": "SecretAccessKey"}
    found = {name: re.search(f"<{tag}>(.+?)<", answer) for name, tag in names.items()}
    return {name: match[1] for name, match in found.items() if match}


def test_the_printed_aws_role_allows_a_backup_but_not_wrong_keys_or_audience(
    vault: RaftCluster, aws: S3Server, site: Site, in_folder: FolderPlace, tmp_path: Path
) -> None:
    """The role comes from `policy server`. For the wrong audience, Vault is set to expect another one."""
    printed = Printed(site, in_folder, vault, "aws")
    printed.describe({"method": "aws", "role": "backup", "audience": "bao.example"})
    script = printed.script()
    assert "<ROLE_ARN>" in script
    # To resolve unique IDs, the server would need AWS credentials of its own.
    script = script.replace("<ROLE_ARN>", USER).replace(
        " auth_type=iam", " auth_type=iam resolve_aws_unique_ids=false"
    )
    printed.paste(script, tmp_path / "pasted")
    vault.call_api("POST", "auth/aws/config/client", {"sts_endpoint": aws.url, "sts_region": "us-east-1"})
    keys = create_user(aws)
    site.leak_checker.secret("the user's key", keys["AWS_SECRET_ACCESS_KEY"])
    before = tokens(vault)
    ended = site.begin_job({**site.job(CLUSTER), **keys}).wait()
    assert (ended.code, ended.result.get("warnings", [])) == (0, []), ended.err
    checked = site.run("check", CLUSTER, variables=keys)
    assert checked.code == 0, checked.out
    assert tokens(vault) == before
    ended = site.begin_job({**site.job(CLUSTER), **keys, "AWS_SECRET_ACCESS_KEY": "wrong"}).wait()
    assert (ended.code, ended.result["reason"]) == (2, "LoginFailed")
    vault.call_api("POST", "auth/aws/config/client", {"iam_server_id_header_value": "another.example"})
    ended = site.begin_job({**site.job(CLUSTER), **keys}).wait()
    assert (ended.code, ended.result["reason"]) == (2, "LoginFailed")
    assert 'expected "another.example"' in ended.err


def test_the_printed_gcp_role_accepts_its_service_account_and_refuses_another(
    vault: RaftCluster, clouds: Clouds, site: Site, in_folder: FolderPlace, tmp_path: Path
) -> None:
    printed = Printed(site, in_folder, vault, "gcp")
    printed.describe({"method": "gcp", "role": "backup"})
    script = printed.script()
    assert "<SERVICE_ACCOUNT>" in script
    printed.paste(script.replace("<SERVICE_ACCOUNT>", EMAIL), tmp_path / "pasted")
    vault.call_api("POST", "auth/gcp/config", {"credentials": AccountKey().file})
    for subject, code in ((EMAIL, 0), ("another@project.iam.gserviceaccount.com", 2)):
        with GoogleMetadata(identify=partial(clouds.issuer.issue, subject, seconds=3600)) as metadata:
            ended = site.begin_job({**site.job(CLUSTER), "GCE_METADATA_HOST": metadata.host}).wait()
        assert ended.code == code, ended.err
    assert "which service account or instance the role is bound to" in ended.err


def test_the_printed_azure_role_accepts_its_managed_identity_and_refuses_another(
    vault: RaftCluster, clouds: Clouds, site: Site, in_folder: FolderPlace, tmp_path: Path
) -> None:
    printed = Printed(site, in_folder, vault, "azure")
    printed.describe({"method": "azure", "role": "backup", "audience": "api://bao"})
    script = printed.script()
    for placeholder, value in (("<TENANT>", TENANT), ("<OBJECT_ID>", "object-of-backups")):
        assert placeholder in script
        script = script.replace(placeholder, value)
    printed.paste(script, tmp_path / "pasted")
    for identity, code in (("object-of-backups", 0), ("another", 2)):
        issue = partial(clouds.issuer.issue, "backup", "api://bao", oid=identity)
        with Machine(issue=issue, resource="api://bao") as machine:
            variables = {"AZURE_POD_IDENTITY_AUTHORITY_HOST": machine.url}
            ended = site.begin_job({**site.job(CLUSTER), **variables}).wait()
        assert ended.code == code, ended.err
    assert "service principal not authorized" in ended.err
    assert "which identity the role is bound to" in ended.err


@pytest.mark.parametrize(
    ("auth", "endpoint", "field"),
    [
        ({"method": "ldap", "secretRef": {"name": "login"}}, "config", "userdn"),
        ({"method": "aws", "role": "r", "audience": "ours"}, "config/client", "iam_server_id_header_value"),
        ({"method": "azure", "role": "r", "audience": "ours"}, "config", "resource"),
    ],
)
def test_the_server_script_configures_an_auth_method_once_and_never_overwrites_it(
    vault, site, in_folder, tmp_path, auth, endpoint, field
):
    """The script is from `policy server`. A second run with other values only warns.

    An unconfigured ldap method reports default values, which the script must not take for a configuration.
    """
    printed = Printed(site, in_folder, vault, f"bare-{auth['method']}")
    vault.call_api("POST", f"sys/auth/{printed.mount}", {"type": auth["method"]})
    printed.describe(auth | {"mountPath": printed.mount})
    script = printed.script().replace(" auth_type=iam", " auth_type=iam resolve_aws_unique_ids=false")
    for name, value in {"LDAP_URL": "ldap://127.0.0.1", "USER_DN": "ours", "ROLE_ARN": USER}.items():
        script = script.replace(f"<{name}>", value)
    assert "warning:" not in printed.paste(script, tmp_path / "pasted")
    assert printed.paste(script.replace("ours", "theirs"), tmp_path / "pasted").count("warning:") == 1
    assert vault.call_api("GET", f"auth/{printed.mount}/{endpoint}")["data"][field] == "ours"
