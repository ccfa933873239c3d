"""Parses a storage credentials file: variables, AWS profiles, or a key downloaded from a cloud console.

Errors never include a value from the file.
"""

import re
from collections.abc import Iterable

from bao_backup.core.assignments import Assignment, UnclearLineError, parse_assignments
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.settings import KNOWN_CREDENTIALS

#: The entry under which a file's endpoint is returned with its credentials. No variable can have this name.
ENDPOINT_ENTRY = "the file's endpoint"

_FORMAT_HINT = "use NAME=VALUE lines, an AWS credentials file, or a folder with one file for each credential"
_SECTION_PATTERN = re.compile(r"\[\s*(?:profile\s+)?([^\]]+?)\s*\](?:\s*[#;].*)?")
_ENDPOINT_VARIABLES = ("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "ENDPOINT_URL")
_NAMES_BY_UPPERCASE = {name.upper(): name for name in KNOWN_CREDENTIALS} | dict.fromkeys(
    _ENDPOINT_VARIABLES, ENDPOINT_ENTRY
)

#: A line number, and an assignment on that line.
_Line = tuple[int, Assignment]


def parse_credentials(text: str, profile: str, doing: str) -> dict[str, str]:
    """Return the recognized credentials in a file, by name. Raises ConfigurationError.

    Args:
        text: the file's content.
        profile: the value of AWS_PROFILE. Empty: the profile `default`, or the only one.
        doing: the action, for errors.
    """
    if text.lstrip().startswith("{"):
        if not re.search(r'"type"\s*:', text):
            raise ConfigurationError(doing, "the file is JSON, but not a Google Cloud key", hint=_FORMAT_HINT)
        return {"credentials.json": text}
    if csv_match := re.fullmatch(r"Access key ID,Secret access key\n([^,\n]+),([^,\n]+)", text.strip()):
        return {"accessKeyId": csv_match[1], "secretAccessKey": csv_match[2]}
    sections: dict[str, list[_Line]] = {}
    section = ""
    for number, raw_line in enumerate(text.split("\n"), 1):
        line = raw_line.strip()
        if header := _SECTION_PATTERN.fullmatch(line):
            section = header[1]
            sections.setdefault(section, [])
        elif not line.startswith(("#", ";")):
            assignments = _parse_line(line, number, doing, in_profile=bool(section))
            if assignments:
                sections.setdefault(section, []).extend((number, assignment) for assignment in assignments)
    if set(sections) <= {""}:
        return _collect_credentials(sections.get("", ()), doing)
    lines = sections[_choose_profile(profile, [name for name in sections if name], doing)]
    if any(assignment.name == "role_arn" for _, assignment in lines):
        hint = "remove --credentials, and set AWS_PROFILE to the profile"
        raise ConfigurationError(
            doing, "the profile assumes a role, but only static keys are supported in this file", hint=hint
        )
    return _collect_credentials([*sections.get("", ()), *lines], doing)


def _parse_line(line: str, number: int, doing: str, *, in_profile: bool) -> list[Assignment]:
    """Return the assignments on a line. A malformed line is an error only if it mentions a credential."""
    try:
        return parse_assignments(line, in_profile=in_profile)
    except UnclearLineError as error:
        if not any(name in line.upper() for name in _NAMES_BY_UPPERCASE):
            return []
        hint = f"put the value in single quotes, on one line; {_FORMAT_HINT}"
        raise ConfigurationError(doing, str(error).format(line=f"line {number}"), hint=hint) from None


def _choose_profile(profile: str, names: list[str], doing: str) -> str:
    """Return the name of the profile to use from a credentials file.

    `profile` is the requested profile, and `names` are the profiles in the file. If none is requested, the
    file's only profile is used, or `default` if it has several. Raises ConfigurationError if the file does
    not have the profile.
    """
    wanted = profile or (names[0] if len(names) == 1 else "default")
    if wanted not in names:
        why = f"the profile {wanted} was not found, only {', '.join(names[:10])}"
        raise ConfigurationError(doing, why, hint="set AWS_PROFILE to one of them")
    return wanted


def _collect_credentials(lines: Iterable[_Line], doing: str) -> dict[str, str]:
    """Return the credentials that the lines assign, rejecting shell expansions and conflicting values."""
    values: dict[str, str] = {}
    for number, (variable, value, has_expansion) in lines:
        name = _NAMES_BY_UPPERCASE.get(variable.upper())
        if name is None:
            continue
        if "\ufffd" in value:  # the decoder's replacement for invalid bytes, which are harmless in a comment
            why = f"the file is not UTF-8 text (line {number})"
            raise ConfigurationError(doing, why, hint="save the file as UTF-8")
        if name == ENDPOINT_ENTRY:
            values[name] = values.get(name) or value
            continue
        if has_expansion:
            why = f"{variable} in line {number} refers to a variable or a command"
            raise ConfigurationError(
                doing, why, hint="use the literal value, or source the file in your shell"
            )
        if values.setdefault(name, value) != value:
            raise ConfigurationError(
                doing,
                f"line {number} sets {variable} again, to a different value",
                hint="keep only one of the lines",
            )
    return values
