"""The Debian package, under a real systemd: from `apt install` to a backup and a drill."""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

import pytest
from tests.deploy.rendering import ROOT
from tests.harness import build, debian
from tests.harness.certificates import Authority
from tests.harness.environment import for_downloads
from tests.harness.modules import LOAD_KEY_SERVICES
from tests.harness.page import blocks_of
from tools import conda
from tools.release import bundled_python, project_version

pytestmark = [
    pytest.mark.servers,
    # Building the package, or one trial, takes up to ten minutes beside all other parts.
    pytest.mark.timeout(2700),
    pytest.mark.skipif(not shutil.which("dpkg-deb"), reason="needs Debian or Ubuntu"),
]
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to boot a copy of this machine")

MONITORING = ROOT / "docs/how-to/monitoring.md"
#: The minor version.
GLIBC_OF_UBUNTU_22_04 = 35
SERVER = {
    "storage": {"raft": {"path": "/tmp/raft", "node_id": "one", "performance_multiplier": 1}},
    "listener": {"tcp": {"address": "127.0.0.1:8200", "tls_disable": True}},
    "api_addr": "http://127.0.0.1:8200",
    "cluster_addr": "https://127.0.0.1:8201",
}
SERVER_WITH_TLS = SERVER | {
    "listener": {
        "tcp": {
            "address": "127.0.0.1:8200",
            "tls_cert_file": "/trial/ca/server.crt",
            "tls_key_file": "/trial/ca/server.key",
        }
    },
    "api_addr": "https://127.0.0.1:8200",
}
#: The start of each trial: a running server, and the installed package.
PROLOGUE = """
export DEBIAN_FRONTEND=noninteractive LC_ALL=C HOME=/tmp AWS_EC2_METADATA_DISABLED=true
export BAO_ADDR=$(jq -r .api_addr /trial/server.json)
trap 'journalctl --no-pager -u bao-backup' ERR
eventually() { for _ in $(seq 400); do if "$@" >/dev/null 2>&1; then return; fi; sleep 0.5; done; "$@"; }
says() { local words=$1; shift; "$@" | grep -E "$words"; }
cp /trial/bao /usr/local/bin/bao
# As Vault's packages do.
setcap cap_ipc_lock=+ep /usr/local/bin/bao
mkdir /tmp/raft
bao server -config=/trial/server.json >/tmp/server.log 2>&1 &
# Only for these commands, so that bao-backup gets no CA from the environment.
if [ -e /trial/ca ]; then export BAO_CACERT=/trial/ca/ca.crt; fi
eventually says Initialized bao status
bao operator init -key-shares=1 -key-threshold=1 >/tmp/init
bao operator unseal "$(sed -n 's/^Unseal Key 1: //p' /tmp/init)" >/dev/null
TOKEN=$(sed -n 's/^Initial Root Token: //p' /tmp/init)
eventually env BAO_TOKEN="$TOKEN" bao token lookup
unset BAO_CACERT

apt-get install --quiet --yes /trial/bao-backup_*.deb >/dev/null
"""
TRIAL = """
bao-backup --version
kubectl-bao_backup --version
# The user's own libraries cannot replace the package's.
user_site=$(/usr/lib/bao-backup/bin/python -c 'import site; print(site.getusersitepackages())')
mkdir -p "$user_site"
echo 'import os; os._exit(1)' > "$user_site/broken.pth"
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

# An upgrade restarts both services but no other unit, and removes what an earlier Python has written.
systemd-run --quiet --unit=bao-backup-nightly sleep 600
pids() { systemctl show --value --property=MainPID bao-backup bao-backup-{staging,nightly} | grep .; }
pids > /tmp/pids
mkdir -p /usr/lib/bao-backup/lib/python3.11/site-packages/__pycache__
apt-get install --quiet --yes --reinstall /trial/bao-backup_*.deb >/dev/null
test "$(pids | grep -xFf /tmp/pids)" = "$(tail -n 1 /tmp/pids)"
systemctl is-active bao-backup
systemctl is-active bao-backup-staging
test ! -e /usr/lib/bao-backup/lib/python3.11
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

# With -O, Python writes bytecode that dpkg does not know.
/usr/lib/bao-backup/bin/python -O -c 'import bao_backup'
apt-get remove --quiet --yes bao-backup >/dev/null
test ! -e /usr/lib/bao-backup
test -s /etc/ssl/certs/ca-certificates.crt
test -s /usr/share/zoneinfo/UTC
"""
RECEIVER = """
from http.server import BaseHTTPRequestHandler, HTTPSServer

class Accept(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(204)
        self.end_headers()

keys = {"certfile": "/trial/ca/server.crt", "keyfile": "/trial/ca/server.key"}
HTTPSServer(("127.0.0.1", 8443), Accept, **keys).serve_forever()
"""
#: `server` has to trust OpenBao through the system. `store` is told OpenBao's CA, but not that of its store.
TRUSTING_CLUSTERS = """
apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata: {name: server}
spec:
  connection: {addresses: ["https://127.0.0.1:8200"]}
  backup:
    schedule: "0 2 1 1 *"
    timeZone: Trial/Only
    tokenSecretRef: {name: token}
    target: {provider: file, path: /var/backups/bao}
---
apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata: {name: store}
spec:
  connection: {addresses: ["https://127.0.0.1:8200"], caFile: /etc/bao-backup/ca.crt}
  backup:
    schedule: "0 2 1 1 *"
    tokenSecretRef: {name: token}
    target:
      endpoint: https://127.0.0.1:9000
      bucket: backups
      region: us-east-1
      usePathStyle: true
      credentialsSecretRef: {name: store}
"""
TRUST_TRIAL = """
fails() {
  local words=$1 code=0
  shift
  "$@" >/tmp/said 2>&1 || code=$?
  cat /tmp/said
  test $code != 0 && grep -qE "$words" /tmp/said
}
python=/usr/lib/bao-backup/bin/python
$python /trial/receiver.py 2>/dev/null &
install -D /trial/ca/server.crt /tmp/certs/public.crt
install -D /trial/ca/server.key /tmp/certs/private.key
mkdir -p /tmp/minio/backups
MINIO_ROOT_USER=trial MINIO_ROOT_PASSWORD=trial-secret MINIO_BROWSER=off MINIO_UPDATE=off \\
  /trial/minio server /tmp/minio --address 127.0.0.1:9000 --certs-dir /tmp/certs >/tmp/minio.log 2>&1 &
eventually curl --fail --cacert /trial/ca/ca.crt https://127.0.0.1:9000/minio/health/cluster
eventually curl --fail --cacert /trial/ca/ca.crt --data x https://127.0.0.1:8443

install -d -o bao-backup -g bao-backup -m 700 /var/backups/bao
cd /etc/bao-backup
mkdir secrets/{token,store}
printf %s "$TOKEN" > secrets/token/token
printf trial > secrets/store/accessKeyId
printf trial-secret > secrets/store/secretAccessKey
cp /trial/clusters.yaml /trial/ca/ca.crt .
chown -R root:bao-backup .
chmod -R u=rwX,g=rX,o= .

# A zone that only the system has.
fails timeZone bao-backup serve --dry-run --config clusters.yaml
install -D -m 644 /usr/share/zoneinfo/Asia/Tokyo /usr/share/zoneinfo/Trial/Only
systemctl set-environment AWS_EC2_METADATA_DISABLED=true
systemctl enable --now bao-backup
eventually says 12-31T17:00:00Z bao-backup status --output json
fails ^0 grep -cz ^SSL_CERT "/proc/$(systemctl show --value -p MainPID bao-backup)/environ"

# A CA that only the system has. The service needs no restart.
notify() { bao-backup notify test --notify https://127.0.0.1:8443/hook; }
# Without --wait: the manager holds back a backup until it trusts the server.
bao-backup trigger server
bao-backup trigger store
eventually says 'server BackupBlocked: ServerUntrusted' journalctl -u bao-backup
eventually says 'store BackupFailed: StorageUntrusted' journalctl -u bao-backup
fails certificate notify
install -m 644 ca.crt /usr/local/share/ca-certificates/trial.crt
update-ca-certificates >/dev/null
bao-backup trigger server --wait --timeout 3m
bao-backup trigger store --wait --timeout 3m
notify
# Each variable replaces one of OpenSSL's two defaults, and the other one is enough.
SSL_CERT_FILE=/nowhere notify
SSL_CERT_DIR=/nowhere notify
SSL_CERT_FILE=/nowhere SSL_CERT_DIR=/nowhere fails certificate notify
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


@pytest.fixture(scope="module")
def package(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The package. Its folder was also the build's temporary folder."""
    folder = tmp_path_factory.mktemp("package")
    run(ROOT / "deploy" / "deb" / "build", folder, PYTHON=sys.executable, TMPDIR=str(folder))
    (built,) = folder.glob("bao-backup_*.deb")
    return built


