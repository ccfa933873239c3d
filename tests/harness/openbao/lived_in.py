"""Snapshots of populated OpenBao and Vault clusters, with everything in `features` and new unseal keys."""

import subprocess
import tempfile
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from tests.harness.certificates import Authority
from tests.harness.openbao import features
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, VAULT, program

SHARES, THRESHOLD = 5, 3
_SEAL = 'seal "shamir" {\n  shares = 3\n  threshold = 2\n}'


@dataclass(frozen=True)
class PopulatedSnapshot:
    """A snapshot and the keys that open it. Its server has been stopped."""

    #: The server's name, in the form that `program` accepts.
    server: str
    snapshot: Path
    #: All five unseal keys in base64. Three are needed.
    keys: list[str] = field(repr=False)
    root_token: str = field(repr=False)
    #: Command-line options that supply all five keys.
    options: tuple[str, ...]
    #: Command-line options that supply the keys of the sealed namespace `tenant`. Empty for Vault, whose free
    #: edition has no namespaces.
    namespace_options: tuple[str, ...]
    #: Maps the path of each KV secret to its fields. OpenBao also has `secret/app` in the namespaces `team`
    #: and `tenant`.
    secrets: Mapping[str, Mapping[str, Any]] = field(default_factory=lambda: features.SECRETS)


@pytest.fixture(scope="session")
def populated_snapshot_of(servers_folder: Path, authority: Authority) -> Callable[[str], PopulatedSnapshot]:
    """A function that returns the populated snapshot for a program name. Each is made once."""
    made: dict[str, PopulatedSnapshot] = {}

    def give(name: str) -> PopulatedSnapshot:
        if name not in made:
            folder = servers_folder / f"lived-in-{name.replace(' ', '-')}"
            with RaftCluster(folder, program(name), authority=authority, without_token=True) as cluster:
                made[name] = _populate(cluster)
        return made[name]

    return give


@pytest.fixture(params=[OPENBAO, VAULT])
def populated_snapshot(
    request: pytest.FixtureRequest, populated_snapshot_of: Callable[[str], PopulatedSnapshot]
) -> PopulatedSnapshot:
    """The populated snapshot, parametrised over OpenBao and Vault."""
    return populated_snapshot_of(request.param)


def _populate(cluster: RaftCluster) -> PopulatedSnapshot:
    features.add_kv(cluster)
    features.add_engines(cluster)
    features.add_logins(cluster)
    features.add_identity(cluster)
    namespace_options: tuple[str, ...] = ()
    if cluster.program.is_openbao:
        namespace_options = _add_namespaces(cluster)
    else:
        features.add_vault_features(cluster)
    features.add_system(cluster)
    keys = _rekey_with_backup(cluster)
    snapshot, file = cluster.folder / "backup.snap", cluster.folder / "keys"
    file.write_text("\n".join(keys))
    cluster.command("operator", "raft", "snapshot", "save", str(snapshot))
    options = ("--unseal-keys", str(file))
    return PopulatedSnapshot(
        cluster.program.name, snapshot, keys, cluster.root_token, options, namespace_options
    )


def _add_namespaces(cluster: RaftCluster) -> tuple[str, ...]:
    """Add an ordinary namespace with a child, and one with its own seal. Returns the options for its keys."""
    cluster.call_api("PUT", "sys/namespaces/team", {})
    cluster.call_api("PUT", "team/sys/namespaces/sub", {})
    shares = cluster.call_api("PUT", "sys/namespaces/tenant", {"seal": _SEAL})["data"]["key_shares"]
    for share in shares[:2]:
        cluster.call_api("PUT", "sys/namespaces/tenant/unseal", {"key": share})
    for name in ("team", "tenant"):
        cluster.call_api("PUT", f"{name}/sys/mounts/secret", {"type": "kv"})
        cluster.call_api("PUT", f"{name}/secret/app", {"namespace": name})
        cluster.call_api("PUT", f"{name}/sys/auth/userpass", {"type": "userpass"})
    file = cluster.folder / "tenant-keys"
    file.write_text("\n".join(shares))
    return ("--namespace-keys", f"tenant={file}")


def _rekey_with_backup(cluster: RaftCluster) -> list[str]:
    """Replace the unseal keys, and return the new ones. The server keeps a PGP-encrypted backup of them."""
    with _gpg() as gpg:
        gpg("--quick-generate-key", "holder@example.test", "rsa2048", "sign,cert,encr", "never")
        public = b64encode(gpg("--export")).decode()
        wanted = {"secret_shares": SHARES, "secret_threshold": THRESHOLD, "pgp_keys": [public] * SHARES}
        begun = cluster.call_api("PUT", "sys/rekey/init", {**wanted, "backup": True})
        done = cluster.call_api(
            "PUT", "sys/rekey/update", {"key": cluster.unseal_key, "nonce": begun["nonce"]}
        )
        in_hex = [gpg("--decrypt", given=b64decode(key)).decode() for key in done["keys_base64"]]
    return [b64encode(bytes.fromhex(key)).decode() for key in in_hex]


@contextmanager
def _gpg() -> Iterator[Callable[..., bytes]]:
    """Yield a function that runs gpg with an empty keyring, in a path short enough for the agent's socket."""
    with tempfile.TemporaryDirectory(prefix="g-", dir="/tmp") as home:

        def run(*arguments: str, given: bytes = b"") -> bytes:
            command = ["gpg", "--homedir", home, "--batch", "--pinentry-mode", "loopback", "--passphrase", ""]
            return subprocess.run([*command, *arguments], input=given, check=True, capture_output=True).stdout

        try:
            yield run
        finally:
            subprocess.run(["gpgconf", "--homedir", home, "--kill", "gpg-agent"], check=True)
