"""Translates restore messages between command-line options and the fields of an OpenBaoRestore.

The layers that raise errors do not know how the restore was requested, and `restore --kubernetes` receives a
Job's message as text. So options become fields when a message is written to a document, and the command
translates them back.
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
#: The flags of `restore`, and the field values that they set.
_FLAGS = {
    "--latest": "spec.source.latest: true",
    "--init": "spec.initialize: true",
    "--force": "spec.force: true",
    "--accept-other-keys": "spec.acceptOtherKeys: true",
    "--no-safety-backup": "spec.safetyBackup: false",
}
FIELDS = _VALUES | _FLAGS
_OPTIONS = {field: option for option, field in FIELDS.items()}

#: Regular expression -> replacement. Trims hints that cover both interfaces to the part about documents.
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
    """Replace the options in `message` with OpenBaoRestore fields, except inside suggested commands."""
    message = substitute(without_options(message), _FOR_DOCUMENTS)
    return "; ".join(map(_clause_as_fields, message.split("; ")))


def _clause_as_fields(clause: str) -> str:
    """Replace options with fields, up to the first suggested command in `clause`."""
    command = _COMMAND.search(clause)
    end = command.start() if command else len(clause)
    return _OPTION.sub(lambda option: FIELDS.get(option[0], option[0]), clause[:end]) + clause[end:]


def as_options(message: str) -> str:
    """Replace the OpenBaoRestore fields in `message` with options. Fields without an option are kept."""
    return _FIELD.sub(lambda field: _OPTIONS[field[0]], message)
