"""One lookup for every command and the API: a copy stands in within the same call, and errors lead to it."""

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
    """The newer of two backups with secrets. The target `far` has copies of both."""
    add_target(world, place(world, "far"))
    write_keys(world.folder / "keys", KEY)
    _, newer = world.add(0), world.add(1, body=BODY)
    assert command("copy").code == 0
    return newer


def printed(text):
    """The words of the last command in a message."""
    line = next(line for line in reversed(text.splitlines()) if "run: bao-backup " in line)
    return shlex.split(line.rpartition("run: bao-backup ")[2])


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("encrypted", [False, True])
def test_latest_is_downloaded_from_a_copy(command, world, fault, encrypted):
    """Nothing has recorded the fault before the call."""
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
def test_each_reader_prints_once_what_it_would_have_printed(command, world, key, words, fault):
    """As with a whole backup."""
    keys = () if words.startswith(("inspect", "diff")) else ("--unseal-keys", "keys")
    words = [key if word == "K" else word for word in words.split()]
    whole = command(*words, *keys)
    FAULTS[fault](world.target / key)
    answer = command(*words, *keys)
    assert (answer.code, answer.out, STANDS_IN in answer.err) == (0, whole.out, True), answer.err


def test_keys_from_standard_input_serve_the_copy_too(command, world, key, monkeypatch):
    """They can be read only once. The file appears once, too."""
    flip(world.target / key, -6)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO((world.folder / "keys").read_bytes())))
    shares = ("--shares", "1", "--threshold", "1")
    answer = command("reseal", "latest", "--unseal-keys", "-", *shares, "--file", "new.snap")
    assert (answer.code, answer.out.count("Unseal Key"), STANDS_IN in answer.err) == (0, 1, True), answer.err


def test_a_reader_of_a_part_verifies_a_stand_in_first(command, world, key):
    """Its target is not trusted, and has other bytes beside the right receipt."""
    (world.target / key).unlink()
    flip(world.folder / "far" / key, -6)
    answer = command("secrets", "get", "latest", "secret/app/7", "--unseal-keys", "keys")
    assert (answer.code, answer.out) == (6, "")


def test_the_third_copy_follows_the_second(command, world, key):
    """When none is whole, the error names each."""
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
    """The name of the oldest backup."""
    return min(name for name in world.files() if name.endswith(".snap")).rpartition("/")[2]


@pytest.mark.parametrize("fault", ["last bytes", "lost body", "lost receipt"])
def test_another_snapshot_never_stands_in(command, world, key, fault):
    """Whoever writes to `far` must not choose what `latest` is."""
    forged = World(world.folder / "forged")
    forged.add(1)
    shutil.copytree(forged.target, world.folder / "far", dirs_exist_ok=True)
    FAULTS[fault](world.target / key)
    answer = command("download", "latest", "got.snap", "-o", "json")
    assert STANDS_IN not in answer.err
    assert answer.code == 6 if fault == "last bytes" else answer.json["key"].endswith(older(world))


@pytest.mark.parametrize("fault", ["last bytes", "lost body"])
def test_verify_never_substitutes_and_prints_the_repair(command, world, key, fault):
    """The command brings back that backup alone."""
    FAULTS[fault](world.target / key)
    for file in world.target.rglob(f"{older(world)}*") if fault == "last bytes" else ():
        file.unlink()
    before = {name for name in world.files() if name.endswith(".snap")}
    failed = command("verify", key, "-o", "json")
    assert failed.code in {5, 6}
    assert command(*printed(failed.json[0]["message"]), config=None).code == 0
    assert command("verify", key).code == 0
    assert {name for name in world.files() if name.endswith(".snap")} == {*before, key}


def test_a_check_that_passes_over_a_lost_backup_prints_the_repair(command, world, key):
    """After the repair, that backup is the latest again."""
    (world.target / key).unlink()
    assert command(*printed(command("verify", "latest").err), config=None).code == 0
    assert command("verify", "latest", "-o", "json").json[0]["key"] == key


