"""When root works in a service user's folders, it leaves no files that would block that user."""

import errno
import os
import re
import shutil
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from tests.cli.conftest import command, server, world  # noqa: F401 - fixtures
from tests.project.tree import source_files

from bao_backup.adapters.local.database import DATABASE_FILE, Access, Database
from bao_backup.adapters.local.locks import lock_state_directory
from bao_backup.adapters.local.manager_files import PublishedFindings
from bao_backup.adapters.local.run_folder import RunFolder
from bao_backup.adapters.notify.ledger_file import LedgerFile
from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.errors.base import BaoBackupError

USER, GROUP = 54321, 54322
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")


@pytest.fixture
def theirs():
    """A folder that the service user owns, under a parent that the user can enter."""
    above = Path(tempfile.mkdtemp())
    above.chmod(0o755)
    (above / "theirs").mkdir(0o700)
    os.chown(above / "theirs", USER, GROUP)
    yield above / "theirs"
    shutil.rmtree(above)


@contextmanager
def as_user():
    """Run the block with the service user's effective UID."""
    os.seteuid(USER)
    try:
        yield
    finally:
        os.seteuid(0)


def owners(folder: Path) -> set[tuple[int, int]]:
    """The owners and groups of everything below the folder."""
    return {(each.lstat().st_uid, each.lstat().st_gid) for each in folder.rglob("*")}


def close_claim(folder: Path) -> None:
    """Claim a run folder and release it, as `restore` and `trigger` do."""
    os.close(RunFolder(folder / "restores" / "a").claim())


def open_database(folder: Path) -> None:
    """Open the state, as `serve` does."""
    Database(folder / DATABASE_FILE).close()


#: Functions that write into a folder, keyed by the first entry that each creates there.
WRITERS = {
    "default": lambda folder: FolderStore(str(folder)).create("default/prod/a.snap.json", b"{}"),
    "manager.lock": lambda folder: os.close(lock_state_directory(folder)),
    "restores": close_claim,
    "ledger.partial": lambda folder: LedgerFile(folder / "ledger.json").save(b"{}"),
    "findings.partial": lambda folder: PublishedFindings(folder).write([]),
    DATABASE_FILE: open_database,
}


def test_modules_that_write_state_do_not_create_files_or_folders_directly():
    """They must use `bao_backup.host.ownership`, which gives new files to the folder's owner.

    The test searches `adapters/local`, `adapters/notify` and `managers` for calls such as `mkdir` and
    `write_text`.
    """
    creates = re.compile(
        r"\.mkdir\(|makedirs|os\.open\(.*O_CREAT|\.write_(text|bytes)\(|\.touch\(|\.open\(\"[wax]"
    )
    files = source_files("adapters/local", "adapters/notify", "managers")
    assert len(files) > 20
    assert [file.name for file in files if creates.search(file.read_text())] == []


@pytest.mark.system
@as_root
@pytest.mark.usefixtures("server")
def test_files_that_root_commands_create_in_a_target_belong_to_its_owner(command, world):  # noqa: F811
    """Root runs `check`, `backup`, `prune`, `verify` and `pin` on a folder target that another user owns."""
    os.chown(world.target, USER, GROUP)
    for line in ("check", "backup", "backup", "prune --max-count 1", "verify --all", "pin latest"):
        answer = command(*line.split())
        assert (answer.code, "chown" in answer.err) == (0, False), answer.err
        assert owners(world.target) == {(USER, GROUP)}, line


@pytest.mark.system
@as_root
@pytest.mark.parametrize("name", WRITERS)
def test_files_that_root_writes_in_a_users_folder_belong_to_that_user(theirs, name):
    """This covers the folder store and five writers of state, under a umask that gives others no access."""
    before = os.umask(0o077)
    try:
        WRITERS[name](theirs)
    finally:
        os.umask(before)
    assert owners(theirs) == {(USER, GROUP)}


