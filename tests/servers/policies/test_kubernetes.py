"""The printed role commands for ServiceAccount tokens, against a real API server and a real Vault."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.harness.certificates import Authority
from tests.harness.kubernetes import account_logins
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import AUDIENCE
from tests.servers.places import FolderPlace
from tests.servers.policies.site import CLUSTER, Printed, tokens
from tests.servers.program import Site

pytestmark = pytest.mark.servers

ACCOUNT = f"{CLUSTER}-backup-serviceaccount"


@pytest.fixture(scope="module")
def trusting_openbao(
    servers_folder: Path, server_binary: Path, authority: Authority
) -> Iterator[RaftCluster]:
    """A cluster that trusts the API server."""
    folder = servers_folder / f"{server_binary.name}-of-accounts"
    with RaftCluster(folder, server_binary, authority=authority) as cluster:
        yield cluster


@pytest.mark.parametrize("method", ["jwt", "kubernetes"])
def test_the_printed_role_allows_a_backup_but_not_a_wrong_account_or_audience(
    plane_of_file: ControlPlane,
    trusting_openbao: RaftCluster,
    site: Site,
    in_folder: FolderPlace,
    tmp_path: Path,
    method: str,
) -> None:
    """The tokens are ServiceAccount tokens from a real Kubernetes API server.

    With the kubernetes method, a reviewer token that may not review tokens gets a hint at
    `system:auth-delegator`.
    """
    mount = f"printed-{method}"
    printed = Printed(site, in_folder, trusting_openbao, mount)
    file = site.secrets / "pod" / "token"
    printed.describe({"method": method, "mountPath": mount, "role": "least", "file": str(file)})
    # With Vault, the auth plugin must already be registered, which is not the script's job.
    account_logins.review_tokens(trusting_openbao, [], plane_of_file, account="nobody")
    options = ("--issuer", plane_of_file.issuer, "--issuer-ca", str(plane_of_file.ca_file))
    script = printed.script(*options)
    if method == "kubernetes":
        # Skip the config line: it is meant for a server in a pod, which knows the CA and has its own token.
        write = f"bao write auth/{mount}/config "
        assert script.count(write) == 1
        script = script.replace(write, ": ")
    printed.paste(script, tmp_path / "pasted")
    if method == "kubernetes":
        # A server outside Kubernetes needs the API server's address and a token for its reviews.
        account_logins.review_tokens(trusting_openbao, [], plane_of_file, account="nobody", mount=mount)
    assert ("warning:" in printed.paste(printed.script(*options), tmp_path / "again")) == (method != "jwt")
    plane_of_file.create_service_account(ACCOUNT)
    plane_of_file.create_service_account("stranger")
    before = tokens(trusting_openbao)
    site.secret("pod", token=plane_of_file.token(ACCOUNT, audience=AUDIENCE))
    ended = printed.back_up()
    assert (ended.code, ended.result["warnings"]) == (0, []), ended.err
    assert tokens(trusting_openbao) == before
    for account, audience in (("stranger", AUDIENCE), (ACCOUNT, "another")):
        site.secret("pod", token=plane_of_file.token(account, audience=audience))
        ended = printed.back_up()
        assert (ended.code, ended.result["reason"]) == (2, "LoginFailed")
    if method == "kubernetes":
        site.secret("pod", token=plane_of_file.token(ACCOUNT, audience=AUDIENCE))
        path = f"auth/{mount}/config"
        unbound = {"token_reviewer_jwt": plane_of_file.token("stranger")}
        trusting_openbao.call_api("PUT", path, trusting_openbao.call_api("GET", path)["data"] | unbound)
        ended = printed.back_up()
        assert (ended.code, ended.result["reason"]) == (2, "LoginFailed")
        assert "system:auth-delegator" in ended.err
