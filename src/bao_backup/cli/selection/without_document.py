"""Settings of a run without a document: from a target's URL, and a server from options or variables."""

import os
from pathlib import Path

from bao_backup.cli.selection.cluster import ClusterSelection, split_cluster_name
from bao_backup.cli.selection.encryption import plaintext_rule_for_url
from bao_backup.cli.selection.server_options import SelectedServer, ServerOptions, select_server
from bao_backup.cli.selection.target_root import open_target_url, resolve_target_root
from bao_backup.core.catalog.backups import StoredBackup, Trigger
from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.catalog.plaintext import default_cluster_refusal
from bao_backup.core.documents.encryption_requests import (
    find_misspelt_variables,
    require_requested_encryption,
)
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.executor.targets.enclosing import PROBE_TIMEOUT_SECONDS
from bao_backup.flows.catalog.find import backups_by_folder
from bao_backup.host.blocking import call_with_timeout
from bao_backup.host.file_names import absolute_or_empty
from bao_backup.terminal.output import print_message

#: The cluster of `backup` and `check` with --target, if --cluster is not given. The target may be empty yet.
DEFAULT_CLUSTER = "default/openbao"


def cluster_name_for_target(source: ClusterSelection) -> tuple[str, str]:
    """Return the namespace and name of the cluster that is backed up to `--target`."""
    return split_cluster_name(source.cluster or DEFAULT_CLUSTER)


def resolve_backup_target(source: ClusterSelection) -> ClusterSelection:
    """Resolve the `--target` of a backup.

    Raises ConfigurationError if the backup would be plain because of a misspelt variable, or because a
    missing --cluster would start a new folder beside an encrypted one.
    """
    source = resolve_target_root(source, writes=True)
    target = parse_target_url(source.target or "").encrypting_to(source.recipients)
    require_requested_encryption(target, find_misspelt_variables(os.environ))
    if source.cluster or source.recipients:
        return source
    try:
        clusters = call_with_timeout(PROBE_TIMEOUT_SECONDS, lambda: _list_clusters(source))
    except BaoBackupError, TimeoutError:
        return source  # the command opens the target again, and reports the error
    if refusal := default_cluster_refusal(DEFAULT_CLUSTER, clusters):
        raise refusal
    return source


def _list_clusters(source: ClusterSelection) -> dict[str, tuple[StoredBackup, ...]]:
    """List the backups in `--target` by NAMESPACE/NAME: only the default cluster's, if it has any."""
    opened = open_target_url(source)
    root = opened.path_prefix
    own_folder = cluster_prefix(root, *cluster_name_for_target(source))
    folders = backups_by_folder(opened.store, own_folder) or backups_by_folder(opened.store, root)
    clusters = {folder.removeprefix(root).lstrip("/"): backups for folder, backups in folders.items()}
    return {name: backups for name, backups in clusters.items() if name.count("/") == 1}


def settings_from_options(source: ClusterSelection, options: ServerOptions) -> RunSettings:
    """Build the settings of a backup to `--target`.

    Raises ConfigurationError without a server or a login.
    """
    server = find_server(options)
    if server is None:
        why = "no address is given"
        raise ConfigurationError("back up a server", why, hint="set BAO_ADDR, or give --address URL")
    source = resolve_backup_target(source)
    namespace, name = cluster_name_for_target(source)
    folder = absolute_or_empty(source.credentials)
    return RunSettings(
        namespace=namespace,
        name=name,
        trigger=Trigger.MANUAL,
        bao=server.settings,
        target=parse_target_url(source.target or "").encrypting_to(source.recipients),
        credentials=CredentialFiles(folder=folder),
        plaintext=plaintext_rule_for_url(),
    )


def find_server(options: ServerOptions) -> SelectedServer | None:
    """Find the server in the options, or in the variables of this shell.

    Only here does BAO_SKIP_VERIFY apply: a restore always verifies the server's certificate.
    """
    server = select_server(options, os.environ, Path.home())
    if server is not None and server.settings.skip_verify:
        print_message(
            "warning: the server's certificate is not verified (BAO_SKIP_VERIFY, VAULT_SKIP_VERIFY)"
        )
    return server
