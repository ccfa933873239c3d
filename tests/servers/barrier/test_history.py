"""`secrets history` across five backups of a real server, with changes and deletions between them."""

import json
import os
import shlex
import shutil
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

import pytest
from tests.harness.fixtures import repeated
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.features import wait_for
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.page import Terminal
from tests.servers.barrier.filled import call_api_in, rekey, wait_for_kv

from bao_backup.api import BaoBackupError, Keys, Server, open_catalogue
from bao_backup.cli.main import main

pytestmark = pytest.mark.servers

KV2 = {"type": "kv", "options": {"version": "2"}}
RULES = 'path "kv/*" { capabilities = ["%s"] }'


@dataclass
class Past:
    """Five backups of one cluster. The first two need the unseal key from before the rekey."""

    folder: Path
    keys: list[str]
    is_openbao: bool


def days(cluster: RaftCluster, folder: Path) -> Iterator[None]:
    """Change the cluster, and yield when a backup is due."""
    call_api = cluster.call_api
    for engine in ("kv", "here", "again"):
        call_api("PUT", f"sys/mounts/{engine}", KV2)
        wait_for_kv(cluster, f"{engine}/data/app/db", {"password": "first-value"})
    for name in ("app/db/replica", "app/dbx", "app/soft", "app/gone", "other"):
        call_api("PUT", f"kv/data/{name}", {"data": {"a": 1}})
    call_api("PUT", "here/data/early", {"data": {"a": 1}})
    call_api("PUT", "secret/plain", {"a": 1.5})
    cluster.policy("web", RULES % "read")
    if cluster.program.is_openbao:
        call_api_in(cluster, "", "PUT", "sys/namespaces/team", {})
        call_api_in(cluster, "team", "PUT", "sys/namespaces/sub", {})
        call_api_in(cluster, "team/sub", "PUT", "sys/mounts/secret", {"type": "kv"})
        call_api_in(cluster, "team/sub", "PUT", "secret/app", {"a": 1})
    call_api("PUT", "sys/mounts/late", KV2)
    for name in ("deleted", "destroyed"):
        wait_for_kv(cluster, f"late/data/{name}", {"password": "superseded"})
    (folder / "old").write_text(cluster.unseal_key)
    yield  # 0
    call_api("PUT", "kv/data/app/db", {"data": {"password": "second-value"}})
    call_api("DELETE", "here/metadata/early")
    call_api("PUT", "secret/plain", {"a": 1.5})
    cluster.policy("web", RULES % "read")
    for name in ("deleted", "destroyed", "destroyed"):
        call_api("PUT", f"late/data/{name}", {"data": {"password": "rotated"}})
    call_api("DELETE", "late/data/deleted")
    call_api("PUT", "late/destroy/destroyed", {"versions": [3]})
    yield  # 1
    (folder / "new").write_text("\n".join(rekey(cluster, 3, 2)[:2]))
    call_api("PUT", "sys/rotate")
    call_api("DELETE", "kv/data/app/soft")
    call_api("PUT", "kv/metadata/app/db/replica", {"custom_metadata": {"owner": "web"}})
    call_api("PUT", "sys/remount", {"from": "here", "to": "there"})
    wait_for(cluster, "GET", "there/data/app/db")
    cluster.policy("web", RULES % "delete")
    yield  # 2
    call_api("PUT", "kv/undelete/app/soft", {"versions": [1]})
    call_api("PUT", "kv/destroy/app/gone", {"versions": [1]})
    call_api("PUT", "kv/data/app/new", {"data": {"a": 1}})
    call_api("DELETE", "sys/mounts/again")
    call_api("PUT", "sys/mounts/again", KV2)
    wait_for_kv(cluster, "again/data/app/db", {"password": "third-value"})
    if cluster.program.is_openbao:
        call_api_in(cluster, "team/sub", "DELETE", "secret/app")
        call_api_in(
            cluster,
            "",
            "PUT",
            "sys/namespaces/tenant",
            {"seal": 'seal "shamir" {\nshares = 1\nthreshold = 1\n}'},
        )
    call_api("DELETE", "sys/mounts/late")
    yield  # 3
    for name in ("db", "gone"):
        call_api("DELETE", f"kv/metadata/app/{name}")
    call_api("DELETE", "sys/policies/acl/web")
    yield  # 4


