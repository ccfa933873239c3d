"""Commands work on a target without any document, as when only the bucket and its credentials are left."""

from datetime import timedelta
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import FIRST, World, both
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer
from tests.harness.storage.s3 import listing

from bao_backup.core.catalog.names import backup_key, receipt_key
from bao_backup.flows.storage.real_times import MAX_RECEIPTS


@pytest.fixture
def target(world: World) -> list[str]:
    """The --target option for the folder. The document is deleted."""
    world.config.unlink()
    return ["--target", f"file://{world.target}"]


def moved(world: World, folder: str, day: int = 0) -> str:
    """Store a backup with its receipt in another folder of the target, and return its key."""
    key = world.add(day)
    there = f"{folder}/{Path(key).name}"
    for name in both(key):
        file = world.target / name
        file_there = world.target / name.replace(key, there)
        file_there.parent.mkdir(parents=True, exist_ok=True)
        file_there.write_bytes(file.read_bytes().replace(key.encode(), there.encode()))
        file.unlink()
    return there


def test_list_selects_a_targets_only_cluster_without_the_cluster_option(
    command: Command, world: World, target: list[str]
) -> None:
    key = moved(world, "security/vault")
    answer = command("list", *target, config=None)
    assert (answer.code, answer.out.split()[-1]) == (0, key)
    size = (world.target / key).stat().st_size
    assert answer.err == f"1 backup in file://{world.target}/security/vault, {size} B\n"


def test_show_verify_inspect_and_download_work_on_a_target_url_with_a_prefix(
    command: Command, world: World, target: list[str], tmp_path: Path
) -> None:
    key = moved(world, "team-a/backups/security/vault")
    target[1] += "?pathPrefix=team-a/backups"
    assert command("show", "latest", *target, config=None).out.splitlines()[0].split() == ["key", key]
    assert command("verify", "--all", *target, "--output", "json", config=None).json[0]["verdict"] == "Proven"
    assert "checksums  verified" in command("inspect", Path(key).name, *target, config=None).out
    assert command("download", key, "copy.snap", *target, config=None).code == 0
    assert (tmp_path / "copy.snap").read_bytes() == (world.target / key).read_bytes()


def test_show_latest_finds_a_backup_that_lost_its_receipt_after_verify_unproven(
    command: Command, world: World, target: list[str]
) -> None:
    key = moved(world, "security/vault")
    (world.target / receipt_key(key)).unlink()
    assert command("verify", "--unproven", "--adopt", *target, config=None).code == 0
    assert "security/vault" in command("show", "latest", *target, config=None).out


def test_a_target_with_several_clusters_lists_them_and_requires_choosing_one(
    command: Command, world: World, target: list[str]
) -> None:
    keys = {name: moved(world, name, day) for day, name in enumerate(["a/x", "b/x", "default/vault"])}
    for name, key in keys.items():
        answer = command("list", *target, "--cluster", name, "--output", "json", config=None)
        assert [backup["key"] for backup in answer.json["backups"]] == [key]
    assert command("list", *target, "--cluster", "vault", config=None).code == 0
    answer = command("list", *target, config=None)
    assert (answer.code, answer.out) == (1, "")
    assert "there are a/x, b/x, default/vault; name one of them with --cluster" in answer.error_line


@pytest.mark.parametrize(
    ("folders", "cluster", "why"),
    [
        (["a/x"], ["--cluster", "a/y"], "find the cluster a/y in {}: there is a/x; select it with"),
        ([], ["--cluster", "a/y"], "find the cluster a/y in {}: the target has no backups of any cluster"),
        ([], [], "find a cluster in {}: the target has no backups of any cluster; check the bucket"),
        (
            ["team/a/x"],
            [],
            (
                "find a cluster in {0}: the target itself has no backups; "
                'backups are below "{0}?pathPrefix=team": give that'
            ),
        ),
    ],
)
def test_a_cluster_missing_from_the_target_exits_5_and_says_what_the_target_has(
    command: Command, world: World, target: list[str], folders: list[str], cluster: list[str], why: str
) -> None:
    for folder in folders:
        moved(world, folder)
    answer = command("list", *target, *cluster, config=None)
    assert (answer.code, answer.out) == (5, "")
    assert why.format(f"file://{world.target}") in answer.error_line


