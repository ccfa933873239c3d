"""Stands in for `docker compose`: runs what the real `docker-compose config` prints, with runc.

    python compose_engine.py FOLDER compose up|run|exec|stop|healthcheck ...

FOLDER holds `docker-compose`, the unpacked image in `rootfs`, and its settings in `image.json`. Containers
share the machine's network. `healthcheck SERVICE` is not Compose's: it runs the service's check once.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path


class Engine:
    """Runs the services of the working directory's project. Each command returns its exit code."""

    def __init__(self, folder):
        self._folder = folder
        self._runc = ["runc", "--root", str(folder / "containers")]
        self._image = json.loads((folder / "image.json").read_text())
        config = [folder / "docker-compose", "--profile", "*", "config", "--format", "json"]
        self._services = json.loads(subprocess.check_output(config))["services"]

    def up(self):
        """Start the one service without a profile, and wait until it is healthy."""
        (name,) = (name for name, service in self._services.items() if "profiles" not in service)
        service = self._services[name]
        bundle = self._bundle(service, [*self._image["Entrypoint"], *service["command"]], terminal=False)
        (self._folder / name).write_text(bundle.name)
        with (self._folder / f"{name}.log").open("a") as log:
            command = [*self._runc, "run", "--detach", "--bundle", bundle, bundle.name]
            subprocess.run(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, check=True)
        while self.healthcheck(name, stdout=subprocess.DEVNULL) != 0:
            if not self._is_running(name):
                sys.exit((self._folder / f"{name}.log").read_text())
            time.sleep(0.5)
        return 0

    def run(self, words):
        """Run a command in a new container, at this terminal."""
        parser = argparse.ArgumentParser()
        parser.add_argument("--workdir")
        parser.add_argument("--entrypoint", nargs=1, default=self._image["Entrypoint"])
        parser.add_argument("service")
        parser.add_argument("command", nargs=argparse.REMAINDER)
        given = parser.parse_args(words)
        service = self._services[given.service] | {"working_dir": given.workdir}
        bundle = self._bundle(service, given.entrypoint + given.command, terminal=os.isatty(0))
        return subprocess.call([*self._runc, "run", "--bundle", bundle, bundle.name])

    def execute(self, name, command, stdout=None):
        """Run a command in the service's container."""
        command = [*self._runc, "exec", self._container(name), *command]
        return subprocess.call(command, stdin=subprocess.DEVNULL, stdout=stdout)

    def healthcheck(self, name, stdout=None):
        """Run the service's health check."""
        form, line = self._services[name]["healthcheck"]["test"]
        assert form == "CMD-SHELL"
        return self.execute(name, ["/bin/sh", "-c", line], stdout)

    def stop(self, name):
        """Send SIGTERM, which process 1 ignores unless it has a handler, and wait until it exits."""
        subprocess.run([*self._runc, "kill", self._container(name), "TERM"], check=True)
        while self._is_running(name):
            time.sleep(0.1)
        return 0

    def _container(self, name):
        return (self._folder / name).read_text()

    def _is_running(self, name):
        state = json.loads(subprocess.check_output([*self._runc, "state", self._container(name)]))
        return state["status"] == "running"

    def _bundle(self, service, command, *, terminal):
        """Write runc's default configuration with the service's settings, and return its folder."""
        bundle = Path(tempfile.mkdtemp(prefix="compose-", dir=self._folder))
        subprocess.run(["runc", "spec", "--bundle", bundle], check=True)
        spec = json.loads((bundle / "config.json").read_text())
        uid, gid = map(int, service["user"].split(":"))
        variables = [f"{name}={value}" for name, value in service["environment"].items() if value is not None]
        assert service["cap_drop"] == ["ALL"]
        spec["root"] = {"path": str(self._folder / "rootfs"), "readonly": service["read_only"]}
        spec["hostname"] = bundle.name
        spec["process"] = {
            "terminal": terminal,
            "user": {"uid": uid, "gid": gid},
            "args": command,
            "env": self._image["Env"] + variables,
            "cwd": service.get("working_dir") or self._image["WorkingDir"],
            "capabilities": {},
            "noNewPrivileges": "no-new-privileges:true" in service["security_opt"],
        }
        spec["mounts"] += _mounts(service)
        spec["linux"]["namespaces"].remove({"type": "network"})
        (bundle / "config.json").write_text(json.dumps(spec))
        return bundle


def _mounts(service):
    for path in service["tmpfs"]:
        yield {"type": "tmpfs", "source": "tmpfs", "destination": path, "options": ["noexec", "nosuid"]}
    for volume in service["volumes"]:
        assert volume["type"] == "bind"
        options = ["rbind", "ro" if volume.get("read_only") else "rw"]
        yield {
            "type": "bind",
            "source": volume["source"],
            "destination": volume["target"],
            "options": options,
        }


def main(folder, *words):
    """Run one command of `docker`."""
    engine = Engine(Path(folder))
    match words:
        case ["compose", "up", "--wait"]:
            return engine.up()
        case ["compose", "run", "--rm", *rest]:
            return engine.run(rest)
        case ["compose", "exec", name, *command]:
            return engine.execute(name, command)
        case ["compose", "healthcheck", name]:
            return engine.healthcheck(name)
        case ["compose", "stop", name]:
            return engine.stop(name)
        case _:
            raise NotImplementedError(words)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
