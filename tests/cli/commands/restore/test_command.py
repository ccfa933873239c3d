"""`restore` by command, in this process, on the development server: choices, answers, exit codes."""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Iterator
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import pytest
from msgspec.structs import replace
from tests.cli.commands.restore.world import NEW, OLD, RestoreWorld
from tests.cli.conftest import QUICK, move_to_closed_port

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.adapters.local.clusters import ClusterTable
from bao_backup.adapters.local.database import DATABASE_FILE, Database
from bao_backup.adapters.local.locks import lock_state_directory
from bao_backup.cli.commands.restore.messages import CHECK_PREFIX
from bao_backup.cli.selection.cluster import ClusterSelection, load_settings
from bao_backup.cli.selection.restore import RestoreChoice, build_restore_settings
from bao_backup.core.catalog.names import display_id
from bao_backup.core.documents.status import LOCK_HOLDER, OperationLock
from bao_backup.core.documents.target import Target
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, RestoreSettings, to_environment
from bao_backup.core.storage.providers import Provider


@pytest.fixture
def fresh() -> Iterator[DevelopmentServer]:
    """A new cluster with other keys."""
    with DevelopmentServer(DevelopmentCluster()) as server:
        yield server


# --- which backup --------------------------------------------------------------------------------


def choices(site: RestoreWorld) -> dict[str, list[str]]:
    """Each way to select a backup."""
    return {
        "whole key": ["--key", site.key],
        "last part": ["--key", Path(site.key).name],
        "short id": ["--key", Path(site.key).stem.rpartition("-")[2]],
        "latest": ["--latest"],
        "before": ["--before", "0s"],
        "file": ["--from", str(site.file())],
    }


@pytest.mark.parametrize("how", ["whole key", "last part", "short id", "latest", "before", "file"])
def test_the_old_data_is_back_and_the_new_is_gone(site: RestoreWorld, how: str) -> None:
    """The overwritten data is in a safety backup, and a printed command restores it."""
    answer = site.command("restore", *choices(site)[how], "--yes")
    assert answer.code == 0, answer.err
    assert site.data == {"x": OLD}
    (safety,) = site.safety_keys()
    lines = answer.out.splitlines()
    restored = str(site.file()) if how == "file" else site.key
    assert lines[-1] == f"{restored} is restored to default/prod"
    back = lines[-2].removeprefix("To undo this restore, run: ")
    assert shlex.split(back)[:4] == ["bao-backup", "restore", "--key", display_id(safety)]


@pytest.mark.parametrize("deadline", ["9s", "soon", "169h"])
def test_a_deadline_that_is_none(site: RestoreWorld, deadline: str) -> None:
    """Before anything is read."""
    answer = site.command("restore", "--latest", "--yes", "--deadline", deadline)
    assert (answer.code, site.safety_keys()) == (1, [])


def test_a_deadline_is_chosen(site: RestoreWorld) -> None:
    """The way back contains the deadline, too."""
    answer = site.command("restore", "--latest", "--yes", "--deadline", "12h")
    assert answer.code == 0, answer.err
    assert "--deadline 12h" in answer.out.splitlines()[-2]
    choice = RestoreChoice(latest=True, deadline="1h30m", to=(site.server.address,), token_file=Path("token"))
    assert (
        build_restore_settings(
            ClusterSelection(target=f"file://{site.world.target}"), choice
        ).deadline_seconds
        == 5400
    )


@pytest.mark.parametrize("content", ["", "s.one s.two"])
@pytest.mark.parametrize("document", [True, False])
def test_a_token_file_without_a_token(site: RestoreWorld, document: bool, content: str) -> None:
    """The hint names the option, not a document."""
    file = site.token()
    file.write_text(content)
    where = ["--to", site.server.address, "--token-file", str(file)]
    options = ["restore", "--latest", *where, "--yes"]
    if document:
        answer = site.command(*options)
    else:
        answer = site.command(*options, "--target", f"file://{site.world.target}", config=None)
    assert answer.code == 2, answer.err
    assert "or correct --token-file" in answer.err
    assert "spec.backup.auth" not in answer.err
    assert site.data == {"x": NEW, "y": NEW}


