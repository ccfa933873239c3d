"""Settings shared by all stores: limits, credential names, object key validation and lock modes.

The credential names are the keys of the credentials Secret, as the existing OpenBao operator defines them,
and the environment variables of the clouds' own tools.
"""

import re
from collections.abc import Mapping
from enum import StrEnum

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.providers import Provider
from bao_backup.core.values import Value

MIB = 1024 * 1024

#: An upload has at most 10,000 parts (Amazon S3 User Guide, "multipart upload limits").
MAX_PARTS = 10_000
#: A smaller object is read sooner than more connections are set up.
MIN_RANGED_BYTES = 16 * MIB
#: The strictest stores allow keys of 1,024 bytes; a file name has at most 255 on Linux.
MAX_KEY_BYTES = 1024
MAX_SEGMENT_BYTES = 255

#: Seconds without progress after which an upload counts as abandoned and may be removed.
ABANDONED_AFTER_SECONDS = 24 * 3600.0

#: The variable that allows using a user's own cloud login. Interactive commands set it.
USER_LOGIN_VARIABLE = "BAO_BACKUP_CLOUD_LOGIN"

#: A credential's canonical name -> all of its accepted spellings.
CREDENTIAL_NAMES: Mapping[str, tuple[str, ...]] = {
    "caCert": ("caCert",),
    **{name: spellings for provider in Provider for name, spellings in provider.facts.credentials.items()},
}
#: All accepted names.
KNOWN_CREDENTIALS = frozenset(name for names in CREDENTIAL_NAMES.values() for name in names)

#: The minimum bandwidth, in bytes per second. With less, the largest part would take more than a day, and the
#: upload would count as abandoned.
MIN_BANDWIDTH = 64 * 1024


class CredentialFiles(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The files with the credentials of a store."""

    #: The folder with one file for each credential, or one file with all. Empty: use the environment.
    folder: str = ""
    #: The file with the token for `target.roleArn`. Empty: use AWS_WEB_IDENTITY_TOKEN_FILE.
    role_token: str = ""


def find_credentials(source: Mapping[str, str]) -> dict[str, str]:
    """Return the credentials in a Secret's files or in an environment, under their canonical names.

    Values are stripped of whitespace, since files often end with a newline. Empty values are ignored.

    Raises:
        ConfigurationError: a credential has two names with different values.
    """
    credentials: dict[str, str] = {}
    for name, spellings in CREDENTIAL_NAMES.items():
        values = [(spelling, source[spelling].strip()) for spelling in spellings if spelling in source]
        values = [(spelling, value) for spelling, value in values if value]
        if not values:
            continue
        first_spelling, first_value = values[0]
        credentials[name] = first_value
        for other_spelling, value in values[1:]:
            # AWS_DEFAULT_REGION may differ: as in the AWS tools, the other names for the region take
            # precedence.
            if value != first_value and other_spelling != "AWS_DEFAULT_REGION":
                raise ConfigurationError(
                    "read the storage credentials",
                    f"{first_spelling} and {other_spelling} are set to different values",
                    hint="keep only one of them",
                )
    return credentials


def check_key(key: str) -> str:
    """Validate that every store can hold an object under exactly this key, and return the key.

    Raises:
        ConfigurationError: the key is empty, absolute, leaves the folder, or has control characters.
    """
    why = _find_key_problem(key)
    if why:
        raise ConfigurationError(
            f"use the object key {key!r}",
            why,
            hint="a key is a relative path: folders and a name, separated by slashes",
        )
    return key


def check_key_unaltered(key: str, altered_key_pattern: str) -> str:
    """Validate a key like `check_key`, and also reject one that the store would alter.

    `altered_key_pattern` comes from the store's `StoreTraits`.
    """
    if altered_key_pattern and re.search(altered_key_pattern, key):
        raise ConfigurationError(
            f"use the object key {key!r}",
            "this store would alter the key",
            hint="change spec.backup.target.pathPrefix",
        )
    return check_key(key)


def check_prefix(prefix: str) -> str:
    """Validate a folder's prefix, and return it without surrounding slashes.

    The empty prefix is valid, and means the whole store.
    """
    stripped = prefix.strip("/")
    return check_key(stripped) if stripped else ""


def _find_key_problem(key: str) -> str:
    """Return why a key is invalid, or "" if it is valid."""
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

    GOVERNANCE (`Unlocked` in other clouds): users with a special permission can remove the lock early.
    COMPLIANCE (`Locked`): nobody can remove it early, and it can only be extended.
    """

    GOVERNANCE = "GOVERNANCE"
    COMPLIANCE = "COMPLIANCE"
