"""Collects the source's strings that a user might see, for tests that check all of them."""

import ast
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple

import bao_backup

PACKAGE = Path(bao_backup.__file__).parent
#: The placeholder for an f-string's inserted values.
VALUE = "VALUE"


class Text(NamedTuple):
    """A string in the source, with its location."""

    #: Relative to the package, such as "cli/program.py".
    file: str
    line: int
    text: str

    def __str__(self):
        return f"{self.file}:{self.line}: {self.text}"


@cache
def source_texts() -> tuple[Text, ...]:
    """Return all strings, including the docstrings that click prints as help, but no other docstrings."""
    return tuple(
        Text(file.relative_to(PACKAGE).as_posix(), node.lineno, _text_of(node))
        for file in sorted(PACKAGE.rglob("*.py"))
        for node in _strings(ast.parse(file.read_text("utf-8")))
    )


def _strings(node: ast.AST) -> Iterator[ast.Constant | ast.JoinedStr]:
    if isinstance(node, ast.JoinedStr):
        yield node
        for part in node.values:
            if isinstance(part, ast.FormattedValue):
                yield from _strings(part.value)
    elif isinstance(node, ast.Constant):
        if isinstance(node.value, str):
            yield node
    else:
        for child in ast.iter_child_nodes(node):
            is_docstring = isinstance(child, ast.Expr) and isinstance(child.value, ast.Constant)
            if not is_docstring or _is_command(node):
                yield from _strings(child)


def _is_command(node: ast.AST) -> bool:
    decorators = getattr(node, "decorator_list", ())
    return any(".command(" in text or ".group(" in text for text in map(ast.unparse, decorators))


def _text_of(node: ast.Constant | ast.JoinedStr) -> str:
    if isinstance(node, ast.Constant):
        return node.value
    return "".join(part.value if isinstance(part, ast.Constant) else VALUE for part in node.values)
