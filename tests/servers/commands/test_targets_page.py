"""The manual's recipe for SFTP and WebDAV works as written. Rclone also acts as both servers."""

import os
import re
import subprocess
import time
from contextlib import ExitStack

import pytest
import yaml
from tests.harness import build
from tests.harness.errors import HarnessError
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess
from tests.harness.storage.minio import ROOT as KEYS
from tests.harness.storage.s3 import S3
from tests.project.tree import ROOT

pytestmark = pytest.mark.servers

RECIPE = (ROOT / "docs/how-to/targets.md").read_text().partition("## SFTP and WebDAV")[2]


def answers(port):
    """Return whether the S3 gateway on this port serves the bucket."""
    try:
        return S3(f"http://127.0.0.1:{port}", KEYS).request("HEAD", "/backups").status == 200
    except HarnessError:
        return False


@pytest.mark.parametrize("protocol", ["sftp", "webdav"])
def test_an_rclone_gateway_target_gets_copies_is_pruned_and_serves_as_fallback(
    openbao, site, in_folder, tmp_path, protocol
):
    """The gateway and the target are set up from the manual's recipe for SFTP and WebDAV."""
    rclone, disk, (remote_port, gateway_port) = build.binary("rclone"), tmp_path / "nas", free_ports(2)
    disk.mkdir()
    script, entry = re.findall(r"```\w+\n(.*?)```", RECIPE.replace("8333", str(gateway_port)), re.DOTALL)
    site.secret("nas", accessKeyId=KEYS.access_key, secretAccessKey=KEYS.secret_key)
    variables = {"HOME": str(tmp_path), "PATH": f"{rclone.parent}:{os.environ['PATH']}"}
    password = subprocess.check_output([rclone, "obscure", "word"], env=variables, text=True).strip()
    remote = {
        "TYPE": protocol,
        "USER": "backup",
        "PASS": password,
        "HOST": "127.0.0.1",
        "PORT": str(remote_port),
    }
    remote["URL"] = f"http://127.0.0.1:{remote_port}"
    variables |= {f"RCLONE_CONFIG_NAS_{name}": value for name, value in remote.items()}
    login = ("--user", "backup", "--pass", "word", "--addr", f"127.0.0.1:{remote_port}")
    script = f"set -e; cd {site.folder}\n" + script.replace("rclone serve", "exec rclone serve")
    servers = (
        (protocol, [rclone, "serve", protocol, disk, *login], lambda: f":{remote_port}" in log.read_text()),
        ("s3", ["bash", "-c", script], lambda: answers(gateway_port)),
    )
    with ExitStack() as stack:
        for name, command, ready in servers:
            log = tmp_path / f"{name}.log"
            server = ServerProcess(name, command, log=log, variables=variables)
            server.start()
            stack.callback(server.stop)
            server.wait_ready(ready)
        nas = yaml.safe_load(entry)[0] | {"fallback": True, "retention": {"maxCount": 1}}
        site.describe("bao", openbao, in_folder.target(site), secondaryTargets=[nas])
        for taken_by in ("", "", "nas"):
            if taken_by:
                in_folder.path.rename(tmp_path / "away")
            time.sleep(1)  # SFTP times are whole seconds, so a tie could not be ordered
            ended = site.backup("bao")
            assert ended.code == (10 if taken_by else 0), ended.err
            key, failed = ended.json["key"], [each["name"] for each in ended.json["failedTargets"]]
            assert (ended.json["target"], failed) == (taken_by, ["primary"] if taken_by else []), ended.err
            assert list(disk.rglob("*.snap")) == [disk / "bao/backups" / key], ended.err
        assert site.run("verify", "bao", key, "--target-name", "nas").code == 0
