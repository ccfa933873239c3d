"""`prune`: applies the retention policy on demand."""

import pytest
from tests.cli.conftest import Command
from tests.cli.world import Answer, World, both
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer
from tests.harness.storage.s3 import listing

from bao_backup.core.run.result import decode_result


@pytest.fixture
def keys(world: World) -> list[str]:
    """The keys of four backups, oldest first. The retention policy keeps two."""
    world.configure(world.document(retention={"maxCount": 2}))
    return [world.add(day) for day in range(4)]


def test_a_prune_dry_run_prints_the_plan_with_reasons_and_deletes_nothing(
    command: Command, world: World, keys: list[str]
) -> None:
    answer = command("prune", "--dry-run")
    assert answer.code == 0
    rows = answer.out.splitlines()[1:]
    assert [row.split()[0] for row in rows] == ["keep", "keep", "drop", "drop"]
    assert rows[0].endswith("newest good backup, within the newest 2")
    assert rows[3].endswith("not among the newest 2")
    assert answer.err.endswith("\n2 to keep, 2 to drop; a dry run deletes nothing\n")
    assert world.files() == both(*keys)


def test_prune_deletes_old_backups_with_their_receipts_but_no_foreign_file(
    command: Command, world: World, keys: list[str]
) -> None:
    notes = world.target / "default/prod/notes.txt"
    notes.write_text("mine")
    answer = command("prune")
    assert (answer.code, answer.err.splitlines()[-1]) == (0, "2 kept, 2 dropped")
    assert world.files() == {*both(*keys[2:]), "default/prod/notes.txt"}


def test_a_manual_prune_requires_the_secret_of_spec_backup_prune_and_writes_a_result(
    command: Command, world: World, keys: list[str]
) -> None:
    """`prune` fails while the Secret of `spec.backup.prune` is missing, and succeeds once it exists."""
    secret = {"credentialsSecretRef": {"name": "may-delete"}}
    world.configure(world.document(retention={"maxCount": 2}, prune={"schedule": "@daily", **secret}))
    assert command("prune").error_line.endswith("accessKeyId and secretAccessKey")
    pruner = world.folder / "secrets" / "may-delete"
    pruner.mkdir(parents=True)
    (pruner / "accessKeyId").write_text("of the one who may")
    file = world.folder / "result.json"
    assert command("prune", "--result", str(file)).code == 0
    result = decode_result(file.read_bytes())
    assert result is not None
    assert result.retention is not None
    assert (result.reason, result.retention.dropped) == ("RetentionApplied", tuple(keys[:2]))


def test_a_second_prune_deletes_nothing(command: Command, world: World, keys: list[str]) -> None:
    command("prune")
    assert command("prune").err == "2 kept, 0 dropped\n"
    assert world.files() == both(*keys[2:])


@pytest.mark.parametrize("dry_run", [True, False])
def test_prune_as_json_has_the_plan_and_outside_a_dry_run_also_the_dropped_backups(
    command: Command, keys: list[str], *, dry_run: bool
) -> None:
    answer = command("prune", "--output", "json", *(["--dry-run"] if dry_run else [])).json
    assert answer["dryRun"] is dry_run
    assert [decision["keep"] for decision in answer["plan"]] == [True, True, False, False]
    dropped = None if dry_run else keys[:2]
    assert (answer["outcome"] or {}).get("dropped") == dropped
    again = command("prune", "--output", "json")
    if not dry_run:
        assert again.json["outcome"] == {"kept": 2, "dropped": [], "failed": []}


def test_prune_without_a_policy_exits_1_keeps_the_backup_and_says_where_to_set_one(
    command: Command, world: World
) -> None:
    key = world.add(0)
    answer = command("prune")
    assert (answer.code, answer.out) == (1, "")
    assert "so all backups are kept; set spec.backup.retention, or give rules" in answer.error_line
    assert world.files() == both(key)


def refusing_bucket(code: str, world: World) -> HttpServer:
    """Return a read-only bucket with the files of the world's target. Writes get a 403 with `code`."""
    about = {"ETag": '"1"', "Last-Modified": "Sun, 01 Nov 2020 02:00:00 GMT"}

    def answer(request: HttpRequest) -> HttpResponse:
        if (
            request.method not in ("GET", "HEAD")
            or "object-lock" in request.target
            or "retention" in request.target
        ):
            return HttpResponse(403, f"<Error><Code>{code}</Code><Message>no</Message></Error>")
        if "list-type" in request.query:
            sizes = {name: (world.target / name).stat().st_size for name in sorted(world.files())}
            return HttpResponse(200, listing(sizes))
        return HttpResponse(200, (world.target / request.path.removeprefix("/b/")).read_bytes(), about)

    return HttpServer(answer)


def prune_refused(command: Command, world: World, code: str, **retention: object) -> Answer:
    """Prune the files of the world in a bucket that refuses all writes."""
    with refusing_bucket(code, world) as server:
        s3 = {"provider": "s3", "bucket": "b", "endpoint": server.url}
        target = {**s3, "credentialsSecretRef": {"name": "keys"}}
        secret = world.folder / "secrets" / "keys"
        secret.mkdir()
        (secret / "accessKeyId").write_text("id")
        (secret / "secretAccessKey").write_text("key")
        world.configure(world.document(target=target, retention=retention))
        return command("prune")


def test_prune_by_age_exits_5_if_it_lacks_permission_to_probe_the_stores_clock(
    command: Command, world: World
) -> None:
    """The error names the missing permission."""
    world.add(0)
    world.add(1)
    answer = prune_refused(command, world, "AccessDenied", maxAge="1h")
    assert answer.code == 5
    assert (
        "StorageDenied: cannot apply the retention policy: the store's clock is unknown" in answer.error_line
    )
    assert "write, read and delete default/prod/.bao-backup-check-*" in answer.error_line


@pytest.mark.parametrize(
    ("code", "reason"), [("ExpiredToken", "StorageLoginExpired"), ("AccessDenied", "StorageDenied")]
)
def test_a_refused_deletion_exits_5_with_the_reason_that_the_store_gave(
    command: Command, world: World, code: str, reason: str
) -> None:
    """`prune` must not report an expired login as a missing permission."""
    oldest, _newest = world.add(0), world.add(1)
    answer = prune_refused(command, world, code, maxCount=1)
    assert answer.code == 5
    assert answer.error_line.startswith(
        f"bao-backup: {reason}: cannot prune s3://b/default/prod: 1 not deleted"
    )
    assert oldest in answer.error_line
    assert "the next run will retry" in answer.error_line
