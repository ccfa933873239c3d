"""A machine on which an administrator runs `init --production`."""

import sys
import uuid

import yaml
from tests.cli.world import plain_environment
from tests.harness import forks


def contents(folder):
    """Return path -> content for every file below the folder."""
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


class Host:
    """A host. Hosts in one folder share a safe, a target, and a role prefix that is unique to the folder."""

    def __init__(self, folder, cluster, name="host"):
        self.cluster = cluster
        self.folder, self.safe, self.target = folder / name, folder / "my safe", folder / "target"
        self.document = self.folder / "clusters.yaml"
        self.record = self.folder / "clusters.yaml.safe-record"
        self.prefix = f"r{uuid.uuid5(uuid.NAMESPACE_URL, str(folder)).hex[:8]}"
        self.variables = plain_environment(
            BAO_ADDR=cluster.leader().url,
            BAO_CACERT=str(cluster.ca_file),
            BAO_TOKEN=cluster.root_token,
            PATH="/nowhere",
        )

    def command(self, *options):
        """Return the `init --production` command line, without the options that a prompt can supply."""
        fixed = ("--file", self.document, "--safe", self.safe, "--role-prefix", self.prefix)
        return [sys.executable, "-m", "bao_backup", "init", "--production", *map(str, (*fixed, *options))]

    def init(self, *options, code=0):
        """Run `init` non-interactively, as Ansible would.

        Assert its exit code, and that no secret is shown.
        """
        done = forks.run(
            self.command("--non-interactive", "--target", self.target, *options), env=self.variables
        )
        assert done.returncode == code, done.stderr
        for secret in (self.cluster.root_token, "AGE-SECRET-KEY"):
            assert secret not in done.stdout + done.stderr
        return done

    def run(self, *arguments, config=None, code=0):
        """Run another command, without the administrator's variables."""
        command = [sys.executable, "-m", "bao_backup", *arguments, "--config", config or self.document]
        done = forks.run(command, env=plain_environment())
        assert done.returncode == code, done.stdout + done.stderr
        return done

    @property
    def role(self):
        """Return the API path of the backup role."""
        return f"auth/approle/role/{self.prefix}-backup"

    @property
    def spec(self):
        """Return the document's `spec`."""
        return yaml.safe_load(self.document.read_text())["spec"]

    @property
    def recipients(self):
        """Return the recipients to which backups are encrypted."""
        return self.spec["backup"]["target"]["encryption"]["recipients"]

    def secret_ids(self):
        """Return the secret ID accessors of the backup role."""
        return self.cluster.call_api("LIST", f"{self.role}/secret-id")["data"]["keys"]

    def policies(self):
        """Return the names of this folder's policies on the server."""
        names = self.cluster.call_api("LIST", "sys/policies/acl")["data"]["keys"]
        return [name for name in names if name.startswith(self.prefix)]