def test_the_target_option_overrides_a_config_variable_whose_file_is_missing(
    command: Command, world: World, target: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    moved(world, "a/x")
    monkeypatch.setenv("BAO_BACKUP_CONFIG", str(world.folder / "gone.yaml"))
    assert command("list", *target, config=None).code == 0


@pytest.mark.parametrize(
    ("options", "why"),
    [
        ("list --config c.yaml --target file:///x", "--config and --target both name a location"),
        ("list --config c.yaml --credentials x", "--credentials needs --target"),
        ("list --target s3://b --credentials nowhere.env", "nowhere.env: no such file"),
        ("list --target s3://me:hidden@b", "a user name or password"),
        ("list --target file:///x --all-clusters --cluster a", "--cluster names one"),
        ("list --target file:///x --latest --state unproven", "--latest always selects a stored backup"),
        ("list --target file:///x --since 7x", "how long ago as"),
        ("list --target file:///x --since 1h --until 2h", "--since is after --until; swap them"),
        ("list --target file:///x --class No", "expected lower-case words"),
        ("verify latest --target file:///x --since 1h", "need --all or --unproven"),
        ("prune --target file:///x --max-age 0", "expected a positive duration"),
        ("prune --target file:///x --max-count 0", "expected a whole number of at least 1, got 0"),
    ],
)
def test_conflicting_or_invalid_options_exit_1_with_the_reason_and_no_password(
    command: Command, options: str, why: str
) -> None:
    answer = command(*options.split(), config=None)
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line
    assert "hidden" not in answer.error_line


def test_a_credentials_folder_without_keys_exits_1_instead_of_using_aws_variables(
    command: Command, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "somebody-elses")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "secret")
    (tmp_path / "keys").mkdir()
    (tmp_path / "keys" / "accessKeyId").write_text("\n")
    options = ("--target", "s3://bucket?endpoint=http://127.0.0.1:9", "--credentials", str(tmp_path / "keys"))
    answer = command("list", "--all-clusters", *options, config=None)
    assert answer.code == 1
    assert "the folder has no storage credentials" in answer.err


@pytest.mark.parametrize("line", ["list", "backup"])
def test_a_secret_with_unrecognised_keys_exits_1_instead_of_using_aws_variables(
    command: Command, world: World, monkeypatch: pytest.MonkeyPatch, line: str
) -> None:
    """A document that names a Secret must not fall back to the machine's identity."""
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "somebody-elses")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "secret")
    target = {
        "provider": "s3",
        "bucket": "bucket",
        "endpoint": "https://127.0.0.1:9",
        "credentialsSecretRef": {"name": "keys"},
    }
    (world.folder / "secrets" / "keys").mkdir()
    (world.folder / "secrets" / "keys" / "cloud").write_text("hidden")
    world.configure(world.document(target=target))
    answer = command(line)
    assert answer.code == 1
    assert "no recognized credentials were found, only cloud" in answer.error_line
    assert "hidden" not in answer.err


def test_list_all_clusters_sorts_by_cluster_and_mentions_longer_prefixes(
    command: Command, world: World, target: list[str]
) -> None:
    """Backups below a longer path prefix are not listed, but a note gives the --target that lists them.

    With --latest, only the newest backup of each cluster is listed and counted.
    """
    keys = [moved(world, "b/x", 0), moved(world, "a/y", 1), moved(world, "a/y", 2), moved(world, "a/x", 3)]
    moved(world, "team/c/z", 4)
    (world.target / "a/y/notes.txt").write_text("mine")
    answer = command("list", *target, "--all-clusters", config=None)
    assert answer.out.split()[:4] == ["NAMESPACE", "CLUSTER", "ID", "TAKEN"]
    rows = [(*row.split()[:2], row.split()[-1]) for row in answer.out.splitlines()[1:]]
    assert rows == [
        ("a", "x", keys[3]),
        ("a", "y", keys[2]),
        ("a", "y", keys[1]),
        ("b", "x", keys[0]),
    ]
    total, other = answer.err.splitlines()
    assert total.startswith(f"4 backups of 3 clusters in file://{world.target}, ")
    url = f"file://{world.target}?pathPrefix=team"
    assert other == f'there are more backups below "{url}": give that as --target to list them'
    listed = command("list", *target, "--all-clusters", "--latest", "--output", "json", config=None).json
    assert [(each["namespace"], each["cluster"], each["key"]) for each in listed["backups"]] == [
        ("a", "x", keys[3]),
        ("a", "y", keys[2]),
        ("b", "x", keys[0]),
    ]
    assert listed["count"] == 3
    assert listed["size"] == sum(each["size"] for each in listed["backups"])


