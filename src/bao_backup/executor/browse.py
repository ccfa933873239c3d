"""Serves a backup from a throwaway drill server that keeps running for the caller."""

import os
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from bao_backup.adapters.drill.isolated_server import NamespacedServer
from bao_backup.adapters.drill.programs import find_program
from bao_backup.adapters.openbao.drill_setup import HttpServerSetup
from bao_backup.core.drill.browse_client import client_environment
from bao_backup.core.drill.server_choice import detect_release
from bao_backup.executor.tasks.drill import generate_seal
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.drill.resealed_copy import DrillKeys, prepare_copy, translate_file_errors
from bao_backup.flows.drill.scratch_server import ScratchServer, load_for_browsing
from bao_backup.flows.verify.source import SnapshotSource


@dataclass(frozen=True, kw_only=True)
class BackupServer:
    """A running, network-isolated server with the data of a backup. Printing it shows no token."""

    #: "unix://PATH". Only this user can reach the socket.
    address: str
    #: A root token, which no other server knows.
    token: str = field(repr=False)
    #: Such as "OpenBao 2.7.2".
    release: str
    #: The parts of the backup that this server does not serve.
    left_out: tuple[str, ...]
    #: The file that replaces ~/.bao and ~/.vault for clients.
    client_config: Path

    def environment(self, own: Mapping[str, str] | None = None) -> dict[str, str]:
        """Return an environment in which the `bao` and `vault` clients use this server.

        It is a copy of `own` (default: `os.environ`) in which all settings of these clients are replaced.
        """
        own = os.environ if own is None else own
        return client_environment(own, self.address, self.token, str(self.client_config))


@contextmanager
def serve_backup(source: SnapshotSource, unsealed: Unsealed, binary: Path | None) -> Iterator[BackupServer]:
    """Verify the backup, and serve it until the block ends or this process is killed.

    `binary` is the server program to start. If it is None, `bao` or `vault` is looked up on the PATH. Raises
    the errors of a drill, except DrillFailedError.
    """
    context = source.context
    context.reporter.report("reading and verifying the backup")
    prepared = prepare_copy(source, DrillKeys(unsealed, generate_seal))
    version = source.receipt.cluster.server_version if source.receipt else ""
    program = find_program(binary, detect_release(prepared.archive.original.inventory, version))
    with translate_file_errors():
        server = NamespacedServer(program)
    with closing(server):
        setup = HttpServerSetup(server.address)
        with translate_file_errors(), tempfile.TemporaryFile(prefix="bao-backup-drill-") as scratch:
            load_for_browsing(ScratchServer(server, setup, context), prepared, scratch, context)
            config = server.write_client_config()
        yield BackupServer(
            address=server.shared_address,
            token=setup.token,
            release=str(program),
            left_out=tuple(prepared.survey.not_served()),
            client_config=config,
        )
