"""The site on which the manual is followed: its servers, its folder, and its values for the examples."""

import os
import re
from contextlib import contextmanager
from datetime import UTC, datetime

import yaml
from tests.harness import debian, trust
from tests.harness.ports import free_ports
from tests.harness.process import wait_until
from tests.servers.barrier.filled import rekey, wait_for_kv
from tests.servers.manual.administrator import Administrator
from tests.servers.program import NOWHERE

CLUSTER = "default/vault"
BUCKET, PREFIX, SECOND_BUCKET = "backups", "team-a", "elsewhere"
PASSWORD = "the-right-one"
#: A fake `crontab` program, so that the reader never changes the machine's real crontab.
_CRONTAB = """#!/bin/sh
case $1 in
  -l) cat ~/crontab ;;
  -) cat > ~/crontab.new && mv ~/crontab.new ~/crontab ;;
  *) exit 1 ;;
esac
"""


class ManualSite:
    """An OpenBao and a MinIO with TLS, a webhook, a dead man's switch, and the folder with the document."""

    def __init__(self, home, cluster, minio, hook, pings, programs):
        """`programs` is the part of the reader's PATH that has bao-backup."""
        self._programs = programs
        self.home, self.cluster, self.minio = home, cluster, minio
        self.hook, self.pings = hook, pings
        self.folder = home / "work"
        self.document = self.folder / "clusters.yaml"
        self.safe = home / "safe"
        self.target = f"s3://{BUCKET}/{PREFIX}?endpoint={minio.url}"
        self.administrator = Administrator(home, cluster, minio)
        self.unseal_keys = rekey(cluster, 3, 2)[:2]
        #: The daily slot is about 12 hours away, so no scheduled backup starts during the test.
        self.schedule = f"0 {(datetime.now(UTC).hour + 12) % 24} * * *"
        #: Maps a pattern for each example value on the pages to this site's value.
        self.examples = {
            r"https://s3\.example": minio.url,
            r", https://vault-[12]\.example:8200": "",  # the how-to pages are followed on one node
            r"https://(vault-\d|new)\.example:8200": cluster.addresses[0],
            r"BUCKET/PREFIX": f"{BUCKET}/{PREFIX}",
            r"(/etc/[\w-]+/|(?<= ))ca\.crt": str(cluster.ca_file),
            r"/etc/(bao-backup|vault\.d)": str(self.folder),
            r"\{provider: file, path: /var/backups/bao\}": "{}",  # the primary target stays
            r'"0 \d+ \* \* [*\d]"': f'"{self.schedule}"',
        }
        for bucket in (BUCKET, SECOND_BUCKET):
            minio.root.make_bucket(bucket)
        cluster.call_api("DELETE", "sys/mounts/secret")
        cluster.call_api("PUT", "sys/mounts/secret", {"type": "kv", "options": {"version": "2"}})
        for name in ("db", "smtp"):
            self.set_password(name, PASSWORD)
        (home / "bin").mkdir()
        (home / "bin/bao").symlink_to(cluster.binary)
        self.write("../bin/crontab", _CRONTAB).chmod(0o700)
        debian.require("age", "age-keygen")

    def bare_variables(self):
        """Return the minimal environment of a cron or systemd job.

        Further variables keep the job away from the machine's state directory, ports and metadata service.
        """
        return {
            "PATH": "/usr/bin:/bin",
            "HOME": str(self.home),
            "STATE_DIRECTORY": str(self.home / "state"),
            "BAO_BACKUP_SERVE_LISTEN": f"127.0.0.1:{free_ports(1)[0]}",
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": NOWHERE,
            "AWS_METADATA_ENDPOINT": NOWHERE,
        }

    def variables(self):
        """Return the environment of the reader's shell, which has no login yet and reaches no cloud."""
        return {
            **trust.OF_TESTS,
            **self.bare_variables(),
            "PATH": f"{self.home / 'bin'}:{self._programs}:{os.environ['PATH']}",
            "LANG": "C.UTF-8",
            "TERM": "dumb",
            "COLUMNS": "1000",  # no line is wrapped
            "NO_COLOR": "1",
            "BAO_ADDR": self.cluster.addresses[0],
            "BAO_CACERT": str(self.cluster.ca_file),
            "SSL_CERT_FILE": str(self.cluster.ca_file),
            "AWS_ENDPOINT_URL": self.minio.url,  # for the examples that would go to Amazon
        }

    def fill_in(self, text):
        """Return the text of a page with the example values replaced by this site's."""
        for example, value in self.examples.items():
            text = re.sub(example, value, text)
        return text

    def read_document(self):
        """Return the parsed `clusters.yaml`."""
        return yaml.safe_load(self.document.read_text())

    def write(self, name, content):
        """Write a file with mode 0600 below the site's folder, and return its path."""
        file = (self.folder / name).resolve()
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        file.touch(mode=0o600)
        file.write_text(content)
        return file

    def backups(self, bucket=BUCKET, kind=""):
        """Return the keys of a bucket's backups of one class, oldest first."""
        receipt = re.compile(rf".*/{kind}[\d-]+T[\d-]+Z-\w{{8}}\.snap(\.age)?\.json")
        modified = self.minio.root.modified_times(bucket)
        # The ID at the end of a key is random, so it cannot order backups of the same second.
        keys = sorted(
            filter(receipt.fullmatch, modified), key=lambda key: (key.rpartition("-")[0], modified[key])
        )
        return [key.removesuffix(".json") for key in keys]

    @contextmanager
    def awaiting_a_copy(self):
        """After the block, wait until the manager has put a new backup into the second target."""
        before = self.backups(SECOND_BUCKET)
        yield
        wait_until("a copy", lambda: self.backups(SECOND_BUCKET)[-1] not in before, seconds=30, every=0.2)

    def set_password(self, name, password):
        """Write one of the application's secrets."""
        wait_for_kv(self.cluster, f"secret/data/app/{name}", {"password": password})

    def password(self, name):
        """Read one of the application's secrets."""
        return self.cluster.call_api("GET", f"secret/data/app/{name}")["data"]["data"]["password"]
