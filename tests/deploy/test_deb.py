"""The Debian package, under a real systemd: from `apt install` to a backup and a drill."""

import json
import os
import platform
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from tests.deploy.rendering import ROOT
from tests.harness import debian
from tests.harness.environment import for_downloads
from tests.harness.modules import LOAD_KEY_SERVICES
from tests.harness.page import blocks_of

pytestmark = pytest.mark.servers

MONITORING = ROOT / "docs/how-to/monitoring.md"
SERVER = {
    "storage": {"raft": {"path": "/tmp/raft", "node_id": "one", "performance_multiplier": 1}},
    "listener": {"tcp": {"address": "127.0.0.1:8200", "tls_disable": True}},
    "api_addr": "http://127.0.0.1:8200",
    "cluster_addr": "https://127.0.0.1:8201",
}
TRIAL = """
export DEBIAN_FRONTEND=noninteractive LC_ALL=C HOME=/tmp BAO_ADDR=http://127.0.0.1:8200
trap 'journalctl --no-pager -u bao-backup' ERR
eventually() { for _ in $(seq 400); do if "$@" >/dev/null 2>&1; then return; fi; sleep 0.5; done; "$@"; }
says() { local words=$1; shift; "$@" | grep -E "$words"; }
cp /trial/bao /usr/local/bin/bao
# As Vault's packages do.
setcap cap_ipc_lock=+ep /usr/local/bin/bao
mkdir /tmp/raft
bao server -config=/trial/server.json >/tmp/server.log 2>&1 &
eventually says Initialized bao status
bao operator init -key-shares=1 -key-threshold=1 >/tmp/init
bao operator unseal "$(sed -n 's/^Unseal Key 1: //p' /tmp/init)" >/dev/null
TOKEN=$(sed -n 's/^Initial Root Token: //p' /tmp/init)
eventually env BAO_TOKEN="$TOKEN" bao token lookup

apt-get install --quiet --yes /trial/bao-backup_*.deb >/dev/null
bao-backup --version
kubectl-bao_backup --version
/usr/lib/bao-backup/bin/python /trial/load_key_services.py
systemd-analyze verify --man=no /usr/lib/systemd/system/bao-backup.service
promtool check rules /usr/share/bao-backup/alerts.yaml
jq -e .panels /usr/share/bao-backup/dashboard.json >/dev/null

# The package's own unit, with a document that was written by hand.
install -d -o bao-backup -g bao-backup -m 700 /var/backups/bao
cd /etc/bao-backup
mkdir secrets/token
printf %s "$TOKEN" > secrets/token/token
cat > clusters.yaml <<END
apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata: {name: vault}
spec:
  connection: {addresses: ["$BAO_ADDR"]}
  backup:
    schedule: "0 2 * * *"
    tokenSecretRef: {name: token}
    target: {provider: file, path: /var/backups/bao}
    retention: {keepDaily: 7, keepWeekly: 4, keepMonthly: 12, minKeep: 5}
    restoreTest: {schedule: "0 6 * * 0", server: {}}
END
chown -R root:bao-backup .
chmod -R u=rwX,g=rX,o= .
runuser -u bao-backup -- bao-backup check --config clusters.yaml
systemctl enable --now bao-backup
bao-backup trigger vault --wait
sed -i 's/0 6 \\* \\* 0/* * * * */' clusters.yaml
eventually says 'Drill(Completed|Failed)' journalctl -u bao-backup
says DrillCompleted journalctl -u bao-backup
bao-backup health

# The page on monitoring moves the listener.
. /trial/listen.sh
eventually says ^openbao_backup_health curl --silent --noproxy '*' http://127.0.0.2:9180/metrics

# Without what drills need, it says so, and backups go on.
printf '[Service]\\nRestrictNamespaces=true\\n' > /etc/systemd/system/bao-backup.service.d/strict.conf
systemctl daemon-reload
systemctl restart bao-backup
eventually says DrillsImpossible bao-backup health
bao-backup trigger vault --wait

# The recommended set-up, by the commands that it prints. Its own unit takes the place of the package's.
systemctl disable --now bao-backup
rm -r /etc/systemd/system/bao-backup.service.d /var/lib/bao-backup clusters.yaml secrets/*
BAO_TOKEN="$TOKEN" bao-backup init --production --non-interactive --target '/srv/my backups' \\
  --safe /root/safe 2>&1 | tee /tmp/said
test "$(grep -c -e '^warning' -e useradd /tmp/said)" = 1  # nobody is notified
grep -E '^  (sh|systemctl|bao-backup (trigger|check|drill)) ' /tmp/said > /tmp/steps
test "$(wc -l < /tmp/steps)" = 5
. /tmp/steps
says bao-backup stat -c %U '/srv/my backups'/default/vault/*.snap.age
bao-backup health

# A second set-up is not told to replace that unit.
BAO_TOKEN="$TOKEN" bao-backup init --production --non-interactive --target '/srv/my backups' \\
  --cluster staging --file /etc/bao-backup-staging/clusters.yaml --safe /root/second 2>&1 | tee /tmp/said
test "$(grep -c -e systemctl -e chgrp /tmp/said)" = 0
sh /etc/bao-backup-staging/store-permissions.sh
bao-backup backup --config /etc/bao-backup-staging/clusters.yaml
bao-backup trigger vault --wait

# The page on monitoring runs it as a second service.
. /trial/second.sh
says '^openbao_backup_health.name="staging".* 0' curl --silent --noproxy '*' http://127.0.0.1:9181/metrics
systemctl disable --now bao-backup-staging

# One that keeps the default name is told so.
BAO_TOKEN="$TOKEN" bao-backup init --production --non-interactive --target '/srv/my backups' \\
  --file /etc/same/clusters.yaml --safe /root/same 2>&1 | grep 'already backs up default/vault'

# The unit of a set-up behind a proxy reads the file that the printed command writes.
systemctl disable --now bao-backup
# A server accepts a request with a whole URL, so it can stand in for its own proxy.
export BAO_PROXY_ADDR='http://user:pa$$%20@127.0.0.1:8200'
mkdir '/etc/100% third'
BAO_TOKEN="$TOKEN" bao-backup init --production --non-interactive --target /srv/third \\
  --file '/etc/100% third/clusters.yaml' --safe /root/third 2>&1 | tee /tmp/said
grep -E '^  (chgrp|.umask|sh|systemctl) ' /tmp/said > /tmp/steps
. /tmp/steps
grep -qzxF "BAO_PROXY_ADDR=$BAO_PROXY_ADDR" "/proc/$(systemctl show --value -p MainPID bao-backup)/environ"

apt-get remove --quiet --yes bao-backup >/dev/null
test ! -e /usr/lib/bao-backup
echo the end
"""


