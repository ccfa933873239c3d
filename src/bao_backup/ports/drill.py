"""The ports of a restore drill: an isolated server's process, and the API calls that set it up."""

from collections.abc import Generator, Iterator, Mapping
from typing import Any, NamedTuple, Protocol

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.drill.server_choice import Release
from bao_backup.core.server.nodes import NodeState


class ServerProblem(NamedTuple):
    """Why a server has exited, or cannot become active."""

    why: str
    #: Whether the cause is outside of the server and its data, such as a full disk or a signal.
    is_external: bool


class IsolatedServer(Protocol):
    """A server that starts without data, and has no network access."""

    @property
    def program(self) -> Release:
        """Its product and version."""
        ...

    def start(self) -> None:
        """Start the server, or restart it with its data. Returns once it listens.

        Raises NotIsolatedError, before anything can be sent, if its isolation cannot be verified, and
        DrillInconclusiveError if the server does not listen.
        """
        ...

    def stop(self) -> None:
        """Kill the server, so that pending calls return. Safe in any thread, and in a signal handler."""
        ...

    def diagnose(self, *, request_failed: bool) -> ServerProblem | None:
        """Return what went wrong with the server since its last start, or None.

        `request_failed` says whether a request to the server has failed.
        """
        ...

    def free_bytes(self) -> int:
        """Return the free disk space for the server's files."""
        ...

    def read_log(self) -> str:
        """Return the tail of the server's log."""
        ...

    def close(self) -> None:
        """Stop the server and delete its data. The same happens if this process is killed."""
        ...


class ServerSetup(Protocol):
    """The API calls that initialise, load, unseal and query a drill's server.

    Keys and tokens are the drill's own: none of them opens anything else. All methods raise DrillFailedError
    if the server rejects the request, and DrillInconclusiveError if it does not respond.
    """

    def state(self) -> NodeState:
        """Return the server's state. An unresponsive server is a state, not an error."""
        ...

    def initialise(self) -> bytes:
        """Initialise and unseal a new server, log in as root, and return its only unseal key."""
        ...

    def unseal(self, key: bytes) -> None:
        """Unseal the server with its only key."""
        ...

    def log_in(self, key: bytes) -> None:
        """Generate a root token with the only unseal key, and use it from now on."""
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

    def snapshot(self) -> Generator[bytes]:
        """Stream a snapshot of the server's data."""
        ...

    def probe_mount(self, mount: Mount) -> str:
        """Return the server's error message if it does not serve this mount, else "". Changes nothing."""
        ...

    def read_secret(self, mount: Mount, name: str) -> Mapping[str, Any] | None:
        """Return the fields of a secret in a KV engine, or None if it does not exist."""
        ...
