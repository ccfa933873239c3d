"""Puts the messages of a restore into the user's terms: the fields of an OpenBaoRestore, or options.

Errors arise in layers that do not know who asked, and `restore --kubernetes` gets a Job's message as text.
So the wording is changed where a message leaves for a document, and changed back for the command.
"""

from __future__ import annotations

import re

from bao_backup.core.errors.rewording import substitute, without_options

#: The options of `restore` that take a value, and their fields.
_VALUES = {
    "--key": "spec.source.key",
    "--before": "spec.source.before",
    "--target-name": "spec.source.targetName",
    "--expect-sha256": "spec.source.expectedDigest",
    "--expect-version": "spec.source.expectedVersion",
    "--expect-cluster-id": "spec.source.expectedClusterID",
    "--identity-secret": "spec.identitySecretRef",
    "--deadline": "spec.activeDeadlineSeconds",
}
#: Its flags, and what they set.
_FLAGS = {
    "--latest": "spec.source.latest: true",
    "--init": "spec.initialize: true",
    "--force": "spec.force: true",
    "--accept-other-keys": "spec.acceptOtherKeys: true",
    "--no-safety-backup": "spec.safetyBackup: false",
}
FIELDS = _VALUES | _FLAGS
_OPTIONS = {field: option for option, field in FIELDS.items()}

#: What hints say for both kinds of users, and the part of it for a document. Each is a regular expression.
_FOR_DOCUMENTS = {
    r"\w+: (?:true|false) \((--[a-z-]+)\)": r"\1",
    r" \(spec\.activeDeadlineSeconds of an OpenBaoRestore\)": "",
    r"--identity FILE, or with identitySecretRef for a manager's drill or restore": "--identity-secret",
    r"spec\.backup\.auth\b": "the OpenBaoRestore's login, or else the cluster's spec.restore.jwtAuthRole",
    r"allow it with --follow-leader, or ": "",
    r"with --(?:to|encrypt-to) or ": "",
    r"no --identity is given": "no --identity-secret is given",
    r"run the command again with --verbose, and report the output": "report the log of the Job",
}
_OPTION = re.compile(r"(?<![\w-])--[a-z0-9-]+")
_FIELD = re.compile("|".join(rf"{re.escape(field)}\b" for field in _OPTIONS))
#: The options after the name of a program belong to that command.
_COMMAND = re.compile(r"\b(?:bao-backup|kubectl|helm|bao|vault) [a-z-]")


def as_fields(message: str) -> str:
    """The message for somebody who applied an OpenBaoRestore. Commands in it stay as they are."""
    message = substitute(without_options(message), _FOR_DOCUMENTS)
    return "; ".join(map(_clause_as_fields, message.split("; ")))


def _clause_as_fields(clause: str) -> str:
    command = _COMMAND.search(clause)
    end = command.start() if command else len(clause)
    return _OPTION.sub(lambda option: FIELDS.get(option[0], option[0]), clause[:end]) + clause[end:]


def as_options(message: str) -> str:
    """The message for somebody who ran the command. Fields that no option sets stay as they are."""
    return _FIELD.sub(lambda field: _OPTIONS[field[0]], message)