@pytest.fixture(scope="module")
def tree(package: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The package's files, unpacked."""
    folder = tmp_path_factory.mktemp("tree")
    run("dpkg-deb", "--extract", package, folder)
    return folder


def regular_files(folder: Path) -> list[Path]:
    """Return the files below a folder, without following links."""
    return [path for path in folder.rglob("*") if path.is_file(follow_symlinks=False)]


def prepare_trial(folder: Path, package: Path, server: Path, files: Mapping[str, str]) -> None:
    """Fill the folder that becomes /trial."""
    folder.mkdir(exist_ok=True)
    shutil.copy(package, folder)
    shutil.copy(server, folder / "bao")
    for name, text in files.items():
        (folder / name).write_text(text)


def run_trial(folder: Path, script: str) -> str:
    """Run `PROLOGUE` and the script on an isolated copy of this machine. Return the log, or fail with it."""
    debian.require("systemd", "systemd-analyze")
    debian.require("libcap2-bin", "setcap")
    debian.require("jq", "jq")
    (folder / "run").write_text(f"{PROLOGUE}{script}echo the end\n")
    machine = folder.with_name("machine")
    machine.mkdir()
    own = ("unshare", "--mount", "--cgroup", "--propagation", "private")
    done = subprocess.run(
        [*own, "sh", Path(__file__).with_name("machine.sh"), machine, folder],
        capture_output=True,
        text=True,
        check=False,
    )
    log = (folder / "log").read_text() if (folder / "log").exists() else done.stderr
    assert log.endswith("the end\n"), log
    return log


def test_the_package_depends_on_no_python_and_no_release_of_the_distribution(package: Path) -> None:
    depends = run("dpkg-deb", "--field", package, "Depends").strip().split(", ")
    # gRPC needs libstdc++6. This machine has all of them anyway, so the trials would not miss one.
    assert {each.split()[0] for each in depends} == {
        *("libc6", "libstdc++6", "adduser", "ca-certificates", "tzdata")
    }
    assert package.name == f"bao-backup_{project_version()}_{bundled_python.own_architecture()}.deb"


def test_no_binary_needs_a_newer_glibc_than_the_package_depends_on(package: Path, tree: Path) -> None:
    declared = re.search(r"libc6 \(>= 2\.(\d+)\)", run("dpkg-deb", "--field", package, "Depends"))
    contents = (file.read_bytes() for file in regular_files(tree))
    binaries = (content for content in contents if content.startswith(b"\x7fELF"))
    needed = {int(minor) for binary in binaries for minor in re.findall(rb"\0GLIBC_2\.(\d+)", binary)}
    assert max(needed) <= int(declared[1]) <= GLIBC_OF_UBUNTU_22_04


def test_only_root_can_change_the_packages_files_and_everybody_can_read_them(package: Path) -> None:
    entries = [line for line in run("dpkg-deb", "--contents", package).splitlines() if line[0] != "l"]
    assert {tuple(line[1:].split()[:2]) for line in entries} == {
        ("rwxr-xr-x", "root/root"),
        ("rw-r--r--", "root/root"),
    }


def test_the_package_keeps_no_path_of_the_machine_that_built_it(package: Path, tree: Path) -> None:
    paths = re.compile(b"|".join(re.escape(bytes(path)) for path in (package.parent, Path(sys.prefix))))
    assert [file for file in regular_files(tree) if paths.search(file.read_bytes())] == []
    assert [
        link for link in tree.rglob("*") if link.is_symlink() and paths.search(bytes(link.readlink()))
    ] == []


def test_the_package_has_the_licence_of_each_conda_package(tree: Path) -> None:
    pinned = {each.name for each in conda.pins(bundled_python.lock_of(bundled_python.own_architecture()))}
    licenses = tree / bundled_python.LICENSES
    assert set(re.findall(r"^(\S+) \S+ \(\S+\): ", (licenses / "README").read_text(), re.MULTILINE)) == pinned
    # SQLite is in the public domain.
    assert {name for name in pinned if not regular_files(licenses / name)} <= {"libsqlite"}


@needs_root
def test_the_installed_deb_package_runs_backups_and_drills_under_systemd(
    tmp_path: Path, package: Path, server_binary: Path
) -> None:
    """`TRIAL` uses the package's unit and those of `init --production`, then upgrades and removes it."""
    debian.require("prometheus", "promtool")
    blocks = {block.heading: block.text for block in blocks_of(MONITORING.read_text())}
    files = {
        "server.json": json.dumps(SERVER),
        "load_key_services.py": LOAD_KEY_SERVICES,
        "listen.sh": blocks["Scrape from another machine"].replace("10.0.0.5", "127.0.0.2"),
        "second.sh": blocks["Serve a second cluster"],
    }
    prepare_trial(tmp_path / "trial", package, server_binary, files)
    log = run_trial(tmp_path / "trial", TRIAL)
    assert log.count(run(sys.executable, "-m", "bao_backup", "--version")) == 2
    assert re.search(r"drills +Passed", log)


@needs_root
def test_the_packages_python_uses_the_systems_cas_and_time_zones(
    tmp_path: Path, package: Path, server_binary: Path
) -> None:
    """OpenBao, the store and the webhook each have their own client: http.client, obstore and urllib3."""
    debian.require("curl", "curl")
    trial = tmp_path / "trial"
    files = {
        "server.json": json.dumps(SERVER_WITH_TLS),
        "receiver.py": RECEIVER,
        "clusters.yaml": TRUSTING_CLUSTERS,
    }
    prepare_trial(trial, package, server_binary, files)
    shutil.copy(build.binary("minio"), trial)
    Authority(trial / "ca").issue("server")
    run_trial(trial, TRUST_TRIAL)
