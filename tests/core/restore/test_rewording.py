"""Hints name the fields of an OpenBaoRestore to its author, and options to the user of the command."""

import re

import pytest

from bao_backup.core.errors import drill, keys, restore, server, storage, verification
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.rewording import reword_for_cluster_document
from bao_backup.core.restore.rewording import FIELD_BY_OPTION, fields_to_options, options_to_fields


def errors_of(*modules):
    """The errors of these modules, but the base class: its hint is for a defect."""
    kinds = {kind for module in modules for kind in vars(module).values() if isinstance(kind, type)}
    return sorted((kind for kind in kinds - {BaoBackupError} if issubclass(kind, BaoBackupError)), key=str)


def options_outside_commands(message):
    """The options that the message asks its reader to give."""
    return re.findall(r"--[a-z-]+", re.sub(r"bao-backup [^;]*", "", message))


@pytest.mark.parametrize("kind", errors_of(keys, restore, server, storage, verification))
def test_no_hint_names_an_option_to_the_author_of_a_document(kind):
    """The manager words a Job's message once more, which changes nothing."""
    hint = options_to_fields(kind.default_hint)
    assert (options_outside_commands(hint), options_to_fields(hint)) == ([], hint)


@pytest.mark.parametrize("kind", errors_of(drill, keys, server, storage, verification))
def test_no_hint_of_a_scheduled_run_names_an_option(kind):
    """Under `serve` and on Kubernetes, only the cluster's document configures it."""
    assert options_outside_commands(reword_for_cluster_document(kind.default_hint)) == []


@pytest.mark.parametrize("option", FIELD_BY_OPTION)
def test_each_option_comes_back(option):
    """For `restore --kubernetes`."""
    message = f"it failed; try again with {option}, or not"
    assert option not in options_to_fields(message)
    assert fields_to_options(options_to_fields(message)) == message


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
    assert (options_to_fields(message), fields_to_options(options_to_fields(message))) == (fields, options)


def test_a_failed_login_names_that_of_restores():
    """A restore's Job never uses the login of backups."""
    hint = options_to_fields(server.LoginError.default_hint)
    assert ("spec.backup.auth" in hint, "spec.restore" in hint) == (False, True)
