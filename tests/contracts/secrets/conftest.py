"""Starts one server of each program, fills it with the scenarios, backs it up once, and empties it."""

import tempfile
from contextlib import ExitStack, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import pytest
from tests.contracts.secrets.logins import review_token
from tests.contracts.secrets.scenario import Mount, Site
from tests.contracts.secrets.scenarios import SCENARIOS
from tests.harness.http_server import HttpServer
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import TokenIssuer
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.postgres import Postgres

from bao_backup.adapters.openbao import route
from bao_backup.api import Keys, OpenBackup, Server, open_snapshot
from bao_backup.executor.secrets import branches


class Services(NamedTuple):
    """The external services that the mounts of all servers use."""

    postgres: Postgres
    issuer: TokenIssuer
    token_review: HttpServer


@dataclass
class Filled:
    """An emptied server, and the backup that was taken while it was filled."""

    site: Site
    #: The server's Unix socket, because TLS handshakes would take most of a restore's time.
    server: Server
    backup: OpenBackup
    #: The mounts in the backup, by kind.
    mounts: dict[str, list[Mount]]


@pytest.fixture(scope="module")
def servers(request, tmp_path_factory, authority):
    """Yield the emptied servers with their backups, by program name.

    All restores from one backup share a single throwaway server to read its roles from.
    """
    filled, throwaways = {}, {}
    # Only the kinds and the older server versions that the selected tests need are set up.
    cases = [item.callspec.params for item in request.session.items if item.path == request.path]
    kinds = {case["kind"] for case in cases}
    names = {OPENBAO, VAULT, *(case["source"] for case in cases if "source" in case)}
    with ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        postgres, review = stack.enter_context(Postgres()), stack.enter_context(HttpServer(review_token))
        services = Services(postgres, TokenIssuer(), review)
        for name in sorted(names):
            folder = tmp_path_factory.mktemp("contract")
            # The folder's path must be short, because a socket path is limited to 107 bytes.
            sockets = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="s-", dir="/tmp")))
            cluster = stack.enter_context(
                RaftCluster(folder, program(name), authority=authority, sockets=sockets)
            )
            site = Site(cluster, folder, capfd=None)
            mounts = {kind: [*fill(site, services)] for kind, fill in SCENARIOS.items() if kind in kinds}
            site.back_up()
            for mount in (mount for of_kind in mounts.values() for mount in of_kind):
                site.call_api("DELETE", mount.call)
            backup = open_snapshot(site.snapshot, Keys(unseal_keys=site.keys))
            throwaways[cluster.binary] = stack.enter_context(backup.browse(server_binary=cluster.binary))
            filled[name] = Filled(
                site, Server((f"unix://{cluster.nodes[0].place.socket}",), site.token), backup, mounts
            )
        # A Unix socket is never a load balancer, so one probe is enough. `servers/balancers` tests the
        # probes.
        patch.setattr(route, "ROUTE_SAMPLES", 1)
        patch.setattr(
            branches, "serve_backup", lambda _source, _keys, binary: nullcontext(throwaways[binary])
        )
        yield filled
