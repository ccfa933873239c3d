"""`restore`, run in-process against the development server: selection, output and exit codes."""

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

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer, archive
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
    """A new cluster with different unseal keys."""
    with DevelopmentServer(DevelopmentCluster()) as server:
        yield server


# --- which backup --------------------------------------------------------------------------------


def choices(site: RestoreWorld) -> dict[str, list[str]]:
    """Return the options for each way of selecting the backup."""
    return {
        "whole key": ["--key", site.key],
        "last part": ["--key", Path(site.key).name],
        "short id": ["--key", Path(site.key).stem.rpartition("-")[2]],
        "latest": ["--latest"],
        "before": ["--before", "0s"],
        "file": ["--from", str(site.file())],
    }


@pytest.mark.parametrize("how", ["whole key", "last part", "short id", "latest", "before", "file"])
def test_restore_replaces_the_data_with_the_selected_backup_and_prints_an_undo_command(
    site: RestoreWorld, how: str
) -> None:
    """The undo command names the safety backup, which the restore takes before it overwrites the data."""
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
def test_a_malformed_or_out_of_range_deadline_exits_1_before_the_safety_backup(
    site: RestoreWorld, deadline: str
) -> None:
    """`restore --deadline` is given 9 seconds, 169 hours, or a word that is not a duration."""
    answer = site.command("restore", "--latest", "--yes", "--deadline", deadline)
    assert (answer.code, site.safety_keys()) == (1, [])


def test_restore_parses_the_deadline_option_and_repeats_it_in_the_undo_command(site: RestoreWorld) -> None:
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
def test_an_empty_or_malformed_token_file_exits_2_with_a_hint_about_the_option(
    site: RestoreWorld, document: bool, content: str
) -> None:
    """The hint of `restore` names --token-file, and not a field of the document."""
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


def test_the_undo_command_printed_by_restore_brings_back_the_overwritten_data(site: RestoreWorld) -> None:
    answer = site.command("restore", "--latest", "--yes")
    back = shlex.split(answer.out.splitlines()[-2].removeprefix("To undo this restore, run: "))
    assert site.command(*back[1:], "--yes", config=None).code == 0
    assert site.data == {"x": NEW, "y": NEW}


def test_a_verbose_restore_describes_the_cluster_the_backup_and_the_safety_backup(site: RestoreWorld) -> None:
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


def test_without_verbose_restore_prints_only_its_19_essential_lines(site: RestoreWorld) -> None:
    """The output fits one screen: the facts for the decision, the long steps, and what to do next.

    Lines that report waiting are not counted.
    """
    answer = site.command("restore", "--latest", "--yes")
    lines = [line for line in (answer.err + answer.out).splitlines() if not line.startswith("waiting for")]
    assert [line.split()[0] for line in lines] == [
        *["verifying", "the", "This", "server", "backup", "id", "taken", "contents", "also", "unseal"],
        *["safety", "backing", "the", "sending", "pinned", "next:", "next:", "To", site.key],
    ]


def test_restore_as_json_prints_only_the_result_to_stdout_on_success_and_on_failure(
    site: RestoreWorld,
) -> None:
    answer = site.command("restore", "--latest", "--yes", "--output", "json")
    assert (answer.code, answer.json["outcome"], answer.json["key"]) == (0, "Succeeded", site.key)
    assert [answer.json["safetyKey"]] == site.safety_keys()
    failed = site.command("restore", "--key", "nothing", "--yes", "--output", "json")
    assert (failed.code, failed.json["reason"], failed.json["exitCode"]) == (5, "ObjectNotFound", 5)


def test_restore_prints_no_token_or_password_even_with_verbose(site: RestoreWorld) -> None:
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
def test_wrong_usage_of_restore_exits_1_with_the_reason_and_takes_no_safety_backup(
    site: RestoreWorld, arguments: str, why: str
) -> None:
    answer = site.command("restore", *arguments.split(), "--yes")
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line
    assert site.safety_keys() == []


def test_restore_without_a_terminal_or_yes_exits_1_and_changes_no_data(site: RestoreWorld) -> None:
    answer = site.command("restore", "--latest")
    assert (answer.code, answer.out) == (1, "")
    assert answer.err.splitlines() == [answer.error_line]
    assert "there is no terminal to ask for confirmation; confirm with --yes" in answer.error_line
    assert site.data == {"x": NEW, "y": NEW}


def test_restore_before_exits_5_without_an_earlier_backup_and_counts_the_later_ones(
    site: RestoreWorld,
) -> None:
    answer = site.command("restore", "--before", "1h", "--yes")
    assert answer.code == 5
    assert "1 later one" in answer.error_line


@pytest.mark.parametrize(
    "options", [["--cluster", "other"], ["--force"], ["--expect-sha256", "0"], ["--yes"]]
)
def test_in_a_restore_job_an_option_that_would_be_ignored_exits_1(
    site: RestoreWorld, monkeypatch: pytest.MonkeyPatch, options: list[str]
) -> None:
    """Otherwise the wrong cluster could be overwritten without a confirmation."""
    for name, value in to_environment(job(site)).items():
        monkeypatch.setenv(name, value)
    answer = site.command("restore", *options, config=None)
    assert (answer.code, f"is set, so {options[0]} would be ignored" in answer.error_line) == (1, True)
    assert site.data == {"x": NEW, "y": NEW}