def test_the_way_back_is_a_command_that_works(site: RestoreWorld) -> None:
    """The printed command works, with --yes."""
    answer = site.command("restore", "--latest", "--yes")
    back = shlex.split(answer.out.splitlines()[-2].removeprefix("To undo this restore, run: "))
    assert site.command(*back[1:], "--yes", config=None).code == 0
    assert site.data == {"x": NEW, "y": NEW}


def test_what_is_overwritten_by_what_is_shown(site: RestoreWorld) -> None:
    """The output describes the cluster, the backup, and the location of the safety backup."""
    answer = site.command("restore", "--latest", "--yes", "--verbose")
    stderr = answer.err
    body = (site.world.target / site.key).read_bytes()
    for words in (
        f"This restore overwrites everything in default/prod ({site.cluster.name})",
        f"cluster id     {site.cluster.id}",
        f"server         {site.server.address}, version 2.4.4, 1 node",
        "unseal keys    unchanged: the current keys will still unseal the server",
        "server seal    shamir, 1 of 1 shares",
        f"backup         file://{site.world.target}/{site.key}",
        f" {len(body)} bytes",
        "version 2.4.4, verified",
        "3 sys/policy, ",
        f"safety backup  file://{site.world.target}/default/prod\n",
        "the server accepted the snapshot",
    ):
        assert words in stderr
    assert " ago" in stderr or ", now" in stderr
    assert stderr.count("the leader is") == 1
    assert "holds 15 of the 16 records of the backup; the server itself changed the other one" in answer.out


def test_without_verbose_it_fits_a_screen(site: RestoreWorld) -> None:
    """What the decision needs, the long steps, and what to do next."""
    answer = site.command("restore", "--latest", "--yes")
    lines = [line for line in (answer.err + answer.out).splitlines() if not line.startswith("waiting for")]
    assert [line.split()[0] for line in lines] == [
        *["verifying", "the", "This", "server", "backup", "id", "taken", "contents", "also", "unseal"],
        *["safety", "backing", "the", "sending", "next:", "next:", "To", site.key],
    ]


def test_json_is_the_result_and_nothing_else(site: RestoreWorld) -> None:
    """Standard output only has the result, also after a failure."""
    answer = site.command("restore", "--latest", "--yes", "--output", "json")
    assert (answer.code, answer.json["outcome"], answer.json["key"]) == (0, "Succeeded", site.key)
    assert [answer.json["safetyKey"]] == site.safety_keys()
    failed = site.command("restore", "--key", "nothing", "--yes", "--output", "json")
    assert (failed.code, failed.json["reason"], failed.json["exitCode"]) == (5, "ObjectNotFound", 5)


def test_no_secret_is_told(site: RestoreWorld) -> None:
    """No output contains a secret."""
    secrets = site.secrets()
    answers = [site.command("restore", "--latest", "--yes", "--verbose", "--output", "json")]
    answers.append(
        site.command("restore", "--latest", "--yes", "--token-file", str(site.token()), "--output", "json")
    )
    for answer in answers:
        assert answer.code == 0
        assert not [secret for secret in secrets if secret in answer.out + answer.err]


@pytest.mark.parametrize(
    ("arguments", "why"),
    [
        ("", "must select the backup, and none is given"),
        ("--latest --key x", "--key and --latest are given"),
        ("--before 36h --from x", "--before and --from are given"),
        ("--before noon", "read the time 'noon'"),
        ("--latest --to prod", "expected a URL like https://host:8200"),
        ("--latest --credentials x", "--credentials needs --target"),
        ("--from x --target file:///tmp", "--from and --target both name a backup"),
    ],
)
def test_wrong_usage(site: RestoreWorld, arguments: str, why: str) -> None:
    """The exit code is 1, with one line, and the server gets no request."""
    answer = site.command("restore", *arguments.split(), "--yes")
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line
    assert site.safety_keys() == []


def test_without_a_terminal_nobody_is_asked(site: RestoreWorld) -> None:
    """Exit 1 before anything."""
    answer = site.command("restore", "--latest")
    assert (answer.code, answer.out) == (1, "")
    assert answer.err.splitlines() == [answer.error_line]
    assert "there is no terminal to ask for confirmation; confirm with --yes" in answer.error_line
    assert site.data == {"x": NEW, "y": NEW}


def test_one_until_a_time(site: RestoreWorld) -> None:
    """Without such a backup, the error describes the existing ones."""
    answer = site.command("restore", "--before", "1h", "--yes")
    assert answer.code == 5
    assert "1 later one" in answer.error_line


