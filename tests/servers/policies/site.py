"""Runs the script that `bao-backup policy server` prints in a shell, against a real server."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.fakes.cloud_tools import SHELLS
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import create_token
from tests.servers.places import FolderPlace
from tests.servers.program import Ended, Site

CLUSTER = "least"
#: What the administrator of Vault's tutorial on policies may do with policies and logins. It may list the
#: auth methods, but may not read any single one.
ADMINISTRATOR = """
path "sys/policies/acl" { capabilities = ["list"] }
path "sys/policies/acl/*" { capabilities = ["create", "read", "update", "delete", "list", "sudo"] }
path "auth/*" { capabilities = ["create", "read", "update", "delete", "list", "sudo"] }
path "sys/auth" { capabilities = ["read"] }
path "sys/auth/*" { capabilities = ["create", "update", "delete", "sudo"] }
"""


@dataclass
class Printed:
    """A site whose document has one login method, at its own mount."""

    site: Site
    place: FolderPlace
    openbao: RaftCluster
    mount: str

    def describe(self, auth: dict[str, Any]) -> None:
        """Write the document with these `auth` settings."""
        self.site.describe(CLUSTER, self.openbao, self.place.target(self.site), auth=auth)

    def script(self, *options: str) -> str:
        """Return the script that `policy server` prints with these options."""
        ended = self.site.run("policy", CLUSTER, "server", *options)
        assert ended.code == 0, ended.err
        return ended.out

    def paste(self, script: str, folder: Path, **options: Any) -> str:
        """Run the script in a shell, in this folder, where `bao` is the server's own command line."""
        return paste(self.openbao, script, folder, **options)

    def give(self, folder: Path, *names: str) -> None:
        """Assert that the files which the script wrote are private, and copy them into the run's Secret."""
        assert all((folder / name).stat().st_mode & 0o077 == 0 for name in names)
        self.site.secret("login", **{name: (folder / name).read_text().strip() for name in names})

    def back_up(self) -> Ended:
        """Run one backup, and return its outcome."""
        return self.site.begin_job(self.site.job(CLUSTER)).wait()


def by_secret(method: str, mount: str) -> dict[str, Any]:
    """Return the `auth` settings for a login whose credentials are in a Secret."""
    return {"method": method, "mountPath": mount, "secretRef": {"name": "login"}}


def tokens(cluster: RaftCluster) -> set[str]:
    """Return the accessors of the server's tokens."""
    return set(cluster.call_api("LIST", "auth/token/accessors")["data"]["keys"])


@contextmanager
def administrator(cluster: RaftCluster, rules: str = ADMINISTRATOR) -> Iterator[str]:
    """Yield a token with these rules. Afterwards, revoke it and delete its policy."""
    cluster.policy("script-runner", rules)
    token = create_token(cluster, ["script-runner"])
    try:
        yield token
    finally:
        cluster.call_api("PUT", "auth/token/revoke", {"token": token})
        cluster.call_api("DELETE", "sys/policies/acl/script-runner")


def paste(
    cluster: RaftCluster,
    script: str,
    folder: Path,
    *,
    token: str = "",
    fails: bool = False,
    shell: str = SHELLS[0],
) -> str:
    """Run a script in this folder, where `bao` is the server's own command line. Returns its standard error.

    Without `token`, it runs as the `ADMINISTRATOR`, because a root token would hide missing permissions.
    """
    tools = folder / "tools"
    if not tools.exists():
        tools.mkdir(parents=True)
        (tools / "bao").symlink_to(cluster.binary)
    with nullcontext(token) if token else administrator(cluster) as login:
        given = {"ADDR": cluster.leader().url, "TOKEN": login, "CACERT": str(cluster.ca_file)}
        variables = {f"{tool}_{name}": value for tool in ("VAULT", "BAO") for name, value in given.items()}
        done = subprocess.run(
            [*shell.split(), "-c", script],
            cwd=folder,
            env=variables | {"PATH": f"{tools}:{os.environ['PATH']}", "HOME": str(folder)},
            capture_output=True,
            text=True,
            check=False,
        )
    assert bool(done.returncode) == fails, done.stdout + done.stderr
    return done.stderr
