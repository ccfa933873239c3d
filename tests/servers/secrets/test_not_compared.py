"""Restoring auth method configs with secrets that the server never returns, so they cannot be compared."""

import json
from urllib.parse import parse_qs, urlsplit

import pytest
from tests.harness.http_server import HttpServer, json_response
from tests.harness.openbao.logins import TokenIssuer
from tests.servers.secrets.accident import printed_command

pytestmark = pytest.mark.servers

WHOLE = ("-r", "--enable", "-o", "json")


def test_restoring_the_config_path_brings_back_a_replaced_or_cleared_reviewer_jwt(site):
    """The test checks which token a mock Kubernetes API receives during a login.

    A recursive restore keeps a replaced token even with --overwrite, and prints the command that restores it.
    """
    issuer, bearers = TokenIssuer(), []

    def review(request):
        bearers.append(request.headers["authorization"].removeprefix("Bearer "))
        return json_response(401, {})

    def reviewer():
        account = {"namespace": "apps", "serviceaccount": {"name": "web", "uid": "1"}}
        jwt = issuer.issue(
            subject="system:serviceaccount:apps:web", audience="a", **{"kubernetes.io": account}
        )
        site.status("PUT", "auth/pods/login", {"role": "web", "jwt": jwt})
        return bearers.pop()

    with HttpServer(review) as cluster:
        config = {"kubernetes_host": cluster.url, "kubernetes_ca_cert": issuer.certificate}
        config |= {"disable_local_ca_jwt": True}
        site.call_api("PUT", "sys/auth/pods", {"type": "kubernetes"})
        site.call_api("PUT", "auth/pods/config", config | {"token_reviewer_jwt": "e30.e30.b2xk"})
        site.snapshot = site.snapshot.with_name("my backup")  # the printed command must quote it
        site.back_up()
        role = {"bound_service_account_names": "web", "bound_service_account_namespaces": "apps"}
        site.call_api("PUT", "auth/pods/role/web", role)
        site.call_api("PUT", "auth/pods/config", config | {"token_reviewer_jwt": "e30.e30.bmV3"})

        kept = site.restore("auth/pods/", *WHOLE, "--overwrite")
        assert (kept.code, kept.plan["auth/pods/config"], reviewer()) == (0, "not compared", "e30.e30.bmV3")
        assert "e30.e30" not in kept.out + kept.err
        alone = site.run(printed_command(kept))
        assert (alone.code, "replaces token_reviewer_jwt on the server" in alone.out) == (0, True), alone.err
        assert reviewer() == "e30.e30.b2xk"

        site.call_api("PUT", "auth/pods/config", config)
        wiped = site.restore("auth/pods/", *WHOLE)
        assert wiped.notes["auth/pods/config"] == "different token_reviewer_jwt on the server"
        assert site.restore("auth/pods/config", "--enable").code == 0
        assert reviewer() == "e30.e30.b2xk"


def test_a_replaced_oidc_client_secret_is_kept_until_the_printed_command_is_run(site):
    """`secrets restore` prints that command. The test checks which secret a mock provider receives.

    While the provider is down, the restore exits 1 and says that the discovery URL cannot be fetched.
    """
    secrets = []

    def provide(request):
        if request.method == "POST":
            secrets.extend(parse_qs(request.text).get("client_secret", ()))
            return json_response(401, {})
        paths = {
            name: f"{provider.url}/{name}"
            for name in ("authorization_endpoint", "token_endpoint", "jwks_uri")
        }
        return json_response(200, {"issuer": provider.url, **paths})

    def secret():
        body = {"role": "web", "redirect_uri": "http://localhost/a"}
        url = site.call_api("PUT", "auth/people/oidc/auth_url", body)["data"]["auth_url"]
        state = parse_qs(urlsplit(url).query)["state"][0]
        site.cluster.leader().request("GET", f"auth/people/oidc/callback?state={state}&code=a")
        return secrets.pop()

    with HttpServer(provide) as provider:
        config = {"oidc_discovery_url": provider.url, "oidc_client_id": "bao"}
        site.call_api("PUT", "sys/auth/people", {"type": "oidc"})
        site.call_api("PUT", "auth/people/config", config | {"oidc_client_secret": "the-old-one"})
        site.back_up()
        site.call_api(
            "PUT",
            "auth/people/role/web",
            {"user_claim": "sub", "allowed_redirect_uris": "http://localhost/a"},
        )
        site.call_api("PUT", "auth/people/config", config | {"oidc_client_secret": "the-new-one"})

        kept = site.restore("auth/people/config")
        assert (kept.out.splitlines()[-1], secret()) == ("nothing was written; 1 not compared", "the-new-one")
        assert site.run(printed_command(kept)).code == 0
        assert secret() == "the-old-one"

    refused = site.restore("auth/people/config", "--overwrite", "-o", "json")
    assert refused.code == 1
    assert "cannot fetch its oidc_discovery_url" in json.loads(refused.out)["refused"][0]["note"]
