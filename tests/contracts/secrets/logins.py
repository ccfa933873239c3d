"""The scenarios of auth methods: the right client logs in and gets its policies, and others are refused."""

import json
import ssl
from base64 import urlsafe_b64decode

from tests.contracts.secrets.scenario import Mount, Part, enable
from tests.harness import client
from tests.harness.http_server import json_response

TOKEN = {"token_policies": "app", "token_ttl": "10m"}
REVIEWER = "e30.e30.cmV2aWV3ZXI"


def _logs_in(site, path, context=None, **body):
    """Return whether the login succeeds.

    If it does, assert that the token has the role's policies and TTL.
    """
    node = site.cluster.leader()
    url, content = f"{node.url}/v1/{path}", json.dumps(body).encode()
    reply = client.request("POST", url, body=content, context=context or node.context)
    if reply.status == 200:
        token = reply.json()["auth"]
        assert (token["policies"], token["lease_duration"]) == (["app", "default"], 600)
    return reply.status == 200


def fill_approle(site, _services):
    """Yield an AppRole mount. A restore brings back the role ID, but not the secret IDs."""
    method = "auth/approle/"
    enable(site, method, "approle")
    site.put_data(f"{method}role/web", **TOKEN, secret_id_num_uses=1)
    role_id = site.read(f"{method}role/web/role-id")["role_id"]

    def use(site):
        secret_id = site.put_data(f"{method}role/web/secret-id")["secret_id"]
        logins = [_logs_in(site, f"{method}login", role_id=role_id, secret_id=secret_id) for _ in range(2)]
        assert logins == [True, False]

    yield Mount(method, [Part("role/web", use)])


def fill_jwt(site, services):
    """Yield a JWT mount under each of the type's two names, `jwt` and `oidc`."""
    for kind in ("jwt", "oidc"):
        yield _jwt(site, services.issuer, kind)


def _jwt(site, issuer, kind):
    method = f"auth/{kind}/"
    enable(site, method, kind)
    site.put_data(f"{method}config", jwt_validation_pubkeys=[issuer.public_key], bound_issuer=issuer.issuer)
    bounds = {"bound_audiences": "web", "bound_claims": {"team": "shop"}}
    site.put_data(f"{method}role/web", **TOKEN, **bounds, role_type="jwt", user_claim="sub")

    def admitted(site, path):
        claims = ({}, {"team": "other"}, {"iss": "https://other.test"})
        tokens = (issuer.issue("me", "web", **{"team": "shop"} | other) for other in claims)
        return [_logs_in(site, method + path, role="web", jwt=token) for token in tokens]

    def use(site):
        assert admitted(site, "login") == [True, False, False]

    def use_cel(site):
        assert admitted(site, "cel/login") == [True, False, False]

    def trust_another(site):
        site.put_data(
            f"{method}config", jwt_validation_pubkeys=[issuer.public_key], bound_issuer="https://other.test"
        )

    parts = [Part("role/web", use), Part("config", use, trust_another)]
    if site.cluster.program.is_openbao and kind == "jwt":
        grant = (
            "pb.Auth{policies: ['app'], lease_options: pb.LeaseOptions{TTL: 600000000000, issue_time: now}}"
        )
        program = {"expression": f"claims.team == 'shop' ? {grant} : false"}
        site.put_data(f"{method}cel/role/web", cel_program=program, bound_audiences="web")
        parts.append(Part("cel/role/web", use_cel))
    return Mount(method, parts)


def review_token(request):
    """Mock the Kubernetes TokenReview API. It requires the reviewer's token, and verifies no signature."""
    if request.headers.get("authorization") != f"Bearer {REVIEWER}":
        return json_response(401, {})
    claims = json.loads(urlsafe_b64decode(json.loads(request.body)["spec"]["token"].split(".")[1] + "=="))
    user = {"username": claims["sub"], "uid": claims["kubernetes.io"]["serviceaccount"]["uid"]}
    return json_response(201, {"status": {"authenticated": True, "user": user, "audiences": claims["aud"]}})


def fill_kubernetes(site, services):
    """Yield a Kubernetes auth mount. Logins depend on the reviewer's token, which no API returns."""
    method, issuer = "auth/kubernetes/", services.issuer
    enable(site, method, "kubernetes")
    config = {"kubernetes_host": services.token_review.url, "kubernetes_ca_cert": issuer.certificate}
    config["disable_local_ca_jwt"] = True
    site.put_data(f"{method}config", **config, token_reviewer_jwt=REVIEWER)
    bounds = {"bound_service_account_names": "web", "bound_service_account_namespaces": "shop"}
    site.put_data(f"{method}role/web", **TOKEN, **bounds, audience="vault")

    def logs_in(site, name):
        account = {"namespace": "shop", "serviceaccount": {"name": name, "uid": f"uid-of-{name}"}}
        token = issuer.issue(f"system:serviceaccount:shop:{name}", "vault", **{"kubernetes.io": account})
        return _logs_in(site, f"{method}login", role="web", jwt=token)

    def use(site):
        assert [logs_in(site, name) for name in ("web", "other")] == [True, False]

    def drop_reviewer(site):
        site.put_data(f"{method}config", **config)

    yield Mount(method, [Part("role/web", use), Part("config", use, drop_reviewer, overwrite=True)])


def fill_cert(site, _services):
    """Yield a cert auth mount. Its CA has a valid client, a revoked one, and one with a disallowed name."""
    method, contexts = "auth/cert/", {}
    enable(site, "clients/", "pki")
    root = site.put_data("clients/root/generate/internal", common_name="ca", key_type="ec", ttl="240h")
    site.put_data("clients/roles/any", allow_any_name=True, key_type="ec", ttl="24h")
    for name in ("good", "stolen", "other"):
        issued, file = site.put_data("clients/issue/any", common_name=name), site.cluster.folder / name
        file.write_text(f"{issued['certificate']}\n{issued['private_key']}")
        contexts[name] = ssl.create_default_context(cafile=site.cluster.ca_file)
        contexts[name].load_cert_chain(file)
        if name == "stolen":
            site.put_data("clients/revoke", serial_number=issued["serial_number"])
    enable(site, method, "cert")
    site.put_data(f"{method}crls/ca", crl=site.read("clients/cert/crl")["certificate"])
    site.put_data(
        f"{method}certs/staff", **TOKEN, certificate=root["certificate"], allowed_common_names="good,stolen"
    )
    site.call_api("DELETE", "sys/mounts/clients")

    def use(site):
        assert [name for name, context in contexts.items() if _logs_in(site, f"{method}login", context)] == [
            "good"
        ]

    yield Mount(method, [Part("certs/staff", use), Part("crls/ca", use)])
