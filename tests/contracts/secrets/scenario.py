"""What the scenario of a kind consists of, and the server that it runs on."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from tests.servers.secrets.accident import SecretsSite


class Site(SecretsSite):
    """A server that scenarios fill, or that their backup is restored into."""

    def put_data(self, path: str, **body: Any) -> Any:
        """Write as root. Returns the response's data."""
        return (self.call_api("PUT", path, body) or {}).get("data")

    def refuses(self, path: str, **body: Any) -> bool:
        """Whether a write as root fails."""
        return self.status("PUT", path, body) >= 400

    def offered(self, path: str, field: str) -> dict[str, Any]:
        """The server's own help for a field of a write: its `description`, and perhaps an `enum`."""
        reply = self.cluster.leader().call_api("GET", f"{path}?help=1", token=self.cluster.root_token)
        schemas = reply["openapi"]["components"]["schemas"]
        requests = (schema for name, schema in schemas.items() if name.endswith("Request"))
        return next(schema["properties"][field] for schema in requests if field in schema["properties"])


@dataclass(frozen=True)
class Part:
    """Something that can be lost and restored alone."""

    #: Below its mount, as `secrets restore` takes it.
    path: str
    #: Asserts that clients get what they got before the backup, and are refused what they were refused.
    use: Callable[[Site], None]
    #: The accident. By default, the path is deleted.
    lose: Callable[[Site], object] | None = None
    #: What the scenario calls it on every server, if the path has a random part.
    name: str = ""
    #: Whether the server hides what is lost, so that the restore needs --overwrite.
    overwrite: bool = False


@dataclass(frozen=True)
class Mount:
    """An engine or auth method with its parts, in the order in which they are lost and restored."""

    #: With a slash at its end.
    path: str
    parts: Sequence[Part]
    #: A server that has made one mount of a family can hold them all. By default, its path.
    family: str = ""

    @property
    def call(self) -> str:
        """The path that enables and disables it."""
        return call_of(self.path)


def call_of(path: str) -> str:
    """The path that enables and disables the mount at `path`."""
    return f"sys/{'' if path.startswith('auth/') else 'mounts/'}{path[:-1]}"


def enable(site: Site, path: str, kind: str) -> None:
    """Enable an empty engine or auth method."""
    site.put_data(call_of(path), type=kind)


def setting(
    site: Site, mount: str, path: str, fields: dict[str, Any], other: dict[str, Any], use=None
) -> Part:
    """Write a configuration. It is lost by writing `other`. Without a `use`, it can only be read back."""
    site.call_api("PUT", mount + path, fields)
    before = {name: value for name, value in site.read(mount + path).items() if name in other}
    assert before

    def read_back(site: Site) -> None:
        assert site.read(mount + path).items() >= before.items()

    return Part(path, use or read_back, lambda site: site.call_api("PUT", mount + path, fields | other))