def test_list_all_clusters_lists_the_whole_target_that_the_documents_share(
    command: Command, world: World
) -> None:
    """If the documents have different targets, --cluster must select one."""
    world.configure(world.document("prod"), world.document("test"))
    keys = [world.add(0), moved(world, "other/gone", 1)]
    listed = command("list", "--all-clusters", "--output", "json").json["backups"]
    assert [each["key"] for each in listed] == keys
    elsewhere = {"provider": "file", "path": str(world.folder)}
    world.configure(world.document("prod"), world.document("test", target=elsewhere))
    answer = command("list", "--all-clusters")
    assert answer.code == 1
    assert "its clusters have 2 different targets; select one cluster with --cluster" in answer.error_line
    assert command("list", "--all-clusters", "--cluster", "prod").code == 0


@pytest.mark.parametrize(
    ("options", "days"),
    [
        (["--since", "2020-11-02"], [3, 2, 1]),
        (["--until", "2020-11-02"], [1, 0]),
        (["--since", "2020-11-02T02:00:00Z", "--until", "2020-11-03T01:59:59Z"], [1]),
        (["--since", "24h"], []),
        (["--until", "1h", "--limit", "2"], [3, 2]),
        (["--class", "ordinary"], [3, 2, 1, 0]),
        (["--class", "pre-restore"], []),
        (["--latest"], [2]),
        (["--state", "unproven", "--limit", "1"], [3]),
    ],
)
def test_list_filters_by_time_class_state_and_limit_and_counts_only_the_matches(
    command: Command, world: World, options: list[str], days: list[int]
) -> None:
    keys = {day: world.add(day, proven=day != 3) for day in range(4)}
    answer = command("list", *options)
    assert [row.split()[-1] for row in answer.out.splitlines()[1:]] == [keys[day] for day in days]
    lines = answer.err.splitlines()
    if options == ["--latest"]:
        assert lines.pop(0).startswith(f"warning: {keys[3]} is newer")
    assert lines[0].startswith(f"{len(days) or 'no'} backup")


def test_verify_all_with_until_verifies_only_the_backups_up_to_that_date(
    command: Command, world: World
) -> None:
    keys = [world.add(day) for day in range(3)]
    answer = command("verify", "--all", "--until", "2020-11-02", "--output", "json")
    assert [each["key"] for each in answer.json] == [keys[1], keys[0]]


def test_prune_rule_options_work_without_a_document_or_replace_its_policy(
    command: Command, world: World, target: list[str]
) -> None:
    """With neither a document nor a rule, prune exits 1 and deletes nothing."""
    keys = [world.add(day) for day in range(4)]
    assert command("prune", *target, config=None).code == 1
    assert world.files() == both(*keys)
    assert command("prune", *target, "--max-count", "3", config=None).err == "3 kept, 1 dropped\n"
    world.configure(world.document(retention={"maxCount": 3}))
    assert command("prune", "--keep-yearly", "1", "--min-keep", "2").err.endswith("\n2 kept, 1 dropped\n")
    assert command("prune", *target, "--max-age", "1h", config=None).err == "1 kept, 1 dropped\n"
    assert world.files() == both(keys[3])


PAGE = 1000


def bucket_of(keys: list[str], allowed: str = "") -> HttpServer:
    """Return a mock S3 bucket with these keys. Only those below `allowed` can be listed, and none read."""

    def answer(request: HttpRequest) -> HttpResponse:
        query = request.query
        if "list-type" not in query:
            return HttpResponse(404)
        prefix, start = query.get("prefix", ""), int(query.get("continuation-token", "0"))
        if not prefix.startswith(allowed):
            return HttpResponse(403)
        found = sorted(key for key in keys if key.startswith(prefix))
        following = start + PAGE if start + PAGE < len(found) else 0
        return HttpResponse(
            200, listing(dict.fromkeys(found[start : start + PAGE], 1024), str(following or ""))
        )

    return HttpServer(answer)


