"""Follows the Docker Compose page with the built image. `compose_engine` stands in for Docker."""

import json
import re
import shlex
import shutil
import subprocess
import sys
from datetime import UTC, datetime

import pytest
from tests.cluster.node import compose_engine
from tests.harness import build, debian
from tests.harness.node.image import unpack_image
from tests.harness.node.image_layers import Layer, add_programs
from tests.harness.node.sandbox import Sandbox
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.page import Terminal, blocks_of, not_printed, with_values
from tests.harness.ports import free_ports
from tests.harness.process import wait_until
from tests.harness.receivers import Hook
from tests.project.tree import ROOT
from tests.servers.manual.administrator import Administrator
from tests.servers.manual.output import alarms
from tests.servers.manual.pages import YAML, steps_of
from tests.servers.program import NOWHERE

from bao_backup.core.schedule.duration import parse_duration

pytestmark = pytest.mark.servers

PAGE = "docs/start/compose.md"
BLOCKS = {block.name: block for block in blocks_of((ROOT / PAGE).read_text(encoding="utf-8"))}
(COMPOSE_FILE,) = (step.text for step in steps_of(PAGE) if step.language == YAML)
BUCKET = "compose"
RIGHT, WRONG = {"password": "right"}, {"password": "wrong"}


@pytest.fixture
def project(tmp_path):
    """A folder with the page's `compose.yaml`."""
    folder = tmp_path / "project"
    folder.mkdir()
    (folder / "compose.yaml").write_text(COMPOSE_FILE)
    return folder


@pytest.fixture
def sandbox(image_archive, tmp_path):
    """A sandbox that keeps the test's mounts off the host. Like the image, it needs root."""
    assert image_archive.exists()
    with Sandbox(tmp_path, []) as sandbox:
        yield sandbox


@pytest.fixture
def docker(image_archive, sandbox, project, tmp_path):
    """The command line of `compose_engine`. The image is unpacked in memory, where it is quick to delete."""
    folder = tmp_path / "engine"
    (folder / "rootfs").mkdir(parents=True)
    (folder / "docker-compose").symlink_to(build.binary("docker-compose"))
    subprocess.run(sandbox.inside(["mount", "-t", "tmpfs", "none", folder / "rootfs"]), check=True)
    settings = unpack(image_archive, sandbox.path(folder / "rootfs"))
    # Containers share the host's network, so they need their own port and must not query cloud metadata.
    settings["Env"] += [
        f"BAO_BACKUP_SERVE_LISTEN=127.0.0.1:{free_ports(1)[0]}",
        "AWS_EC2_METADATA_DISABLED=true",
        f"AWS_METADATA_ENDPOINT={NOWHERE}",
        *("TERM=dumb", "COLUMNS=1000"),
    ]
    (folder / "image.json").write_text(json.dumps(settings))
    engine = [sys.executable, "-I", compose_engine.__file__, folder]
    yield shlex.join(sandbox.inside(["env", "--chdir", project, *engine]))
    for container in folder.glob("containers/*"):
        runc = [debian.program("runc"), "--root", container.parent]
        subprocess.run([*runc, "delete", "--force", container.name], check=True)


def unpack(image_archive, rootfs):
    """Unpack the image and return its settings. Adds bash, which only the real base image has."""
    shell = Layer()
    add_programs(shell, "bash")
    shell.save(rootfs.with_name("bash.tar"))
    subprocess.run(
        ["tar", "--extract", "--directory", rootfs, "--file", rootfs.with_name("bash.tar")], check=True
    )
    rootfs.chmod(0o755)
    return unpack_image(image_archive, rootfs)


class Reader:
    """Follows the page in a root shell."""

    def __init__(self, terminal, project, cluster, minio):
        self.terminal, self.project, self.cluster, self.minio = terminal, project, cluster, minio
        self.administrator = Administrator(project.parent, cluster, minio)

    def run(self, text, answers=(), shown=""):
        """Run commands, which must succeed and print no warnings except those that the page shows."""
        pasted = self.terminal.paste(text, answers)
        assert (pasted.failed, alarms(pasted.printed, shown)) == ("", []), pasted.printed
        assert not_printed(shown, pasted.printed) == []
        assert self.cluster.root_token not in pasted.printed
        return pasted.printed

    def paste(self, heading, number=1, answers=()):
        """Run a block of the page."""
        block = BLOCKS[heading, number]
        return self.run(block.text, answers, block.prints)

    def keys(self, user):
        """Return the prompts for the access keys of one user of the store, with their answers."""
        access_key, secret_key = self.administrator.keys_of(f"compose-{user}").values()
        return ("Access key ID", access_key), ("Its secret key", secret_key)

    def health_check(self):
        """The exit code of the container's health check."""
        return int(self.terminal.paste("docker compose healthcheck backup; echo $?").printed.split()[-1])


@pytest.fixture
def reader(project, docker, server_binary, authority, pod_minio, tmp_path):
    """A reader with a cluster of its own, because the page rolls the cluster back."""
    pod_minio.root.make_bucket(BUCKET)
    with (
        RaftCluster(tmp_path / "server", server_binary, authority=authority) as cluster,
        Terminal(project, {"PATH": debian.PATH, "HOME": str(tmp_path)}) as terminal,
    ):
        reader = Reader(terminal, project, cluster, pod_minio)
        reader.run(f'docker() {{ {docker} "$@"; }}')
        yield reader


