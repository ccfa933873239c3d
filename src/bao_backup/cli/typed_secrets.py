"""Finds the secrets that were typed in the place of an argument or an option's value."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from bao_backup.cli.unquoted_secrets import looks_like_secret
from bao_backup.core.errors.redaction import find_secrets

#: The variables that stand for options.
_OPTION_VARIABLES = ("BAO_BACKUP_", "BAO_ADDR", "VAULT_ADDR")
_OPTION_NAME_PATTERN = re.compile(r"\A--?[a-z][a-z0-9-]*=")
#: The value of --expect-sha256 has the form of an unseal key in hex.
_DIGEST_PATTERN = re.compile(r"sha256[= ]((?:sha256:)?[0-9a-f]{64})\b", re.IGNORECASE)


def find_typed_secrets(arguments: Sequence[str], environment: Mapping[str, str]) -> set[str]:
    """Return the secrets in a command line and in the variables of its options."""
    variables = [
        f"{name}={value}" for name, value in environment.items() if name.startswith(_OPTION_VARIABLES)
    ]
    values = [_OPTION_NAME_PATTERN.sub("", word) for word in arguments]
    values += [variable.partition("=")[2] for variable in variables]
    found = {secret for value in values for secret in find_secrets(value)}
    found.difference_update(_DIGEST_PATTERN.findall(" ".join([*arguments, *variables])))
    # A file may have any name, also in NAMESPACE=FILE.
    return {secret for secret in found if looks_like_secret(secret.partition("=")[2] or secret)}