@pytest.mark.parametrize("options", [["--cluster", "n/c0"], ["--all-clusters"], []])
def test_listing_ten_thousand_backups_takes_at_most_21_list_requests(
    command: Command, monkeypatch: pytest.MonkeyPatch, options: list[str]
) -> None:
    """The 20,000 objects fill 20 pages.

    As in a moved bucket, each backup was stored long after its slot, so only its receipt could tell whether
    it was late. Even so, at most MAX_RECEIPTS receipts are read for each cluster.
    """
    clusters = 4 if "--all-clusters" in options else 1
    keys = [
        backup_key(f"p/n/c{number % clusters}", FIRST + timedelta(hours=number), f"{number:08x}")
        for number in range(10_000)
    ]
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "id")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "key")
    with bucket_of([*keys, *map(receipt_key, keys)]) as server:
        url = f"s3://b/p?endpoint={server.url}&pathStyle=true"
        answer = command("list", "--target", url, *options, "--output", "json", config=None)
    assert answer.code == 0
    assert answer.json["count"] == 10_000
    assert answer.json["size"] == 10_000 * 1024
    assert all(backup["proven"] for backup in answer.json["backups"])
    listings = [request for request in server.requests if "list-type" in request.target]
    assert len(listings) <= 21
    assert len(server.requests) - len(listings) <= clusters * MAX_RECEIPTS


@pytest.mark.parametrize(
    ("options", "reason", "why"),
    [
        (
            ["--cluster", "n/c"],
            "ObjectNotFound",
            "find the cluster n/c in s3://b/p: the cluster has no backups",
        ),
        ([], "StorageDenied", "name the cluster with --cluster, so that only its folder is listed; or grant"),
    ],
)
def test_list_with_access_to_only_an_empty_cluster_folder_exits_5_with_the_cause(
    command: Command, monkeypatch: pytest.MonkeyPatch, options: list[str], reason: str, why: str
) -> None:
    """These are the permissions that `policy` prints.

    With --cluster, the error says that the cluster has no backups, not that listing the others was denied.
    Without it, the error suggests --cluster.
    """
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "id")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "key")
    with bucket_of([], allowed="p/n/c/") as server:
        url = f"s3://b/p?endpoint={server.url}&pathStyle=true"
        answer = command("list", "--target", url, *options, config=None)
    assert (answer.code, answer.out) == (5, "")
    assert reason in answer.error_line
    assert why in answer.error_line


@pytest.mark.parametrize("tried", ["list", "show latest", "verify --all", "check --cluster n/c"])
def test_read_commands_warn_once_when_the_stores_certificate_is_not_verified(
    command: Command, monkeypatch: pytest.MonkeyPatch, tried: str
) -> None:
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "id")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "key")
    url = "s3://b?endpoint=http://127.0.0.1:9&insecureSkipVerify=true"
    answer = command(*tried.split(), "--target", url, config=None)
    assert answer.code == 5
    assert answer.err.count("warning: the store's certificate is not verified") == 1


def test_the_target_url_suggested_for_backups_below_a_prefix_works_as_printed(
    command: Command, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The URL must keep the endpoint, or the credentials would be sent to Amazon."""
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "id")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "key")
    key = backup_key("team a/b%41/n/c", FIRST, "00000001")
    with bucket_of([key, receipt_key(key)]) as server:
        url = f"s3://b?endpoint={server.url}&pathStyle=true"
        suggested_url = command("list", "--target", url, config=None).error_line.split('"')[1]
        answer = command("list", "--target", suggested_url, "--output", "json", config=None)
    assert [backup["key"] for backup in answer.json["backups"]] == [key]


def test_latest_skips_a_newer_pre_restore_backup_unless_its_class_is_requested(
    command: Command, world: World
) -> None:
    keys = [world.add(0), world.add(1, kind="pre-restore")]
    assert command("show", "latest").out.splitlines()[0].endswith(keys[0])
    assert command("list", "--latest").out.splitlines()[1].endswith(keys[0])
    assert "pre-restore-" in command("list", "--latest", "--class", "pre-restore").out
