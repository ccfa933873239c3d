"""Starts a real server and fills it with data by a restore, because writing each entry would take hours."""

import heapq
import time
from base64 import b64decode
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from threading import Event, Thread
from types import TracebackType
from typing import Self

from bench.archives import Shape, records
from bench.contenders import Source, own_command
from bench.opening import sealed_with
from bench.plan import Load
from bench.report import size_in_words
from bench.stage import Stage
from bench.usage.figures import ContenderError
from tests.harness.errors import HarnessError
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import enable_approle
from tests.harness.openbao.server_program import OPENBAO, program

from bao_backup.core.documents.auth import Auth
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.snapshot.entries import Entry, EntryReader
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.core.snapshot.writer import build_archive

#: A secret that is written after a snapshot, so that restoring the snapshot removes it.
MARKER = "written-after-the-backup"
#: A secret that is written before every snapshot.
KEPT = "written-before-the-backup"
RULES = 'path "sys/storage/raft/snapshot" { capabilities = ["read", "update"] }'
#: The observer's polling interval, and its timeout for the restored data, in seconds.
LOOKS, TIMEOUT = 0.2, 600.0


def product_of(load: Load) -> str:
    """Return the product name of the load's server, for tables."""
    return "OpenBao" if load.server == OPENBAO else "Vault"


@contextmanager
def filled(stage: Stage, load: Load) -> Iterator[tuple[RaftCluster, Source]]:
    """Yield a filled one-node cluster with TLS, and an AppRole that may take and restore snapshots."""
    stage.say(f"filling {product_of(load)}: {size_in_words(load.size)}, entries of {load.entry:,} bytes")
    with RaftCluster(stage.folder / "server", program(load.server), authority=stage.authority) as server:
        source = Source(server.addresses[0], stage.authority.ca_file, _login(server))
        server.write_secret(KEPT, {"data": "old"})
        file = stage.folder / "filling.snap"
        _write_with_filling(server, Shape(load.size, load.entry), file)
        with Observer(server):
            stage.run(own_command(server, "restore", file))
        file.unlink()
        yield server, source


def _login(server: RaftCluster) -> Auth:
    server.policy("snapshots", RULES)
    role = enable_approle(server, ["snapshots"], role="snapshots")
    login = server.folder / "login"
    login.mkdir()
    (login / "role_id").write_text(role.role_id, encoding="ascii")
    (login / "secret_id").write_text(role.secret_id, encoding="ascii")
    return Auth(method=AuthMethod.APPROLE, file=str(login))


def _write_with_filling(server: RaftCluster, shape: Shape, file: Path) -> None:
    """Write the server's own snapshot to `file`, padded with entries that belong to no mount."""
    own: list[Entry] = []
    entries = EntryReader()
    reader = ArchiveReader(on_state=lambda data: own.extend(entries.feed(bytes(data))))
    reader.feed(server.leader().request("GET", "sys/storage/raft/snapshot", token=server.root_token).body)
    reader.finish()
    key = b64decode(server.unseal_key)  # the only share is the seal's key itself
    archive = build_archive(
        lambda: heapq.merge(own, records(shape)), sealed=lambda sums: sealed_with(key, sums), level=0
    )
    with file.open("wb") as out:
        out.writelines(archive)


class Observer:
    """Writes a secret, and polls it until a restore has removed it. Leaving the context waits for that.

    Attributes:
        gone: when the secret disappeared, in nanoseconds of the monotonic clock.
    """

    def __init__(self, server: RaftCluster) -> None:
        self._server = server
        self._given_up = Event()
        self._thread = Thread(target=self._look)
        self.gone = 0

    def _look(self) -> None:
        while not self._given_up.wait(LOOKS):
            try:
                # While the server reloads, a mount that is not loaded yet also returns 404.
                if self._server.read_secret(MARKER) is None and self._server.read_secret(KEPT):
                    self.gone = time.monotonic_ns()
                    return
            except HarnessError:  # the server is reloading its data
                continue

    def __enter__(self) -> Self:
        self._server.write_secret(MARKER, {"data": "new"})
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._thread.join(0 if error else TIMEOUT)
        self._given_up.set()
        self._thread.join()
        if not error and not self.gone:
            raise ContenderError("what was written after the backup is still there")
