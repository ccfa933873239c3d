"""Refuses a plain backup if the user has asked for encryption in a way that has no effect.

Only backups, copies and `check` are refused. The document stays valid, so that a recovery works with it.
"""

import re
from collections.abc import Iterable, Mapping

from bao_backup.core.catalog.plaintext import PlaintextRule, plaintext_refusal
from bao_backup.core.documents.encryption import mentions_key
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import Problem

#: The recipients of every target that a URL names.
ENCRYPT_TO_VARIABLE = "BAO_BACKUP_ENCRYPT_TO"
#: That variable, and its forms for a single command.
_RIGHT_NAME_PATTERN = re.compile(r"BAO_BACKUP_(?:[A-Z]+_)?ENCRYPT_TO")
_SIMILAR_NAME_PATTERN = re.compile(r"(?:OPEN)?BAO.*(?:ENC|RECIP|AGE).*", re.IGNORECASE)


class EncryptionRequest(Problem, frozen=True):
    """A setting that has no effect, but clearly asks for encrypted backups."""

    #: The names of the targets that it is not meant for. A request may have renamed its own target.
    other_targets: frozenset[str] = frozenset()


def find_variable_request(environment: Mapping[str, str]) -> tuple[Problem, ...]:
    """Return the variables that ask for encryption, but have no effect on a document."""
    expected = 'this variable does not apply to documents; unset it, or set "spec.backup.target.encryption"'
    value = environment.get(ENCRYPT_TO_VARIABLE, "")
    is_path = "/" in value or "." in value
    ignored = (EncryptionRequest(ENCRYPT_TO_VARIABLE, expected),) if mentions_key(value) or is_path else ()
    return (*ignored, *find_misspelt_variables(environment))


def find_misspelt_variables(environment: Mapping[str, str]) -> tuple[Problem, ...]:
    """Return the variables that have a recipient under a name that only resembles the right one."""
    expected = 'there is no such variable; unset it, or use --encrypt-to or "spec.backup.target.encryption"'
    return tuple(
        EncryptionRequest(name, expected)
        for name, value in environment.items()
        if _SIMILAR_NAME_PATTERN.fullmatch(name)
        and not _RIGHT_NAME_PATTERN.fullmatch(name)
        and mentions_key(value)
    )


def unmet_requests(target: Target, problems: Iterable[Problem], name: str = PRIMARY) -> tuple[Problem, ...]:
    """Return the requests among `problems` for the target called `name`, unless it encrypts its backups."""
    requests = dict.fromkeys(
        problem
        for problem in problems
        if isinstance(problem, EncryptionRequest) and name not in problem.other_targets
    )
    return () if target.recipients else tuple(requests)


def require_requested_encryption(target: Target, problems: Iterable[Problem]) -> None:
    """Raise DocumentError if one of `problems` requests encryption, but a backup would be plain."""
    if refusal := plaintext_refusal(PlaintextRule.ALWAYS, (), unmet_requests(target, problems)):
        raise refusal
