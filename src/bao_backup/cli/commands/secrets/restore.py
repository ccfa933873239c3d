"""`bao-backup secrets restore`: restores secrets, policies or roles of a backup into a running server."""

from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import click

from bao_backup.cli.commands.secrets.restore_dialog import (
    RestoreOptions,
    print_warnings,
    run_bulk_restore,
    run_single_restore,
)
from bao_backup.cli.invocation import Invocation
from bao_backup.cli.printed_commands import CommandLine, format_secrets_restore
from bao_backup.cli.selection.drill import resolve_server_binary, server_binary_option
from bao_backup.cli.selection.lookup import CommandLineHints
from bao_backup.cli.selection.secrets import namespace_option, warning_printer
from bao_backup.cli.selection.secrets_server import select_secret_server
from bao_backup.cli.selection.server_options import ServerOptions, server_options
from bao_backup.cli.selection.snapshot import OpenSnapshot, SnapshotOpener, opening_options
from bao_backup.core import shell
from bao_backup.core.catalog.names import display_id
from bao_backup.core.catalog.unsigned import is_unsigned_safety_backup
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.flows.catalog.earlier_clusters import SearchedTarget, search_earlier_clusters
from bao_backup.flows.catalog.find import LATEST
from bao_backup.flows.secrets.single_restore import SingleRestore
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.flows.verify.trust import require_trusted
from bao_backup.terminal.confirm import is_terminal
from bao_backup.terminal.output import output_option
from bao_backup.terminal.reporter import BriefReporter

EPILOG = """\b
Examples:
  bao-backup secrets restore ./vault.snap secret/app/db --unseal-keys -
  bao-backup secrets restore ./vault.snap secret/app/ --recursive \\
    --unseal-keys - --into secret/app-monday/ --dry-run
  bao-backup secrets restore ./vault.snap transit/ --recursive --enable \\
    --unseal-keys -
  bao-backup secrets restore ./vault.snap / --recursive --enable \\
    --unseal-keys - --dry-run
  bao-backup secrets restore --config clusters.yaml latest \\
    sys/policies/acl/app --unseal-keys keys.txt --token-file token.txt --yes
With --config, the document names the server. The login is --token-file; or
your shell's, if BAO_ADDR is that server; or else the document's.

The token needs these permissions (list is needed only with --recursive):
  KV version 2   ENGINE/data/PATH       create, read, update
                 ENGINE/metadata/PATH   create, read, update, list
                 ENGINE/config          read, optional: for max_versions
  KV version 1   ENGINE/PATH            create, read, update, list
  policies       sys/policies/acl/NAME  create, read, update
                 sys/policies/acl       list
  roles          auth/METHOD/role/NAME  create, read, update, list
                 .../NAME/role-id       read, for AppRole
                 auth/METHOD/certs/NAME read, update, list
                 .../crls/NAME          read, update, list, if it had any
                 .../cel/role/NAME      read, update, list, if it had any
  transit        ENGINE/keys/NAME       read, list
                 ENGINE/restore/NAME    update
                 ENGINE/verify/NAME     update, optional: to compare keys
                 ENGINE/config/keys, ENGINE/cache-config: read, update
  SSH            ENGINE/config/*        read, update
                 ENGINE/roles/NAME      read, update, list
                 ENGINE/issuers/        list; issuer/*: read, on OpenBao
                 ENGINE/issuers/import* update, on OpenBao
  PKI            ENGINE/issuers, keys   list
                 ENGINE/issuer/*, config/*, roles/*, cel/roles/*:
                                        read, update, list
                 ENGINE/key/*, cert/*, crl/rotate: read
                 ENGINE/issuers/import/cert, keys/import, revoke: update
  database       ENGINE/config/*, roles/*, static-roles/*:
                                        create, read, update, list
                 sys/policies/password/NAME: read, update, if they use one
  --enable       sys/mounts, sys/auth   read, also for a namespace
                 sys/mounts/ENGINE      update
                 sys/auth/METHOD        update, sudo; .../tune: also read
                 sys/namespaces/NAME    read, update
                 MOUNT/config           create, read, update
                 sys/quotas/rate-limit/NAME: read, update, if it had any
  a namespace that was deleted, to find what it still lacks:
                 identity/group/name, entity/name, oidc/client: list
                 auth/token/roles       list
  an auth method with a new accessor, if it had identities or login MFA:
                 identity/entity-alias/id, group-alias/id: list
                 identity/entity-alias, group-alias: update
                 identity/mfa/login-enforcement/*: read, update, list
                 identity/entity/id/*, group/id/*, sys/policies/acl/*:
                                        read, optional: or as in the backup
                 auth/METHOD/config, sys/auth: read
  all            sys/capabilities-self  update, as in the default policy
"""


