"""Hints name an OpenBaoRestore's fields for its author, and options for a command-line user."""

import re

import pytest

from bao_backup.core.errors import drill, keys, restore, server, storage, verification
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.rewording import reword_for_cluster_document
from bao_backup.core.restore.rewording import FIELD_BY_OPTION, fields_to_options, options_to_fields


def errors_of(*modules):
    """Return the error classes of these modules, except the base class, whose hint is for bugs."""
    kinds = {kind for module in modules for kind in vars(module).values() if isinstance(kind, type)}
    return sorted((kind for kind in kinds - {BaoBackupError} if issubclass(kind, BaoBackupError)), key=str)


def options_outside_commands(message):
    """Return the options that the message mentions outside complete bao-backup commands."""
    return re.findall(r"--[a-z-]+", re.sub(r"bao-backup [^;]*", "", message))


@pytest.mark.parametrize("kind", errors_of(keys, restore, server, storage, verification))
def test_a_hint_reworded_for_a_restore_document_has_no_option_outside_a_command(kind):
    """In errors' default hints, command-line options become OpenBaoRestore fields.

    Rewording must be idempotent, because the manager rewords a Job's message a second time.
    """
    hint = options_to_fields(kind.default_hint)
    assert (options_outside_commands(hint), options_to_fields(hint)) == ([], hint)


@pytest.mark.parametrize("kind", errors_of(drill, keys, server, storage, verification))
def test_a_hint_reworded_for_a_cluster_document_has_no_option_outside_a_command(kind):
    """Default hints lose their command-line options, since only a document configures a scheduled run."""
    assert options_outside_commands(reword_for_cluster_document(kind.default_hint)) == []


@pytest.mark.parametrize("option", FIELD_BY_OPTION)
def test_each_option_survives_a_round_trip_through_its_field_name(option):
    """Options in a message become OpenBaoRestore fields, and `restore --kubernetes` converts them back."""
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
def test_options_are_reworded_to_fields_except_inside_a_bao_backup_command(message, fields, options):
    """In a message, an option such as `--force` becomes the OpenBaoRestore field `spec.force: true`."""
    assert (options_to_fields(message), fields_to_options(options_to_fields(message))) == (fields, options)


def test_a_restores_login_hint_names_spec_restore_instead_of_spec_backup_auth():
    """A restore's Job never uses the login for backups."""
    hint = options_to_fields(server.LoginError.default_hint)
    assert ("spec.backup.auth" in hint, "spec.restore" in hint) == (False, True)
