"""Finds the secrets that were typed in the place of an argument or an option's value."""

import re
from collections.abc import Mapping, Sequence
from itertools import pairwise

from bao_backup.cli.unquoted_secrets import looks_like_secret
from bao_backup.core.errors.redaction import find_secrets, find_secrets_in_prose

#: The variables that stand for options.
_OPTION_VARIABLES = ("BAO_BACKUP_", "BAO_ADDR", "VAULT_ADDR")
_OPTION_NAME_PATTERN = re.compile(r"\A--?[a-z][a-z0-9-]*=")
#: The option that takes free text, or its variable.
_REASON_PATTERN = re.compile(r"--?reason|BAO_BACKUP_\w*REASON")
#: The value of --expect-sha256 has the form of an unseal key in hex.
_DIGEST_PATTERN = re.compile(r"sha256[= ]((?:sha256:)?[0-9a-f]{64})\b", re.IGNORECASE)


def find_typed_secrets(arguments: Sequence[str], environment: Mapping[str, str]) -> set[str]:
    """Return the secrets in a command line and in the variables of its options."""
    variables = [
        f"{name}={value}" for name, value in environment.items() if name.startswith(_OPTION_VARIABLES)
    ]
    values = [_option_and_value(previous, word) for previous, word in pairwise(["", *arguments])]
    values += [variable.partition("=")[::2] for variable in variables]
    found: set[str] = set()
    for name, value in values:
        if _REASON_PATTERN.fullmatch(name):
            found.update(find_secrets_in_prose(value))
        else:
            # A file may have any name, also in NAMESPACE=FILE.
            secrets = find_secrets(value)
            found.update(
                secret for secret in secrets if looks_like_secret(secret.partition("=")[2] or secret)
            )
    return found.difference(_DIGEST_PATTERN.findall(" ".join([*arguments, *variables])))


def _option_and_value(previous: str, word: str) -> tuple[str, str]:
    """Split `--option=value`. Any other word may be the value of the word before it."""
    name, _, value = word.partition("=")
    return (name, value) if _OPTION_NAME_PATTERN.match(word) else (previous, word)
