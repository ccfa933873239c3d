"""The building blocks of a scenario, and the server that a scenario runs on."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from tests.servers.secrets.accident import SecretsSite


class Site(SecretsSite):
    """A server that scenarios fill, or that their backup is restored into."""

    def put_data(self, path: str, **body: Any) -> Any:
        """Write to `path` as root, and return the response's data."""
        return (self.call_api("PUT", path, body) or {}).get("data")

    def refuses(self, path: str, **body: Any) -> bool:
        """Return whether a write to `path` as root fails."""
        return self.status("PUT", path, body) >= 400

    def offered(self, path: str, field: str) -> dict[str, Any]:
        """Return the server's API help for a request field: its `description`, and possibly an `enum`."""
        reply = self.cluster.leader().call_api("GET", f"{path}?help=1", token=self.cluster.root_token)
        schemas = reply["openapi"]["components"]["schemas"]
        requests = (schema for name, schema in schemas.items() if name.endswith("Request"))
        return next(schema["properties"][field] for schema in requests if field in schema["properties"])


@dataclass(frozen=True)
class Part:
    """An item of a mount, such as a role or a key, that can be lost and restored on its own."""

    #: The path relative to the mount, as `secrets restore` takes it.
    path: str
    #: Asserts that clients are served, and refused, exactly as they were before the backup.
    use: Callable[[Site], None]
    #: Destroys the part. By default, its path is deleted.
    lose: Callable[[Site], object] | None = None
    #: A name that is the same on every server, for a path that has a random component.
    name: str = ""
    #: Whether the server's API hides the lost value, so that the restore needs --overwrite.
    overwrite: bool = False


@dataclass(frozen=True)
class Mount:
    """An engine or auth method with its parts, in the order in which they are lost and restored."""

    #: Ends with a slash.
    path: str
    parts: Sequence[Part]
    #: A server that can create one mount of a family can hold all of them. Defaults to the mount's path.
    family: str = ""

    @property
    def call(self) -> str:
        """The API path that enables and disables the mount."""
        return call_of(self.path)


def call_of(path: str) -> str:
    """Return the API path that enables and disables the mount at `path`."""
    return f"sys/{'' if path.startswith('auth/') else 'mounts/'}{path[:-1]}"


def enable(site: Site, path: str, kind: str) -> None:
    """Enable an empty engine or auth method."""
    site.put_data(call_of(path), type=kind)


def setting(
    site: Site, mount: str, path: str, fields: dict[str, Any], other: dict[str, Any], use=None
) -> Part:
    """Write a setting, and return it as a part that is lost by overwriting it with `other`.

    Without a `use` function, the part is checked by reading it back.
    """
    site.call_api("PUT", mount + path, fields)
    before = {name: value for name, value in site.read(mount + path).items() if name in other}
    assert before

    def read_back(site: Site) -> None:
        assert site.read(mount + path).items() >= before.items()

    return Part(path, use or read_back, lambda site: site.call_api("PUT", mount + path, fields | other))
