"""Rewords the error message of a manager's run so that it names document fields instead of options.

An error does not know whether options or a document configured the run, so many hints name both.
"""

import re
from collections.abc import Mapping

#: Patterns for the command-line alternatives in hints.
_OPTION_PATTERNS = (
    r"; without a document,? [^;]*",
    r", or in the --target URL",
    r"(?<=spec\.backup\.target) or --target(?![\w-])",
    r" or with --address",
    r", or give (?:--allow-insecure|--encrypt-to|rules such as --keep-daily 7)",
)
#: The options in a drill's hints, and their equivalents for a scheduled drill.
_DRILL_REPLACEMENTS = {
    r"--server-binary": "spec.backup.restoreTest.server",
    r"--identity FILE, or with identitySecretRef for a manager's restore": "identitySecretRef",
    r"--timeout \(for a scheduled drill, its deadlineSeconds\)": "spec.backup.restoreTest.deadlineSeconds",
    r"--unseal-keys, or the option of the backup's seal": "spec.backup.restoreTest.unseal",
    r"(?<=; )--verbose prints": "bao-backup drill --verbose prints",
}
#: Removes the repair hint: a manager's run does not know its target's name. The finding has the right remedy
#: for that target.
_DAMAGE_REPLACEMENTS = {
    r"; repair it with bao-backup copy from a secondary target, or else run bao-backup discard [\w.-]+": ""
}


def replace_patterns(message: str, replacements: Mapping[str, str]) -> str:
    """Apply the regular expression replacements to the message, in order."""
    for pattern, replacement in replacements.items():
        message = re.sub(pattern, replacement, message)
    return message


def strip_option_hints(message: str) -> str:
    """Remove the command-line options that the message offers as alternatives to a field."""
    return replace_patterns(message, dict.fromkeys(_OPTION_PATTERNS, ""))


def reword_for_cluster_document(message: str) -> str:
    """Reword the message for a run that a manager started from an OpenBaoCluster."""
    return replace_patterns(strip_option_hints(message), _DRILL_REPLACEMENTS | _DAMAGE_REPLACEMENTS)
