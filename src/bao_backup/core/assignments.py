"""Reads a line of variables as its shell would: sh, PowerShell or cmd. Nothing is expanded.

A line that sh cannot read is taken literally, as Docker and systemd take it, unless it has a shell's syntax.
"""

from __future__ import annotations

import re
from typing import NamedTuple

_NAME = r"[\w.-]+"
#: An unquoted connection string of Azure goes on after its semicolons.
_FIELD = r"""(?i:Account(?:Name|Key)|[a-z]*Endpoint[a-z]*|SharedAccessSignature)=[^\s'"\\;]*+"""
_OF_AZURE = rf"(?<![^=]){_FIELD}(?:;\s*{_FIELD})*"
#: A part of a word in sh. A single & is text here: it stands in SAS tokens and URLs.
_SH_PART = re.compile(rf"""'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)|({_OF_AZURE}|(?!&&)[^\s'"\\;])""")
_SH = re.compile(
    rf"(?:export\s+(?:\w+\s+)*)?(?P<name>{_NAME})=(?P<word>(?:{_SH_PART.pattern})*)(?:\s*(?:;|&&)\s*|\s+|$)"
    r"|export(?:\s+\w+\b(?!=))+\s*(?:;\s*|$|(?=#))"
)
#: sh would read these, but not as they are meant: JSON with bare quotes, and a blank before a value with "=".
_NOT_FOR_SH = re.compile(rf"""=\{{|="\{{\s*"|^(?:export\s+)?{_NAME}=\s+(?![A-Z]+_\w*=|[\s#;]|$)""")
_POWERSHELL = re.compile(
    rf"""\$env:({_NAME})\s*=\s*(?:'((?:[^']|'')*)'|"((?:[^"`]|""|`.)*)"|([^\s'";]*))\s*(?:;\s*|$|(?<=[\s'"])(?=#))""",
    re.IGNORECASE,
)
_CMD = re.compile(rf'set\s+(?:"({_NAME})=(.*)"|({_NAME})\s*=\s*(.*))', re.IGNORECASE)
_PLAIN = re.compile(rf"(?:(export\s+)|\$env:)?({_NAME})\s*=\s*(.*)", re.IGNORECASE)
_QUOTED = re.compile(r"""(["'])(.*?)\1\s*;?(?:\s+[#;].*)?""")
#: In the rest of a line, these end a command or begin another variable.
_SYNTAX = re.compile(r";\s|\s[;&|<>(]|&&|\\$|\s\S+=")
_REFERENCE = re.compile(r"^[$`]|\$[({]")


class Assignment(NamedTuple):
    """A variable and its value."""

    name: str
    value: str
    #: Whether a shell would put a variable, or the output of a command, into the value.
    refers: bool = False


class UnclearLineError(ValueError):
    """A line has no certain meaning. The text has "{line}" in it, and quotes nothing."""


def read_assignments(line: str, *, in_profile: bool = False) -> list[Assignment]:
    """The variables that a line sets. `in_profile`: it is of an INI file. Raises UnclearLineError."""
    line = line.strip()
    if found := _CMD.fullmatch(line):
        return [_of_cmd(found)]
    if line.lower().startswith("$env:"):
        statements = _statements(_POWERSHELL, line)
        if statements is not None:
            return [_of_powershell(each) for each in statements]
    elif not (in_profile or _NOT_FOR_SH.search(line)) and (statements := _statements(_SH, line)) is not None:
        return [_of_sh(each["name"], each["word"]) for each in statements if each["name"]]
    if found := _PLAIN.fullmatch(line):
        return [_literal(found[2], found[3], in_profile=in_profile, exported=bool(found[1]))]
    raise UnclearLineError("{line} is not NAME=VALUE")


def _statements(statement: re.Pattern[str], line: str) -> list[re.Match[str]] | None:
    """The statements before the line's comment. None if it has anything else."""
    statements, at = [], 0
    while at < len(line) and line[at] != "#":
        found = statement.match(line, at)
        if found is None:
            return None
        statements.append(found)
        at = found.end()
    return statements


def _of_sh(name: str, word: str) -> Assignment:
    # `bare` has a blank for each part that sh would not expand.
    value, bare = "", ""
    for part in _SH_PART.finditer(word):
        single, double, escaped, plain = part.groups()
        if escaped and escaped.isalnum():  # sh drops it, and Docker keeps it
            raise UnclearLineError("{line} has a backslash outside of quotes")
        if double:
            value += re.sub(r'\\([$`"\\])', r"\1", double)
            bare += re.sub(r"\\.", " ", double)
        else:
            value += single or escaped or plain or ""
            bare += plain or (" " if single or escaped else "")
    return Assignment(name, value, _REFERENCE.search(bare) is not None)


def _of_powershell(found: re.Match[str]) -> Assignment:
    name, single, double, plain = found.groups()
    if single is not None:
        return Assignment(name, single.replace("''", "'"))
    text = double or plain or ""
    value = re.sub(r'`([$`"])|"(")', lambda each: each[1] or each[2], text)
    return Assignment(name, value, _REFERENCE.search(re.sub(r"`.", " ", text)) is not None)


def _of_cmd(found: re.Match[str]) -> Assignment:
    name, value = found[1] or found[3], found[2] or ""
    if text := found[4]:
        quoted = _QUOTED.fullmatch(text)
        if not quoted and re.search(r"""\s&|&\s|^["']""", text):
            raise UnclearLineError("{line} has extra text after its value")
        value = quoted[2] if quoted else re.sub(r"\^([&|<>^])|\s+#.*", lambda each: each[1] or "", text)
    return Assignment(name, value, bool(re.fullmatch(r"%\w+%", value) or _REFERENCE.search(value)))


def _literal(name: str, text: str, *, in_profile: bool, exported: bool) -> Assignment:
    if text.startswith("{"):  # a key of Google Cloud
        return Assignment(name, re.sub(r"(?<=\});?(?:\s+#[^}]*)?$", "", text))
    if quoted := _QUOTED.fullmatch(text):
        if quoted[1] not in quoted[2] or quoted[2].startswith("{"):
            return Assignment(name, quoted[2], quoted[1] == '"' and _REFERENCE.search(quoted[2]) is not None)
    elif text.startswith(("'", '"')) and text.count(text[0]) % 2:
        raise UnclearLineError("{line} has an unclosed quote")
    value = re.sub(r"(?:^|\s)[#;].*" if in_profile else r"(?:^|\s)#.*", "", text).strip().removesuffix(";")
    refers = _REFERENCE.search(value) is not None
    is_unclear = (
        text.startswith(("'", '"')) or _SYNTAX.search(value) or (exported and re.search(r"[\s;]", value))
    )
    if is_unclear and not refers:
        raise UnclearLineError("{line} has extra text after its value")
    return Assignment(name, value, refers)
