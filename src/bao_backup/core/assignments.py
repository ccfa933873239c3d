"""Parses a line of variable assignments as sh, PowerShell or cmd would. Nothing is expanded.

A line that sh cannot parse is taken literally, as in Docker and systemd, unless it contains shell syntax.
"""

import re
from typing import NamedTuple

_NAME = r"[\w.-]+"
#: An unquoted Azure connection string continues after its semicolons.
_AZURE_FIELD = r"""(?i:Account(?:Name|Key)|[a-z]*Endpoint[a-z]*|SharedAccessSignature)=[^\s'"\\;]*+"""
_AZURE_CONNECTION_STRING = rf"(?<![^=]){_AZURE_FIELD}(?:;\s*{_AZURE_FIELD})*"
#: A part of a word in sh. A single & is literal here: it occurs in SAS tokens and URLs.
_SH_PART = re.compile(
    rf"""'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)|({_AZURE_CONNECTION_STRING}|(?!&&)[^\s'"\\;])"""
)
_SH_STATEMENT = re.compile(
    rf"(?:export\s+(?:\w+\s+)*)?(?P<name>{_NAME})=(?P<word>(?:{_SH_PART.pattern})*)(?:\s*(?:;|&&)\s*|\s+|$)"
    r"|export(?:\s+\w+\b(?!=))+\s*(?:;\s*|$|(?=#))"
)
#: sh would misread these: JSON with unescaped quotes, and a space before a value that contains "=".
_NOT_FOR_SH = re.compile(rf"""=\{{|="\{{\s*"|^(?:export\s+)?{_NAME}=\s+(?![A-Z]+_\w*=|[\s#;]|$)""")
_POWERSHELL_STATEMENT = re.compile(
    rf"""\$env:({_NAME})\s*=\s*(?:'((?:[^']|'')*)'|"((?:[^"`]|""|`.)*)"|([^\s'";]*))\s*(?:;\s*|$|(?<=[\s'"])(?=#))""",
    re.IGNORECASE,
)
_CMD_STATEMENT = re.compile(rf'set\s+(?:"({_NAME})=(.*)"|({_NAME})\s*=\s*(.*))', re.IGNORECASE)
_PLAIN_ASSIGNMENT = re.compile(rf"(?:(export\s+)|\$env:)?({_NAME})\s*=\s*(.*)", re.IGNORECASE)
_QUOTED_VALUE = re.compile(r"""(["'])(.*?)\1\s*;?(?:\s+[#;].*)?""")
#: In the rest of a line, these end a command or begin another variable.
_SHELL_SYNTAX = re.compile(r";\s|\s[;&|<>(]|&&|\\$|\s\S+=")
_SUBSTITUTION = re.compile(r"^[$`]|\$[({]")


class Assignment(NamedTuple):
    """A variable and its value."""

    name: str
    value: str
    #: Whether a shell would substitute a variable or a command's output in the value.
    has_substitution: bool = False


class UnclearLineError(ValueError):
    """A line is ambiguous. The message has the placeholder "{line}", and never quotes the input."""


def parse_assignments(line: str, *, in_profile: bool = False) -> list[Assignment]:
    """Return the variables that a line sets. Raises UnclearLineError.

    Pass `in_profile` for a line of an INI file.
    """
    line = line.strip()
    if match := _CMD_STATEMENT.fullmatch(line):
        return [_parse_cmd(match)]
    if line.lower().startswith("$env:"):
        statements = _split_statements(_POWERSHELL_STATEMENT, line)
        if statements is not None:
            return [_parse_powershell(statement) for statement in statements]
    elif not (in_profile or _NOT_FOR_SH.search(line)):
        statements = _split_statements(_SH_STATEMENT, line)
        if statements is not None:
            return [
                _parse_sh(statement["name"], statement["word"])
                for statement in statements
                if statement["name"]
            ]
    if match := _PLAIN_ASSIGNMENT.fullmatch(line):
        return [_parse_literal(match[2], match[3], in_profile=in_profile, exported=bool(match[1]))]
    raise UnclearLineError("{line} is not NAME=VALUE")


