"""`init` writes a working configuration without secrets."""

import os
import pty
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import yaml
from tests.cli.conftest import Command
from tests.cli.world import World, plain_environment, start
from tests.harness import forks
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer
from tests.harness.page import Terminal
from tests.harness.process import SLOWER, is_asleep, wait_until
from tests.harness.receivers import SECRET, Hook
from tests.harness.storage.gcs_identities import GoogleMetadata
from tests.harness.storage.s3 import listing

from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.target_url import format_target_url, parse_target_url

FILE = "first.yaml"
TOKEN = Path("secrets", "openbao-token", "token")
#: The objects in the fake stores. Two of them are in the cluster's folder.
OBJECTS = ("team-a/other/1", "team-a/default/openbao/1", "team-a/default/openbao/2")
LAST_ANSWERS = [
    ("Schedule", "@daily"),
    ("daily backups", "3"),
    ("weekly backups", "0"),
    ("monthly backups", ""),
    ("URL to notify", ""),
]


@pytest.fixture
def shell(server: DevelopmentServer, monkeypatch: pytest.MonkeyPatch) -> DevelopmentServer:
    """A server whose address and root token are in the environment, as in a shell where `bao` works."""
    monkeypatch.setenv("BAO_ADDR", server.address)
    monkeypatch.setenv("BAO_TOKEN", server.cluster.root_token)
    return server


def test_init_writes_a_commented_document_that_passes_check_backup_and_list(
    command: Command, world: World, shell: DevelopmentServer
) -> None:
    """The token is saved in a private file, and not in the document."""
    target = f"file://{world.target}"
    answer = command("init", "--file", FILE, "--target", target, "--non-interactive", config=None)
    assert (answer.code, answer.out) == (0, f"{FILE}\n")
    assert f"the leader is {shell.address}" in answer.err
    assert "next backups: " in answer.err
    assert 'path "sys/storage/raft/snapshot" {' in answer.err
    text = (world.folder / FILE).read_text()
    for field in ("connection", "schedule", "auth", "target", "retention"):
        assert re.search(rf"# .*\n +{field}:", text)
    assert shell.cluster.root_token not in text
    assert "region" not in text  # a folder has no region
    token = world.folder / "secrets" / "openbao-token" / "token"
    assert token.stat().st_mode & 0o777 == 0o600
    for name in ("check", "backup", "list"):
        assert command(name, config=Path(FILE)).code == 0


def test_init_exits_1_and_does_not_overwrite_an_existing_file(command: Command, world: World) -> None:
    """The user may have edited the file."""
    before = world.config.read_text()
    answer = command("init", "--file", str(world.config), "--non-interactive", config=None)
    assert (answer.code, world.config.read_text()) == (1, before)


@pytest.mark.usefixtures("shell")
def test_non_interactive_init_without_a_target_names_the_missing_option(command: Command) -> None:
    assert (
        "--target is missing" in command("init", "--file", FILE, "--non-interactive", config=None).error_line
    )


def answer_of_store(request: HttpRequest) -> HttpResponse:
    """Respond to a list request in Azure's format if it is an Azure request, and otherwise in S3's."""
    sizes = {name: 1 for name in OBJECTS if name.startswith(request.query.get("prefix", ""))}
    if request.query.get("comp") != "list":
        return HttpResponse(200, listing(sizes))
    blobs = "".join(
        f"<Blob><Name>{name}</Name><Properties><Last-Modified>Tue, 01 Dec 2026 02:00:00 GMT</Last-Modified>"
        "<Etag>1</Etag><Content-Length>1</Content-Length><Content-Type>text/plain</Content-Type>"
        "</Properties></Blob>"
        for name in sizes
    )
    return HttpResponse(200, f"<EnumerationResults><Blobs>{blobs}</Blobs><NextMarker/></EnumerationResults>")


@pytest.fixture
def store(monkeypatch: pytest.MonkeyPatch) -> Iterator[HttpServer]:
    """A fake store that lists objects for each cloud, with credentials for all of them in the environment."""
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "id")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "key")
    monkeypatch.setenv("AZURE_STORAGE_KEY", "a2V5")
    with GoogleMetadata() as metadata, HttpServer(answer_of_store) as server:
        monkeypatch.setenv("GCE_METADATA_HOST", metadata.host)
        yield server


