"""With encryption on, no operation stores a plain snapshot, and each works with an age identity.

The operations are discovered from the command tree and from `bao_backup.api`, and their arguments from the
names of their parameters. A new operation is therefore tested without a change to this file.
"""

import contextlib
import inspect
import shutil
from collections.abc import Iterable
from pathlib import Path
from types import SimpleNamespace

import click
import pytest
from tests.cli.world import World
from tests.harness.age import age, key_pair
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.empty_servers import empty_servers
from tests.harness.openbao.server_program import OPENBAO, program

from bao_backup import api
from bao_backup.cli import program as command_line
from bao_backup.cli.main import main

pytestmark = pytest.mark.servers

SECRET = "kv/app"
#: The primary target, a fallback, the target of `spec.backup.copy`, and a target given only by URL.
TARGETS = ("target", "off", "tape", "elsewhere")
GZIP, AGE = b"\x1f\x8b", b"age-encryption.org/v1\n"


@pytest.fixture(scope="module")
def past(tmp_path_factory):
    """A cluster of its own, since tests restore it, with one plain backup and two later encrypted ones."""
    folder = tmp_path_factory.mktemp("encrypted")
    (folder / "target").mkdir()
    with RaftCluster(folder / "cluster", program(OPENBAO)) as cluster:
        cluster.call_api("PUT", "sys/mounts/kv", {"type": "kv"})
        cluster.call_api("PUT", SECRET, {"password": "hunter2"})
        (folder / "token").write_text(cluster.root_token)
        (folder / "keys").write_text(cluster.unseal_key)
        owner = key_pair(folder / "identity")
        server = api.Server(tuple(cluster.addresses), folder / "token", cluster.ca_file)
        plain, _, newest = (
            api.open_catalogue((folder / "target").as_uri(), "prod", encrypt_to=to).back_up(server).key
            for to in ([], [owner.recipient], [owner.recipient])
        )
        yield SimpleNamespace(
            folder=folder, cluster=cluster, owner=owner, server=server, plain=plain, encrypted=newest
        )


