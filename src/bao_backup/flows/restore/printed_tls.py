"""Selects the TLS settings of a restore that printed commands can reuse."""

from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.core.server.client_tls import ClientTls
from bao_backup.host.file_names import is_descriptor_path


def tls_for_commands(settings: RestoreSettings) -> ClientTls:
    """Return the restore's TLS settings, without pipes. A Job has none: its files are inside its pod."""
    if settings.restore:
        return ClientTls()
    connection = settings.bao.connection
    files = (connection.ca_file, *settings.bao.client_certificate)
    ca_file, certificate, key = ("" if is_descriptor_path(file) else file for file in files)
    return ClientTls(
        ca_file=ca_file, client_cert_file=certificate, client_key_file=key, server_name=connection.server_name
    )
