"""Makes age identities, and never replaces one."""

from pathlib import Path

from pyrage import x25519

from bao_backup.adapters.keys.identities import read_identities
from bao_backup.adapters.new_file import NewFiles
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.paths import exists


def ensure_identity(file: Path, files: NewFiles) -> str:
    """Return the recipient of the identity in `file`. If there is none, add a new one to `files`."""
    if exists(file, follow_symlinks=False):
        return read_recipient(file)
    identity = x25519.Identity.generate()
    files.add(file, f"# public key: {identity.to_public()}\n{identity}\n")
    return str(identity.to_public())


def read_recipient(file: Path) -> str:
    """Return the public key of the first identity in the file. Raises ConfigurationError."""
    key = read_identities([file])[0].keys[0]
    if not isinstance(key, x25519.Identity):
        hint = "use a key from age-keygen, or write the document yourself"
        raise ConfigurationError(f"read the identity {file}", "it is an SSH key", hint=hint)
    return str(key.to_public())