@pytest.fixture
def world(past, tmp_path, monkeypatch):
    """A world whose primary target holds the backups of `past`. Only that target names recipients."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("STATE_DIRECTORY", str(tmp_path / "state"))
    monkeypatch.setenv("PATH", str(past.cluster.binary.parent), prepend=":")
    world = World(tmp_path)
    shutil.copytree(past.folder / "target", world.target)
    for name in TARGETS[1:]:
        (tmp_path / name).mkdir()
    primary, off, tape, _ = ({"provider": "file", "path": str(tmp_path / name)} for name in TARGETS)
    world.spec["connection"] = {"addresses": past.cluster.addresses, "caFile": str(past.cluster.ca_file)}
    world.set_token(past.cluster.root_token)
    world.configure(
        world.document(
            target=primary | {"encryption": {"recipients": [past.owner.recipient]}},
            secondaryTargets=[{"name": "off", "fallback": True, "target": off}],
            copy={"schedule": "@daily", "target": tape},
            retention={"maxCount": 9},
        )
    )
    world.before = set(tmp_path.rglob("*"))
    return world


def new_snapshots(past, world):
    """Return the newly written snapshots, after asserting that none is plain and `age` decrypts each."""
    files = (file for name in TARGETS for file in (world.folder / name).rglob("*") if file.is_file())
    new = [file for file in files if file not in world.before]
    assert [file for file in new if file.read_bytes().startswith(GZIP) or file.suffix == ".snap"] == []
    encrypted = [file for file in new if file.read_bytes().startswith(AGE)]
    assert all(age("-d", "-i", past.owner.identity, file).startswith(GZIP) for file in encrypted)
    return encrypted


# --- commands ------------------------------------------------------------------------------------


def commands_of(command, name=""):
    """Yield the name and object of each command that accepts both `--config` and `--target`."""
    if isinstance(command, click.Group):
        context = click.Context(command)
        for below in command.list_commands(context):
            yield from commands_of(command.get_command(context, below), f"{name} {below}".strip())
    elif {"--config", "--target"} <= flags_of(command):
        yield name, command


def flags_of(command):
    """Return the option flags of a command."""
    return {flag for parameter in command.params for flag in parameter.opts}


COMMANDS = dict(commands_of(command_line.program))
WRITERS = [name for name, command in COMMANDS.items() if "--encrypt-to" in flags_of(command)]
#: These commands refuse a backup that is not pinned, shrunk or damaged, with this text.
REFUSALS = {"unpin": "not pinned", "accept": "shrunk", "discard": "is good"}


def words_for(name, past, world, key):
    """Return a command line with everything that the command needs to work on the backup `key`."""
    command, cluster = COMMANDS[name], past.cluster
    values = dict.fromkeys(("key", "what", "old", "new", "first", "second"), key)
    values |= {"path": SECRET, "file": "got.snap"}
    positional = [each for each in command.params if isinstance(each, click.Argument)]
    arguments = [values[each.name] for each in positional if each.name != "more_keys"]
    options = {
        "--identity": [past.owner.identity],
        "--unseal-keys": [past.folder / "keys"],
        "--server-binary": [cluster.binary],
        "--key": [key],
        "--reason": ["a test"],
        "--shares": [1],
        "--threshold": [1],
        "--yes": [],
    }
    if name == "secrets restore":
        options |= server_options(past)
    elif name == "restore":
        del options["--unseal-keys"]  # only --init takes them
    elif name in WRITERS:
        options["--into"] = [(world.folder / "elsewhere").as_uri()]
    return [*name.split(), *arguments, *supported(command, options)]


def server_options(past):
    """Return the options that specify the server without a document."""
    address = [past.cluster.addresses[0]]
    login = {"--ca-file": [past.cluster.ca_file], "--token-file": [past.folder / "token"]}
    return {"--address": address, "--to": address, **login}


def supported(command, options):
    """Return the command-line words for those of the options that the command accepts."""
    return [str(word) for flag in flags_of(command) & options.keys() for word in (flag, *options[flag])]


@pytest.mark.parametrize("name", COMMANDS)
def test_commands_accept_an_encrypted_backup_and_put_no_plain_snapshot_in_a_target(name, past, world, capfd):
    """Each command that takes both `--config` and `--target` is run.

    `unpin`, `accept` and `discard` refuse, because the backup is not pinned, shrunk or damaged. `health` only
    has to report no missing age identity. Only commands with `--encrypt-to` store snapshots, so the next test
    covers all that do.
    """
    program_to_run = ("--", "true") if name == "browse" else ()
    code = main(
        [*words_for(name, past, world, past.encrypted), "--config", str(world.config), *program_to_run]
    )
    out, err = capfd.readouterr()
    if name == "health":  # the copies are missing
        assert "IdentityMissing" not in out + err
    elif name in REFUSALS:
        assert REFUSALS[name] in out + err
    else:
        assert code == 0, err
    assert bool(new_snapshots(past, world)) == (name in set(WRITERS) - {"check"})


@pytest.mark.parametrize("how", ["document", "target name", "option", "variable"])
@pytest.mark.parametrize("name", [name for name in WRITERS if name != "check"])
def test_commands_store_only_encrypted_snapshots_once_encryption_is_turned_on(
    name, how, past, world, capfd, monkeypatch
):
    """This holds even if the backup that they copy, restore or reseal is a plain one.

    Encryption may be set by the document, an option or a variable. No age identity is needed.
    """
    words = words_for(name, past, world, past.plain)
    at = words.index("--identity") if "--identity" in words else len(words)
    del words[at : at + 2]
    if how in {"document", "target name"}:
        words += ["--config", str(world.config)]
    else:
        words += ["--target", world.target.as_uri(), "--cluster", "prod"]
        words += supported(COMMANDS[name], server_options(past))
    if how == "target name":
        # The fallback received the plain backup before encryption was turned on.
        shutil.copytree(world.target, world.folder / "off", dirs_exist_ok=True)
        world.before = set(world.folder.rglob("*"))
        words += ["--target-name", "off"]
    elif how == "option":
        words += ["--encrypt-to", past.owner.recipient]
    elif how == "variable":
        monkeypatch.setenv("BAO_BACKUP_ENCRYPT_TO", past.owner.recipient)
    assert main(words) == 0, capfd.readouterr().err
    assert new_snapshots(past, world)


# --- the API -------------------------------------------------------------------------------------


def methods_of(kind):
    """Return the names of a class's public methods."""
    return [name for name, _ in inspect.getmembers(kind, inspect.isfunction) if not name.startswith("_")]


