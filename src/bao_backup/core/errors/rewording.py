"""Puts the message of a manager's run into the terms of its cluster's document.

An error does not know whether options or a document configured the run, so many hints name both.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

#: The alternatives that hints have for the command line, as regular expressions.
_ALTERNATIVES = (
    r"; without a document,? [^;]*",
    r", or in the --target URL",
    r"(?<=spec\.backup\.target) or --target(?![\w-])",
    r" or with --address",
    r", or give (?:--allow-insecure|--encrypt-to|rules such as --keep-daily 7)",
)
#: What the hints of a drill name, and what a scheduled drill has in its place.
_OF_DRILLS = {
    r"--server-binary": "spec.backup.restoreTest.server",
    r"--identity FILE, or with identitySecretRef for a manager's drill or restore": "identitySecretRef",
    r"--timeout \(for a scheduled drill, its deadlineSeconds\)": "spec.backup.restoreTest.deadlineSeconds",
    r"--unseal-keys, or the option of the backup's seal": "spec.backup.restoreTest.unseal",
    r"(?<=; )--verbose prints": "bao-backup drill --verbose prints",
}
#: A manager's run knows one target, and not its name. The finding has the remedy that fits that target.
_OF_DAMAGE = {
    r"; repair it with bao-backup copy from a secondary target, or else run bao-backup discard [\w.-]+": ""
}


def substitute(message: str, replacements: Mapping[str, str]) -> str:
    """Replace each regular expression, in their order."""
    for pattern, replacement in replacements.items():
        message = re.sub(pattern, replacement, message)
    return message


def without_options(message: str) -> str:
    """The message without the options that it offers beside a field."""
    return substitute(message, dict.fromkeys(_ALTERNATIVES, ""))


def for_cluster_document(message: str) -> str:
    """The message for somebody whose OpenBaoCluster made a manager start the run."""
    return substitute(without_options(message), _OF_DRILLS | _OF_DAMAGE)
