"""Canaries: secrets that a restored server must have."""

import re
from collections.abc import Mapping
from hashlib import sha256
from typing import Any, NamedTuple

import msgspec

from bao_backup.core import shell
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.documents.maintenance import Canary
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.drill import CanaryError

_DIGEST = re.compile(r"[0-9a-f]{64}")


class LocatedCanary(NamedTuple):
    """A canary, with its engine in the backup and its name there."""

    canary: Canary
    mount: Mount
    name: str
    #: The backup's key, or its file.
    backup: str

    def check(self, data: Mapping[str, Any] | None) -> None:
        """Raise CanaryError if the secret is missing (`data` is None), or has an unexpected digest."""
        doing = f"read the canary {self.canary.path} from the restored server"
        if data is None and self.mount.version == 2 and self.name.startswith("data/"):
            hint = "use the same path as for bao kv get, without data/"
            raise CanaryError(doing, "there is no such secret", hint=hint)
        command = f"bao-backup secrets get {shell.operands(self.backup, self.canary.path)}"
        hint = f"check the secret with {command}; correct the canary, or drill another backup"
        if data is None:
            raise CanaryError(doing, "there is no such secret", hint=hint)
        # The digest is not shown: a short value could be guessed from it.
        if self.canary.sha256 and secret_digest(data) != self.canary.sha256:
            raise CanaryError(doing, "the secret does not have the expected digest", hint=hint)


def parse_canary(text: str) -> Canary:
    """Parse "PATH" or "PATH=SHA256". Raises ConfigurationError."""
    path, separator, digest = text.partition("=")
    path = path.strip("/ ")
    digest = digest.strip().lower()
    if not path or (separator and not _DIGEST.fullmatch(digest)):
        hint = "use PATH, or PATH=SHA256 with 64 hexadecimal digits"
        raise ConfigurationError(
            "parse a canary", "the value is neither a path nor a path with a digest", hint=hint
        )
    return Canary(path=path, sha256=digest)


def secret_digest(data: Mapping[str, Any]) -> str:
    """Return the SHA-256 of a secret's fields as compact JSON with sorted keys, as `jq -cjS` prints it."""
    return sha256(msgspec.json.encode(data, order="sorted")).hexdigest()