@pytest.mark.usefixtures("shell")
@pytest.mark.parametrize(
    ("place", "options"),
    [
        ("s3://backups", "&region=eu-central-1&pathStyle=true"),
        ("s3://backups", "&pathStyle=true"),
        ("gs://backups", ""),
        ("azure://backups", "&account=team"),
    ],
)
def test_init_writes_an_s3_gcs_or_azure_target_and_counts_the_clusters_objects(
    command: Command, world: World, store: HttpServer, place: str, options: str
) -> None:
    """Objects outside the cluster's folder are not counted."""
    url = f"{place}/team-a?endpoint={store.url}{options}"
    answer = command("init", "--file", FILE, "--target", url, "--non-interactive", config=None)
    assert (answer.code, answer.out) == (0, f"{FILE}\n"), answer.err
    assert "backups/team-a/default/openbao is reachable, and has 2 objects" in answer.err
    assert "the store's credentials were not saved" in answer.err
    document = yaml.safe_load((world.folder / FILE).read_text())
    spec = parse_cluster(document, strict=True).spec
    assert spec.backup is not None
    wanted = parse_target_url(url)
    assert format_target_url(spec.backup.target) == format_target_url(wanted)
    assert document["spec"]["backup"]["target"]["provider"] == wanted.provider


@pytest.mark.usefixtures("shell")
def test_init_writes_the_region_from_aws_region_into_the_document(
    command: Command, world: World, store: HttpServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A service that reads the document may not have the variable."""
    monkeypatch.setenv("AWS_REGION", "eu-west-1")
    url = f"s3://backups?endpoint={store.url}&pathStyle=true"
    assert command("init", "--file", FILE, "--target", url, "--non-interactive", config=None).code == 0
    assert "region: eu-west-1" in (world.folder / FILE).read_text()


def test_store_keys_typed_at_inits_prompt_are_saved_as_a_secret_and_not_echoed(
    world: World, server: DevelopmentServer
) -> None:
    environment = plain_environment(
        PATH=f"{forks.path_for_shells()}:{os.environ['PATH']}",
        BAO_ADDR=server.address,
        BAO_TOKEN=server.cluster.root_token,
    )
    answers = [("Login", ""), ("accessKeyId", "ID-TYPED"), ("secretAccessKey", "KEY-TYPED"), *LAST_ANSWERS]
    with HttpServer(answer_of_store) as store, Terminal(world.folder, environment) as terminal:
        url = f"s3://backups?endpoint={store.url}&pathStyle=true"
        pasted = terminal.paste(f'bao-backup init --file {FILE} --target "{url}"', answers)
    assert pasted.failed == "", pasted.printed
    assert "TYPED" not in pasted.printed
    text = (world.folder / FILE).read_text()
    assert yaml.safe_load(text)["spec"]["backup"]["target"]["credentialsSecretRef"] == {
        "name": "openbao-store"
    }
    secret = world.folder / "secrets" / "openbao-store"
    assert (secret / "secretAccessKey").read_text() == "KEY-TYPED\n"
    assert (secret / "accessKeyId").stat().st_mode & 0o777 == 0o600


def test_init_saves_the_shells_token_privately_and_advises_replacing_it(
    command: Command, world: World, shell: DevelopmentServer
) -> None:
    """The shell's token may be the root token."""
    target = f"file://{world.target}"
    file = Path("new", FILE)
    answer = command("init", "--file", str(file), "--target", target, "--non-interactive", config=None)
    assert f"saved the token in new/{TOKEN}; replace it with a least-privilege login" in answer.err
    assert (world.folder / "new" / TOKEN).read_text() == f"{shell.cluster.root_token}\n"
    for folder in ("secrets", "secrets/openbao-token"):
        assert (world.folder / "new" / folder).stat().st_mode & 0o777 == 0o700


@pytest.mark.usefixtures("shell")
@pytest.mark.parametrize(
    "wrong",
    [
        ["--target", "file:///nowhere"],
        ["--target", "$NOT_SET/backups"],
        ["--target", "~nobody-has-this-name/backups"],
        ["--target", "s3://backups"],  # the environment has no credentials
        ["--schedule", "never"],
        ["--time-zone", "Nowhere/Town"],
        ["--login", "approle"],  # its files are missing
        ["--file", "clusters.yaml/first.yaml"],  # the parent is a file
    ],
)
def test_a_failed_init_leaves_no_file_or_folder_behind(
    command: Command, world: World, wrong: list[str]
) -> None:
    before = sorted(world.folder.rglob("*"))
    right = ["--file", f"new/{FILE}", "--target", f"file://{world.target}", "--non-interactive"]
    answer = command("init", *right, *wrong, config=None)
    assert answer.code != 0
    assert "InternalError" not in answer.error_line
    assert sorted(world.folder.rglob("*")) == before


@pytest.mark.usefixtures("shell")
def test_init_reuses_an_identical_token_file_and_refuses_to_overwrite_a_different_one(
    command: Command, world: World
) -> None:
    """The file may hold the least-privilege token that replaced the first one."""
    options = ("--target", f"file://{world.target}", "--non-interactive")
    assert command("init", "--file", "one.yaml", *options, config=None).code == 0
    assert command("init", "--file", "two.yaml", *options, config=None).code == 0
    (world.folder / TOKEN).write_text("least rights")
    answer = command("init", "--file", "three.yaml", *options, config=None)
    assert answer.code == 1
    assert f"write {TOKEN}: the file already exists with different content" in answer.error_line
    assert (world.folder / TOKEN).read_text() == "least rights"


def test_after_a_wrong_or_empty_answer_init_shows_the_reason_and_prompts_again(
    world: World, server: DevelopmentServer
) -> None:
    ours, theirs = pty.openpty()
    environment = plain_environment(BAO_TOKEN=server.cluster.root_token, TERM="dumb")
    streams = {"stdin": theirs, "stdout": theirs, "stderr": theirs}
    process = start("init", "--file", FILE, "--notify=", environment=environment, **streams)
    os.close(theirs)
    folder = f"file://{world.target}"
    for line in (
        "http://127.0.0.1:1",
        server.address,
        "token",
        "",
        "file:///nowhere",
        folder,
        "@daily",
        *"123",
    ):
        os.write(ours, f"{line}\n".encode())
    shown = b""
    while True:
        try:
            shown += os.read(ours, 65536)
        except OSError:  # the child has closed its end
            break
    os.close(ours)
    assert process.wait(60 * SLOWER) == 0, shown.decode()
    for reason in (b"NoLeader", b"enter an answer", b"(BucketNotFound)"):
        assert shown.count(reason) == 1, shown.decode()
    assert not re.search(rb"\[(http://127.0.0.1:1|file:///nowhere)\]", shown), "a refused answer is offered"
    assert "schedule: '@daily'" in (world.folder / FILE).read_text()


@pytest.mark.usefixtures("shell")
@pytest.mark.parametrize(
    "typed",
    [
        "~/backups",
        "file://$HOME/backups",
        '"file://${HOME}/backups"',
        "file://~/backups/",
        "./50% #1/backups",
    ],
)
def test_init_saves_a_relative_or_home_based_folder_as_an_absolute_path(command, world, monkeypatch, typed):
    """`serve` runs in another directory, and as another user."""
    folder = world.folder / "50% #1" / "backups"
    folder.mkdir(parents=True)
    monkeypatch.setenv("HOME", str(folder.parent))
    answer = command("init", "--file", FILE, "--target", typed, "--non-interactive", config=None)
    assert answer.code == 0, answer.err
    assert yaml.safe_load((world.folder / FILE).read_text())["spec"]["backup"]["target"]["path"] == str(
        folder
    )


@pytest.mark.usefixtures("shell")
def test_init_with_an_unknown_token_exits_2_and_writes_no_document(
    command: Command, world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The user should find out now, and not when the first nightly backup fails."""
    monkeypatch.setenv("BAO_TOKEN", "s.expired")
    answer = command("init", "--file", FILE, "--target", f"file://{world.target}", config=None)
    assert answer.code == 2
    assert "s.expired" not in answer.err
    assert not (world.folder / FILE).exists()


@pytest.mark.usefixtures("shell")
def test_the_default_retention_keeps_two_backups_from_the_same_day(command, world):
    """`init` writes that retention.

    With keepDaily alone, a backup made after an accident would displace the good one from that day.
    """
    command("init", "--file", FILE, "--target", f"file://{world.target}", config=None)
    for _ in range(2):
        assert command("backup", config=Path(FILE)).code == 0
    assert len([*world.target.glob("default/openbao/*.snap")]) == 2


@pytest.mark.usefixtures("shell")
def test_git_ignores_the_secrets_folder_that_init_creates(command, world):
    """Users keep their documents in a repository."""
    command("init", "--file", f"new/{FILE}", "--target", f"file://{world.target}", config=None)
    subprocess.run(["git", "init", "--quiet"], cwd=world.folder, check=True)
    added = subprocess.check_output(["git", "add", "--dry-run", "."], cwd=world.folder, text=True)
    assert f"'new/{FILE}'" in added
    assert (world.folder / "new" / TOKEN).exists()
    assert "new/secrets" not in added


@pytest.mark.usefixtures("shell")
def test_init_with_all_keep_options_at_zero_writes_no_retention_policy(
    command: Command, world: World
) -> None:
    keep = [f"--keep-{rule}=0" for rule in ("daily", "weekly", "monthly")]
    answer = command("init", "--file", FILE, "--target", f"file://{world.target}", *keep, config=None)
    assert "keeping all backups" in answer.err
    assert "retention" not in yaml.safe_load((world.folder / FILE).read_text())["spec"]["backup"]


@pytest.mark.usefixtures("shell")
def test_init_tests_the_notify_url_and_saves_it_as_a_secret_that_check_finds(command, world):
    """`notify test` uses the Secret, too. Without the Secret, `check` warns that nobody is notified."""
    with Hook() as hook:
        target = f"file://{world.target}"
        made = command("init", "--file", FILE, "--target", target, "--notify", hook.address, config=None)
        assert command("notify", "test", config=Path(FILE)).code == 0
    assert len(hook.accepted) == 2
    assert SECRET not in made.err + (world.folder / FILE).read_text()
    checked = command("check", config=Path(FILE)).err
    assert ("nobody is notified" in checked, "default (webhook)" in checked) == (False, True)
    (world.folder / "secrets" / "bao-backup-notify" / "default").unlink()
    assert "warning: nobody is notified" in command("check", config=Path(FILE)).err


def test_init_prompts_again_after_a_refused_login_and_saves_only_the_working_one(
    command: Command, world: World, server: DevelopmentServer
) -> None:
    """Typed secrets are not echoed. The retention answers are written to the document."""
    path = f"{forks.path_for_shells()}:{os.environ['PATH']}"
    environment = plain_environment(PATH=path, BAO_ADDR=server.address, BAO_TOKEN="s.expired")
    (world.folder / "new" / "secrets" / "openbao-approle").mkdir(parents=True)  # empty, so init prompts
    role_id, secret_id = next(iter(server.cluster.logins.app_roles.items()))
    answers = [
        ("Login method", "token"),
        *(("Login method", "token"), ("Token for backups", "s.MISTYPED")),
        ("Login method", "s.PASTED"),
        *(("Login method", "userpass"), ("Login: username", "me"), ("Login: password", "MISTYPED")),
        *(("Login method", "approle"), ("Login: role_id", role_id), ("Login: secret_id", secret_id)),
        *LAST_ANSWERS,
    ]
    with Terminal(world.folder, environment) as terminal:
        pasted = terminal.paste(f"bao-backup init --file new/{FILE} --target file://{world.target}", answers)
    assert pasted.failed == "", pasted.printed
    assert "MISTYPED" not in pasted.printed
    assert secret_id not in pasted.printed
    assert "[s.PASTED]" not in pasted.printed
    assert os.listdir(world.folder / "new" / "secrets") == ["openbao-approle"]
    backup = yaml.safe_load((world.folder / "new" / FILE).read_text())["spec"]["backup"]
    assert backup["retention"] == {"keepDaily": 3, "keepMonthly": 12, "minKeep": 5}
    assert command("backup", config=Path("new", FILE)).code == 0


@pytest.mark.parametrize("key", [pytest.param("Ctrl-C", marks=pytest.mark.system), "Ctrl-D"])
def test_ctrl_c_or_ctrl_d_at_a_prompt_exits_7_and_writes_no_document(world: World, key: str) -> None:
    """`init` treats this as an interruption, and not as an internal error."""
    ours, theirs = pty.openpty()
    with open(ours, "r+b", buffering=0) as terminal:
        process = start("init", "--file", FILE, stdin=theirs, stdout=theirs, stderr=theirs)
        os.close(theirs)
        shown = b""
        while b"Address of the server: " not in shown:
            shown += terminal.read(4096)
        if key == "Ctrl-C":
            # input() drops an interrupt that comes while it flushes the streams, right after the prompt.
            wait_until("it to read", lambda: is_asleep(process.pid), seconds=30)
            process.send_signal(signal.SIGINT)
            # If a signal arrives between the prompt and the read, Python sees it only after the read.
            with suppress(OSError):  # it has exited already
                terminal.write(b"\n")
        else:
            terminal.write(b"\x04")
        assert process.wait(60 * SLOWER) == 7
    assert not (world.folder / FILE).exists()
