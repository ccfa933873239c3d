"""S3 servers other than MinIO, chosen because they are in common use or behave differently."""

import json
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

from tests.harness.errors import HarnessError
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess
from tests.harness.running import Running
from tests.harness.storage.s3 import REGION, S3, Keys

#: Garage accepts keys only in this format.
ROOT = Keys("GK" + "01" * 12, "23" * 32)
Words = Sequence[str | Path]


def no_set_up(_binary: Path, _folder: Path) -> None:
    """Do nothing. Most servers are ready as soon as they run."""


class S3Program(NamedTuple):
    """How to start a server. `command` takes its binary, the folder for its files, and its port."""

    command: Callable[[Path, Path, int], Words]
    #: The name to pass to `build.binary`, if it differs from the server's name.
    binary: str = ""
    #: Whether the build target is a folder of Python packages.
    is_python: bool = False
    #: Called repeatedly after the start until it succeeds. It raises HarnessError while the server is
    #: starting.
    set_up: Callable[[Path, Path], None] = no_set_up


def _moto(_binary: Path, _folder: Path, port: int) -> Words:
    return [sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", str(port)]


def _rclone(binary: Path, folder: Path, port: int) -> Words:
    keys = f"{ROOT.access_key},{ROOT.secret_key}"
    serve = (binary, "serve", "s3", folder / "data", "--addr", f"127.0.0.1:{port}")
    return [*serve, "--auth-key", keys, "--config", folder / "none.conf"]


def _versitygw(binary: Path, folder: Path, port: int) -> Words:
    keys = ("--access", ROOT.access_key, "--secret", ROOT.secret_key)
    return [binary, *keys, "--port", f"127.0.0.1:{port}", "--quiet", "posix", folder / "data"]


def _garage(binary: Path, folder: Path, port: int) -> Words:
    own = free_ports(1)[0]
    lines = [
        f'metadata_dir = "{folder / "metadata"}"',
        f'data_dir = "{folder / "data"}"',
        'db_engine = "sqlite"',
        "replication_factor = 1",
        f'rpc_bind_addr = "127.0.0.1:{own}"',
        f'rpc_public_addr = "127.0.0.1:{own}"',
        f'rpc_secret = "{"45" * 32}"',
        "[s3_api]",
        f'api_bind_addr = "127.0.0.1:{port}"',
        f's3_region = "{REGION}"',
    ]
    (folder / "garage.toml").write_text("\n".join(lines), encoding="utf-8")
    return [binary, "--config", folder / "garage.toml", "server"]


def _set_up_garage(binary: Path, folder: Path) -> None:
    """Assign a role to Garage's only node, and allow the `ROOT` keys to create buckets."""

    def garage(*words: str) -> str:
        command = [str(binary), "--config", str(folder / "garage.toml"), *words]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise HarnessError(f"garage {words[0]} ended with {done.returncode}: {done.stderr}")
        return done.stdout

    node = garage("node", "id", "--quiet").partition("@")[0]
    garage("layout", "assign", "--zone", "tests", "--capacity", "10G", node)
    garage("layout", "apply", "--version", "1")
    garage("key", "import", "--yes", ROOT.access_key, ROOT.secret_key)
    garage("key", "allow", "--create-bucket", ROOT.access_key)


def _seaweedfs(binary: Path, folder: Path, port: int) -> Words:
    """Return the command that runs a master, a volume server, a filer and the S3 gateway in one process."""
    credentials = {"accessKey": ROOT.access_key, "secretKey": ROOT.secret_key}
    identity = {"name": "tests", "credentials": [credentials], "actions": ["Admin"]}
    (folder / "identities.json").write_text(json.dumps({"identities": [identity]}), encoding="utf-8")
    servers = ("master", "volume", "filer", "s3")
    ports = dict(zip(servers, [*free_ports(3), port], strict=True))
    calls = dict(zip(servers, free_ports(4), strict=True))
    return [
        *(
            binary,
            "server",
            f"-dir={folder / 'data'}",
            "-ip=127.0.0.1",
            "-ip.bind=127.0.0.1",
            "-s3",
            "-filer",
        ),
        *(f"-{server}.port={number}" for server, number in ports.items()),
        *(f"-{server}.port.grpc={number}" for server, number in calls.items()),
        *("-master.volumeSizeLimitMB=64", "-volume.max=5000", "-master.telemetry=false"),
        *(f"-s3.config={folder / 'identities.json'}", "-s3.port.iceberg=0", "-s3.iam=false"),
    ]


S3_PROGRAMS = {
    "moto": S3Program(_moto, is_python=True),
    "rclone": S3Program(_rclone),
    "versitygw": S3Program(_versitygw),
    "garage": S3Program(_garage, set_up=_set_up_garage),
    "seaweedfs": S3Program(_seaweedfs, "weed"),
}


class S3Server(Running):
    """One S3 server with its data in one folder. `root` is a client with the owner's permissions."""

    def __init__(self, name: str, folder: Path, target: Path) -> None:
        """`name` is a key of `S3_PROGRAMS`, and `target` is the path that `build.binary` returned for it."""
        self._program = S3_PROGRAMS[name]
        self._binary = target
        self._folder = folder
        port = free_ports(1)[0]
        self.url = f"http://127.0.0.1:{port}"
        self.root = S3(self.url, ROOT)
        variables = {"HOME": str(folder)} | ({"PYTHONPATH": str(target)} if self._program.is_python else {})
        (folder / "data").mkdir(parents=True, exist_ok=True)
        command = self._program.command(self._binary, folder, port)
        self.process = ServerProcess(name, command, log=folder / f"{name}.log", variables=variables)

    def answers(self) -> bool:
        """Whether the server is serving requests."""
        try:
            return self.root.request("GET", "/").status == 200
        except HarnessError:
            return False

    def uploads(self, bucket: str) -> list[str]:
        """Return the keys of unfinished uploads. Some servers respond with 404 if there are none."""
        if self.root.request("GET", f"/{bucket}", {"uploads": ""}).status == 404:
            return []
        return [upload.key for upload in self.root.uploads(bucket)]

    def start(self) -> None:
        """Start the server, and wait until it responds."""
        self.process.start()
        self.process.wait_ready(self._is_set_up)
        self.process.wait_ready(self.answers)

    def _is_set_up(self) -> bool:
        try:
            self._program.set_up(self._binary, self._folder)
        except HarnessError:
            return False
        return True

    def stop(self) -> None:
        """Stop the server. Its data is kept."""
        self.process.stop()
