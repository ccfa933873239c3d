"""How all commands and the API find a backup: they fall back to a copy, or their error points to it."""

import io
import shlex
import shutil
import socket
import sys
from contextlib import closing

import pytest
import yaml
from msgspec.structs import replace
from tests.cli.commands.restore.test_command import job
from tests.cli.commands.restore.world import NEW, OLD, RestoreWorld
from tests.cli.commands.test_changed_documents import signing
from tests.cli.commands.test_encryption import flip, place
from tests.cli.world import World
from tests.core.barrier.altered import altered, write_keys
from tests.core.barrier.test_genuine import KEY
from tests.harness.age import key_pair

from bao_backup import api
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.restore.settings import BackupChoice, OtherSource, to_environment

BODY = altered({})
FAULTS = {
    "first byte": lambda file: flip(file, 0),
    "last bytes": lambda file: flip(file, -6),
    "cut off": lambda file: file.write_bytes(file.read_bytes()[:-100]),
    "lost body": lambda file: file.unlink(),
    "lost receipt": lambda file: file.with_name(f"{file.name}.json").unlink(),
    "broken receipt": lambda file: file.with_name(f"{file.name}.json").write_text("{"),
}
STANDS_IN = "reading the copy in the target far, which has the same digest"


def add_target(world, target, name="far", **own):
    """Add a secondary target to the document."""
    document = yaml.safe_load(world.config.read_text())
    document["spec"]["backup"].setdefault("secondaryTargets", []).append(
        {"name": name, "target": target, **own}
    )
    world.configure(document)


@pytest.fixture
def key(command, world):
    """The key of the newer of two backups, which has secrets. The target `far` has copies of both."""
    add_target(world, place(world, "far"))
    write_keys(world.folder / "keys", KEY)
    _, newer = world.add(0), world.add(1, body=BODY)
    assert command("copy").code == 0
    return newer


def printed(text):
    """Return the arguments of the last command that a message recommends."""
    line = next(line for line in reversed(text.splitlines()) if "run: bao-backup " in line)
    return shlex.split(line.rpartition("run: bao-backup ")[2])


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("encrypted", [False, True])
def test_download_latest_falls_back_to_a_copy_if_the_primary_is_damaged_or_lost(
    command, world, fault, encrypted
):
    """The damage has not been recorded before the download."""
    people = [key_pair(world.folder / "anna")] if encrypted else []
    add_target(world, place(world, "far", *people))
    _, key = world.add(0), world.add(1, body=BODY)
    command("copy")
    FAULTS[fault](world.target / key)
    answer = command("download", "latest", "got.snap", "-q", *(people[0].option if people else ()))
    assert (answer.code, STANDS_IN in answer.err) == (0, True), answer.err
    assert (world.folder / "got.snap").read_bytes() == BODY


@pytest.mark.parametrize(
    ("words", "fault"),
    [
        ("inspect K --keys", "last bytes"),
        ("diff K K", "lost body"),
        ("prove K", "last bytes"),
        ("prove K", "first byte"),
        ("secrets get K secret/app/7", "first byte"),
        ("secrets list K secret/app", "last bytes"),
        ("secrets diff K latest", "last bytes"),
        ("secrets history secret/app/7 --since 2020-11-02", "last bytes"),
        ("secrets history secret/app/7 --since 2020-11-02", "first byte"),
    ],
)
def test_commands_that_fall_back_to_a_copy_print_the_same_output_as_without_damage(
    command, world, key, words, fault
):
    """`inspect`, `diff`, `prove` and `secrets` read a backup that is corrupt or lost in the primary target.

    They say on stderr that they read the copy, and the retry does not duplicate anything on stdout.
    """
    keys = () if words.startswith(("inspect", "diff")) else ("--unseal-keys", "keys")
    words = [key if word == "K" else word for word in words.split()]
    whole = command(*words, *keys)
    FAULTS[fault](world.target / key)
    answer = command(*words, *keys)
    assert (answer.code, answer.out, STANDS_IN in answer.err) == (0, whole.out, True), answer.err


def test_unseal_keys_from_stdin_are_reused_when_reseal_falls_back_to_a_copy(command, world, key, monkeypatch):
    """Stdin can be read only once. The new unseal key is printed only once, too."""
    flip(world.target / key, -6)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO((world.folder / "keys").read_bytes())))
    shares = ("--shares", "1", "--threshold", "1")
    answer = command("reseal", "latest", "--unseal-keys", "-", *shares, "--file", "new.snap")
    assert (answer.code, answer.out.count("Unseal Key"), STANDS_IN in answer.err) == (0, 1, True), answer.err


