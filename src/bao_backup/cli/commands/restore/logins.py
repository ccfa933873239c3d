"""Finds the logins that a restore can use besides its own: the document's for backups, and the shell's."""

from contextlib import suppress

from msgspec.structs import replace

from bao_backup.cli.selection.cluster import ClusterSelection, open_document, resolve_secrets_folder
from bao_backup.cli.selection.restore import RestoreChoice, is_without_document
from bao_backup.cli.selection.shell_login import share_a_server, shell_addresses, with_shell_login
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.restore.settings import RestoreSettings


def with_other_logins(
    settings: RestoreSettings, source: ClusterSelection, choice: RestoreChoice
) -> RestoreSettings:
    """Return the settings with `other_logins`, and with `shell_login` unless the options name a login."""
    own = settings.bao
    addresses = own.connection.addresses
    others: list[ServerAccess] = []
    if document := _backup_access(source, addresses):
        addresses = document.connection.addresses
        others.append(replace(own, auth=document.auth, login_source=document.login_source))
    if shell := _shell_access(own, addresses):
        others.append(shell)
    return replace(settings, other_logins=tuple(others), shell_login=None if choice.token_file else shell)


def _backup_access(source: ClusterSelection, addresses: tuple[str, ...]) -> ServerAccess | None:
    """Return the document's servers and its login for backups, if it has all of `addresses`."""
    if source.config is None or is_without_document(source):
        return None
    # A document for Kubernetes may name no server, or no login that works here.
    with suppress(ConfigurationError), open_document(source.config, source.cluster) as document:
        access = settings_from_document(document, resolve_secrets_folder(source.config, source.secrets)).bao
        if all(share_a_server([address], access.connection.addresses) for address in addresses):
            return access
    return None


def _shell_access(own: ServerAccess, addresses: tuple[str, ...]) -> ServerAccess | None:
    """Return the shell's login, if BAO_ADDR is among the cluster's `addresses` and `own` is another login."""
    with suppress(ConfigurationError):  # the shell has no usable address, or no token
        shell = shell_addresses()
        if share_a_server(shell, addresses):
            login = with_shell_login(own, shell)
            if not login.has_login_of(own):
                return replace(login, from_shell=own.from_shell)
    return None