@click.command("restore", epilog=EPILOG)
@opening_options
@click.argument("what", metavar="FILE|BACKUP")
@click.argument("path")
@namespace_option
@click.option("--version", type=click.IntRange(min=1), help="Restore this version of a KV v2 secret.")
@click.option("--recursive", "-r", is_flag=True, help="Restore everything that is missing under PATH.")
@click.option(
    "--overwrite",
    is_flag=True,
    help="Also overwrite changed items and metadata, and a named item that cannot be compared.",
)
@click.option(
    "--into",
    metavar="PATH",
    default="",
    help="Restore to a different path. A leading / starts at the root namespace.",
)
@click.option("--enable", is_flag=True, help="Re-create a missing engine, auth method or namespace.")
@click.option(
    "--allow-lost-restrictions",
    is_flag=True,
    help="Write roles even if logins lose a restriction, such as MFA. The plan shows who could log in.",
)
@click.option("--dry-run", is_flag=True, help="Show what would be written, without writing.")
@server_binary_option
@server_options("--to")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@output_option
@click.pass_obj
def restore_command(  # noqa: PLR0913 - its options
    invocation: Invocation,
    /,
    *,
    opening: SnapshotOpener,
    what: str,
    path: str,
    namespace: str,
    version: int | None,
    recursive: bool,
    overwrite: bool,
    into: str,
    enable: bool,
    allow_lost_restrictions: bool,
    server_binary: Path | None,
    server: ServerOptions,
    **flags: Any,
) -> None:
    """Restore secrets, policies, roles, keys or engines from a backup into a running server.

    The command first shows what it will write, by name and version. In a KV v2 engine it adds new versions
    with their metadata, and names each old version that this would destroy. It skips items that someone
    changes in the meantime. After an interruption, run the same command again to continue.

    Roles of SSH engines, and of AppRole, Kubernetes, JWT and certificate auth, are read from a throwaway
    server, as in `browse`. An AppRole keeps its role ID. Secret IDs and user passwords cannot be restored. A
    key that exists on the server is never replaced.

    If PATH is a namespace, everything in it and in its child namespaces is restored. The root namespace is /.
    """
    from bao_backup.executor.secrets.restore import SecretsRestore, SecretsRestoreRequest

    access = select_secret_server(opening.backups, server, namespace)
    request = SecretsRestoreRequest(
        path, recursive, overwrite, into, version or 0, namespace, enable, allow_lost_restrictions
    )
    with closing(SecretsRestore(request, access)) as restorer, opening.open(what) as opened:
        warning_printer(opened)(f"the leader is {restorer.address}")
        verbose = invocation.verbose
        reporter = opened.reporter if verbose else BriefReporter(opened.reporter)
        source = replace(opened.source, context=opened.source.context._replace(reporter=reporter))
        unsigned = _check_signature(opened, source, will_ask=is_terminal() and not flags["yes"])
        if recursive and what == LATEST:
            _check_earlier_clusters(opened, _OtherBackupHints(opening.backups, CommandLine.current(), path))
        binary = resolve_server_binary(opened.snapshot, server_binary)
        warnings: list[str] = []
        try:
            restore = restorer.plan(source, opened.unsealed, binary, warnings.append)
        except BaoBackupError:
            with opened.reporter.hide_progress():
                print_warnings(warnings, verbose=verbose)  # they may explain the error
            raise
        options = RestoreOptions(
            server=restorer.address.endpoint.address,
            verbose=verbose,
            held_warnings=warnings,
            unsigned=unsigned,
            **flags,
        )
        if isinstance(restore, SingleRestore):
            run_single_restore(opened, restore, options)
        else:
            run_bulk_restore(opened, restore, options)


@dataclass(frozen=True)
class _OtherBackupHints(CommandLineHints):
    """The hints of `secrets restore`, which takes the backup as an argument."""

    path: str

    def restore_key(self, key: str) -> str:
        """Suggest the same restore from this backup."""
        return f"run: {format_secrets_restore(self.line, (), display_id(key), self.path)}"


def _check_earlier_clusters(opened: OpenSnapshot, hints: _OtherBackupHints) -> None:
    """Refuse a backup of a new cluster that lacks the data of a recent one. Warn of an older one."""
    selected = opened.snapshot.selected
    source = opened.source
    if selected is None or source.receipt is None:
        return
    target = SearchedTarget(selected.store, selected.listed)
    earlier = search_earlier_clusters([target], source.receipt, selected.trusted, hints, source.context)
    if earlier.replacement:
        raise earlier.replacement.to_error(hints)
    for warning in earlier.warnings:
        warning_printer(opened)(f"warning: {warning}")


def _check_signature(opened: OpenSnapshot, source: SnapshotSource, *, will_ask: bool) -> bool:
    """Refuse a stored backup that no trusted key signed. Return whether it passes although it is unsigned.

    A restore with the safe leaves an unsigned safety backup. That one passes if the user will be asked.
    """
    selected = opened.snapshot.selected
    if selected is None or not selected.trusted:
        return False
    if will_ask and is_unsigned_safety_backup(source.stored.key, selected.backups()):
        return True
    hint = (
        "choose another backup, and find out who else writes to the store; if you are sure that this one is "
        f"yours, get it with bao-backup download {shell.quote(source.stored.key)} unsigned.snap, and "
        "restore from that file"
    )
    require_trusted(source, selected.trusted, hint)
    return False
