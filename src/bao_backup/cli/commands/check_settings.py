"""Prepares a check, from a configuration, the variables of a Job, or a target's URL."""

from __future__ import annotations

from contextlib import suppress

from msgspec.structs import replace

from bao_backup.cli.selection.cluster import (
    ClusterSelection,
    check_together,
    load_settings,
    open_document,
    secrets_beside,
    with_trusted_keys,
)
from bao_backup.cli.selection.encryption import refuse_recipients, with_variable
from bao_backup.cli.selection.location import with_real_target
from bao_backup.cli.selection.server import ServerOptions, refuse_server_options
from bao_backup.cli.selection.target import open_target
from bao_backup.cli.selection.without_document import cluster_of_target, find_server
from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.documents.secondary import PRIMARY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.restore.settings import BackupLocation
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import document_at
from bao_backup.core.schedule.cron import Schedule
from bao_backup.executor.nesting import describe_nesting
from bao_backup.executor.tasks.check import PreparedCheck, prepare_check
from bao_backup.terminal.output import print_message
from bao_backup.wiring import read_trusted_keys, store_of, trusted_keys_of


def plan_check(source: ClusterSelection, server: ServerOptions, leader_wait: float) -> PreparedCheck:
    """Prepare the check that the options describe. Sends no request.

    Raises ConfigurationError for options that contradict each other, are incomplete or invalid.
    """
    check_together(source)
    if source.target is not None:
        return _of_target(with_variable(source), server, leader_wait)
    refuse_server_options(server)
    refuse_recipients(source)
    settings, schedule, suspended = _configured(source)
    for warning in settings.warnings:
        print_message(f"warning: {warning}")
    if source.config is not None:
        with suppress(BaoBackupError):  # the check itself reports a store that cannot be opened
            if nesting := describe_nesting(store_of(settings), settings):
                print_message(f"warning: {nesting}")
    location = BackupLocation(
        target=settings.target, credentials=settings.credentials, prefix=settings.prefix
    )
    prepared = prepare_check(
        settings.namespace,
        settings.name,
        location,
        settings.bao if source.target_name in {None, PRIMARY} else None,
        run=with_trusted_keys(settings, source),
        leader_wait=leader_wait,
    )
    others = _other_recipients(source)
    order = replace(
        prepared.order,
        schedule=schedule,
        suspended=suspended,
        other_recipients=others,
        is_primary=source.target_name in {None, PRIMARY},
    )
    return prepared._replace(order=order)


def _other_recipients(source: ClusterSelection) -> dict[str, tuple[str, ...]]:
    """The recipients of the document's other targets: one command line has the identities for all of them."""
    if source.config is None or not source.identity_files:
        return {}
    with open_document(source.config, source.cluster) as document:
        backup = document.spec.backup
    if backup is None:
        return {}
    names = (name for name in backup.target_names if name != (source.target_name or PRIMARY))
    return {name: backup.at(name).target.recipients for name in names}


def _of_target(source: ClusterSelection, options: ServerOptions, leader_wait: float) -> PreparedCheck:
    """Check the target, and the server from the options or the usual variables, if there is one."""
    server = find_server(options)
    source = with_real_target(source, writes=True)
    target = open_target(source)
    namespace, name = cluster_of_target(source)
    for setting, value, origin in server.sources if server is not None else ():
        print_message(f"{setting}: {value}, from {origin}")
    prefix = cluster_prefix(target.path_prefix, namespace, name)
    location = BackupLocation(target=target.target, credentials=target.credentials, prefix=prefix)
    bao = server.settings if server is not None else None
    trusted = trusted_keys_of(read_trusted_keys(source.trusted_keys))
    return prepare_check(namespace, name, location, bao, leader_wait=leader_wait)._replace(trusted=trusted)


def _configured(source: ClusterSelection) -> tuple[RunSettings, Schedule | None, bool]:
    """A run's settings, its schedule, and whether that is suspended. A Job has no schedule."""
    if source.config is None:
        return load_settings(None, source.cluster, source.secrets), None, False
    with open_document(source.config, source.cluster) as whole:
        document = document_at(whole, source.target_name)
        settings = settings_from_document(document, secrets_beside(source.config, source.secrets))
    return settings, document.schedule, document.spec.backup is not None and document.spec.backup.suspend