@pytest.mark.parametrize(
    "options", [["--cluster", "other"], ["--force"], ["--expect-sha256", "0"], ["--yes"]]
)
def test_an_option_that_would_not_count_in_a_job_is_refused(
    site: RestoreWorld, monkeypatch: pytest.MonkeyPatch, options: list[str]
) -> None:
    """Otherwise another cluster would be overwritten, without a question."""
    for name, value in to_environment(job(site)).items():
        monkeypatch.setenv(name, value)
    answer = site.command("restore", *options, config=None)
    assert (answer.code, f"is set, so {options[0]} would be ignored" in answer.error_line) == (1, True)
    assert site.data == {"x": NEW, "y": NEW}


@pytest.mark.parametrize("option", ["--expect-sha256", "--expect-version", "--expect-cluster-id", "--before"])
@pytest.mark.parametrize("value", ["", " "])
def test_an_expectation_that_is_empty_is_none(site: RestoreWorld, option: str, value: str) -> None:
    """An unset variable must not disable a check."""
    answer = site.command("restore", "--latest", "--yes", option, value)
    assert (answer.code, f"{option} is empty" in answer.error_line) == (1, True)
    assert site.command("restore", "--latest", "--yes", "--expect-sha256", "sha256:").code == 1
    assert site.data == {"x": NEW, "y": NEW}


def test_a_date_is_its_beginning(site: RestoreWorld) -> None:
    """A backup of that day is not before it."""
    day = Path(site.key).name[:10]
    assert site.command("restore", "--before", day, "--yes").code == 5


# --- how it ends ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("spoil", "arguments", "code", "reason"),
    [
        ("", "--latest --expect-sha256 sha256:00", 6, "BackupUnexpected"),
        ("", "--latest --expect-version 1.0", 6, "BackupUnexpected"),
        ("", "--latest --expect-cluster-id x", 6, "BackupUnexpected"),
        ("password", "--latest", 2, "LoginFailed"),
        ("user", "--latest", 4, "RestoreDenied"),
        ("server", "--latest", 3, "NoLeader"),
        ("truncate", "--latest", 6, "ArchiveTruncated"),
        ("remove", "--latest", 5, "ObjectNotFound"),
        ("foreign", "--latest", 4, "RestoreRefused"),
        ("foreign", "--latest --force", 4, "OtherKeys"),
        ("foreign", "--latest --force --accept-other-keys", 4, "RestoreSealed"),
        ("slow", "--latest", 9, "RestoreUnknown"),
    ],
)
def test_exit_codes(site: RestoreWorld, spoil: str, arguments: str, code: int, reason: str) -> None:
    """Each failure has its exit code, and one line with a hint."""
    body = site.world.target / site.key
    if spoil == "password":
        (site.world.folder / "secrets" / "login" / "password").write_text("wrong")
    if spoil == "user":
        site.login("backup")
    if spoil == "server":
        move_to_closed_port(site.world)
    if spoil == "truncate":
        body.write_bytes(body.read_bytes()[:-30])
    if spoil == "remove":
        body.with_name(f"{body.name}.json").unlink()
    if spoil == "foreign":
        site.cluster.barrier = DevelopmentCluster().barrier
    if spoil == "slow":
        site.cluster.apply_seconds = 0.3
    retry = replace(QUICK, settle_wait=0) if spoil == "slow" else QUICK
    answer = site.command("restore", *arguments.split(), "--yes", retry=retry)
    assert answer.code == code
    assert answer.error_line.startswith(f"bao-backup: {reason}: ")
    assert answer.out == ""
    if reason in {"RestoreSealed", "RestoreUnknown"}:
        (safety,) = site.safety_keys()
        *_, error_line, following, reminder, before, back, asks = answer.err.splitlines()
        assert "keep the safety backup" in reminder
        assert error_line == answer.error_line
        assert asks.startswith(f"{CHECK_PREFIX}bao-backup restore --find-out --key default/prod/")
        assert f"--former {safety} --config " in asks
        assert before == f"the old data of the cluster {site.cluster.name} is in the safety backup {safety}"
        assert back.startswith(f"To undo this restore, run: bao-backup restore --key {display_id(safety)} ")
        assert following.startswith("next: "), "what to do now follows what happened"
        assert answer.err.count(following.removeprefix("next: ")) == 1, "under stress, once is enough"
    elif reason == "RestoreRefused":
        assert "nothing was restored; the safety backup is" in answer.err
    else:
        assert site.safety_keys() == []
    site.cluster.settled.wait()


