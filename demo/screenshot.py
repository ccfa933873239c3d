"""Takes screenshots of the status page and of the auditor's report with Chromium.

make screenshot

The report covers a week of real backups, made with the clock set back. The status page shows the fictional
clusters of `demo.fleet`.
"""

import subprocess
import sys
import tempfile
from datetime import UTC, datetime, timedelta
from pathlib import Path

import yaml
from tests.harness.chromium import chromium

from demo.fleet import clusters, showing
from demo.picture import IMAGES
from demo.stage import Stage, stage

STATUS_HEIGHT = 700
REPORT_HEIGHT = 1105
#: The age in days of the first backup, and of the backup that is opened with the unseal keys.
DAYS, OPENED = 7, 1
#: A script that runs bao-backup with the clock set to its first argument.
AT = """
import sys, time_machine
time_machine.travel(sys.argv.pop(1), tick=True).start()
from bao_backup.cli.main import run
run()
"""


class Week:
    """Runs commands on a stage, with the clock set to times in the past week."""

    def __init__(self, place: Stage) -> None:
        self._place = place
        self._document = place.work / "vault.yaml"

    def run(self, days: float, *arguments: str) -> str:
        """Run a command with the clock set `days` back, and return its output."""
        today = datetime.now(UTC).replace(hour=2, minute=0, second=0, microsecond=0)
        moment = (today - timedelta(days=days)).isoformat()
        done = subprocess.run(
            [sys.executable, "-c", AT, moment, *arguments],
            cwd=self._place.work,
            env=self._place.environment,
            stdout=subprocess.PIPE,
            text=True,
            check=False,
        )
        if done.returncode != 0:
            raise SystemExit(f"{' '.join(arguments)} ended with {done.returncode}")
        return done.stdout

    def sign(self) -> None:
        """Create a signing key, and add it to the document so that all later commands sign."""
        secret = self._place.work / "secrets" / "signing"
        secret.mkdir()
        public = self.run(DAYS, "key", "generate", str(secret / "signing")).strip()
        document = yaml.safe_load(self._document.read_text())
        document["spec"]["backup"] |= {
            "signing": {"secretRef": {"name": "signing"}},
            "objectives": {"maxAge": "26h", "maxVerifyAge": "2d", "maxDrillAge": "35d"},
            "trustedKeys": [{"publicKey": public}],
        }
        self._document.write_text(yaml.safe_dump(document))

    def report(self) -> str:
        """Run a week of daily backups and checks, and return the HTML report."""
        config = ("--config", "vault.yaml")
        self.sign()
        for days in range(DAYS, -1, -1):
            key = self.run(days, "backup", *config).split()[0]
            self.run(days - 0.05, "verify", *config, key)
            if days == OPENED:
                self.run(days - 0.1, "prove", *config, key, "--unseal-keys", "keys")
        drill = ("drill", *config, "latest", "--unseal-keys", "keys", "--canary", "secret/app/db")
        self.run(-0.1, *drill)
        return self.run(-0.2, "report", *config, "--since", f"{DAYS}d", "--output", "html")


def main() -> None:
    """Take both screenshots."""
    with chromium() as tab, tempfile.TemporaryDirectory() as folder:
        with showing(clusters()) as (url, _):
            tab.open(url)
            tab.photograph(IMAGES / "status.png", most=STATUS_HEIGHT)
        page = Path(folder) / "report.html"
        with stage(Path(folder)) as place:
            page.write_text(place.public(Week(place).report()), encoding="utf-8")
        tab.open(page.as_uri())
        tab.photograph(IMAGES / "report.png", most=REPORT_HEIGHT)


if __name__ == "__main__":
    main()
