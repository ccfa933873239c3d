"""Every value that the source formats into a command, or puts after an option, passes through `core.shell`.

The test scans the f-strings of the source. It misses a command whose program name is a variable.
"""

import ast
import re
from pathlib import Path

import pytest

import bao_backup

SOURCE = Path(bao_backup.__file__).parent
PROGRAMS = "bao-backup|bao|vault|kubectl|helm|aws|mc|gcloud|az|systemctl|chmod|chown|chgrp|mkdir|rm|mv"
COMMAND_WORD = r"(?!(?:and|or|with|in|of|on|at|as|is) )[^\s,;:]+"
#: Matches the text before a value that is part of a command. Earlier values appear in it as "{}".
IN_COMMAND = re.compile(rf"(?<![\w./-])(?:(?:{PROGRAMS})(?: {COMMAND_WORD})*|--[a-z][a-z-]+) [^\s,;]*$")
#: Functions that return quoted or fixed text.
QUOTING = {
    "shell.quote",
    "shell.join",
    "shell.operands",
    "quote_arguments",
    "format_command",
    "key_options",
    "nested_target_urls",
}
#: Sentences that only look like commands.
NOT_PASTED = ("read --", "--deadline {} is not", "a checkout of bao-backup")


def is_quoted(value, scope):
    """Return whether an expression is constant or quoted, following its variables' assignments in `scope`."""
    match value:
        case ast.Constant() | ast.Name(id="__version__"):
            return True
        case ast.Call():
            return ast.unparse(value.func) in QUOTING
        case ast.Name() if value.id.isupper():
            return True
        case ast.JoinedStr():
            sources = value.values
        case ast.FormattedValue() | ast.Subscript():
            sources = [value.value]
        case ast.GeneratorExp():
            sources = [value.elt]
        case ast.IfExp():
            sources = [value.body, value.orelse]
        case _:
            sources = [node.value for node in ast.walk(scope) if assigns(node, value)]
    return bool(sources) and all(is_quoted(source, scope) for source in sources)


def assigns(node, variable):
    """Return whether the node assigns to this variable on an earlier line."""
    targets = node.targets if isinstance(node, ast.Assign) and node.end_lineno < variable.lineno else []
    names = {getattr(part, "id", "") for target in targets for part in ast.walk(target)}
    return ast.unparse(variable) in names


def unquoted_values(source):
    """Yield the line and the expression of each value that reaches a command unquoted."""
    for function in ast.walk(ast.parse(source)):
        if not isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef):
            continue
        for string in (node for node in ast.walk(function) if isinstance(node, ast.JoinedStr)):
            texts = [part.value if isinstance(part, ast.Constant) else "{}" for part in string.values]
            if any(sentence in "".join(texts) for sentence in NOT_PASTED):
                continue
            for index, part in enumerate(string.values):
                if IN_COMMAND.search("".join(texts[:index])) and not is_quoted(part, function):
                    yield string.lineno, ast.unparse(part.value)


def test_a_source_scan_finds_no_unquoted_value_in_f_strings_that_build_shell_commands():
    """Users paste these commands into a shell, and a value may come from an attacker.

    If this test fails, use `shell.quote`, `shell.join` or `shell.operands` at each place that it lists.
    """
    found = [
        f"{file.relative_to(SOURCE)}:{line}: {value}"
        for file in sorted(SOURCE.rglob("*.py"))
        for line, value in unquoted_values(file.read_text())
    ]

    assert found == []


def test_only_core_shell_and_the_script_generators_use_shlex():
    """Scripts can use plain quotes: unlike messages, they are never shortened or edited.

    They must also work in every `sh`, including one without the `$'...'` that `core.shell` may produce.
    """
    users = {str(file.relative_to(SOURCE)) for file in SOURCE.rglob("*.py") if "shlex" in file.read_text()}

    assert users == {
        "core/shell.py",
        "core/policies/bundle.py",
        "core/setup/scheduler.py",
        "core/setup/store_script.py",
    }


@pytest.mark.parametrize(
    ("body", "found"),
    [
        ('return f"run bao-backup prune --cluster-id {value} first"', ["value"]),
        ('return f"kubectl -n {shell.quote(a)} logs job/{value}"', ["value"]),
        ('return f"pass --namespace-keys {value[:-1]}=FILE"', ["value[:-1]"]),
        ('word = value.strip()\n return f"chmod o-w {word}"', ["word"]),
        ('word = shell.operands(value)\n return f"chmod o-w {word}"', []),
        ('return f"run bao-backup list; {value} is missing"', []),
    ],
)
def test_the_quoting_scan_reports_unquoted_values_in_commands_but_not_quoted_ones(body, found):
    """The scan follows assignments to variables, and treats a semicolon as the end of the command."""
    assert [value for _, value in unquoted_values(f"def hint(a, value):\n {body}")] == found