@pytest.mark.parametrize("option", ["--expect-sha256", "--expect-version", "--expect-cluster-id", "--before"])
@pytest.mark.parametrize("value", ["", " "])
def test_an_empty_value_for_an_expect_or_before_option_exits_1(
    site: RestoreWorld, option: str, value: str
) -> None:
    """`restore` refuses it, because an unset shell variable must not disable a check."""
    answer = site.command("restore", "--latest", "--yes", option, value)
    assert (answer.code, f"{option} is empty" in answer.error_line) == (1, True)
    assert site.command("restore", "--latest", "--yes", "--expect-sha256", "sha256:").code == 1
    assert site.data == {"x": NEW, "y": NEW}


def test_restore_before_a_date_excludes_a_backup_taken_on_that_date(site: RestoreWorld) -> None:
    day = Path(site.key).name[:10]
    assert site.command("restore", "--before", day, "--yes").code == 5


# --- failures and exit codes ---------------------------------------------------------------------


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
def test_a_failed_restore_reports_the_exit_code_and_reason_of_its_cause(
    site: RestoreWorld, spoil: str, arguments: str, code: int, reason: str
) -> None:
    """The causes include an unexpected or bad backup, a refused login, other keys, and a slow server.

    If the server may have been changed, the output also says how to check and undo the restore.
    """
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


def test_restore_without_a_safety_backup_warns_that_it_cannot_be_undone(site: RestoreWorld) -> None:
    answer = site.command("restore", "--latest", "--yes", "--no-safety-backup")
    assert answer.code == 0
    assert "warning: there is no safety backup, so this restore cannot be undone" in answer.err
    assert site.safety_keys() == []
    assert "To undo" not in answer.out


# --- which server and target ---------------------------------------------------------------------


def test_a_restore_into_another_cluster_needs_force_and_leaves_it_sealed(
    site: RestoreWorld, fresh: DevelopmentServer
) -> None:
    """The backup's unseal key then unseals that server, which has the backup's data."""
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
def test_restore_and_its_undo_command_work_with_only_a_target_an_address_and_a_token(
    site: RestoreWorld, named: str
) -> None:
    """After a disaster, there may be no document: only the bucket, and a server with a token."""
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
    site.token()  # the restore brings back the snapshot's root token, which is the same here
    assert site.command(*back[1:], "--yes", config=None).code == 0
    assert site.data == {"x": NEW, "y": NEW}


