"""How `bao-backup serve` shuts down, when it refuses to start, and what it must not leak."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest
from tests.harness.modules import ModuleRecorder
from tests.harness.process import OBEYS_FILE_MODES
from tests.managers.serving import TIMEOUT, command, run_command, serving
from tests.managers.site import Site

from bao_backup.adapters.devserver import DevelopmentServer

pytestmark = pytest.mark.servers  # each test starts several processes


# --- shutdown ----------------------------------------------------------------------------------


def test_sigterm_lets_a_running_backup_finish_and_defers_new_requests(
    site: Site, server: DevelopmentServer
) -> None:
    """Meanwhile the manager is alive but not ready. The next manager runs the deferred request."""
    server.rate = 1
    site.configure(site.document(), site.document("other"))
    with serving(site, "--grace", "600") as manager:
        site.until("both", lambda: site.row() and site.row("other"))
        site.trigger_backup()
        site.until("the stream", site.streams)
        manager.process.terminate()
        site.until("it waits", lambda: "waiting up to 600 s for 1 runs" in site.log.read_text())
        site.trigger_backup("other")
        site.until("the other to be refused", lambda: site.status("other").waiting)
        assert manager.get("/healthz")[0] == 200
        assert manager.get("/readyz")[0] == 503
        assert site.status("other").waiting.reason == "ManagerStopping"  # type: ignore[union-attr]
        server.rate = 0
        assert manager.process.wait(TIMEOUT) == 0
    assert site.status().successful_backups == 1
    assert len(site.backups()) == 1
    assert site.backups("other") == []
    with serving(site):
        site.until("the other, which was not lost", lambda: site.backups("other"))


@pytest.mark.parametrize("hurry", [False, True], ids=["grace", "second-signal"])
def test_shutdown_aborts_a_run_after_the_grace_period_or_a_second_signal(
    site: Site, server: DevelopmentServer, hurry: bool
) -> None:
    """The run leaves no files in the store, and the status records it as `Interrupted`."""
    server.rate = 1
    site.configure(site.document())
    with serving(site, "--grace", "600" if hurry else "0.5") as manager:
        site.until("the cluster", site.row)
        site.trigger_backup()
        site.until("the stream", site.streams)
        manager.process.terminate()
        if hurry:
            site.until("it waits", lambda: "waiting up to" in site.log.read_text())
            manager.process.send_signal(signal.SIGINT)
        assert manager.process.wait(TIMEOUT) == 0
    assert site.files() == []
    status = site.status()
    assert status.last_failure_reason == "Interrupted"
    assert status.attempt is not None
    assert not status.attempt.under_way
    assert "no run is in progress" in site.log.read_text()


# --- what must not happen ----------------------------------------------------------------------


def test_the_token_does_not_leak_into_state_logs_store_status_or_process_info(
    site: Site, server: DevelopmentServer, tmp_path: Path
) -> None:
    """The test also checks that neither the manager nor its run loads a module that can decrypt records."""
    recorder = ModuleRecorder(tmp_path / "modules")
    server.rate = 1
    site.configure(site.document())
    with serving(
        site, "--verbose", "--log-format", "json", variables=recorder.variables, forked=False
    ) as manager:
        site.until("the cluster", site.row)
        site.trigger_backup()
        site.until("the stream", site.streams)
        for pid in (manager.process.pid, *site.run_pids()):
            for name in ("cmdline", "environ"):
                assert site.token.encode() not in Path(f"/proc/{pid}/{name}").read_bytes()
        server.rate = 0
        site.until_settled()
        output = (
            run_command(site, "status", "--output", "json", "--events", "200").stdout
            + manager.get("/metrics")[1]
        )
        assert manager.end() == 0
    assert recorder.decrypting("serve") == recorder.decrypting("backup") == set()
    assert site.token not in output
    files = [path for path in (*site.state.rglob("*"), site.log, *site.store.rglob("*")) if path.is_file()]
    assert len(files) >= 6
    for path in files:
        assert site.token.encode() not in path.read_bytes(), path
    assert len(site.backups()) == 1


def test_a_run_ignores_conflicting_backup_settings_in_the_managers_environment(site: Site) -> None:
    """Each run gets its settings from its cluster's document."""
    site.configure(site.document(), site.document("other"))
    variables = {
        "BAO_BACKUP_CONFIG": str(site.config),
        "BAO_BACKUP_SECRETS": "/nowhere",
        "BACKUP_KEY": "default/bao/wrong.snap",
        "BACKUP_CONFIG": "{}",
        "CLUSTER_NAME": "wrong",
    }
    with serving(site, variables=variables):
        site.until("both", lambda: site.row() and site.row("other"))
        done = run_command(site, "trigger", "--wait", "bao")
    assert done.returncode == 0, done.stderr
    assert done.stdout.strip() == f"default/bao/{site.backups()[0]}"


