"""Snapshots of a busy OpenBao or Vault server before, while and after it holds entries that expire."""

import json
from base64 import urlsafe_b64encode
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils
from tests.harness import client
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.features import NOWHERE, wait_for, write_all
from tests.harness.openbao.server_program import program
from tests.harness.process import wait_until

#: The number of entries of each kind. bao-backup reports a loss only if at least ten disappear.
COUNT = 12


@dataclass(frozen=True)
class Busy:
    """Four snapshots of one server, in the order in which they were taken. The server has been stopped."""

    #: Taken after the engines and roles were set up, and each was used once.
    quiet: Path
    #: Taken after adding tokens, wrapped responses, secret IDs, certificates, one-time passwords and more.
    busy: Path
    #: Taken after those entries expired or were tidied. No real data was lost.
    expired: Path
    #: Taken after disabling the KV v2 engine `kv/`, which held `COUNT` secrets.
    lost: Path
    #: The file that holds the single unseal key.
    keys: Path = field(repr=False)


@pytest.fixture(scope="session")
def busy_of(servers_folder: Path, authority: Authority) -> Callable[[str], Busy]:
    """A function that returns the `Busy` snapshots for a program name. They are made once per program."""
    made: dict[str, Busy] = {}

    def give(name: str) -> Busy:
        if name not in made:
            folder = servers_folder / f"busy-{name.replace(' ', '-')}"
            with RaftCluster(folder, program(name), authority=authority) as cluster:
                made[name] = _work(cluster)
        return made[name]

    return give


def _work(cluster: RaftCluster) -> Busy:
    def snapshot(name: str) -> Path:
        answer = cluster.leader().request("GET", "sys/storage/raft/snapshot", token=cluster.root_token)
        (cluster.folder / name).write_bytes(answer.body)
        return cluster.folder / name

    teams = [_Team(cluster, "")]
    if cluster.program.is_openbao:
        cluster.call_api("PUT", "sys/namespaces/team", {})
        teams.append(_Team(cluster, "team/"))
    cluster.call_api("PUT", "sys/mounts/kv", {"type": "kv", "options": {"version": "2"}})
    for number in range(COUNT):
        wait_for(cluster, "PUT", f"kv/data/app/{number}", {"data": {"password": "p"}})
    for team in teams:
        team.set_up()
        team.use()
    quiet = snapshot("quiet.snap")
    for team in teams * COUNT:
        team.use()
    busy = snapshot("busy.snap")
    for team in teams:
        team.expire()
    expired = snapshot("expired.snap")
    cluster.call_api("DELETE", "sys/mounts/kv")
    (cluster.folder / "keys").write_text(cluster.unseal_key)
    return Busy(quiet, busy, expired, snapshot("lost.snap"), cluster.folder / "keys")