def test_without_a_safety_backup_there_is_no_way_back(site: RestoreWorld) -> None:
    """The command warns of that."""
    answer = site.command("restore", "--latest", "--yes", "--no-safety-backup")
    assert answer.code == 0
    assert "warning: there is no safety backup, so this restore cannot be undone" in answer.err
    assert site.safety_keys() == []
    assert "To undo" not in answer.out


# --- to where ------------------------------------------------------------------------------------


def test_into_another_server_by_the_document(site: RestoreWorld, fresh: DevelopmentServer) -> None:
    """Without force it is refused. With force, the old keys open the server, which has the old data."""
    token = site.world.folder / "new-token"
    token.write_text(fresh.cluster.root_token)
    options = ["--latest", "--yes", "--to", fresh.address, "--token-file", str(token)]
    answer = site.command("restore", *options)
    assert (answer.code, "RestoreRefused" in answer.error_line) == (4, True)
    answer = site.command("restore", *options, "--force")
    assert (answer.code, "RestoreSealed" in answer.error_line) == (4, True)
    assert "unseal keys from the time of the backup" in answer.err
    assert fresh.cluster.unseal(fresh.node, site.cluster.unseal_key)
    assert {name: dict(secret.data) for name, secret in fresh.cluster.secrets.items()} == {"x": OLD}
    assert site.data == {"x": NEW, "y": NEW}, "the cluster of the document is as it was"


@pytest.mark.parametrize("named", ["", "default/prod"])
def test_without_any_document(site: RestoreWorld, named: str) -> None:
    """The bucket is left, and a server with a token."""
    site.world.config.unlink()
    options = ["--target", f"file://{site.world.target}", "--to", site.server.address]
    cluster = ["--cluster", named] if named else []
    answer = site.command(
        "restore", "--latest", *options, *cluster, "--token-file", str(site.token()), "--yes", config=None
    )
    assert answer.code == 0, answer.err
    assert site.data == {"x": OLD}
    (safety,) = site.safety_keys()
    back = shlex.split(answer.out.splitlines()[-2].removeprefix("To undo this restore, run: "))
    assert back == [
        *["bao-backup", "restore", "--key", display_id(safety), "--target", f"file://{site.world.target}"],
        *["--cluster", "default/prod", "--to", site.server.address, "--token-file", str(site.token())],
    ]
    needed = f"a token that is valid after the restore: put it in {site.token()}"
    assert answer.out.splitlines()[-3] == f"To undo this restore, you need {needed}"
    site.token()  # the root token is the snapshot's now: the same here
    assert site.command(*back[1:], "--yes", config=None).code == 0
    assert site.data == {"x": NEW, "y": NEW}