def test_secrets_get_exits_6_if_the_copy_that_it_falls_back_to_is_corrupt(command, world, key):
    """The command needs only a part of the snapshot, but verifies the whole copy first.

    The copy's target is not trusted, and may have other bytes beside the correct receipt.
    """
    (world.target / key).unlink()
    flip(world.folder / "far" / key, -6)
    answer = command("secrets", "get", "latest", "secret/app/7", "--unseal-keys", "keys")
    assert (answer.code, answer.out) == (6, "")


def test_inspect_tries_each_copy_in_turn_and_reports_all_failures_if_none_is_intact(command, world, key):
    shutil.copytree(world.folder / "far", world.folder / "last")
    add_target(world, place(world, "last"), "last")
    for folder in ("target", "far"):
        flip(world.folder / folder / key, -6)
    assert "reading the copy in the target last" in command("inspect", key).err
    assert command("inspect", key).code == 0
    for folder in ("target", "far", "last"):
        flip(world.folder / folder / key.replace(key.rpartition("/")[2], older(world)), -6)
    failed = command("inspect", older(world))
    assert (failed.code, failed.error_line.count("also failed")) == (6, 2)


def older(world):
    """Return the file name of the oldest backup."""
    return min(name for name in world.files() if name.endswith(".snap")).rpartition("/")[2]


@pytest.mark.parametrize("fault", ["last bytes", "lost body", "lost receipt"])
def test_a_different_snapshot_under_the_same_key_is_not_used_as_a_copy(command, world, key, fault):
    """`download latest` exits 6 if the original is corrupt, and takes the older backup if it is incomplete.

    Write access to a secondary target must not be enough to choose what `latest` is.
    """
    forged = World(world.folder / "forged")
    forged.add(1)
    shutil.copytree(forged.target, world.folder / "far", dirs_exist_ok=True)
    FAULTS[fault](world.target / key)
    answer = command("download", "latest", "got.snap", "-o", "json")
    assert STANDS_IN not in answer.err
    assert answer.code == 6 if fault == "last bytes" else answer.json["key"].endswith(older(world))


@pytest.mark.parametrize("fault", ["last bytes", "lost body"])
def test_verify_fails_despite_a_good_copy_and_prints_a_command_that_repairs_the_backup(
    command, world, key, fault
):
    """The printed command copies back only that backup."""
    FAULTS[fault](world.target / key)
    for file in world.target.rglob(f"{older(world)}*") if fault == "last bytes" else ():
        file.unlink()
    before = {name for name in world.files() if name.endswith(".snap")}
    failed = command("verify", key, "-o", "json")
    assert failed.code in {5, 6}
    assert command(*printed(failed.json[0]["message"]), config=None).code == 0
    assert command("verify", key).code == 0
    assert {name for name in world.files() if name.endswith(".snap")} == {*before, key}


def test_verify_latest_prints_a_repair_command_when_it_skips_a_lost_backup(command, world, key):
    """After the repair, that backup is the latest again."""
    (world.target / key).unlink()
    assert command(*printed(command("verify", "latest").err), config=None).code == 0
    assert command("verify", "latest", "-o", "json").json[0]["key"] == key


def test_pinning_a_lost_backup_fails_until_the_printed_repair_command_has_run(command, world, key):
    (world.target / key).unlink()
    refused = command("pin", key)
    assert (refused.code, "only its receipt is left" in refused.err) == (1, True)
    assert command(*printed(refused.err)).code == 0
    assert command("pin", key).code == 0


def test_discard_of_a_damaged_backup_with_a_good_copy_prints_a_working_repair(command, world, key):
    """The hint comes before the confirmation."""
    flip(world.target / key, -6)
    answer = command("discard", key)
    assert (answer.code, "need not be discarded" in answer.err) == (1, True)
    assert command(*printed(answer.err)).code == 0
    assert (world.target / key).read_bytes() == BODY


def test_verify_and_copy_on_an_empty_primary_print_working_commands_for_the_copies(command, world, key):
    """The command that `copy` prints refills the primary target."""
    shutil.rmtree(world.target)
    world.target.mkdir()
    assert command(*printed(command("verify", "--all").err)).code == 0
    refill = command("copy").error_line.rpartition("bao-backup ")[2].split()
    assert command(*refill).code == 0
    assert (world.target / key).read_bytes() == BODY