def test_a_lost_backup_is_pinned_after_the_printed_repair(command, world, key):
    """Its receipt is still there."""
    (world.target / key).unlink()
    refused = command("pin", key)
    assert (refused.code, "only its receipt is left" in refused.err) == (1, True)
    assert command(*printed(refused.err)).code == 0
    assert command("pin", key).code == 0


def test_discard_names_a_good_copy_before_it_asks(command, world, key):
    """The repair makes the backup whole again."""
    flip(world.target / key, -6)
    answer = command("discard", key)
    assert (answer.code, "need not be discarded" in answer.err) == (1, True)
    assert command(*printed(answer.err)).code == 0
    assert (world.target / key).read_bytes() == BODY


def test_upkeep_of_an_empty_primary_leads_to_the_copies(command, world, key):
    """The command that `copy` prints refills it."""
    shutil.rmtree(world.target)
    world.target.mkdir()
    assert command(*printed(command("verify", "--all").err)).code == 0
    refill = command("copy").error_line.rpartition("bao-backup ")[2].split()
    assert command(*refill).code == 0
    assert (world.target / key).read_bytes() == BODY


def test_a_drill_never_substitutes(command, world, key):
    """It fails before it needs a server."""
    (world.target / key).unlink()
    failed = command("drill", key)
    assert (failed.code, "the target far has a copy" in failed.error_line) == (5, True)


@pytest.mark.parametrize("picked", [(), ("--target-name", "primary"), ("--target-name=primary",)])
@pytest.mark.parametrize(
    "words", ["download latest got.snap", "show latest", "prove latest --unseal-keys keys"]
)
def test_an_empty_primary_leads_to_the_copy(command, world, key, words, picked):
    """The printed command keeps the options, and works."""
    shutil.rmtree(world.target / "default")
    failed = command(*words.split(), *picked)
    assert (failed.code, f"the target far has {key}" in failed.error_line) == (5, True)
    assert command(*printed(failed.error_line), config=None).code == 0
    assert command(*words.replace("latest", key).replace("got", "named").split()).code == 0


@pytest.mark.usefixtures("key")
def test_a_printed_command_repeats_no_secret(command, world):
    """A key in place of its file, and the URL of a receiver."""
    shutil.rmtree(world.target / "default")
    failed = command("prove", "latest", "--unseal-keys", "c2VjcmV0IGtleQ==")
    assert printed(failed.error_line)[:4] == ["prove", "latest", "--unseal-keys", "FILE"]
    failed = command("verify", "latest", "--ping", "http://127.0.0.1:9/hidden")
    assert ("--target-name far" in failed.err, "hidden" in failed.err) == (True, False)


def test_latest_warns_of_a_newer_backup_elsewhere(command, world, key):
    """The trusted targets have lost all of it."""
    for file in world.target.glob(f"{key}*"):
        file.unlink()
    answer = command("show", "latest", "-o", "json")
    assert (answer.json["key"] != key, f"far has a newer backup, {key}" in answer.err) == (True, True)
    assert command(*printed(answer.err), config=None).json["key"] == key


def test_the_target_of_spec_backup_copy_is_read(command, world):
    """As any secondary target."""
    world.configure(world.document(copy={"schedule": "@daily", "target": place(world, "far")}))
    key = world.add(1)
    command("copy")
    (world.target / key).unlink()
    assert "reading the copy in the target copy" in command("inspect", "latest").err
    assert list(command("list", "-o", "json").json["backups"][0]["targets"]) == ["primary", "copy"]


@pytest.fixture
def hung(world):
    """A bucket that accepts connections, and never answers."""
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


def test_a_hung_target_that_decides_nothing_is_not_awaited(command, world, hung):
    """It is still silent when the commands end, and a target behind it stands in."""
    key = world.add(1)
    shutil.copytree(world.target, world.folder / "far")
    add_target(world, hung, "hung")
    add_target(world, place(world, "far"))
    assert "hung" not in command("inspect", key).err
    (world.target / key).unlink()
    answer = command("inspect", "latest")
    assert (answer.code, STANDS_IN in answer.err) == (0, True)
    assert ("hung is slow to respond" in answer.err, "is unavailable" in answer.err) == (True, False)


