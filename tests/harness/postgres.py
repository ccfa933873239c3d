"""Debian's PostgreSQL server on loopback, with password authentication."""

import os
import pwd
import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.harness import debian
from tests.harness.errors import HarnessError
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess
from tests.harness.running import Running

ADMIN, ADMIN_PASSWORD = "admin", "password-of-the-admin"


def _programs() -> Path:
    """Return the folder of PostgreSQL's programs. Debian keeps them off the PATH, in a folder per version."""
    debian.require("postgresql", "pg_ctlcluster")
    if not (installed := sorted(Path("/usr/lib/postgresql").glob("*/bin/postgres"))):
        raise HarnessError("this test needs a PostgreSQL server: run sudo apt-get install postgresql")
    return installed[-1].parent


class Postgres(Running):
    """A server with one empty database, `postgres`, and the superuser `ADMIN`."""

    def __init__(self) -> None:
        self._programs = _programs()
        [self.port] = free_ports(1)
        # PostgreSQL refuses to run as root, and another user cannot enter pytest's temporary folder.
        self._folder = Path(tempfile.mkdtemp(prefix="postgres-"))
        self._user: list[str] = []
        if os.geteuid() == 0:
            nobody = pwd.getpwnam("nobody")
            os.chown(self._folder, nobody.pw_uid, nobody.pw_gid)
            ids = (f"--reuid={nobody.pw_uid}", f"--regid={nobody.pw_gid}")
            self._user = ["setpriv", *ids, "--clear-groups", "--pdeathsig=keep"]
        options = ("-D", self._folder / "data", "-h", "127.0.0.1", "-p", str(self.port), "-k", "", "-F")
        command = [*self._user, self._programs / "postgres", *options]
        self._process = ServerProcess("postgres", command, log=self._folder / "log")

    def start(self) -> None:
        """Create the database, start the server, and wait until a login succeeds."""
        (password := self._folder / "password").write_text(ADMIN_PASSWORD)
        password.chmod(0o644)
        options = ("-D", "data", "-U", ADMIN, f"--pwfile={password}", "-A", "password", "-N", "--no-locale")
        command = [*self._user, self._programs / "initdb", *options]
        done = subprocess.run(command, cwd=self._folder, capture_output=True, text=True, check=False)
        if done.returncode:
            raise HarnessError(f"initdb: {done.stderr}")
        self._process.start()
        self._process.wait_ready(lambda: self.admits(ADMIN, ADMIN_PASSWORD))

    def stop(self) -> None:
        """Stop the server, and delete its files."""
        self._process.stop(grace=1)
        shutil.rmtree(self._folder, ignore_errors=True)

    def url(self, login: str = "{{username}}:{{password}}") -> str:
        """Return the connection URL in the form that the database secrets engine expects."""
        return f"postgresql://{login}@127.0.0.1:{self.port}/postgres?sslmode=disable"

    def admits(self, user: str, password: str) -> bool:
        """Whether this login works."""
        return self._psql(user, password, "SELECT 1").returncode == 0

    def execute(self, statement: str) -> None:
        """Run SQL as `ADMIN`."""
        if (done := self._psql(ADMIN, ADMIN_PASSWORD, statement)).returncode:
            raise HarnessError(f"{statement}: {done.stderr}")

    def _psql(self, user: str, password: str, statement: str) -> subprocess.CompletedProcess[str]:
        server = ("-h", "127.0.0.1", "-p", str(self.port), "-d", "postgres", "-U", user)
        command = [str(self._programs / "psql"), "-X", "-w", *server, "-c", statement]
        return subprocess.run(
            command, env={"PGPASSWORD": password}, capture_output=True, text=True, check=False
        )