def _split_statements(pattern: re.Pattern[str], line: str) -> list[re.Match[str]] | None:
    """Return the statements before the line's comment, or None if the line contains anything else."""
    statements = []
    position = 0
    while position < len(line) and line[position] != "#":
        match = pattern.match(line, position)
        if match is None:
            return None
        statements.append(match)
        position = match.end()
    return statements


def _parse_sh(name: str, word: str) -> Assignment:
    """Parse the sh assignment `name=word`: unquote `word`, and detect whether sh would expand it."""
    value = ""
    expandable = ""  # has a space for each part that sh would not expand
    for part in _SH_PART.finditer(word):
        single_quoted, double_quoted, escaped, plain = part.groups()
        if escaped and escaped.isalnum():  # sh drops the backslash, and Docker keeps it
            raise UnclearLineError("{line} has a backslash outside of quotes")
        if double_quoted:
            value += re.sub(r'\\([$`"\\])', r"\1", double_quoted)
            expandable += re.sub(r"\\.", " ", double_quoted)
        else:
            value += single_quoted or escaped or plain or ""
            expandable += plain or (" " if single_quoted or escaped else "")
    return Assignment(name, value, _SUBSTITUTION.search(expandable) is not None)


def _parse_powershell(statement: re.Match[str]) -> Assignment:
    name, single_quoted, double_quoted, plain = statement.groups()
    if single_quoted is not None:
        return Assignment(name, single_quoted.replace("''", "'"))
    text = double_quoted or plain or ""
    value = re.sub(r'`([$`"])|"(")', lambda escape: escape[1] or escape[2], text)
    return Assignment(name, value, _SUBSTITUTION.search(re.sub(r"`.", " ", text)) is not None)


def _parse_cmd(statement: re.Match[str]) -> Assignment:
    name = statement[1] or statement[3]
    value = statement[2] or ""
    if text := statement[4]:
        quoted = _QUOTED_VALUE.fullmatch(text)
        if not quoted and re.search(r"""\s&|&\s|^["']""", text):
            raise UnclearLineError("{line} has extra text after its value")
        value = quoted[2] if quoted else re.sub(r"\^([&|<>^])|\s+#.*", lambda match: match[1] or "", text)
    return Assignment(name, value, bool(re.fullmatch(r"%\w+%", value) or _SUBSTITUTION.search(value)))


def _parse_literal(name: str, text: str, *, in_profile: bool, exported: bool) -> Assignment:
    """Parse a value as Docker and systemd do: literally, without its outer quotes and trailing comment.

    `text` is everything after the "=". `in_profile` means that the line is from an INI file, where ";" also
    starts a comment. `exported` means that the line began with `export`, so a space or ";" in an unquoted
    value is ambiguous. Raises UnclearLineError for an ambiguous value.
    """
    if text.startswith("{"):  # a Google Cloud key
        return Assignment(name, re.sub(r"(?<=\});?(?:\s+#[^}]*)?$", "", text))
    if quoted := _QUOTED_VALUE.fullmatch(text):
        if quoted[1] not in quoted[2] or quoted[2].startswith("{"):
            return Assignment(
                name, quoted[2], quoted[1] == '"' and _SUBSTITUTION.search(quoted[2]) is not None
            )
    elif text.startswith(("'", '"')) and text.count(text[0]) % 2:
        raise UnclearLineError("{line} has an unclosed quote")
    value = re.sub(r"(?:^|\s)[#;].*" if in_profile else r"(?:^|\s)#.*", "", text).strip().removesuffix(";")
    has_substitution = _SUBSTITUTION.search(value) is not None
    is_unclear = (
        text.startswith(("'", '"'))
        or _SHELL_SYNTAX.search(value)
        or (exported and re.search(r"[\s;]", value))
    )
    if is_unclear and not has_substitution:
        raise UnclearLineError("{line} has extra text after its value")
    return Assignment(name, value, has_substitution)