def call(operation, past, world, key, **more):
    """Call an operation with the arguments that it accepts, and consume its result."""
    values = {
        "target": world.target.as_uri(),
        "cluster": "prod",
        "key": key,
        "file": Path("got.snap"),
        "path": SECRET,
        "keys": api.Keys(unseal_keys=past.folder / "keys"),
        "identities": [past.owner.identity],
        "encrypt_to": [past.owner.recipient],
        "server": past.server,
        "server_binary": past.cluster.binary,
        "confirm": lambda _: True,
        "policy": api.RetentionPolicy(max_count=9),
    } | more
    parameters = inspect.signature(operation).parameters
    result = operation(**{name: value for name, value in values.items() if name in parameters})
    if isinstance(result, contextlib.AbstractContextManager):
        with result:
            return result
    return list(result) if isinstance(result, Iterable) else result


def test_the_api_exports_only_the_four_operations_that_the_encryption_tests_cover():
    """A new function, or a new class that opens backups, needs a test with encrypted backups too."""
    public = {name: getattr(api, name) for name in api.__all__}
    own = {name for name, value in public.items() if value.__module__.startswith("bao_backup.api")}
    operations = {name for name in own if inspect.isfunction(public[name]) or methods_of(public[name])}
    assert operations == {"open_catalogue", "Catalogue", "open_snapshot", "OpenBackup"}


@pytest.mark.parametrize(
    ("name", "kind"), [*((name, "encrypted") for name in methods_of(api.Catalogue)), ("restore", "plain")]
)
def test_catalogue_methods_succeed_with_encryption_and_put_no_plain_snapshot_in_a_target(
    name, kind, past, world, authority
):
    """The destination catalogue of `copy` names no recipients, and the copy must still be encrypted."""
    catalogue = call(api.open_catalogue, past, world, "")
    into = api.open_catalogue((world.folder / "elsewhere").as_uri(), "prod")
    with contextlib.ExitStack() as stack:
        more = {"into": into}
        if name == "initialize":
            new = stack.enter_context(empty_servers(world.folder / "new", OPENBAO, authority))
            server = api.Server(tuple(new.addresses), ca_file=new.ca_file)
            more |= {"server": server, "unseal_keys": past.folder / "keys"}
        result = call(getattr(catalogue, name), past, world, getattr(past, kind), **more)
    if isinstance(result, api.History):
        assert (len(list(result.changes)), list(result.not_opened)) == (1, [])
    elif isinstance(result, api.CheckReport):
        assert result.exit_code == 0, result.failed
    assert bool(new_snapshots(past, world)) == (name in {"back_up", "copy", "restore"})


@pytest.mark.parametrize(
    ("name", "opener"),
    [*((name, "open_backup") for name in methods_of(api.OpenBackup)), ("get", "open_snapshot")],
)
def test_each_api_method_of_an_opened_encrypted_backup_succeeds_without_warnings(name, opener, past, world):
    """The backup is opened from a target, or from the file that a store's own tool would download."""
    catalogue = call(api.open_catalogue, past, world, "")
    opening = api.open_snapshot if opener == "open_snapshot" else catalogue.open_backup
    backup = call(opening, past, world, past.encrypted, file=world.target / past.encrypted)
    path = "kv" if name in {"secrets", "diff"} else SECRET
    result = call(getattr(backup, name), past, world, "", newer=backup, path=path)
    if isinstance(result, api.SecretValue):
        assert result.data == {"password": "hunter2"}
    assert (new_snapshots(past, world), backup.warnings) == ([], [])
