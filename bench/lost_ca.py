"""`secrets restore --enable` of a disabled PKI engine with many certificates, in a real OpenBao."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cryptography import x509
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, program

from bench.comparison import most_memory
from bench.contenders import PROGRAM
from bench.many_secrets import PEAK_LIMIT
from bench.report import Row, Section, seconds
from bench.usage.figures import ContenderError, measure

#: One of so many certificates is revoked.
SHARE = 10
MEANING = """\
`secrets restore --enable` brings back a disabled PKI engine of OpenBao. Without `auto_rebuild`, as here, the
server builds its CRL anew after each revocation, so the time grows with the square of their number."""


def lost_ca(folder: Path, issued: int, say: Callable[[str], None]) -> Section:
    """Issue so many certificates, revoke some, disable the engine, and restore it."""
    file, keys = folder / "ca.snap", folder / "ca.keys"
    with RaftCluster(folder / "ca-server", program(OPENBAO)) as cluster:
        say(f"issuing {issued:,} certificates")
        authority, revoked = _fill(cluster, issued)
        snapshot = cluster.leader().request("GET", "sys/storage/raft/snapshot", token=cluster.root_token)
        file.write_bytes(snapshot.body)
        keys.write_text(cluster.unseal_key)
        cluster.ask("DELETE", "sys/mounts/pki")
        shell = {"BAO_ADDR": cluster.addresses[0], "BAO_CACERT": str(cluster.ca_file)}
        shell |= {"BAO_TOKEN": cluster.root_token, "XDG_STATE_HOME": str(folder), "HOME": str(folder)}
        say(f"restoring {len(revoked):,} revocations")
        options = ("--recursive", "--enable", "--unseal-keys", keys, "--yes", "--quiet")
        ours = measure([(PROGRAM, "secrets", "restore", file, "pki/", *options)], shell, folder / "log")
        crl = x509.load_pem_x509_crl(cluster.ask("GET", "pki/cert/crl")["data"]["certificate"].encode())
    if not crl.is_signature_valid(authority.public_key()) or {each.serial_number for each in crl} != revoked:
        raise ContenderError("the restored CRL is not that of the backup's CA with its revocations")
    rows = [
        Row(f"{issued:,} issued, {len(revoked):,} revoked", seconds(ours.wall), "", ours.wall, None, " s"),
        most_memory("peak memory", [ours], PEAK_LIMIT),
    ]
    return Section("Restoring a PKI engine", MEANING, rows)


def _fill(cluster: RaftCluster, issued: int) -> tuple[x509.Certificate, set[int]]:
    """The CA of a new engine, and the serial numbers that it has revoked."""
    node = cluster.leader()

    def put(path: str, body: dict[str, object]) -> dict[str, str]:
        return (node.ask("PUT", path, body, token=cluster.root_token) or {}).get("data") or {}

    def issue(number: int) -> int | None:
        serial = put("pki/issue/web", {"common_name": f"host-{number}.test"})["serial_number"]
        if number % SHARE:
            return None
        put("pki/revoke", {"serial_number": serial})
        return int(serial.replace(":", ""), 16)

    put("sys/mounts/pki", {"type": "pki"})
    root = put("pki/root/generate/internal", {"common_name": "root", "key_type": "ec", "ttl": "240h"})
    put("pki/roles/web", {"allow_any_name": True, "key_type": "ec", "ttl": "24h"})
    put("pki/config/crl", {"auto_rebuild": True})  # only to fill it quickly
    with ThreadPoolExecutor(8) as pool:
        revoked = {each for each in pool.map(issue, range(issued)) if each is not None}
    put("pki/config/crl", {"auto_rebuild": False})
    return x509.load_pem_x509_certificate(root["certificate"].encode()), revoked