def test_the_pages_compose_file_is_valid_and_hides_admin_token_and_safe_from_the_service(project):
    """The service of the Docker Compose page mounts only /config and /state.

    It gets neither the administrator's token nor the safe, the folder with the files for a recovery. Its
    `stop_grace_period` is also well above the program's own `--grace`.
    """
    command = [build.binary("docker-compose"), "config", "--format", "json"]
    variables = {"HOME": str(project), "BAO_TOKEN": "of-the-administrator"}
    done = subprocess.run(command, cwd=project, env=variables, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    (service,) = json.loads(done.stdout)["services"].values()
    assert variables["BAO_TOKEN"] not in done.stdout
    mounts = {volume["target"]: volume.get("read_only", False) for volume in service["volumes"]}
    assert mounts == {"/config": True, "/state": False}
    assert service["image"] in BLOCKS["Build the image", 1].text.split()
    grace = service["command"][service["command"].index("--grace") + 1]
    assert (parse_duration(service["stop_grace_period"]) - parse_duration(grace)).total_seconds() > 20


def test_the_compose_page_leads_from_an_empty_folder_to_backups_and_restores(reader, tmp_path):
    """A failed backup then fails the health check, and a new host is set up from the saved recovery files."""
    reader.cluster.write_secret("app/db", RIGHT)
    with Hook() as hook:
        set_up(reader, hook)
        drawer = (reader.project / "safe").rename(tmp_path / "drawer")
        reader.paste("Create the project")
        start(reader)
        restore(reader)
        fail_a_backup(reader)
        reader.run("docker compose stop backup")
        replace_the_host(reader, drawer)


def set_up(reader, hook):
    """Answer the set-up's questions, and grant the permissions that its script lists."""
    cluster, config = reader.cluster, reader.project / "config"
    reader.paste("Create the project")
    login = with_values(BLOCKS["Log in", 1].text, {"BAO_ADDR": cluster.addresses[0]})
    reader.run(login, [("Token: ", cluster.root_token)])
    shutil.copy(cluster.ca_file, config / "ca.crt").chmod(0o644)
    answers = [
        ("servers' CA", "/config/ca.crt"),
        ("Name of the cluster", ""),
        ("Target", f"s3://{BUCKET}?endpoint={reader.minio.url}&pathStyle=true"),
        *reader.keys("backup"),
        ("File with the store's CA", "/config/ca.crt"),
        *reader.keys("prune"),
        ("Offsite target", ""),
        ("Ping URL", ""),
        ("URL to notify", hook.address),
        ("Continue?", "y"),
    ]
    reader.paste("Set it up", answers=answers)
    reader.administrator.paste(f"cd {shlex.quote(str(reader.project))}\n{BLOCKS['Set it up', 2].text}")


def start(reader):
    """Start the service, with a schedule that is not due during the test."""
    document = reader.project / "config/clusters.yaml"
    schedule = f"schedule: 0 {(datetime.now(UTC).hour + 12) % 24} * * *"
    document.write_text(re.sub("schedule: .*", schedule, document.read_text()))
    reader.paste("Start it")
    assert reader.health_check() == 0


def restore(reader):
    """Restore one secret and then the whole cluster, while the service runs and without the safe."""
    cluster = reader.cluster
    reader.paste("Restore")
    cluster.call_api("DELETE", "secret/app/db")
    reader.paste("Restore", 2, [("Unseal key 1", cluster.unseal_key), ("Write it?", "yes")])
    assert cluster.read_secret("app/db") == RIGHT
    cluster.write_secret("app/db", WRONG)
    reader.paste("Restore", 3, [("to continue", "default/vault")])
    assert list(reader.project.glob("state/restores/*/claim")), "the restore took no lock of the service"
    assert cluster.read_secret("app/db") == RIGHT


def fail_a_backup(reader):
    """Make a backup fail, and wait for the health check to exit 1, the only failure code Docker allows."""
    (reader.project / "config/secrets/login/secret_id").write_text("revoked")
    assert reader.terminal.paste("docker compose exec backup bao-backup trigger vault --wait").failed
    wait_until("the health check to fail", reader.health_check, equals=1, seconds=10)


def replace_the_host(reader, drawer):
    """Wipe the host, test the safe by its own README in the container's shell, and set up again from it."""
    reader.run("rm -r config state safe")
    reader.paste("Create the project")
    shutil.copytree(drawer, reader.project / "safe", dirs_exist_ok=True)
    blocks = blocks_of((drawer / "README.md").read_text())
    script = [block.text for block in blocks if block.heading in ("Start here", "Test the safe")]
    (reader.project / "safe/pasted.sh").write_text("\n".join(script))
    (_, access_key), (_, secret_key) = reader.keys("backup")
    typed = [("$ ", "set -e; . pasted.sh; exit"), ("KEY_ID: ", access_key), ("ACCESS_KEY: ", secret_key)]
    reader.paste("After a disaster", answers=typed)
    reader.paste("Set it up", answers=[*reader.keys("backup"), *reader.keys("prune"), ("Continue?", "y")])
