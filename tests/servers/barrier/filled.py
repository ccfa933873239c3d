"""Fills a cluster with every kind of secret, and records its API's responses."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import quote

from tests.harness import client
from tests.harness.errors import HarnessError
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.features import wait_for

#: Names that need care in URLs, in storage paths and in tables.
NAMES = ("app/db", "app/db/replica", "ünïcode/名前", "a b+c%d", "deep/er/and/deeper")
#: A typical application secret.
DATA: Mapping[str, Any] = {"user": "app", "password": "päss wörd\n2", "port": 5432, "on": True, "none": None}


@dataclass
class Filled:
    """A snapshot of a real server, with its keys and the secrets that it should contain."""

    snapshot: Path
    #: The command-line options that open the snapshot.
    options: tuple[str, ...]
    #: (namespace, path, version) -> the `data` of the server's API response.
    secrets: dict[tuple[str, str, int], dict[str, Any]] = field(default_factory=dict)
    #: Keys and shares, which must never be printed.
    keys: list[str] = field(default_factory=list, repr=False)
    root_token: str = field(default="", repr=False)
    #: The server's name, as passed to `program`.
    server: str = ""
    #: Options with the keys of the sealed namespace, where there is one.
    namespace_options: tuple[str, ...] = ()


def fill(cluster: RaftCluster, filled: Filled) -> None:
    """Write secrets in all states, and namespaces if the server has them; rotate the key twice."""
    cluster.call_api("PUT", "sys/mounts/kv", {"type": "kv", "options": {"version": "2"}})
    wait_for_kv(cluster, "kv/data/first", {})
    for number, name in enumerate(NAMES):
        place = quote(name)
        cluster.call_api("PUT", f"secret/{place}", {**DATA, "number": number})
        for version in range(3):
            cluster.call_api("PUT", f"kv/data/{place}", {"data": {**DATA, "version": version}})
        if number == 0:
            cluster.call_api("PUT", "sys/rotate")
    cluster.call_api("PUT", f"kv/metadata/{quote(NAMES[0])}", {"custom_metadata": {"owner": "team"}})
    cluster.call_api("PUT", "kv/destroy/app/db", {"versions": [1]})
    cluster.call_api("DELETE", f"kv/data/{quote(NAMES[2])}")
    cluster.call_api("PUT", "sys/rotate")
    for name in NAMES:
        _expect(cluster, filled, "", f"secret/{name}", 0)
        for version in (1, 2, 3):
            _expect(cluster, filled, "", f"kv/{name}", version)
    if cluster.program.is_openbao:
        for path in ("team", "team/sub"):
            parent, _, name = path.rpartition("/")
            call_api_in(cluster, parent, "PUT", f"sys/namespaces/{name}", {})
            call_api_in(cluster, path, "PUT", "sys/mounts/secret", {"type": "kv"})
            call_api_in(cluster, path, "PUT", "secret/app", {"namespace": path})
            _expect(cluster, filled, path, "secret/app", 0)
        _add_sealed_namespace(cluster, filled)


def call_api_in(cluster: RaftCluster, namespace: str, method: str, path: str, body: Any = None) -> Any:
    """Send a request as root in a namespace, and return its JSON. Raises HarnessError if it fails."""
    leader = cluster.leader()
    headers = {"X-Vault-Token": cluster.root_token, "X-Vault-Namespace": namespace}
    content = b"" if body is None else json.dumps(body).encode()
    url = f"{leader.url}/v1/{path}"
    answer = client.request(method, url, body=content, headers=headers, context=leader.context)
    if answer.status >= 300:
        raise HarnessError(f"{method} {path} in {namespace}: {answer.status} {answer.body!r}")
    return answer.json() if answer.body else {}


def _add_sealed_namespace(cluster: RaftCluster, filled: Filled) -> None:
    """Create a namespace with its own keys and a child namespace, and seal it before the snapshot."""
    seal = 'seal "shamir" {\n  shares = 3\n  threshold = 2\n}'
    shares = call_api_in(cluster, "", "PUT", "sys/namespaces/tenant", {"seal": seal})["data"]["key_shares"]
    filled.keys += shares
    for share in shares[:2]:
        call_api_in(cluster, "", "PUT", "sys/namespaces/tenant/unseal", {"key": share})
    call_api_in(cluster, "tenant", "PUT", "sys/mounts/secret", {"type": "kv"})
    call_api_in(cluster, "tenant", "PUT", "secret/own", {"only": "ours"})
    call_api_in(cluster, "tenant", "PUT", "sys/namespaces/child", {})
    _expect(cluster, filled, "tenant", "secret/own", 0)
    call_api_in(cluster, "", "PUT", "sys/namespaces/tenant/seal")
    file = filled.snapshot.with_name("tenant-keys")
    file.write_text("\n".join(shares[1:]))
    filled.namespace_options = ("--namespace-keys", f"tenant={file}")


def _expect(cluster: RaftCluster, filled: Filled, namespace: str, path: str, version: int) -> None:
    """Record the API's response. For a deleted or destroyed version, it is a 404 with the metadata."""
    engine, _, name = path.partition("/")
    place = f"{engine}/data/{quote(name)}?version={version}" if version else f"{engine}/{quote(name)}"
    leader = cluster.leader()
    headers = {"X-Vault-Token": cluster.root_token, "X-Vault-Namespace": namespace}
    url = f"{leader.url}/v1/{place}"
    answer = client.request("GET", url, body=b"", headers=headers, context=leader.context)
    filled.secrets[namespace, path, version] = answer.json()["data"]


def rekey(cluster: RaftCluster, shares: int, threshold: int) -> list[str]:
    """Rekey, and return the new unseal keys in base64. The old key only decrypts earlier snapshots."""
    begun = cluster.call_api(
        "PUT", "sys/rekey/init", {"secret_shares": shares, "secret_threshold": threshold}
    )
    body = {"key": cluster.unseal_key, "nonce": begun["nonce"]}
    keys: list[str] = cluster.call_api("PUT", "sys/rekey/update", body)["keys_base64"]
    return keys


def wait_for_kv(cluster: RaftCluster, path: str, data: Mapping[str, Any]) -> None:
    """Write the first secret of a new KV v2 engine, which returns 400 until it has created its keys."""
    wait_for(cluster, "PUT", path, {"data": data})