class _Team:
    """The engines and auth methods of one namespace."""

    def __init__(self, cluster: RaftCluster, namespace: str) -> None:
        self._cluster, self._namespace, self._node = cluster, namespace, cluster.leader()
        self._tokens: list[str] = []

    def put(self, path: str, body: object = None):
        """Write to a path in the namespace."""
        return self._cluster.call_api("PUT", self._namespace + path, body or {})

    def keys(self, path: str) -> list[str]:
        """List the keys under a path in the namespace."""
        answer = self._node.request("LIST", self._namespace + path, token=self._cluster.root_token)
        return answer.json().get("data", {}).get("keys", [])

    def set_up(self) -> None:
        """Enable the features that store expiring entries. Addresses of external services lead nowhere."""
        pki = f"{self._node.url}/v1/{self._namespace}pki"
        requests = {f"sys/mounts/{name}": {"type": name} for name in ("pki", "ssh", "kubernetes")}
        requests |= {f"sys/auth/{name}": {"type": name} for name in ("approle", "userpass")}
        requests |= {
            "sys/mounts/pki/tune": {"allowed_response_headers": ["Replay-Nonce", "Location", "Link"]},
            "sys/auth/userpass/tune": {"user_lockout_config": {"lockout_threshold": "1"}},
            "pki/root/generate/internal": {"common_name": "example.test", "key_type": "ec", "ttl": "720h"},
            "pki/roles/web": {"allow_any_name": True, "key_type": "ec"},
            "pki/config/crl": {"auto_rebuild": True, "enable_delta": True},
            "pki/config/cluster": {"path": pki},
            "pki/config/acme": {"enabled": True},
            "ssh/roles/otp": {"key_type": "otp", "default_user": "app", "cidr_list": "127.0.0.0/8"},
            "kubernetes/config": {"kubernetes_host": f"https://{NOWHERE}", "disable_local_ca_jwt": True},
            "kubernetes/roles/app": {
                "allowed_kubernetes_namespaces": "*",
                "generated_role_rules": '{"rules":[]}',
            },
            "auth/approle/role/app": {"secret_id_ttl": "1h"},
            "identity/oidc/key/app": {"algorithm": "ES256"},
            "auth/userpass/users/ada": {"password": "a password"},
        }
        if not self._cluster.program.is_openbao:
            requests["sys/auth/aws"] = {"type": "aws"}
            requests["auth/aws/role/app"] = {"auth_type": "ec2", "bound_ami_id": "ami-1", "role_tag": "tag"}
        write_all(self._cluster, {self._namespace + path: body for path, body in requests.items()})

    def use(self) -> None:
        """Add one entry of each kind."""
        root, request = self._cluster.root_token, self._node.request
        serial = self.put("pki/issue/web", {"common_name": "web", "ttl": "4s"})["data"]["serial_number"]
        self.put("pki/revoke", {"serial_number": serial})
        self._open_acme_account()
        self.put("ssh/creds/otp", {"ip": "127.0.0.1"})
        self.put("auth/approle/role/app/secret-id")
        self.put("identity/oidc/key/app/rotate")
        self._tokens.append(self.put("auth/token/create", {"policies": ["default"]})["auth"]["client_token"])
        self._cluster.call_api("PUT", f"{self._namespace}cubbyhole/note", {"a": "b"}, token=self._tokens[-1])
        wrapped = self._send(
            "sys/wrapping/wrap", {"a": "b"}, {"X-Vault-Token": root, "X-Vault-Wrap-TTL": "1h"}
        )
        assert wrapped.status == 200, wrapped.body
        # These two requests fail on purpose: one leaves a rollback entry, and the other locks a user out.
        request("PUT", f"{self._namespace}kubernetes/creds/app", {"kubernetes_namespace": "a"}, token=root)
        if len(self._tokens) == 2:
            request("PUT", f"{self._namespace}auth/userpass/login/ada", {"password": "wrong"})
        if not self._cluster.program.is_openbao:
            tag = self.put("auth/aws/role/app/tag")["data"]["tag_value"]
            self.put(f"auth/aws/roletag-denylist/{urlsafe_b64encode(tag.encode()).decode()}")

    def expire(self) -> None:
        """Remove the entries. Those with a lease are revoked, as the server does when a lease expires."""
        for token in self._tokens:
            self.put("auth/token/revoke", {"token": token})
        for prefix in ("sys/wrapping/wrap", "ssh/creds"):
            self.put(f"sys/leases/revoke-prefix/{prefix}", {"sync": True})
        for accessor in self.keys("auth/approle/role/app/secret-id"):
            self.put("auth/approle/role/app/secret-id-accessor/destroy", {"secret_id_accessor": accessor})
        tidy = dict.fromkeys(("tidy_cert_store", "tidy_revoked_certs", "tidy_acme"), True)
        tidy |= {"safety_buffer": "1s", "acme_account_safety_buffer": "1s"}

        def is_tidied() -> bool:
            self.put("pki/tidy", tidy)
            return len(self.keys("pki/certs")) == 1 and not self.keys("pki/certs/revoked")

        wait_until("PKI to tidy", is_tidied, seconds=60, every=1)
        self._cluster.call_api("GET", f"{self._namespace}pki/crl/rotate")

    def _open_acme_account(self) -> None:
        """Register an ACME account (RFC 8555, section 7.3)."""
        key = ec.generate_private_key(ec.SECP256R1())
        point, path = key.public_key().public_numbers(), "pki/acme/new-account"
        head = {
            "alg": "ES256",
            "jwk": {
                "kty": "EC",
                "crv": "P-256",
                "x": _text(point.x.to_bytes(32)),
                "y": _text(point.y.to_bytes(32)),
            },
            "nonce": self._node.request("GET", f"{self._namespace}pki/acme/new-nonce").headers[
                "replay-nonce"
            ],
            "url": f"{self._node.url}/v1/{self._namespace}{path}",
        }
        body = {
            "protected": _text(json.dumps(head).encode()),
            "payload": _text(b'{"termsOfServiceAgreed":true}'),
        }
        signed = key.sign(".".join(body.values()).encode(), ec.ECDSA(hashes.SHA256()))
        signature = b"".join(half.to_bytes(32) for half in utils.decode_dss_signature(signed))
        answer = self._send(path, body | {"signature": _text(signature)}, {})
        assert answer.status == 201, answer.body

    def _send(self, path: str, body: object, headers: dict[str, str]) -> client.Answer:
        url = f"{self._node.url}/v1/{self._namespace}{path}"
        return client.request(
            "POST", url, body=json.dumps(body).encode(), headers=headers, context=self._node.context
        )


def _text(data: bytes) -> str:
    return urlsafe_b64encode(data).decode().rstrip("=")
