"""Snapshots of real servers with each kind of seal."""

from collections.abc import Callable
from pathlib import Path

import pytest
from tests.harness.certificates import Authority
from tests.harness.fixtures import repeated
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.seals import TRANSIT_KEY, static_seal, transit_seal
from tests.harness.openbao.server_program import OPENBAO, OPENBAO_BEFORE, VAULT, program
from tests.servers.barrier.filled import Filled, fill, rekey

#: The server and its seal: Shamir's threshold and shares, or an automatic seal. Vault has no static seal, and
#: its populated snapshot already covers 3 of 5.
CASES = [
    *((OPENBAO, seal) for seal in ("3 of 5", "static", "transit")),
    *(repeated((OPENBAO_BEFORE, seal)) for seal in ("1 of 1", "static")),
    *((VAULT, seal) for seal in ("1 of 1", "transit")),
]


@pytest.fixture(scope="session")
def _filled_before() -> dict[tuple[str, str], Filled]:
    """Cache the snapshots of this run, because pytest keeps only one parameter of a fixture at a time."""
    return {}


@pytest.fixture(scope="session", params=CASES, ids=", ".join)
def filled(
    request: pytest.FixtureRequest,
    servers_folder: Path,
    authority: Authority,
    cluster_of: Callable[[str, int], RaftCluster],
    _filled_before: dict[tuple[str, str], Filled],
) -> Filled:
    """Return the snapshot of a filled server with one kind of seal. The server is already stopped."""
    if request.param in _filled_before:
        return _filled_before[request.param]
    name, seal = request.param
    folder = servers_folder / f"filled {name} {seal}".replace(" ", "-")
    folder.mkdir()
    filled = Filled(folder / "backup.snap", (), server=name)
    stanza = ""
    if seal == "static":
        stanza = static_seal(folder, "key-a")
        filled.options = ("--static-key", str(folder / "key-a"))
    elif seal == "transit":
        keeper = cluster_of(OPENBAO, 1)
        stanza = transit_seal(keeper)
        token = folder / "token"
        token.write_text(keeper.root_token)
        url = f"{keeper.leader().url}/transit/{TRANSIT_KEY}"
        filled.options = (
            "--transit",
            url,
            "--transit-token",
            str(token),
            "--transit-ca",
            str(keeper.ca_file),
        )
    cluster = RaftCluster(
        folder / "cluster", program(name), authority=authority, without_token=True, seal=stanza
    )
    with cluster:
        filled.root_token = cluster.root_token
        fill(cluster, filled)
        if not stanza:
            threshold, shares = (int(part) for part in seal.split(" of "))
            filled.keys += rekey(cluster, shares, threshold)
            file = folder / "keys"
            file.write_text("\n".join(filled.keys[-threshold:]))
            filled.options = ("--unseal-keys", str(file))
        cluster.command("operator", "raft", "snapshot", "save", str(filled.snapshot))
    _filled_before[request.param] = filled
    return filled
