"""A policy bundle: files and commands, in the order in which the user pastes them into a shell."""

import shlex
import textwrap
from collections.abc import Sequence
from typing import Any

import msgspec

from bao_backup.core.errors.base import one_line
from bao_backup.core.values import Value

_LINE_WIDTH = 100
_HEREDOC_DELIMITER = "END"

#: The table in docs/how-to/policies.md: how each store grants access, and whether backups can then delete.
ACCESS_TABLE = '"Access on each store" in the manual'

#: Placeholders that only the reader can fill in: placeholder -> its meaning.
PLACEHOLDERS = {
    "<ISSUER>": (
        "the issuer URL of the runs' tokens: kubectl get --raw /.well-known/openid-configuration | jq -r "
        ".issuer (or pass --issuer)"
    ),
    "<ISSUER-HOST>": "the issuer URL of the runs' tokens, without https:// (or pass --issuer)",
    "<ACCOUNT>": "the AWS account ID",
    "<ROLE>": "the IAM role of the runs",
    "<USER>": "the user whose access keys the runs use",
    "<EKS-CLUSTER>": "the name of the EKS cluster",
    "<ALIAS>": "the alias of the server in mc (mc alias list)",
    "<PROJECT>": "the Google Cloud project ID",
    "<SERVICE-ACCOUNT>": "the email address of the runs' Google service account",
    "<SUBSCRIPTION>": "the Azure subscription ID",
    "<RESOURCE-GROUP>": "the resource group of the storage account",
    "<STORAGE-ACCOUNT>": "the name of the storage account",
    "<PRINCIPAL>": "the object ID of the runs' identity: az identity show --query principalId",
    "<IDENTITY>": "the name of the runs' managed identity",
    "<LDAP_URL>": "the URL of the LDAP server",
    "<USER_DN>": "the base DN under which the LDAP server keeps its users",
    "<CA_FILE>": "the PEM file of the CA that issues the runs' client certificate",
    "<COMMON_NAME>": "the common name of the runs' client certificate",
    "<ROLE_ARN>": "the ARN of the IAM role that the runs log in with",
    "<TENANT>": "the Microsoft Entra tenant ID",
    "<OBJECT_ID>": "the object ID of the managed identity or application that the runs log in with",
    "<SERVICE_ACCOUNT>": "the email address of the Google service account that the runs log in with",
}


class File(Value, frozen=True, kw_only=True):
    """A file with a JSON value or text."""

    name: str
    content: Any

    @property
    def text(self) -> str:
        """The file's text, without a trailing newline."""
        if isinstance(self.content, str):
            return self.content.rstrip("\n")
        return msgspec.json.format(msgspec.json.encode(self.content), indent=2).decode()


class PolicyStep(Value, frozen=True, kw_only=True):
    """One step: files to write, then shell commands. All commands are quoted already."""

    why: str
    files: tuple[File, ...] = ()
    commands: tuple[str, ...] = ()


class PolicyBundle(Value, frozen=True, kw_only=True):
    """All steps for one subject: the store, the server, or the store's lifecycle rules."""

    subject: str
    about: str
    steps: tuple[PolicyStep, ...] = ()
    #: Notes for the reader.
    notes: tuple[str, ...] = ()
    #: The meanings of placeholders, where they differ from `PLACEHOLDERS`.
    meanings: dict[str, str] = msgspec.field(default_factory=dict)

    @property
    def placeholders(self) -> dict[str, str]:
        """The placeholders that the reader must fill in, with their meanings."""
        texts: list[str] = []
        for step in self.steps:
            texts += [file.text for file in step.files]
            texts += step.commands
        script = "\n".join(texts)
        meanings = PLACEHOLDERS | self.meanings
        return {placeholder: meaning for placeholder, meaning in meanings.items() if placeholder in script}


def shell_command(*arguments: str) -> str:
    """Format a shell command, quoting its arguments as needed and wrapping long lines."""
    lines = [""]
    for argument in map(shlex.quote, arguments):
        if lines[-1] and len(lines[-1]) + len(argument) + 3 > _LINE_WIDTH:
            lines.append(f"  {argument}")
        else:
            lines[-1] += f" {argument}" if lines[-1] else argument
    return " \\\n".join(lines)


def shell_if(condition: str, *commands: str) -> str:
    """Wrap commands in a shell `if`, which succeeds without running them if the condition is false."""
    return "\n".join((f"if {condition}; then", *(textwrap.indent(line, "  ") for line in commands), "fi"))


def commented_commands(steps: Sequence[PolicyStep]) -> list[str]:
    """Return the commands of steps without files, each step's after a comment that explains it."""
    return [line for step in steps for line in ("", _format_comment(step.why), *step.commands)]


def to_script(bundles: tuple[PolicyBundle, ...]) -> str:
    """Format bundles as one shell script, with the notes as comments."""
    return "\n\n".join(_format_bundle(bundle) for bundle in bundles)


def to_json_value(bundle: PolicyBundle) -> dict[str, Any]:
    """Convert a bundle to a JSON value: files by name, commands, notes and placeholders."""
    return {
        "about": bundle.about,
        "files": {file.name: file.content for step in bundle.steps for file in step.files},
        "commands": [line for step in bundle.steps for line in step.commands],
        "notes": list(bundle.notes),
        "fillIn": bundle.placeholders,
    }


def _format_bundle(bundle: PolicyBundle) -> str:
    parts = [_format_comment(f"{bundle.subject}: {bundle.about}")]
    parts += [_format_comment(note, "- ") for note in bundle.notes]
    parts += [
        _format_comment(f"{placeholder}: {meaning}", "fill in ")
        for placeholder, meaning in bundle.placeholders.items()
    ]
    for number, step in enumerate(bundle.steps, 1):
        parts += ["", _format_comment(step.why, f"{number}. ")]
        for file in step.files:
            parts += [
                f"cat > {shlex.quote(file.name)} <<'{_HEREDOC_DELIMITER}'",
                file.text,
                _HEREDOC_DELIMITER,
            ]
        parts += step.commands
    return "\n".join(parts)


def _format_comment(text: str, bullet: str = "") -> str:
    """Wrap text as a shell comment, with a hanging indent after `bullet`."""
    return textwrap.fill(
        one_line(text),
        _LINE_WIDTH,
        initial_indent=f"# {bullet}",
        subsequent_indent="# " + " " * len(bullet),
        break_long_words=False,
        break_on_hyphens=False,
    )
