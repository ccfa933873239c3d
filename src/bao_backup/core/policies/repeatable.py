"""Shell constructs that let a printed script run again: it looks at what exists before it changes anything.

People also paste scripts into their own shell, so only a subshell may set options and variables, or exit.
"""

import textwrap
from collections.abc import Mapping, Sequence

import msgspec

from bao_backup.core.policies.bundle import shell_command

_PRINT_ERROR = """printf '%s\\n' "$output" >&2"""
#: Ends the subshell with the error message of an `attempt`.
FAIL = f"{_PRINT_ERROR}; exit 1"


def subshell(*commands: str) -> str:
    """Group commands so that the first failure skips the rest, also without `sh -e`."""
    return f"(\n{_indent('set -e', *commands)}\n)"


def if_else(condition: str, then: Sequence[str], otherwise: Sequence[str]) -> str:
    """Format a shell `if` with both branches."""
    return f"if {condition}; then\n{_indent(*then)}\nelse\n{_indent(*otherwise)}\nfi"


def for_each(variable: str, values: Sequence[str], *commands: str) -> str:
    """Format a shell loop over these values. For use in a `subshell`."""
    return f"for {variable} in {shell_command(*values)}; do\n{_indent(*commands)}\ndone"


def if_contains(word: str, text: str, then: Sequence[str], otherwise: Sequence[str]) -> str:
    """Branch on whether a word of the shell, such as `"$output"`, contains this text."""
    return _case(word, _branch(f"*{shell_command(text)}*", then), _branch("*", otherwise))


def if_one_of(word: str, values: Sequence[str], then: Sequence[str], otherwise: Sequence[str]) -> str:
    """Branch on whether a word of the shell equals one of these values."""
    return _case(word, _branch(" | ".join(map(shell_command, values)), then), _branch("*", otherwise))


def define_function(name: str, command: str) -> str:
    """Define a shell function that runs this command. For use in a `subshell`."""
    return f"{name}() {{\n{_indent(command)}\n}}"


def attempt(command: str, errors: Mapping[str, Sequence[str]], then: Sequence[str]) -> str:
    """Run `command`, and `then` if it succeeds. For use in a `subshell`.

    `errors` maps a text in its error message to the commands that handle it. Any other error ends the
    subshell. The vendors' programs have one exit code for "missing" and "denied", so only the text tells.
    """
    handlers = [_branch(f"*{shell_command(text)}*", commands) for text, commands in errors.items()]
    return if_else(f"output=$({command} 2>&1)", then, (_case("$output", *handlers, f"*) {FAIL} ;;"),))


def create_if_missing(read: str, create: str, *then: str, existing: str = ":") -> str:
    """Run `create` and `then` if `read` fails, and otherwise `existing`. For use in a `subshell`.

    `create` must refuse what exists. If it fails, the read's error is printed too, since it may be the cause.
    """
    return if_else(f"output=$({read} 2>&1)", (existing,), (f"{create} || {{ {FAIL}; }}", *then))


def tolerate(command: str, error: str) -> str:
    """Run `command`, and accept a failure with `error` in its message. For use in a `subshell`."""
    cases = _indent(f"*{shell_command(error)}*) ;;", f"*)\n{_indent(_PRINT_ERROR, 'exit 1')} ;;")
    return f"output=$({command} 2>&1) || case $output in\n{cases}\nesac"


def warn(message: str) -> str:
    """Print a warning."""
    return shell_command("printf", "warning: %s\\n", message) + " >&2"


def stop(message: str) -> str:
    """Print an error, and end the `subshell`."""
    return shell_command("printf", "error: %s\\n", message) + " >&2\nexit 1"


def warn_if_differs(command: str, expected: str, message: str) -> str:
    """Warn unless `command` prints `expected`, which may be @FILE. For use in a `subshell`."""
    value = shell_command(expected)
    if expected.startswith("@"):
        value = f'"$(cat < {shell_command(expected[1:])})"'
    return f'found=$({command})\n[ "$found" = {value} ] || {warn(message)}'


def save_output(command: str, file: str) -> str:
    """Write the command's output to a file. Unlike a redirection, a failure leaves an existing file whole."""
    return subshell(f"output=$({command})", f'printf %s "$output" > {shell_command(file)}')


def query_literal(value: object) -> str:
    """Format a value as a JMESPath literal, for `--query` of aws and az."""
    return "`" + msgspec.json.encode(value).decode().replace("`", "\\`") + "`"


def _case(word: str, *branches: str) -> str:
    return f"case {word} in\n{_indent(*branches)}\nesac"


def _branch(pattern: str, commands: Sequence[str]) -> str:
    return "\n".join((f"{pattern})", *map(_indent, commands))) + " ;;"


def _indent(*commands: str) -> str:
    return textwrap.indent("\n".join(commands), "  ")
