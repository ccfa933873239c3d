"""The ports of a restore drill: an isolated server, and what its operator asks of it."""

from __future__ import annotations

from collections.abc import Generator, Iterator, Mapping
from typing import Any, NamedTuple, Protocol

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.drill.server_choice import Release
from bao_backup.core.server.nodes import NodeState


class ServerTrouble(NamedTuple):
    """Why a server has ended, or has given up becoming active."""

    why: str
    #: Whether the cause is outside of the server and its data, such as a full disk or a signal.
    of_machine: bool


class IsolatedServer(Protocol):
    """A server with no data, which reaches nothing but itself."""

    @property
    def program(self) -> Release:
        """Its product and version."""
        ...

    def start(self) -> None:
        """Start the server, or end it and start it again with its data. Returns when it listens.

        Raises NotIsolatedError before anything can be sent to a server whose isolation is not proven, and
        DrillInconclusiveError if the server does not listen.
        """
        ...

    def stop(self) -> None:
        """End the server, so that every call to it returns. Safe in any thread, and in a signal handler."""
        ...

    def trouble(self, *, failed: bool) -> ServerTrouble | None:
        """What went wrong since the last start, or None. `failed`: whether a call to the server failed."""
        ...

    def free_bytes(self) -> int:
        """The room that is left for the server's files."""
        ...

    def read_log(self) -> str:
        """The end of the server's log."""
        ...

    def close(self) -> None:
        """End the server and delete its data. The same happens if this process is killed."""
        ...


class ServerSetup(Protocol):
    """The setup of a server before anybody can log in to it.

    Keys and tokens are those of the drill: none of them opens anything else. All methods raise
    DrillFailedError if the server refuses, and DrillInconclusiveError if it does not answer.
    """

    def state(self) -> NodeState:
        """The server's state. No answer is a valid state."""
        ...

    def initialise(self) -> bytes:
        """Give a new server its only key, unseal it, and log in with its root token. Returns the key."""
        ...

    def unseal(self, key: bytes) -> None:
        """Unseal the server with its only key."""
        ...

    def log_in(self, key: bytes) -> None:
        """Make a root token with the only unseal key, and use it from now on."""
        ...

    def unseal_namespace(self, path: str, key: bytes) -> None:
        """Unseal a sealable namespace, such as "team/a/", with its only key."""
        ...

    def unlock_namespace(self, path: str) -> None:
        """Unlock the API of a namespace."""
        ...

    def load(self, chunks: Iterator[bytes], size: int) -> None:
        """Restore a snapshot of `size` bytes by force. Returns when the server has accepted it."""
        ...

    def snapshot(self) -> Generator[bytes, None, None]:
        """The chunks of a snapshot of the server's data."""
        ...

    def ask_mount(self, mount: Mount) -> str:
        """The server's refusal if it does not serve this mount; otherwise empty. Changes nothing."""
        ...

    def read_secret(self, mount: Mount, name: str) -> Mapping[str, Any] | None:
        """The fields of a secret in a KV engine; None if there is none."""
        ...