def test_a_drill_of_a_lost_backup_exits_5_and_names_the_copy_instead_of_using_it(command, world, key):
    (world.target / key).unlink()
    failed = command("drill", key)
    assert (failed.code, "the target far has a copy" in failed.error_line) == (5, True)


@pytest.mark.parametrize("picked", [(), ("--target-name", "primary"), ("--target-name=primary",)])
@pytest.mark.parametrize(
    "words", ["download latest got.snap", "show latest", "prove latest --unseal-keys keys"]
)
def test_latest_with_an_empty_primary_exits_5_and_prints_a_command_for_the_copy(
    command, world, key, words, picked
):
    """This applies to `download`, `show` and `prove`, and the printed command works.

    A backup that is named by its key is found directly.
    """
    shutil.rmtree(world.target / "default")
    failed = command(*words.split(), *picked)
    assert (failed.code, f"the target far has {key}" in failed.error_line) == (5, True)
    assert command(*printed(failed.error_line), config=None).code == 0
    assert command(*words.replace("latest", key).replace("got", "named").split()).code == 0


@pytest.mark.usefixtures("key")
def test_a_suggested_command_omits_a_misplaced_unseal_key_and_a_ping_url(command, world):
    """`prove` and `verify` find the primary target empty, and suggest a command for the secondary target."""
    shutil.rmtree(world.target / "default")
    failed = command("prove", "latest", "--unseal-keys", "c2VjcmV0IGtleQ==")
    assert printed(failed.error_line)[:4] == ["prove", "latest", "--unseal-keys", "FILE"]
    failed = command("verify", "latest", "--ping", "http://127.0.0.1:9/hidden")
    assert ("--target-name far" in failed.err, "hidden" in failed.err) == (True, False)


def test_show_latest_warns_if_only_a_secondary_target_has_a_newer_backup(command, world, key):
    for file in world.target.glob(f"{key}*"):
        file.unlink()
    answer = command("show", "latest", "-o", "json")
    assert (answer.json["key"] != key, f"far has a newer backup, {key}" in answer.err) == (True, True)
    assert command(*printed(answer.err), config=None).json["key"] == key


def test_the_target_of_spec_backup_copy_is_read_and_listed_like_a_secondary_target(command, world):
    world.configure(world.document(copy={"schedule": "@daily", "target": place(world, "far")}))
    key = world.add(1)
    command("copy")
    (world.target / key).unlink()
    assert "reading the copy in the target copy" in command("inspect", "latest").err
    assert list(command("list", "-o", "json").json["backups"][0]["targets"]) == ["primary", "copy"]


@pytest.fixture
def hung(world):
    """The settings of a bucket that accepts connections but never responds."""
    secret = world.folder / "secrets" / "hung"
    secret.mkdir()
    for name in ("accessKeyId", "secretAccessKey"):
        (secret / name).write_text("nobody")
    with closing(socket.create_server(("127.0.0.1", 0))) as listener:
        endpoint = f"http://127.0.0.1:{listener.getsockname()[1]}"
        yield {
            "endpoint": endpoint,
            "bucket": "hung",
            "usePathStyle": True,
            "credentialsSecretRef": {"name": "hung"},
        }


def test_inspect_does_not_wait_for_a_hung_secondary_and_uses_the_next_copy(command, world, hung):
    """The hung target is not authoritative, so it cannot affect which backup is `latest`."""
    key = world.add(1)
    shutil.copytree(world.target, world.folder / "far")
    add_target(world, hung, "hung")
    add_target(world, place(world, "far"))
    assert "hung" not in command("inspect", key).err
    (world.target / key).unlink()
    answer = command("inspect", "latest")
    assert (answer.code, STANDS_IN in answer.err) == (0, True)
    assert ("hung is slow to respond" in answer.err, "is unavailable" in answer.err) == (True, False)


def test_with_an_empty_primary_the_error_points_to_a_copy_despite_a_hung_target(command, world, hung):
    """`inspect latest` exits 5, and does not wait for the hung target to time out."""
    world.add(1)
    shutil.move(world.target, world.folder / "far")
    world.target.mkdir()
    add_target(world, hung, "hung")
    add_target(world, place(world, "far"))
    answer = command("inspect", "latest")
    assert (answer.code, printed(answer.err)[-1], "is unavailable" in answer.err) == (5, "far", False)