def test_a_hung_target_does_not_delay_the_error_that_leads_to_the_copy(command, world, hung):
    """The primary target is empty."""
    world.add(1)
    shutil.move(world.target, world.folder / "far")
    world.target.mkdir()
    add_target(world, hung, "hung")
    add_target(world, place(world, "far"))
    answer = command("inspect", "latest")
    assert (answer.code, printed(answer.err)[-1], "is unavailable" in answer.err) == (5, "far", False)


@pytest.mark.parametrize("task", ["scrub", "prune", "copy", "backup"])
def test_a_task_says_which_store_it_waits_for(world, server, task):
    """The store refuses the request, but only after the first message, at which the caller cancels."""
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


def test_a_wait_for_a_fallback_is_announced(world, hung):
    """It may have a newer backup. The caller cancels at the first message."""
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
def test_a_restore_goes_on_with_a_copy(command, world, site, fault, by_key):
    """Its result has the warning, and the safety backup stays in the primary target."""
    FAULTS[fault](world.target / site.key)
    answer = command("restore", *(("--key", site.key) if by_key else ("--latest",)), "--yes", "-o", "json")
    assert (answer.code, site.data["x"], STANDS_IN in answer.out) == (0, OLD, True), answer.err
    assert len(site.safety_keys()) == 1


@pytest.mark.parametrize("picked", [(), ("--target-name", "primary")])
def test_a_restore_from_an_empty_primary_prints_the_command(command, world, site, picked):
    """It does not let `far` decide by itself."""
    shutil.rmtree(world.target / "default")
    failed = command("restore", "--latest", "--yes", *picked)
    assert (failed.code, site.data["x"]) == (5, NEW)
    assert (command(*printed(failed.err + failed.out), config=None).code, site.data["x"]) == (0, OLD)


def test_a_job_names_the_volume_that_it_does_not_mount(command, world, site, monkeypatch):
    """An OpenBaoRestore reads a folder only if that is a fallback, or named."""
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
def test_an_unattended_restore_does_not_choose_a_side_of_a_fork(command, world, site, catalogue, picked):
    """It prints a command for each side. Other readers warn."""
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
def test_a_signature_vouches_for_a_copy_without_the_primary_receipt(command, world):
    """An unsigned copy does not stand in."""
    world.configure(world.document(**signing(world, "key")))
    add_target(world, place(world, "far"))
    key = command("backup", "-o", "json").json["key"]
    (world.target / f"{key}.json").unlink()
    flip(world.target / key, -6)
    assert STANDS_IN in command("inspect", "latest").err
    for file in (world.folder / "far").rglob("*.taken-*"):
        file.unlink()
    assert command("inspect", "latest").code == 5


@pytest.fixture
def catalogue(world):
    """The API's view of both targets."""
    far = api.open_catalogue((world.folder / "far").as_uri(), "default/prod")
    return api.open_catalogue(world.target.as_uri(), "default/prod", secondary_targets={"far": far})


def test_a_program_goes_on_with_a_copy(world, key, catalogue):
    """Also in a backup that it opened while that was whole. `verify` judges the primary target."""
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


def test_a_program_restores_from_a_copy(world, site, catalogue):
    """`confirm` sees that."""
    flip(world.target / site.key, -6)
    server = api.Server(addresses=(site.server.address,), token_file=site.token())
    catalogue.restore("latest", server, confirm=lambda proposal: STANDS_IN in " ".join(proposal.warnings))
    assert site.data["x"] == OLD


@pytest.mark.parametrize(
    ("name", "cluster", "fallbacks"),
    [("primary", "prod", ()), ("far", "test", ()), ("far", "prod", ["near"])],
)
def test_a_program_names_its_targets_rightly(world, name, cluster, fallbacks):
    """Otherwise the catalogue does not open."""
    other = {name: api.open_catalogue(world.folder.as_uri(), cluster)}
    with pytest.raises(api.BaoBackupError, match="open the secondary targets"):
        api.open_catalogue(world.target.as_uri(), "prod", secondary_targets=other, fallbacks=fallbacks)
