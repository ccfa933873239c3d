"""Opens the URL of --target, which may also be a cluster's folder as other commands print it."""

import os
from dataclasses import replace
from typing import TYPE_CHECKING

import msgspec

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.system import read_secret_folder
from bao_backup.core import shell
from bao_backup.core.documents.target_url import format_target_url, parse_target_url
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.settings import CredentialFiles, find_credentials
from bao_backup.executor.targets.enclosing import (
    PROBE_TIMEOUT_SECONDS,
    EnclosingTarget,
    find_enclosing_target,
)
from bao_backup.executor.targets.selected import OpenTarget
from bao_backup.flows.catalog.find import backups_by_folder
from bao_backup.host.blocking import call_with_timeout
from bao_backup.host.file_names import absolute_or_empty
from bao_backup.terminal.output import print_message

if TYPE_CHECKING:
    from bao_backup.cli.selection.cluster import ClusterSelection


def open_target_url(source: ClusterSelection) -> OpenTarget:
    """Open --target exactly as given. No request is sent yet."""
    target = parse_target_url(source.target or "").encrypting_to(source.recipients)
    folder = absolute_or_empty(source.credentials)
    credentials = read_secret_folder(folder) if folder else os.environ
    if folder and target.provider.facts.remote and not find_credentials(credentials):
        # The environment's credentials may belong to another store, so do not fall back to them.
        why = "the folder has no storage credentials, or only empty ones"
        hint = "add a file for each credential, such as accessKeyId, or omit --credentials"
        raise ConfigurationError(f"read the credentials in {folder}", why, hint=hint)
    reload_credentials = (lambda: read_secret_folder(folder)) if folder else None
    return OpenTarget(
        open_store(target, credentials, reload_credentials), target, CredentialFiles(folder=folder)
    )


def resolve_target_root(source: ClusterSelection, *, writes: bool = False) -> ClusterSelection:
    """If --target is a cluster's or a namespace's folder, select the enclosing target and that cluster.

    Any other selection is returned unchanged, as is a folder that already has nested backups. With `writes`,
    the command stores a backup, so the cluster is never guessed.

    Raises ConfigurationError, naming the enclosing target, if the folder does not determine the cluster.
    """
    if source.target is None:
        return source
    try:
        source, enclosing = call_with_timeout(PROBE_TIMEOUT_SECONDS, lambda: _probe_target(source))
    except BaoBackupError, TimeoutError:
        return source  # the command opens the target again, and reports the error
    if enclosing is None:
        return source
    if enclosing.has_nested:
        warn_of_nesting(enclosing)
        return source
    cluster = _match_cluster(enclosing, source.cluster, writes=writes)
    if cluster and enclosing.confirmed:
        print_message(f"using {_format_options(enclosing, cluster)}")
        return replace(source, target=enclosing.url, cluster=cluster)
    # A namespace and a path prefix may well have the same name.
    names_other_cluster = not enclosing.is_cluster and source.cluster and not cluster
    if writes and (names_other_cluster or not enclosing.confirmed):
        print_message(
            f"warning: {_describe_folder(enclosing)}; to write there, give {_format_options(enclosing)}"
        )
        return source
    doing = f"use {(source.target or '').partition('?')[0]} as a target"
    raise ConfigurationError(
        doing, _describe_folder(enclosing), hint=f"give {_format_options(enclosing, cluster)}"
    )


def warn_of_nesting(enclosing: EnclosingTarget) -> None:
    """Warn that the folder holds two sets of backups, and that the command uses the inner one."""
    inner = "this command uses the backups that are nested inside it"
    print_message(
        f"warning: {_describe_folder(enclosing)}, and {inner}; "
        f"for the others, give {_format_options(enclosing)}"
    )


def _probe_target(source: ClusterSelection) -> tuple[ClusterSelection, EnclosingTarget | None]:
    """Return the selection, with a pasted Azure location corrected, and the enclosing target, if any."""
    opened = open_target_url(source)
    target = opened.target
    # Azure's locations are printed as azure://ACCOUNT/CONTAINER/KEY, and typed without the account.
    if opened.path_prefix and opened.store.location.endswith(f"://{target.bucket}/{target.bucket}"):
        container, _, prefix = opened.path_prefix.partition("/")
        url = format_target_url(msgspec.structs.replace(target, bucket=container, path_prefix=prefix))
        without_account = open_target_url(replace(source, target=url))
        if not backups_by_folder(opened.store, opened.path_prefix) and backups_by_folder(
            without_account.store, prefix
        ):
            source = replace(source, target=url)
            opened = without_account
    return source, find_enclosing_target(opened)


def _match_cluster(enclosing: EnclosingTarget, requested: str | None, *, writes: bool) -> str:
    """Return the NAMESPACE/NAME of the cluster to use in the folder, or "" if none can be chosen.

    `requested` is the value of --cluster. Without it, a cluster's folder selects that cluster. A namespace's
    folder selects its only cluster, unless the command `writes` a backup.
    """
    if requested:
        return next((name for name in enclosing.clusters if requested in {name, name.partition("/")[2]}), "")
    is_unambiguous = enclosing.is_cluster or (len(enclosing.clusters) == 1 and not writes)
    return enclosing.clusters[0] if is_unambiguous else ""


def _describe_folder(enclosing: EnclosingTarget) -> str:
    if enclosing.is_cluster:
        return f"--target is the folder of the cluster {enclosing.clusters[0]}"
    return f"--target is the folder of a namespace, with {', '.join(enclosing.clusters)}"


def _format_options(enclosing: EnclosingTarget, cluster: str = "") -> str:
    """Format the --target and --cluster options that select a cluster in the enclosing target."""
    name = cluster or (enclosing.clusters[0] if len(enclosing.clusters) == 1 else "NAMESPACE/NAME")
    return shell.join(("--target", enclosing.url, "--cluster", name))
