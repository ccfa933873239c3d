"""The names of storage credentials, and the valid keys of objects.

Sources: the keys of the credentials Secret, as the existing OpenBao operator defines them, and the
environment variables of the clouds' own tools.

Options of a target beyond storing bytes.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from enum import StrEnum

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.providers import Provider
from bao_backup.core.values import Value

MIB = 1024 * 1024

#: An upload has at most 10,000 parts (Amazon S3 User Guide, "multipart upload limits").
MAX_PARTS = 10_000
#: The strictest stores allow keys of 1,024 bytes; a file name has at most 255 on Linux.
MAX_KEY_BYTES = 1024
MAX_SEGMENT_BYTES = 255

#: Seconds without progress after which an upload counts as abandoned and may be removed.
DEAD_AFTER = 24 * 3600.0

#: The variable that allows the cloud logins of a person. Commands that a person runs set it.
USER_LOGIN = "BAO_BACKUP_CLOUD_LOGIN"

#: The names of credentials: our name -> all accepted names.
CREDENTIAL_NAMES: Mapping[str, tuple[str, ...]] = {
    "caCert": ("caCert",),
    **{name: each for provider in Provider for name, each in provider.facts.credentials.items()},
}
#: All accepted names.
KNOWN_CREDENTIALS = frozenset(name for names in CREDENTIAL_NAMES.values() for name in names)

#: The minimum bandwidth, in bytes per second. With less, the largest part would take more than a day, and the
#: upload would count as abandoned.
LEAST_BANDWIDTH = 64 * 1024


class CredentialFiles(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The files with the credentials of a store."""

    #: The folder with one file for each credential, or one file with all. Empty: use the environment.
    folder: str = ""
    #: The file with the token for `target.roleArn`. Empty: use AWS_WEB_IDENTITY_TOKEN_FILE.
    role_token: str = ""


def find_credentials(given: Mapping[str, str]) -> dict[str, str]:
    """Find the credentials in a Secret's files or an environment, and return them under our names.

    White space around a value is removed, since files often end with a line end. Empty values are ignored.

    Raises:
        ConfigurationError: a credential has two names with different values.
    """
    found: dict[str, str] = {}
    for name, spellings in CREDENTIAL_NAMES.items():
        values = [(spelling, given[spelling].strip()) for spelling in spellings if spelling in given]
        values = [(spelling, value) for spelling, value in values if value]
        if not values:
            continue
        first, found[name] = values[0]
        for other, value in values[1:]:
            # As in the AWS tools, the region takes precedence over the default region.
            if value != found[name] and other != "AWS_DEFAULT_REGION":
                raise ConfigurationError(
                    "read the storage credentials",
                    f"{first} and {other} are set to different values",
                    hint="keep only one of them",
                )
    return found


def check_key(key: str) -> str:
    """Check that every store can hold an object under exactly this key. Returns the key.

    Raises:
        ConfigurationError: the key is empty, absolute, leaves the folder, or has control characters.
    """
    why = _fault_of(key)
    if why:
        raise ConfigurationError(
            f"use the object key {key!r}",
            why,
            hint="a key is a relative path: folders and a name, separated by slashes",
        )
    return key


def check_kept(key: str, refuses: str) -> str:
    """Check that a store with the trait `refuses` does not change the key. Raises as `check_key`."""
    if refuses and re.search(refuses, key):
        raise ConfigurationError(
            f"use the object key {key!r}",
            "this store would alter the key",
            hint="change spec.backup.target.pathPrefix",
        )
    return check_key(key)


def check_prefix(prefix: str) -> str:
    """Check a folder's prefix, and return it without surrounding slashes. "" means everything."""
    inner = prefix.strip("/")
    return check_key(inner) if inner else ""


def _fault_of(key: str) -> str:
    if not key:
        return "the key is empty"
    if any(ord(c) < 32 or 0x7F <= ord(c) < 0xA0 or 0xD800 <= ord(c) < 0xE000 for c in key):
        return "the key contains a control character or invalid Unicode"
    if len(key.encode()) > MAX_KEY_BYTES:
        return f"the key is longer than {MAX_KEY_BYTES} bytes"
    for segment in key.split("/"):
        if segment in ("", ".", ".."):
            return 'the key starts or ends with a slash, or has an empty, "." or ".." segment'
        if len(segment.encode()) > MAX_SEGMENT_BYTES:
            return f"a segment of the key is longer than {MAX_SEGMENT_BYTES} bytes"
    return ""


class LockMode(StrEnum):
    """The mode of an object lock, in S3's terms.

    GOVERNANCE, in other clouds `Unlocked`: people with a special right can end the lock early.
    COMPLIANCE is their `Locked`: nobody can end it early, and it can only be extended.
    """

    GOVERNANCE = "GOVERNANCE"
    COMPLIANCE = "COMPLIANCE"