def run(*command: str | Path, **variables: str) -> str:
    """Run a command; return its output, or fail with its error."""
    done = subprocess.run(
        [str(word) for word in command],
        cwd=ROOT,
        env=for_downloads() | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("dpkg-deb") or not Path("/usr/bin/python3").exists(),
    reason="needs root on Debian or Ubuntu, with Debian's Python",
)
def test_the_installed_deb_package_runs_backups_and_drills_under_systemd(
    tmp_path: Path, server_binary: Path
) -> None:
    """The script `TRIAL` runs on an isolated copy of the host.

    It installs the package, uses its unit and the units that `init --production` writes, and removes the
    package.
    """
    debian.require("systemd", "systemd-analyze")
    debian.require("libcap2-bin", "setcap")
    debian.require("prometheus", "promtool")
    debian.require("jq", "jq")
    trial, machine = tmp_path / "trial", tmp_path / "machine"
    run(ROOT / "deploy" / "deb" / "build", trial, PYTHON=sys.executable)
    (package,) = trial.glob("*.deb")
    system = platform.freedesktop_os_release()
    assert f"_{system['ID']}{system.get('VERSION_ID', '')}" in package.name
    # gRPC needs it. This machine has it anyway, so the trial would not miss it.
    assert "libstdc++6" in run("dpkg-deb", "--field", package, "Depends")
    shutil.copy(server_binary, trial / "bao")
    (trial / "server.json").write_text(json.dumps(SERVER))
    (trial / "load_key_services.py").write_text(LOAD_KEY_SERVICES)
    (trial / "run").write_text(TRIAL)
    blocks = {block.heading: block.text for block in blocks_of(MONITORING.read_text())}
    (trial / "listen.sh").write_text(blocks["Scrape from another machine"].replace("10.0.0.5", "127.0.0.2"))
    (trial / "second.sh").write_text(blocks["Serve a second cluster"])
    machine.mkdir()
    own = ("unshare", "--mount", "--cgroup", "--propagation", "private")
    done = subprocess.run(
        [*own, "sh", Path(__file__).with_name("machine.sh"), machine, trial],
        capture_output=True,
        text=True,
        check=False,
    )
    log = (trial / "log").read_text() if (trial / "log").exists() else done.stderr
    assert log.endswith("the end\n"), log
    assert log.count(run(sys.executable, "-m", "bao_backup", "--version")) == 2
    assert re.search(r"drills +Passed", log)