@pytest.mark.system
@as_root
def test_sqlite_side_files_belong_to_the_user_while_root_reads_the_state(theirs):
    open_database(theirs)
    with closing(Database(theirs / DATABASE_FILE, Access.READ)):
        assert len(list(theirs.iterdir())) == 3
        assert owners(theirs) == {(USER, GROUP)}


@pytest.mark.system
@as_root
def test_concurrent_root_writes_into_a_new_folder_all_belong_to_the_user(theirs):
    """A thread must not write into a new folder before the folder has been given to the user."""
    store = FolderStore(str(theirs))
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda each: store.create(f"{each // 8}/a/{each}", b""), range(160)))
    assert owners(theirs) == {(USER, GROUP)}


@pytest.mark.system
@as_root
@pytest.mark.parametrize("link", [os.symlink, os.link], ids=["symbolic", "hard"])
@pytest.mark.parametrize("name", WRITERS)
def test_root_does_not_write_or_chown_through_a_link_in_the_users_folder(theirs, tmp_path, name, link):
    file = tmp_path / "file"
    file.write_text("root's")
    link(tmp_path if link is os.symlink and "." not in name else file, theirs / name)
    if name == "findings.partial":  # this writer never raises
        WRITERS[name](theirs)
    else:
        with pytest.raises(BaoBackupError):
            WRITERS[name](theirs)
    assert (list(tmp_path.iterdir()), file.read_text(), owners(tmp_path)) == ([file], "root's", {(0, 0)})


@pytest.mark.system
@as_root
def test_removing_a_run_folder_does_not_follow_a_symlinked_parent(theirs, tmp_path):
    """Root removes a folder below `gates`, which has been replaced by a symlink to another directory.

    This matters because `trigger` removes the folders of finished gates.
    """
    (tmp_path / "kept").mkdir()
    (theirs / "gates").symlink_to(tmp_path)
    RunFolder(theirs / "gates" / "kept").remove()
    assert (tmp_path / "kept").is_dir()


@pytest.mark.system
@as_root
@pytest.mark.usefixtures("server")
def test_a_backup_succeeds_with_one_warning_when_chown_is_denied(command, world, monkeypatch):  # noqa: F811
    """NFS with `root_squash` denies chown. The warning gives the command that repairs the ownership."""

    def refuse(*_):
        raise PermissionError(errno.EPERM, os.strerror(errno.EPERM))

    os.chown(world.target, USER, GROUP)
    monkeypatch.setattr(os, "fchown", refuse)
    answer = command("backup", "--quiet")
    (warning,) = answer.err.splitlines()
    assert (answer.code, f"chown -R {USER} {world.target}" in warning) == (0, True)


@pytest.mark.system
@as_root
@pytest.mark.parametrize("name", sorted(WRITERS.keys() - {"findings.partial"}))
def test_the_error_for_a_root_owned_file_names_it_and_the_chown_command(theirs, name):
    """The service user's write fails on a file or folder of root's, such as earlier releases left.

    The path and the command are both in the error's `why`, because retention reports no hint.
    """
    is_folder = "." not in name
    (theirs / name).mkdir(0o700) if is_folder else (theirs / name).touch(0o600)
    with as_user(), pytest.raises(BaoBackupError) as raised:
        WRITERS[name](theirs)
    repair = f"chown -R {USER} {theirs / name if is_folder else theirs}"
    assert f"{theirs / name} belongs to root; as root, run {repair}" in raised.value.why


@pytest.mark.system
@as_root
def test_a_denied_store_write_in_another_users_folder_does_not_suggest_chown(theirs):
    """A chown would take the folder away from its owner."""
    os.chown(theirs, USER + 1, GROUP)
    with as_user(), pytest.raises(BaoBackupError) as raised:
        WRITERS["default"](theirs)
    assert "chown" not in raised.value.message