@pytest.mark.parametrize("task", ["scrub", "prune", "copy", "backup"])
def test_api_tasks_report_which_slow_store_they_are_waiting_for(world, server, task):
    """The progress callback gets one message that names the store, before the store has answered."""
    messages = []
    with closing(socket.create_server(("127.0.0.1", 0))) as listener:
        url = f"s3://slow?endpoint=http://127.0.0.1:{listener.getsockname()[1]}&pathStyle=true"
        keys = {"AWS_ACCESS_KEY_ID": "nobody", "AWS_SECRET_ACCESS_KEY": "nobody"}
        slow = api.open_catalogue(url, "default/prod", credentials=keys)
        near = api.open_catalogue(world.target.as_uri(), "default/prod")
        cluster = api.Server(addresses=(server.address,), token_file=world.folder / "nobody")
        (world.folder / "nobody").write_text("nobody")

        def refuse(progress):
            messages.append(progress.message)
            with listener.accept()[0] as connection:
                connection.recv(65536)
                connection.sendall(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
            raise KeyError(progress.message)

        listener.settimeout(10)
        tasks = {
            "scrub": lambda: slow.scrub(progress=refuse),
            "prune": lambda: slow.prune(api.RetentionPolicy(keep_daily=1), progress=refuse),
            "copy": lambda: near.copy(slow, progress=refuse),
            "backup": lambda: slow.back_up(cluster, progress=refuse),
        }
        with pytest.raises(api.BaoBackupError):
            tasks[task]()
    assert messages == [f"waiting for s3://slow to {'respond' if task == 'backup' else 'list the backups'}"]


def test_the_apis_find_reports_progress_while_it_waits_for_a_hung_fallback(world, hung):
    """The fallback may have a newer backup. The caller cancels at the first progress message."""
    world.add(1)
    url = f"s3://hung?endpoint={hung['endpoint']}&pathStyle=true"
    slow = api.open_catalogue(url, "default/prod", credentials=world.folder / "secrets" / "hung")
    both = api.open_catalogue(
        world.target.as_uri(), "default/prod", secondary_targets={"s": slow}, fallbacks=["s"]
    )

    def cancel(progress):
        raise KeyError(progress.message)

    with pytest.raises(api.BaoBackupError) as ended:
        both.find(progress=cancel)
    assert ended.value.__cause__.args == ("waiting for the target s to list the backups",)


@pytest.fixture
def site(command, world, server):
    """A server with new data, and the backup of its old data in both targets."""
    site = RestoreWorld(world, server, command)
    add_target(world, place(world, "far"))
    command("copy")
    return site


@pytest.mark.parametrize("fault", ["last bytes", "lost body", "lost receipt"])
@pytest.mark.parametrize("by_key", [False, True])
def test_restore_falls_back_to_a_copy_if_the_primary_is_damaged_or_lost(command, world, site, fault, by_key):
    """The result warns that a copy was read, and the safety backup is still written to the primary target."""
    FAULTS[fault](world.target / site.key)
    answer = command("restore", *(("--key", site.key) if by_key else ("--latest",)), "--yes", "-o", "json")
    assert (answer.code, site.data["x"], STANDS_IN in answer.out) == (0, OLD, True), answer.err
    assert len(site.safety_keys()) == 1


@pytest.mark.parametrize("picked", [(), ("--target-name", "primary")])
def test_restore_latest_with_an_empty_primary_exits_5_and_prints_a_working_command(
    command, world, site, picked
):
    """A secondary target alone must not decide which backup is restored."""
    shutil.rmtree(world.target / "default")
    failed = command("restore", "--latest", "--yes", *picked)
    assert (failed.code, site.data["x"]) == (5, NEW)
    assert (command(*printed(failed.err + failed.out), config=None).code, site.data["x"]) == (0, OLD)


def test_a_restore_job_uses_the_copy_in_a_fallback_folder_but_not_in_another_secondary(
    command, world, site, monkeypatch
):
    """The Job does not mount that other folder, so the error says to name it in spec.source.targetName."""
    settings = replace(job(site), restore="back", choice=BackupChoice(latest=True), unattended=True)
    far = replace(settings.source, target=parse_target_url((world.folder / "far").as_uri()))
    (world.target / site.key).unlink()

    def run(*, fallback):
        other = OtherSource(name="far", location=far, fallback=fallback)
        for name, value in to_environment(replace(settings, other_sources=(other,))).items():
            monkeypatch.setenv(name, value)
        return command("restore", config=None)

    assert "set spec.source.targetName to far" in run(fallback=False).error_line
    assert (run(fallback=True).code, site.data["x"]) == (0, OLD)


@pytest.mark.parametrize("picked", [(), ("--target-name", "primary")])
def test_an_unattended_restore_of_latest_after_a_fork_exits_6_and_offers_both_sides(
    command, world, site, catalogue, picked
):
    """The API refuses as well. `inspect` only warns."""
    ahead = command("backup", "-o", "json").json["key"]
    site.cluster.index -= 2
    behind = command("backup", "-o", "json").json["key"]
    refused = command("restore", "--latest", "--yes", *picked)
    assert (refused.code, f"--key {behind}" in refused.error_line, site.safety_keys()) == (6, True, [])
    assert "either side of a fork" in command("inspect", "latest", *picked).err
    server = api.Server(addresses=(site.server.address,), token_file=site.token())
    with pytest.raises(api.BaoBackupError, match="has forked"):
        (api.open_catalogue(world.target.as_uri(), "prod") if picked else catalogue).restore(
            "latest", server, confirm=lambda _: True
        )
    again = printed(refused.error_line)
    assert (again[-1], command(*again, config=None).code) == (ahead, 0)


@pytest.mark.usefixtures("server")
def test_if_the_primary_is_corrupt_and_has_no_receipt_only_a_signed_copy_is_used(command, world):
    """The document has trusted keys. The signature is the only evidence that the copy is the same backup."""
    world.configure(world.document(**signing(world, "key")))
    add_target(world, place(world, "far"))
    key = command("backup", "-o", "json").json["key"]
    (world.target / f"{key}.json").unlink()
    flip(world.target / key, -6)
    assert STANDS_IN in command("inspect", "latest").err
    for file in (world.folder / "far").rglob("*.taken-*"):
        file.unlink()
    assert command("inspect", "latest").code == 6


@pytest.fixture
def catalogue(world):
    """An API catalogue of the primary target, with `far` as its secondary target."""
    far = api.open_catalogue((world.folder / "far").as_uri(), "default/prod")
    return api.open_catalogue(world.target.as_uri(), "default/prod", secondary_targets={"far": far})


def test_the_python_api_reads_from_a_copy_when_the_primary_snapshot_is_lost(world, key, catalogue):
    """This includes a backup that was opened before the loss. `verify` fails, and points to the copy."""
    keys = api.Keys(unseal_keys=world.folder / "keys")
    opened = catalogue.open_backup("latest", keys)
    names = [entry.path for entry in opened.secrets("secret/app")]
    (world.target / key).unlink()
    assert [entry.path for entry in opened.secrets("secret/app")] == names
    assert [STANDS_IN in warning for warning in opened.warnings] == [True]
    assert catalogue.find().key == catalogue.receipt().key == catalogue.backups()[0].key == key
    assert catalogue.download("latest", world.folder / "got.snap").size == len(BODY)
    assert key in catalogue.history("secret/app/7", keys).backups
    with pytest.raises(api.BaoBackupError) as failed:
        catalogue.verify(key)
    assert "the target far has a copy" in failed.value.hint


def test_the_python_api_restores_from_a_copy_and_warns_the_confirm_callback(world, site, catalogue):
    flip(world.target / site.key, -6)
    server = api.Server(addresses=(site.server.address,), token_file=site.token())
    catalogue.restore("latest", server, confirm=lambda proposal: STANDS_IN in " ".join(proposal.warnings))
    assert site.data["x"] == OLD


@pytest.mark.parametrize(
    ("name", "cluster", "fallbacks"),
    [("primary", "prod", ()), ("far", "test", ()), ("far", "prod", ["near"])],
)
def test_open_catalogue_rejects_invalid_secondary_targets_or_fallbacks(world, name, cluster, fallbacks):
    """The cases are a reserved name, another cluster's catalogue, and a fallback that is not a target."""
    other = {name: api.open_catalogue(world.folder.as_uri(), cluster)}
    with pytest.raises(api.BaoBackupError, match="open the secondary targets"):
        api.open_catalogue(world.target.as_uri(), "prod", secondary_targets=other, fallbacks=fallbacks)