def test_runs_do_not_import_modules_from_the_working_directory(site: Site, tmp_path: Path) -> None:
    (tmp_path / "yaml.py").write_text("raise SystemExit(99)")
    (tmp_path / "msgspec.py").write_text("raise SystemExit(99)")
    site.configure(site.document())
    line = [sys.executable, "-P", "-m", "bao_backup", "serve", "--config", site.config, "--state", site.state]
    line += ["--secrets", site.secrets, "--listen", "127.0.0.1:0"]
    with site.log.open("wb") as log:
        process = subprocess.Popen(list(map(str, line)), cwd=tmp_path, stdout=log, stderr=log)
    try:
        site.until("the cluster", site.row)
        site.trigger_backup()
        site.until("the backup", site.backups)
    finally:
        process.kill()
        process.wait()


@pytest.mark.parametrize(
    ("options", "words"),
    [
        (["--config", "/nowhere"], "no such file or folder"),
        (["--state", "/dev/null/state"], "not a directory"),
        (["--listen", "nowhere"], "expected HOST:PORT"),
        (["--listen", "192.0.2.1:9180"], "cannot assign requested address"),
    ],
)
def test_serve_exits_1_with_one_line_for_an_invalid_config_state_or_listen_option(
    site: Site, options: list[str], words: str
) -> None:
    line = command(
        "serve", "--config", site.config, "--state", site.state, "--listen", "127.0.0.1:0", *options
    )
    done = subprocess.run(line, check=False, capture_output=True, text=True, timeout=TIMEOUT)
    assert done.returncode == 1
    assert len(done.stderr.splitlines()) == 1
    assert words in done.stderr.lower().replace("host:port", "HOST:PORT")


def test_a_second_manager_on_the_same_state_exits_1_and_the_first_keeps_running(site: Site) -> None:
    with serving(site) as manager:
        line = command("serve", "--config", site.config, "--state", site.state, "--listen", "127.0.0.1:0")
        done = subprocess.run(line, check=False, capture_output=True, text=True, timeout=TIMEOUT)
        assert done.returncode == 1
        assert "AnotherManager" in done.stderr
        assert len(done.stderr.splitlines()) == 1
        assert manager.get("/healthz")[0] == 200


@pytest.mark.parametrize(
    ("what", "mode", "words"),
    [
        ("state", 0o555, "permission denied"),
        ("state", 0o000, "not readable"),
        ("config", 0o000, "not readable"),
    ],
)
def test_serve_exits_1_with_one_line_without_permission_on_state_or_config(
    site: Site, what: str, mode: int, words: str
) -> None:
    site.configure(site.document())
    site.state.mkdir()
    folder = {"state": site.state, "config": site.config}[what]
    program = [*OBEYS_FILE_MODES, sys.executable, "-m", "bao_backup"]
    line = [*program, "serve", "--config", str(site.config), "--state", str(site.state)]
    folder.chmod(mode)
    try:
        done = subprocess.run(line, check=False, capture_output=True, text=True, timeout=TIMEOUT)
    finally:
        folder.chmod(0o700)
    assert done.returncode == 1, done.stderr
    assert len(done.stderr.splitlines()) == 1
    assert words in done.stderr.lower()