@pytest.mark.system
@as_root
@pytest.mark.parametrize(("mode", "named"), [(0o770, True), (0o1777, False)])
def test_chown_is_suggested_in_roots_group_folder_but_not_a_world_writable_one(theirs, mode, named):
    """Root owns the folder, and shares it either with the service user's group or with everybody.

    Files that root creates in its own folder stay root's, so the user's write fails. In a world-writable
    folder, the user has no claim to them.
    """
    os.chown(theirs, 0, GROUP if named else 0)
    theirs.chmod(mode)
    WRITERS["default"](theirs)
    groups = os.getgroups()
    os.setgroups([GROUP])
    try:
        with as_user(), pytest.raises(BaoBackupError) as raised:
            WRITERS["default"](theirs)
    finally:
        os.setgroups(groups)
    assert (f"as root, run chown -R {USER} {theirs / 'default'}" in raised.value.why) == named


def readable_by_service(file: Path) -> bool:
    """Return whether a process of the service user, without supplementary groups, can read the file."""
    reading = subprocess.run(
        ["cat", file], user=USER, group=GROUP, extra_groups=[], capture_output=True, check=False
    )
    return reading.returncode == 0


@pytest.mark.system
@as_root
@pytest.mark.parametrize(
    ("owner", "mode", "shared"),
    [(USER, 0o700, True), (0, 0o750, True), (0, 0o755, False)],
    ids=["the user's folder", "as the package makes it", "open to everybody"],
)
def test_init_as_root_lets_the_service_read_the_document(command, world, server, theirs, owner, mode, shared):  # noqa: F811
    """The service can read the token too, unless the folder is root's and world-readable.

    A group does not get the token merely because a public folder has that group.
    """
    os.chown(theirs, owner, GROUP)
    theirs.chmod(mode)
    document, token = theirs / "clusters.yaml", theirs / "secrets" / "openbao-token" / "token"
    options = ("--address", server.address, "--token-file", str(world.folder / "secrets/token/token"))
    written = command("init", "--file", str(document), *options, "--target", str(world.target), config=None)
    assert written.code == 0, written.err
    assert written.err.splitlines()[-1].split() == ["export", f"BAO_BACKUP_CONFIG={document}"]
    assert (readable_by_service(document), readable_by_service(token)) == (True, shared)
    assert token.stat().st_mode & 0o027 == 0
    assert "cannot read" not in command("check", config=document).err


@pytest.mark.system
@as_root
@pytest.mark.parametrize(("owner", "mode"), [(USER, 0o700), (0, 0o750)])
def test_key_generate_as_root_lets_the_service_read_the_key(command, theirs, owner, mode):  # noqa: F811
    os.chown(theirs, owner, GROUP)
    theirs.chmod(mode)
    key = theirs / "secrets" / "backup-signing" / "signing.key"
    assert command("key", "generate", str(key.with_suffix("")), config=None).code == 0
    assert readable_by_service(key)
    assert key.stat().st_mode & 0o027 == 0


@pytest.mark.system
@as_root
@pytest.mark.parametrize(("owner", "mode"), [(USER, 0o700), (0, 0o750)])
@pytest.mark.usefixtures("server")
def test_check_as_root_warns_if_the_service_cannot_read_a_secret(command, world, theirs, owner, mode):  # noqa: F811
    """Running the command in the warning makes the secret readable."""
    os.chown(theirs, owner, GROUP)
    theirs.chmod(mode)
    document = Path(shutil.copy(world.config, theirs))
    token = shutil.copytree(world.folder / "secrets", theirs / "secrets") / "token" / "token"
    token.chmod(0o600)
    (warning,) = (
        line for line in command("check", config=document).err.splitlines() if "cannot read" in line
    )
    assert (str(token) in warning, readable_by_service(token)) == (True, False)
    subprocess.run(["sh", "-c", warning.partition("as root, run ")[2]], check=True)
    assert readable_by_service(token)
    assert "cannot read" not in command("check", config=document).err