@pytest.fixture(scope="module", params=[OPENBAO, repeated(VAULT)])
def past(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Past:
    """Take the five backups. The server is a separate one, because it is rekeyed, and is then stopped."""
    folder = tmp_path_factory.mktemp("history")
    (folder / "target").mkdir()
    with RaftCluster(folder / "cluster", program(request.param), without_token=True) as cluster:
        (folder / "token").write_text(cluster.root_token)
        server = Server(
            addresses=(cluster.leader().url,), token_file=folder / "token", ca_file=cluster.ca_file
        )
        catalogue = open_catalogue(f"file://{folder}/target", "default/vault")
        keys = [catalogue.back_up(server).key for _ in days(cluster, folder)]
        return Past(folder, keys, cluster.program.is_openbao)


History = Callable[..., tuple[int, str, str]]


@pytest.fixture
def history(past: Past, tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> History:
    """Return a function that runs the command on a copy of the target, and gives (code, stdout, stderr)."""
    shutil.copytree(past.folder / "target", tmp_path / "target")

    def run(*arguments: str, keys: tuple[str, ...] = ("old", "new")) -> tuple[int, str, str]:
        capfd.readouterr()
        options = [f"--unseal-keys={past.folder / name}" for name in keys]
        code = main(["secrets", "history", f"--target=file://{tmp_path}/target", *options, *arguments])
        return code, *capfd.readouterr()

    return run


def lines(past: Past, out: str) -> list[str]:
    """Format each change as: its backup's number, change, path, number of the backup to restore from."""
    number = {key: index for index, key in enumerate(past.keys)}
    return [
        "{} {change} {namespace}{path} {}".format(number[row["backup"]], number[row["restoreFrom"]], **row)
        for row in json.loads(out)["changes"]
    ]


MOVED = ["0 found here/app/db 1", "0 found here/early 0", "1 vanished here/early 0", "2 moved there/app/db 4"]
HISTORIES = {
    "kv/app/db": [
        *("0 found kv/app/db 0", "0 found kv/app/db/replica 1", "1 changed kv/app/db 3"),
        *("2 changed kv/app/db/replica 4", "4 vanished kv/app/db 3"),
    ],
    "/kv/app/db/": ["0 found kv/app/db/replica 1", "2 changed kv/app/db/replica 4"],
    "kv/app/soft": ["0 found kv/app/soft 1", "2 deleted kv/app/soft 1", "3 undeleted kv/app/soft 4"],
    "kv/app/gone": ["0 found kv/app/gone 2", "3 destroyed kv/app/gone 2", "4 vanished kv/app/gone 2"],
    "kv/app/new": ["3 appeared kv/app/new 4"],
    "late/deleted": ["0 found late/deleted 0", "1 deleted late/deleted 2", "3 vanished late/deleted 2"],
    "late/destroyed": [
        "0 found late/destroyed 0",
        "1 destroyed late/destroyed 1",
        "3 vanished late/destroyed 1",
    ],
    "secret/plain": ["0 found secret/plain 4"],
    "here": MOVED,
    "there/": MOVED,
    "again": ["0 found again/app/db 2", "3 vanished again/app/db 2", "3 appeared again/app/db 4"],
    "sys/policies/acl/WEB": [
        *("0 found sys/policies/acl/web 1", "2 changed sys/policies/acl/web 3"),
        "4 vanished sys/policies/acl/web 3",
    ],
}


@pytest.mark.parametrize("path", HISTORIES)
def test_history_lists_each_change_of_a_path_and_the_backup_to_restore_from(
    past: Past, history: History, path: str
) -> None:
    """Writing the same value again to a policy or an unversioned secret does not count as a change."""
    code, out, err = history(path, "--output", "json")
    assert (code, lines(past, out)) == (0, HISTORIES[path]), err
    assert json.loads(out)["backups"] == past.keys
    assert "reading backup 5 of 5" in err
    assert "-value" not in out + err
    assert "warning" not in err


def test_the_backup_that_history_names_for_a_vanished_secret_has_its_last_value(
    past: Past, history: History, capfd: pytest.CaptureFixture[str]
) -> None:
    """The history itself prints values only with --values."""
    changes = json.loads(history("kv/app/db", "--values", "-o", "json")[1])["changes"]
    rows = [row for row in changes if row["path"] == "kv/app/db"]
    assert [row.get("fields") for row in rows] == [
        {"password": "first-value"},
        {"password": "second-value"},
        None,
    ]
    backup, keys = past.folder / "target" / rows[-1]["restoreFrom"], past.folder / "new"
    assert (
        main(["secrets", "get", str(backup), "kv/app/db", f"--unseal-keys={keys}", "--field=password"]) == 0
    )
    assert capfd.readouterr().out.strip() == "second-value"
    assert "-value" not in history("kv/app/db")[1]
    assert "password: first-value" in history("kv/app/db", "--values")[1]


def test_diff_compares_policies_by_their_rules_and_ignores_an_identical_rewrite(
    past: Past, capfd: pytest.CaptureFixture[str]
) -> None:
    files, keys = [str(past.folder / "target" / key) for key in past.keys], past.folder
    options = (f"--unseal-keys={keys / 'old'}", f"--unseal-keys={keys / 'new'}", "--values", "-o", "json")
    capfd.readouterr()
    assert main(["secrets", "diff", *files[:2], "sys/policies/acl", *options]) == 0
    assert json.loads(capfd.readouterr().out) == []
    assert main(["secrets", "diff", *files[1:3], *options]) == 0
    (row,) = (row for row in json.loads(capfd.readouterr().out) if row["path"].startswith("sys/"))
    assert row["fields"] == {"policy": {"old": RULES % "read", "new": RULES % "delete"}}


def test_history_follows_a_secret_in_a_namespace_and_reports_a_sealed_namespace(
    past: Past, history: History
) -> None:
    """Vault has no namespaces, so there the command exits 1 with "nothing is mounted at this path"."""
    code, out, err = history("secret/app", "--namespace", "team/sub", "-o", "json")
    if not past.is_openbao:
        assert (code, "nothing is mounted at this path" in err) == (1, True)
        return
    assert lines(past, out) == ["0 found team/sub/secret/app 2", "3 vanished team/sub/secret/app 2"]
    assert "the sealed namespace tenant/ is skipped" in history("/")[2]
    code, _, err = history("tenant/secret/app")
    assert (code, "may be in the 2 backups that could not be opened" in err) == (1, True)


def test_history_with_quiet_still_lists_the_backups_that_the_given_keys_cannot_open(
    past: Past, history: History
) -> None:
    code, out, err = history("kv/app/new", "-o", "json", "--quiet", keys=("new",))
    assert (code, [each["key"] for each in json.loads(out)["notOpened"]]) == (0, past.keys[:2])
    assert all(key in err for key in past.keys[:2])
    assert history("kv/other", keys=("new",))[1].count("not opened") == 3


def test_history_prompts_for_unseal_keys_once_and_skips_backups_from_before_a_rekey(
    past: Past, tmp_path: Path
) -> None:
    """A further prompt for the older backups would make this test hang."""
    typed = zip(
        ("Unseal key 1 of 2", "Unseal key 2 of 2"), (past.folder / "new").read_text().split(), strict=True
    )
    python = shlex.quote(sys.executable)
    command = f"{python} -m bao_backup secrets history kv/other --target file://{past.folder}/target"
    variables = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "TERM": "dumb"}
    with Terminal(tmp_path / "work", variables) as terminal:
        done = terminal.paste(f"{command} --unseal-keys -", list(typed))
    assert (done.failed, "2 of 5 backups could not be opened" in done.printed) == ("", True), done.printed


@pytest.mark.parametrize("fault", ["damaged", "lost"])
def test_a_damaged_or_lost_backup_in_the_history_widens_the_time_range_of_a_change(
    past: Past, history: History, tmp_path: Path, fault: str
) -> None:
    """The policy changed just before backup 2, which is bad, so only backups 1 and 3 bound the change."""
    whole = json.loads(history("sys/policies/acl/web", "-o", "json")[1])["changes"]
    file = tmp_path / "target" / past.keys[2]
    body = file.read_bytes()
    file.unlink()
    if fault == "damaged":
        file.write_bytes(body[:-20] + bytes(20))
    for _ in range(2):  # the second run sees the recorded damage
        code, out, err = history("sys/policies/acl/web", "-o", "json")
        changed = json.loads(out)["changes"][1]
        assert (code, changed["backup"], changed["notOpened"]) == (0, past.keys[3], 1)
        assert changed["after"] == whole[1]["after"]
        assert datetime.fromisoformat(changed["by"]) >= datetime.fromisoformat(whole[1]["by"])
        assert f"{past.keys[2]} was not opened" in err


@pytest.mark.parametrize(
    ("arguments", "keys", "code", "expected_text"),
    [
        (("kv/app/none",), ("old", "new"), 1, "the path is not in the 5 opened backups"),
        (("kv/data/app/db",), ("old", "new"), 1, "as for kv get: kv/app/db"),
        (("auth/token/roles",), ("old", "new"), 1, "is of type token, which has no history"),
        (("kv", "--until", "2001-01-01"), ("new",), 5, "none of the 5 backups matches the selection"),
        (("kv",), ("missing",), 1, "missing"),
    ],
)
def test_history_fails_with_a_reason_for_a_bad_path_time_range_or_key_file(
    history: History, arguments: tuple[str, ...], keys: tuple[str, ...], code: int, expected_text: str
) -> None:
    """Stdout stays empty, so that a failure cannot be mistaken for an empty history."""
    answer = history(*arguments, keys=keys)
    assert (answer[0], answer[1], expected_text in answer[2]) == (code, "", True), answer[2]


def test_api_history_returns_the_changes_and_unopened_backups_and_prints_nothing(
    past: Past, capfd: pytest.CaptureFixture[str]
) -> None:
    """Values are hidden from `repr`, and a `since` without a time zone is refused."""
    catalogue, keys = (
        open_catalogue(f"file://{past.folder}/target", "default/vault"),
        Keys(unseal_keys=past.folder / "new"),
    )
    capfd.readouterr()
    found = catalogue.history("again/app/db", keys, values=True)
    assert [(each.change, each.restore_from) for each in found.changes] == [
        ("found", past.keys[2]),
        ("vanished", past.keys[2]),
        ("appeared", past.keys[4]),
    ]
    assert [each.key for each in found.not_opened] == past.keys[:2]
    assert "-value" not in repr(list(found.changes))
    assert capfd.readouterr() == ("", "")
    with pytest.raises(BaoBackupError, match="time zone"):
        catalogue.history("kv", keys, since=datetime.fromisoformat("2026-01-01"))