def test_restore_without_a_document_uses_bao_addr_and_bao_token(
    site: RestoreWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The undo command names the server explicitly."""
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


def test_with_several_clusters_in_the_target_a_full_key_selects_one_but_latest_fails(
    site: RestoreWorld,
) -> None:
    """`restore` runs without a document. With --latest, it exits 1 and lists the clusters."""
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
def test_restore_without_a_document_exits_1_and_names_what_is_missing(
    site: RestoreWorld, arguments: str, why: str
) -> None:
    answer = site.command("restore", *arguments.split(), "--yes", config=None)
    assert answer.code == 1
    assert why in answer.error_line


@pytest.mark.parametrize("option", ["--token-file", "--ca-file"])
def test_a_missing_token_or_ca_file_exits_1_before_the_backup_is_read(
    site: RestoreWorld, option: str
) -> None:
    """`restore` checks these files first, because verifying a backup may take an hour."""
    answer = site.command("restore", "--latest", "--yes", option, "nowhere.txt")
    assert answer.code == 1
    assert answer.err.splitlines() == [answer.error_line]
    assert f"{option} nowhere.txt is missing or unreadable; check the file's path" in answer.error_line


def test_restore_from_a_file_with_no_safety_backup_needs_no_document_or_target(site: RestoreWorld) -> None:
    options = ["--to", site.server.address, "--token-file", str(site.token()), "--no-safety-backup", "--yes"]
    answer = site.command("restore", "--from", str(site.file()), *options, config=None)
    assert answer.code == 0, answer.err
    assert site.data == {"x": OLD}


def test_restore_from_a_file_into_an_empty_target_asks_for_the_cluster_and_works_with_it(site, tmp_path):
    (target := tmp_path / "new").mkdir()
    restore = ["restore", "--from", str(site.file()), "--target", target.as_uri(), "--yes"]
    restore += ["--to", site.server.address, "--token-file", str(site.token())]
    refused = site.command(*restore, config=None)
    assert (refused.code, "--cluster NAME" in refused.error_line, site.cluster.submissions) == (5, True, 0)
    assert site.command(*restore, "--cluster", "vault", config=None).code == 0
    assert len(list(target.glob("default/vault/pre-restore-*.snap"))) == 1


def test_restoring_from_another_target_puts_the_safety_backup_in_the_documents_target(
    site: RestoreWorld, tmp_path: Path
) -> None:
    elsewhere = tmp_path / "elsewhere"
    site.world.target.rename(elsewhere)
    site.world.target.mkdir()
    answer = site.command("restore", "--latest", "--target", f"file://{elsewhere}", "--yes")
    assert answer.code == 0, answer.err
    assert site.data == {"x": OLD}
    assert len(site.safety_keys()) == 1


def test_a_backup_url_in_another_store_exits_1_instead_of_using_the_primarys_copy(site: RestoreWorld) -> None:
    """`restore` refuses, because a user who names the offsite copy may distrust the primary target.

    A URL in the primary target is accepted.
    """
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


def test_restore_logs_in_with_the_jwt_role_from_spec_restore(site: RestoreWorld) -> None:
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
    """Return the cluster's lock from the manager's database, after writing `take` there if it is given."""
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
def test_restore_exits_1_while_the_manager_holds_the_lock_for_a_backup(
    site: RestoreWorld, tmp_path: Path, named: bool
) -> None:
    """The state directory with the lock is either the default one or given with --state."""
    state = tmp_path / ("of-serve" if named else "state")
    held = lock_state_directory(state)
    lock_of(site, state, take=OperationLock(operation="Backup", holder=LOCK_HOLDER, message="backup-1"))
    options = ["--state", str(state)] if named else []
    answer = site.command("restore", "--latest", "--yes", *options)
    assert answer.code == 1
    assert "the manager is starting or finishing the run backup-1; wait for the run" in answer.error_line
    assert site.data == {"x": NEW, "y": NEW}
    os.close(held)


def test_restore_with_state_leaves_no_lock_and_repeats_state_in_the_undo_command(
    site: RestoreWorld, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The restore holds the cluster's lock while the server receives the snapshot."""
    state = tmp_path / "of-serve"
    os.close(lock_state_directory(state))
    lock_of(site, state)
    locks, parse_snapshot = [], archive.parse_snapshot

    def record_lock(*arguments, **options):
        locks.append(lock_of(site, state))
        return parse_snapshot(*arguments, **options)

    monkeypatch.setattr(archive, "parse_snapshot", record_lock)
    answer = site.command("restore", "--latest", "--yes", "--state", str(state))
    assert [lock and lock.operation for lock in locks] == ["Restore"]
    assert (answer.code, lock_of(site, state)) == (0, None)
    assert f"--state {state}" in answer.out.splitlines()[-2]


def test_restore_with_a_missing_state_directory_exits_1(site: RestoreWorld) -> None:
    answer = site.command("restore", "--latest", "--yes", "--state", "nowhere")
    assert (
        answer.code,
        "the file does not exist; pass the manager's state directory with --state" in answer.error_line,
    ) == (1, True)


# --- a Job ---------------------------------------------------------------------------------------


def job(site: RestoreWorld) -> RestoreSettings:
    """Return the settings that the manager passes to a restore Job."""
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


def test_a_job_restores_from_its_environment_without_a_prompt_and_writes_its_result(
    site: RestoreWorld, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    for name, value in to_environment(job(site)).items():
        monkeypatch.setenv(name, value)
    file = tmp_path / "termination-log"
    file.touch()
    answer = site.command("restore", "--result", str(file), config=None)
    assert answer.code == 0, answer.err
    assert site.data == {"x": OLD}
    assert f'"safetyKey":"{site.safety_keys()[0]}"' in file.read_text()
    assert f"overwrites: default/prod ({site.cluster.name})" in answer.err


def test_a_restore_job_with_invalid_settings_exits_1_and_still_writes_a_result(
    site: RestoreWorld, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("RESTORE_CONFIG", "{}")
    file = tmp_path / "termination-log"
    answer = site.command("restore", "--result", str(file), config=None)
    assert answer.code == 1
    assert '"reason":"InvalidConfiguration"' in file.read_text()


def test_selecting_a_backup_by_option_while_restore_config_is_set_exits_1(
    site: RestoreWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    """RESTORE_CONFIG holds a Job's settings, which already select a backup, so `restore` refuses --latest."""
    settings = replace(job(site), deadline_seconds=timedelta(hours=1).total_seconds())
    for name, value in to_environment(settings).items():
        monkeypatch.setenv(name, value)
    answer = site.command("restore", "--latest", "--yes")
    assert (answer.code, "RESTORE_CONFIG is set, so " in answer.error_line) == (1, True)
    assert "--latest" in answer.error_line


def test_the_undo_command_keeps_wait_and_deadline_but_drops_selection_and_yes(site: RestoreWorld) -> None:
    """`restore` also drops --expect-version from it, because that describes the restored backup."""
    options = ("--wait", "7s", "--deadline", "9m", "--expect-version", "2.4.4")
    back = site.command("restore", "--latest", "--yes", *options).out.splitlines()[-2]
    assert " --wait 7s" in back
    assert " --deadline 9m" in back
    assert not {"--latest", "--yes", "--expect-version"} & set(back.split())
