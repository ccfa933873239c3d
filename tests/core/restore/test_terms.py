"""Hints name the fields of an OpenBaoRestore to its author, and options to the user of the command."""

import re

import pytest

from bao_backup.core.errors import keys, restore, server, storage, verification
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.restore.terms import FIELDS, as_fields, as_options

ERRORS = {
    kind
    for module in (keys, restore, server, storage, verification)
    for kind in vars(module).values()
    if isinstance(kind, type) and issubclass(kind, BaoBackupError)
}


def options_outside_commands(message):
    """The options that the message asks its reader to give."""
    return re.findall(r"--[a-z-]+", re.sub(r"bao-backup [^;]*", "", message))


@pytest.mark.parametrize("kind", sorted(ERRORS, key=str), ids=lambda kind: kind.__name__)
def test_no_hint_names_an_option_to_the_author_of_a_document(kind):
    """The manager words a Job's message once more, which changes nothing."""
    hint = as_fields(kind.default_hint)
    assert (options_outside_commands(hint), as_fields(hint)) == ([], hint)


@pytest.mark.parametrize("option", FIELDS)
def test_each_option_comes_back(option):
    """For `restore --kubernetes`."""
    message = f"it failed; try again with {option}, or not"
    assert option not in as_fields(message)
    assert as_options(as_fields(message)) == message


@pytest.mark.parametrize(
    ("message", "fields", "options"),
    [
        ("use force: true (--force)", "use spec.force: true", "use --force"),
        (
            "name it with --to or in spec.connection.addresses",
            "name it in spec.connection.addresses",
            "name it in spec.connection.addresses",
        ),
        (
            "try --force; bao-backup verify --key k; --key k restores it",
            "try spec.force: true; bao-backup verify --key k; spec.source.key k restores it",
            "try --force; bao-backup verify --key k; --key k restores it",
        ),
    ],
)
def test_wording(message, fields, options):
    """A command keeps its options."""
    assert (as_fields(message), as_options(as_fields(message))) == (fields, options)
