"""Reads the CAs that a set-up copies."""

from pathlib import Path

from bao_backup.adapters.openbao.connection import read_ca_certificates
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.net.tls import only_certificates


def read_ca(file: str | Path) -> str:
    """Return the certificates in a file or folder, without any key. Raises ConfigurationError."""
    doing = f"read the CA file {file}"
    if certificates := only_certificates(read_ca_certificates(str(file), doing)):
        return certificates
    raise ConfigurationError(doing, "the file contains no PEM certificate")