def test_the_shells_server_is_enough(site: RestoreWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    """If `bao` works in the shell, only a target is needed. The way back names the server."""
    monkeypatch.setenv("BAO_ADDR", site.server.address)
    monkeypatch.setenv("BAO_TOKEN", site.token().read_text().strip())
    target = f"file://{site.world.target}"
    options = ["--target", target, "--cluster", "default/prod", "--latest", "--yes"]
    answer = site.command("restore", *options, config=None)
    assert answer.code == 0, answer.err
    assert site.data == {"x": OLD}
    needed, back, _ = answer.out.splitlines()[-3:]
    assert needed.endswith("put it in BAO_TOKEN")
    assert f"--to {site.server.address}" in back


def test_a_whole_key_names_its_cluster(site: RestoreWorld) -> None:
    """The target has several clusters, and no option names one."""
    other = site.world.target / "team" / "other" / Path(site.key).name
    other.parent.mkdir(parents=True)
    other.write_bytes(b"x")
    options = ["--target", f"file://{site.world.target}", "--to", site.server.address]
    options += ["--token-file", str(site.token()), "--yes"]
    answer = site.command("restore", "--latest", *options, config=None)
    assert (answer.code, "there are default/prod, team/other" in answer.error_line) == (1, True)
    assert site.command("restore", "--key", site.key, *options, config=None).code == 0
    assert site.data == {"x": OLD}


@pytest.mark.parametrize(
    ("arguments", "why"),
    [
        ("--latest", "without a document, --config FILE, or --target URL and --to URL or BAO_ADDR"),
        ("--latest --target file:///tmp", "without a document, --to URL or BAO_ADDR must be given"),
        ("--from x --to http://127.0.0.1:1 --token-file x", "there is no target for the safety backup"),
        ("--key x/y --target file:///tmp --to http://127.0.0.1:1 --token-file x", "does not name a cluster"),
    ],
)
def test_too_little_without_a_document(site: RestoreWorld, arguments: str, why: str) -> None:
    """The exit code is 1, and the error names the missing options."""
    answer = site.command("restore", *arguments.split(), "--yes", config=None)
    assert answer.code == 1
    assert why in answer.error_line


@pytest.mark.parametrize("option", ["--token-file", "--ca-file"])
def test_a_file_that_is_not_there_is_told_before_anything_is_read(site: RestoreWorld, option: str) -> None:
    """The error names the option. Verifying a backup may take an hour."""
    answer = site.command("restore", "--latest", "--yes", option, "nowhere.txt")
    assert answer.code == 1
    assert answer.err.splitlines() == [answer.error_line]
    assert f"{option} nowhere.txt is missing or unreadable; check the file's path" in answer.error_line


def test_a_file_and_a_server_are_enough(site: RestoreWorld) -> None:
    """This works without a safety backup."""
    options = ["--to", site.server.address, "--token-file", str(site.token()), "--no-safety-backup", "--yes"]
    answer = site.command("restore", "--from", str(site.file()), *options, config=None)
    assert answer.code == 0, answer.err
    assert site.data == {"x": OLD}


def test_another_target_than_the_documents(site: RestoreWorld, tmp_path: Path) -> None:
    """The safety backup still goes to the cluster's own target."""
    elsewhere = tmp_path / "elsewhere"
    site.world.target.rename(elsewhere)
    site.world.target.mkdir()
    answer = site.command("restore", "--latest", "--target", f"file://{elsewhere}", "--yes")
    assert answer.code == 0, answer.err
    assert site.data == {"x": OLD}
    assert len(site.safety_keys()) == 1


def test_a_url_is_never_swapped_for_the_copy_in_another_store(site: RestoreWorld) -> None:
    """Whoever names the offsite copy may distrust the primary target."""
    for store in ("s3://offsite", f"file://{site.world.folder}/offsite"):
        answer = site.command("restore", f"{store}/{site.key}", "--yes")
        assert (answer.code, site.safety_keys()) == (1, [])
        assert (
            f"its URL names {store}, but the selected target is file://{site.world.target}"
            in answer.error_line
        )
    url = f"file://{site.world.target}/{site.key}"
    assert (
        site.command(
            "restore",
            url,
            "--to",
            site.server.address,
            "--dry-run",
            "--token-file",
            str(site.token()),
            config=None,
        ).code
        == 0
    )
    assert (site.command("restore", url, "--yes").code, site.data) == (0, {"x": OLD})


def test_the_documents_role_for_restores(site: RestoreWorld) -> None:
    """A JWT login uses the cluster's role for restores, if there is one."""
    document = site.world.document()
    backup = document["spec"]["backup"]
    del backup["tokenSecretRef"]
    backup["auth"] = {"method": "jwt", "role": "backup", "file": "/nowhere/jwt"}
    document["spec"]["restore"] = {"jwtAuthRole": "restore"}
    site.world.configure(document)
    site.cluster.logins.jwts["jwt-operator"] = {"restore": {"the-jwt"}, "backup": set()}
    jwt = site.world.folder / "jwt"
    jwt.write_text("the-jwt")
    backup["auth"]["file"] = str(jwt)
    site.world.configure(document)
    assert site.command("restore", "--latest", "--yes").code == 0


# --- beside a manager ----------------------------------------------------------------------------


def lock_of(site: RestoreWorld, state: Path, *, take: OperationLock | None = None) -> OperationLock | None:
    """The cluster's lock in the manager's memory; with `take`, after it was written there."""
    with closing(Database(state / DATABASE_FILE)) as database:
        clusters = ClusterTable(database)
        if clusters.get("default/prod") is None:
            clusters.put_document("default/prod", "default", "prod", json.dumps(site.world.document()))
        row = clusters.get("default/prod")
        assert row is not None
        if take is not None:
            assert clusters.save("default/prod", row.version, row.status, take)
        return row.lock


@pytest.mark.parametrize("named", [True, False])
def test_a_backup_of_the_manager_is_waited_for(site: RestoreWorld, tmp_path: Path, named: bool) -> None:
    """The restore is refused at once, also with the default folder."""
    state = tmp_path / ("of-serve" if named else "state")
    held = lock_state_directory(state)
    lock_of(site, state, take=OperationLock(operation="Backup", holder=LOCK_HOLDER, message="backup-1"))
    options = ["--state", str(state)] if named else []
    answer = site.command("restore", "--latest", "--yes", *options)
    assert answer.code == 1
    assert "the manager is starting or finishing the run backup-1; wait for the run" in answer.error_line
    assert site.data == {"x": NEW, "y": NEW}
    os.close(held)


def test_beside_a_manager_the_lock_is_held_and_given_back(site: RestoreWorld, tmp_path: Path) -> None:
    """The way back names the folder, too."""
    state = tmp_path / "of-serve"
    os.close(lock_state_directory(state))
    lock_of(site, state)
    answer = site.command("restore", "--latest", "--yes", "--state", str(state))
    assert (answer.code, lock_of(site, state)) == (0, None)
    assert f"--state {state}" in answer.out.splitlines()[-2]


def test_a_state_folder_that_is_none(site: RestoreWorld) -> None:
    """A folder that was given must exist."""
    answer = site.command("restore", "--latest", "--yes", "--state", "nowhere")
    assert (
        answer.code,
        "the file does not exist; pass the manager's state directory with --state" in answer.error_line,
    ) == (1, True)


# --- a Job ---------------------------------------------------------------------------------------


def job(site: RestoreWorld) -> RestoreSettings:
    """The environment that the manager sets."""
    settings = load_settings(site.world.config, None, None)
    where = BackupLocation(
        target=Target(provider=Provider.FILE, path=str(site.world.target)), prefix=settings.prefix
    )
    return RestoreSettings(
        namespace="default",
        name="prod",
        restore="monday",
        bao=settings.bao,
        choice=BackupChoice(key=site.key),
        source=where,
        safety=where,
    )


def test_a_job_asks_nothing(site: RestoreWorld, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """It uses the environment, and writes its result into the configured file."""
    for name, value in to_environment(job(site)).items():
        monkeypatch.setenv(name, value)
    file = tmp_path / "termination-log"
    file.touch()
    answer = site.command("restore", "--result", str(file), config=None)
    assert answer.code == 0, answer.err
    assert site.data == {"x": OLD}
    assert f'"safetyKey":"{site.safety_keys()[0]}"' in file.read_text()
    assert f"overwrites: default/prod ({site.cluster.name})" in answer.err


def test_a_jobs_failure_has_a_result(
    site: RestoreWorld, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Also if the settings are unreadable."""
    monkeypatch.setenv("RESTORE_CONFIG", "{}")
    file = tmp_path / "termination-log"
    answer = site.command("restore", "--result", str(file), config=None)
    assert answer.code == 1
    assert '"reason":"InvalidConfiguration"' in file.read_text()


def test_a_jobs_environment_and_options_do_not_go_together(
    site: RestoreWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The combination is ambiguous."""
    settings = replace(job(site), deadline_seconds=timedelta(hours=1).total_seconds())
    for name, value in to_environment(settings).items():
        monkeypatch.setenv(name, value)
    answer = site.command("restore", "--latest", "--yes")
    assert (answer.code, "RESTORE_CONFIG is set, so " in answer.error_line) == (1, True)
    assert "--latest" in answer.error_line


def test_the_way_back_keeps_the_other_options(site: RestoreWorld) -> None:
    """It drops only what was about the restored backup, and the confirmation."""
    options = ("--wait", "7s", "--deadline", "9m", "--expect-version", "2.4.4")
    back = site.command("restore", "--latest", "--yes", *options).out.splitlines()[-2]
    assert " --wait 7s" in back
    assert " --deadline 9m" in back
    assert not {"--latest", "--yes", "--expect-version"} & set(back.split())
