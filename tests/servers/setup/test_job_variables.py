"""The scheduled jobs get the settings that `init --production` tested with its shell's variables."""

import os
import subprocess

import pytest
from tests.harness.ports import free_ports
from tests.harness.receivers import Hook
from tests.harness.storage.azurite import ACCOUNT, KEY
from tests.servers.setup.host import Host, contents

pytestmark = pytest.mark.servers


def notifying(host, *lines):
    """Write the receivers to a file, and return the option that names it."""
    file = host.folder.parent / "receivers"
    file.write_text("\n".join(lines))
    return "--notify-file", file


def run_backup_job(host):
    """Run the crontab's first line without the shell's variables."""
    command = (host.folder / "crontab").read_text().splitlines()[0].split(maxsplit=5)[5]
    variables = {"HOME": str(host.folder), "STATE_DIRECTORY": str(host.folder.parent / "state")}
    done = subprocess.run(
        ["/bin/sh", "-c", command], env=variables, capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")


def test_the_printed_command_passes_the_shells_http_proxy_to_the_cron_job(host, tmp_path):
    """`init --production` prints the command. The receiver is reachable only through the proxy.

    `deploy/test_deb` checks that a real systemd reads the same file.
    """
    with Hook() as proxy:
        host.variables["http_proxy"] = proxy.url.replace("://", "://user:pa$$ it's@")
        stderr = host.init(*notifying(host, f"ping=http://127.0.0.1:{free_ports(1)[0]}/alive")).stderr
        assert "warning: this shell has a proxy" in stderr
        assert "pa$$" not in stderr + str(contents(tmp_path))
        (command,) = (line for line in stderr.splitlines() if "proxy.env" in line)
        subprocess.run(["/bin/sh", "-c", command], env=host.variables | {"PATH": os.defpath}, check=True)
        assert (host.folder / "proxy.env").stat().st_mode & 0o077 == 0
        (test,) = proxy.accepted
        run_backup_job(host)
        assert proxy.accepted[-1] is not test
        assert proxy.accepted[-1].headers["proxy-authorization"] == test.headers["proxy-authorization"]


def test_init_does_not_mention_the_shells_proxy_if_all_its_requests_bypass_it(host):
    """Many shells have a proxy that is only for the internet, and exempt local hosts with `no_proxy`."""
    host.variables |= {"http_proxy": "http://127.0.0.1:9", "no_proxy": "127.0.0.1"}
    with Hook() as hook:
        stderr = host.init(*notifying(host, hook.address)).stderr
    assert "has a proxy" not in stderr
    assert "proxy.env" not in (host.folder / "crontab").read_text()


def test_init_on_a_new_host_prints_a_command_that_passes_the_shells_proxy_to_the_jobs(host, tmp_path):
    """The jobs need it for notification receivers, which come from the safe here and not from an option."""
    with Hook() as hook:
        host.init(*notifying(host, hook.address))
    new = Host(tmp_path, host.cluster, "new")
    new.variables["HTTP_PROXY"] = "http://127.0.0.1:9"
    assert 'HTTP_PROXY "$HTTP_PROXY"' in new.init().stderr


def test_an_ssl_cert_file_that_the_service_cannot_read_is_reported_and_not_passed_on(host, authority):
    """`init --production` does write SSL_CERT_DIR, which is readable, to the crontab and the systemd unit."""
    host.variables |= {"SSL_CERT_FILE": str(authority.ca_file), "SSL_CERT_DIR": "/etc"}
    assert "the jobs do not get SSL_CERT_FILE" in host.init().stderr
    for file in ("crontab", "bao-backup.service"):
        text = (host.folder / file).read_text()
        assert ("SSL_CERT_FILE" in text, "SSL_CERT_DIR=/etc" in text) == (False, True)


def test_two_receivers_with_the_same_name_are_both_saved_and_pinged_by_a_backup(host):
    """`init --production` gets two `ping=` lines. It tests both receivers, and the cron job pings both."""
    with Hook() as first, Hook() as second:
        host.init(*notifying(host, f"ping={first.address}", f"ping={second.address}"))
        tests = len(first.accepted), len(second.accepted)
        run_backup_job(host)
        assert len(first.accepted) > tests[0] > 0
        assert len(second.accepted) > tests[1] > 0
    assert len(list((host.safe / "secrets/bao-backup-notify").iterdir())) == 2


def test_the_shells_azure_storage_account_is_saved_in_the_documents(host, azurite, container, tmp_path):
    """`init --production` writes AZURE_STORAGE_ACCOUNT to the host's document and the safe's `restore.yaml`.

    The same options then recognise the finished set-up, and set up a new host without the variable.
    """
    (tmp_path / "maker").write_text(f"AZURE_STORAGE_KEY={KEY}")
    (tmp_path / "pruner").write_text(f"AZURE_STORAGE_SAS_TOKEN={azurite.root.shared_access('racwdl')}")
    options = (
        *("--target", f"azure://{container}?endpoint={azurite.url}"),
        *("--credentials", tmp_path / "maker", "--prune-credentials", tmp_path / "pruner"),
    )
    host.variables["AZURE_STORAGE_ACCOUNT"] = ACCOUNT
    host.init(*options)
    assert "warning: this set-up" not in host.init(*options).stderr
    new = Host(tmp_path, host.cluster, "new")
    new.init(*options)
    for config in (host.document, new.document, host.safe / "restore.yaml"):
        assert f"storageAccount: {ACCOUNT}" in config.read_text()
    host.run("backup")


def test_init_warns_that_the_jobs_do_not_get_the_shells_azure_sas_token(host, azurite, container):
    """Without --credentials, the shell's login could be mistaken for the machine's identity."""
    host.variables["AZURE_STORAGE_SAS_TOKEN"] = azurite.root.shared_access("racwdl")
    stderr = host.init("--target", f"azure://{container}?endpoint={azurite.url}&account={ACCOUNT}").stderr
    assert "warning: the jobs do not get this shell's AZURE_STORAGE_SAS_TOKEN" in stderr
    assert "BAO_BACKUP_CLOUD_LOGIN=false" in stderr
    assert host.variables["AZURE_STORAGE_SAS_TOKEN"] not in stderr
