"""Which path the undo command in a secret's history restores."""

from datetime import UTC, datetime

import pytest

from bao_backup.core.secrets.changes import ChangeKind, SecretChange
from bao_backup.core.secrets.undo import choose_undo


def row(text):
    """Parse "BACKUP CHANGE PATH SOURCE OPTION..." into a row. SOURCE is the last backup with the value."""
    backup, kind, path, source, *options = text.split()
    return SecretChange(
        change=ChangeKind(kind),
        namespace="team/",
        path=path,
        version=None,
        state=None if kind == "vanished" else "there",
        after=None,
        by=datetime(2026, 1, 2, tzinfo=UTC),
        not_opened=0,
        backup=backup,
        restore_from=source,
        undo_from={"vanished": source, "changed": str(int(backup) - 1)}.get(kind),
        undo_options=tuple(options),
    )


LOST = ["2 vanished kv/app/a 1", "2 vanished kv/app/b 1"]
#: The searched path, the rows, and the arguments of the restore.
UNDONE = {
    "a whole folder": ("kv", ["0 found kv/app/a 1", "0 found kv/apple 3", *LOST], "kv/app/ --recursive"),
    "one secret is left": ("kv", ["0 found kv/app/deep/c 3", *LOST], "kv/app/b"),
    "a changed one is left": ("kv", ["2 changed kv/app/0 3 --overwrite", *LOST], "kv/app/b"),
    "a new one took their place": ("kv", [*LOST, "2 appeared kv/app/c 3"], "kv/app/ --recursive"),
    "another loss outside": ("kv", ["0 found kv/z 3", "2 vanished kv/a 1", *LOST], "kv/app/ --recursive"),
    "one was deleted long before": ("kv", [*LOST, "2 vanished kv/app/c 0"], "kv/app/ --recursive"),
    "lost on two days": ("kv", ["1 vanished kv/a 0", "2 vanished kv/b 1"], "kv/b"),
    "the folder was not searched": ("kv/a", ["2 vanished kv/a 1", "2 vanished kv/a/b 1"], "kv/a/b"),
    "an engine": (
        "kv/",
        ["2 vanished kv/a/b 1 --enable", "2 vanished kv/c 1 --enable"],
        "kv/ --enable --recursive",
    ),
    "two engines": (
        "eu",
        ["2 vanished eu/x/a 1 --enable", "2 vanished eu/y/a 1 --enable"],
        "eu/y/a --enable",
    ),
    "a namespace": (
        "",
        ["2 vanished eu/x/a 1 --enable", "2 vanished kv/a 1 --enable"],
        " --enable --recursive",
    ),
    "overwrites": (
        "kv",
        ["2 changed kv/a 3 --overwrite", "2 changed kv/b 3 --overwrite"],
        "kv/b --overwrite",
    ),
    "versions": (
        "kv",
        ["2 vanished kv/a 1 --version=2", "2 vanished kv/b 1 --version=2"],
        "kv/b --version=2",
    ),
}


@pytest.mark.parametrize(("searched", "rows", "arguments"), UNDONE.values(), ids=UNDONE)
def test_the_undo_command_names_a_folder_only_if_the_whole_folder_was_lost(searched, rows, arguments):
    """A secret history suggests this restore command.

    Otherwise the command names only the last secret that was lost or changed.
    """
    engines = ("team/kv/", "team/eu/x/", "team/eu/y/")
    undo = choose_undo(list(map(row, rows)), list("0123"), engines, f"team/{searched}")
    assert " ".join((undo.path, *undo.options)) == f"team/{arguments}"
