"""Measures `secrets restore --enable` of a disabled PKI engine with many revocations, in a real OpenBao."""

import json
import os
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from cryptography import x509
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, program

from bao_backup.flows.storage.read import CONCURRENCY
from bench.comparison import most_memory, timed
from bench.contenders import PROGRAM
from bench.plan import Plan, in_turn
from bench.recovering import PEAK_LIMIT
from bench.report import Section
from bench.usage.figures import ContenderError, Pair, Usage, measure

RATIO_LIMIT = 3
#: The first row has the number of revocations divided by this, to show how the time grows.
SHARE = 10
MEANING = f"""\
`secrets restore --enable` brings back a disabled PKI engine of OpenBao with the default `config/crl`.
The peer is one `curl` with {CONCURRENCY} connections. It posts the same certificates to an engine with the CA
and `auto_rebuild`, and rotates the CRL. It opens no backup, and reads nothing back."""


def lost_ca(folder: Path, plan: Plan, say: Callable[[str], None]) -> Section:
    """Revoke the planned number of certificates, disable the engine, and measure its restore."""
    revocations = plan.recovered
    rows, usages, revoked = [], [], dict[int, str]()
    with RaftCluster(folder / "ca-server", program(OPENBAO)) as cluster:
        engine = _Engine(cluster, folder)
        for count, limit in ((revocations // SHARE, None), (revocations, RATIO_LIMIT)):
            say(f"revoking {count:,} certificates")
            revoked |= engine.revoke_new(count - len(revoked))
            say(f"restoring {count:,} revocations, and posting them with curl")
            contenders = partial(engine.restore, revoked), partial(engine.post, revoked)
            pairs = [Pair(*in_turn(number, *contenders)) for number in range(plan.long_runs)]
            usages += [pair.ours for pair in pairs]
            rows.append(timed(f"{count:,} revocations", pairs, limit))
    rows.append(most_memory("peak memory", usages, PEAK_LIMIT))
    return Section("Restoring a PKI engine", f"{MEANING} Rounds: {plan.long_runs}.", rows)


class _Engine:
    """The engine `pki/` with one CA. Revocations are given as serial number -> certificate in PEM."""

    def __init__(self, cluster: RaftCluster, folder: Path) -> None:
        self._cluster, self._node, self._folder = cluster, cluster.leader(), folder
        self._put("sys/mounts/pki", {"type": "pki"})
        root = {"common_name": "root", "key_type": "ec", "ttl": "240h"}
        self._root = self._put("pki/root/generate/exported", root)
        self._put("pki/roles/web", {"allow_any_name": True, "key_type": "ec", "ttl": "24h"})

    def revoke_new(self, count: int) -> dict[int, str]:
        """Issue and revoke `count` certificates, and return them."""

        def revoke(number: int) -> tuple[int, str]:
            issued = self._put("pki/issue/web", {"common_name": f"host-{number}.test"})
            self._put("pki/revoke", {"serial_number": issued["serial_number"]})
            return int(issued["serial_number"].replace(":", ""), 16), issued["certificate"]

        self._put("pki/config/crl", {"auto_rebuild": True})  # only to speed up the revocations
        with ThreadPoolExecutor(CONCURRENCY) as pool:
            revoked = dict(pool.map(revoke, range(count)))
        self._put("pki/config/crl", {"auto_rebuild": False})
        return revoked

    def restore(self, revoked: Mapping[int, str]) -> Usage:
        """Take a snapshot, disable the engine, and measure its restore."""
        cluster, folder = self._cluster, self._folder
        file, keys = folder / "ca.snap", folder / "ca.keys"
        file.write_bytes(
            self._node.request("GET", "sys/storage/raft/snapshot", token=cluster.root_token).body
        )
        keys.write_text(cluster.unseal_key)
        self._disable("pki")
        shell = {"BAO_ADDR": cluster.addresses[0], "BAO_CACERT": str(cluster.ca_file)}
        shell |= {"BAO_TOKEN": cluster.root_token, "XDG_STATE_HOME": str(folder), "HOME": str(folder)}
        options = ("--recursive", "--enable", "--unseal-keys", keys, "--yes", "--quiet")
        os.sync()
        usage = measure([(PROGRAM, "secrets", "restore", file, "pki/", *options)], shell, folder / "log")
        self._check("pki", revoked)
        if cluster.call_api("GET", "pki/config/crl")["data"]["auto_rebuild"]:
            raise ContenderError("secrets restore has left auto_rebuild on")
        return usage

    def post(self, revoked: Mapping[int, str]) -> Usage:
        """Measure curl as it posts the revocations to a separate engine."""
        cluster, name = self._cluster, "peer"
        self._put(f"sys/mounts/{name}", {"type": "pki"})
        bundle = f"{self._root['certificate']}\n{self._root['private_key']}"
        self._put(f"{name}/issuers/import/bundle", {"pem_bundle": bundle})
        self._put(f"{name}/config/crl", {"auto_rebuild": True})
        url, posts, rotation = (
            f"{cluster.addresses[0]}/v1/{name}",
            self._folder / "posts",
            self._folder / "rotation",
        )
        common = (
            f'fail\nhttp1.1\ncacert = "{cluster.ca_file}"\nheader = "X-Vault-Token: {cluster.root_token}"\n'
        )
        bodies = (json.dumps(json.dumps({"certificate": pem})) for pem in revoked.values())
        posts.write_text("next\n".join(f'{common}url = "{url}/revoke"\ndata = {body}\n' for body in bodies))
        rotation.write_text(f'{common}url = "{url}/crl/rotate"\n')
        script = f'curl --no-progress-meter -Z --parallel-max {CONCURRENCY} -K "$0" && curl -sS -K "$1"'
        os.sync()
        usage = measure([("sh", "-c", script, posts, rotation)], {}, self._folder / "log")
        self._check(name, revoked)
        self._disable(name)
        return usage

    def _disable(self, name: str) -> None:
        # The server deletes each certificate before it responds.
        path = f"sys/mounts/{name}"
        self._node.content(
            self._node.request("DELETE", path, token=self._cluster.root_token, timeout=600), path
        )

    def _check(self, name: str, revoked: Mapping[int, str]) -> None:
        """Raise ContenderError unless the engine's CRL is signed by the CA, and has these revocations."""
        authority = x509.load_pem_x509_certificate(self._root["certificate"].encode())
        crl = x509.load_pem_x509_crl(
            self._cluster.call_api("GET", f"{name}/cert/crl")["data"]["certificate"].encode()
        )
        listed = {entry.serial_number for entry in crl}
        if not crl.is_signature_valid(authority.public_key()) or listed != revoked.keys():
            raise ContenderError(f"the CRL of {name}/ is not that of the CA with its revocations")

    def _put(self, path: str, body: dict[str, object]) -> dict[str, str]:
        return (self._node.call_api("PUT", path, body, token=self._cluster.root_token) or {}).get(
            "data"
        ) or {}
