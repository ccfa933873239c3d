"""Translates restore messages between command-line options and the fields of an OpenBaoRestore.

The layers that raise errors do not know how the restore was requested, and `restore --kubernetes` receives a
Job's message as text. So options become fields when a message is written to a document, and the command
translates them back.
"""

import re

from bao_backup.core.errors.rewording import replace_patterns, strip_option_hints

#: The options of `restore` that take a value, and their fields.
_VALUE_OPTION_FIELDS = {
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
_FLAG_FIELDS = {
    "--latest": "spec.source.latest: true",
    "--init": "spec.initialize: true",
    "--force": "spec.force: true",
    "--accept-other-keys": "spec.acceptOtherKeys: true",
    "--no-safety-backup": "spec.safetyBackup: false",
}
FIELD_BY_OPTION = _VALUE_OPTION_FIELDS | _FLAG_FIELDS
_OPTION_BY_FIELD = {field: option for option, field in FIELD_BY_OPTION.items()}

#: Regular expression -> replacement. Trims hints that cover both interfaces to the part about documents.
_DOCUMENT_SUBSTITUTIONS = {
    r"\w+: (?:true|false) \((--[a-z-]+)\)": r"\1",
    r" \(spec\.activeDeadlineSeconds of an OpenBaoRestore\)": "",
    r"--identity FILE, or with identitySecretRef for a manager's restore": "--identity-secret",
    r"spec\.backup\.auth\b": "the OpenBaoRestore's login, or else the cluster's spec.restore",
    r"allow it with --follow-leader, or ": "",
    r"with --(?:to|encrypt-to) or ": "",
    r"no --identity is given": "no --identity-secret is given",
    r"run the command again with --verbose, and report the output": "report the log of the Job",
}
_OPTION_PATTERN = re.compile(r"(?<![\w-])--[a-z0-9-]+")
_FIELD_PATTERN = re.compile("|".join(rf"{re.escape(field)}\b" for field in _OPTION_BY_FIELD))
#: The options after the name of a program belong to that command.
_COMMAND_PATTERN = re.compile(r"\b(?:bao-backup|kubectl|helm|bao|vault) [a-z-]")


def options_to_fields(message: str) -> str:
    """Replace the options in `message` with OpenBaoRestore fields, except inside suggested commands."""
    message = replace_patterns(strip_option_hints(message), _DOCUMENT_SUBSTITUTIONS)
    return "; ".join(map(_replace_options_in_clause, message.split("; ")))


def _replace_options_in_clause(clause: str) -> str:
    """Replace options with fields, up to the first suggested command in `clause`."""
    command = _COMMAND_PATTERN.search(clause)
    end = command.start() if command else len(clause)
    return (
        _OPTION_PATTERN.sub(lambda option: FIELD_BY_OPTION.get(option[0], option[0]), clause[:end])
        + clause[end:]
    )


def fields_to_options(message: str) -> str:
    """Replace the OpenBaoRestore fields in `message` with options. Fields without an option are kept."""
    return _FIELD_PATTERN.sub(lambda field: _OPTION_BY_FIELD[field[0]], message)
