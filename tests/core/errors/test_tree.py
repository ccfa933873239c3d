"""The error types match their documentation, and every reason is explained."""

import ast
import importlib
import pkgutil
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core import errors
from bao_backup.core.errors.base import BaoBackupError, InternalError, one_line
from bao_backup.core.errors.configuration import DocumentError, Problem

ROOT = Path(__file__).parents[3]
PAGE = (ROOT / "docs/reference/errors.md").read_text()
#: All modules of the package. Each defines a branch of the error tree.
MODULES = {module.name for module in pkgutil.iter_modules(errors.__path__, f"{errors.__name__}.")}
for _module in sorted(MODULES):
    importlib.import_module(_module)
#: The exit codes that the design and the README promise.
EXIT_CODES = range(1, 11)
#: The modules that contain the manager's decisions and their reasons.
DECIDING = (
    "reconcile/backup/config_check",
    "reconcile/backup/run_tracking",
    "reconcile/backup/missed_slots",
    "reconcile/backup/run_status",
    "reconcile/backup/preflight",
    "run/result",
    "reconcile/backup/decide",
    "reconcile/backup/due_run",
)
#: Strings in those modules that look like reasons, but are field values.
VALUES = {"Backup", "False", "Running", "True", "Unknown"}
TREE_LINE = re.compile(r"^    ([│ ├└─]*)(\w+Error)(?: (\d+))?(?: {2,}(\w+)(?::.*)?)?$", re.MULTILINE)


def all_types(root: type[BaoBackupError] = BaoBackupError) -> Iterator[type[BaoBackupError]]:
    """Yield every error type below `root`, in order of definition."""
    for kind in root.__subclasses__():
        if kind.__module__ in MODULES:
            yield kind
            yield from all_types(kind)


TYPES = list(all_types())


def make(kind: type[BaoBackupError], doing: str = "do it", why: str = "it failed") -> BaoBackupError:
    """Return an error of this type."""
    return DocumentError(doing, [Problem("spec", why)]) if kind is DocumentError else kind(doing, why)


def drawn() -> list[tuple[str, str, str | None]]:
    """Return the type, parent and reason of each line of the tree in the package's docstring."""
    found, above = [], dict[int, str]()
    for line in TREE_LINE.finditer(errors.__doc__ or ""):
        depth = len(line[1]) // 4
        above[depth] = line[2]
        if depth:
            found.append((line[2], above[depth - 1], line[4]))
    return found


def test_the_error_tree_in_the_docstring_lists_each_type_with_its_parent_and_reason() -> None:
    defined = [(kind.__name__, kind.__bases__[0].__name__, kind.reason) for kind in TYPES]
    assert sorted(drawn()) == sorted(defined)


def test_the_exit_codes_in_the_docstring_tree_match_the_top_level_error_types() -> None:
    codes = {line[2]: int(line[3]) for line in TREE_LINE.finditer(errors.__doc__ or "") if line[3]}
    assert codes == {kind.__name__: kind.exit_code for kind in BaoBackupError.__subclasses__()}


def test_each_error_type_has_a_unique_reason() -> None:
    """Programs identify the type of an error by its reason."""
    assert len({kind.reason for kind in TYPES}) == len(TYPES)


@pytest.mark.parametrize("kind", TYPES)
def test_each_error_type_has_the_exit_code_of_its_top_level_type(kind: type[BaoBackupError]) -> None:
    """Scripts identify the kind of failure by the exit code."""
    (branch,) = (top for top in BaoBackupError.__subclasses__() if issubclass(kind, top))
    assert kind.exit_code == branch.exit_code
    assert kind.exit_code in EXIT_CODES


@pytest.mark.parametrize("kind", TYPES)
def test_an_error_message_is_one_line_with_operation_cause_and_hint(kind: type[BaoBackupError]) -> None:
    message = make(kind, "do\nit\ton\x1b[2J this", "it\r\nfailed").message
    assert message.startswith("cannot do it on [2J this: ")
    assert "it failed; " in message
    assert message.endswith(kind.default_hint)
    assert message == one_line(message)


@pytest.mark.parametrize("kind", TYPES)
def test_each_error_reason_has_a_meaning_and_advice_under_its_exit_code_in_the_docs(
    kind: type[BaoBackupError],
) -> None:
    part = PAGE.partition(f"### Exit code {kind.exit_code}: ")[2].partition("\n##")[0]
    (row,) = (line for line in part.splitlines() if line.startswith(f"| `{kind.reason}` | "))
    _, _, meaning, advice, _ = (cell.strip() for cell in row.split("|"))
    assert len(meaning) > 10
    assert len(advice) > 10


def test_the_errors_page_lists_exactly_the_existing_reasons_in_tree_order() -> None:
    part = PAGE.partition("### Exit code 1")[2].partition("\n## ")[0]
    assert re.findall(r"^\| `(\w+)` \|", part, re.MULTILINE) == [reason for _, _, reason in drawn()]


def test_the_errors_page_lists_every_exit_code_in_order_for_scripts() -> None:
    table = PAGE.partition("## For scripts")[2].partition("\n- ")[0]
    assert [int(code) for code in re.findall(r"^\| (\d+) \|", table, re.MULTILINE)] == [0, *EXIT_CODES]


def reasons_of_the_manager() -> list[str]:
    """Return every reason, event and condition that the modules in `DECIDING` name."""
    found = set[str]()
    for module in DECIDING:
        tree = ast.parse((ROOT / "src/bao_backup/core" / f"{module}.py").read_text())
        texts = (node.value for node in ast.walk(tree) if isinstance(node, ast.Constant))
        found |= {text for text in texts if isinstance(text, str) and re.fullmatch("([A-Z][a-z]+)+", text)}
    return sorted(found - VALUES)


@pytest.mark.parametrize("reason", reasons_of_the_manager())
def test_each_reason_found_in_the_managers_decision_modules_is_on_the_errors_page(reason: str) -> None:
    """The names of events and conditions count as reasons here."""
    assert f"`{reason}`" in PAGE.partition("## Why no run starts")[2]


def test_the_source_scan_for_manager_reasons_finds_the_known_ones() -> None:
    """The scan collects the reasons that the errors page must list. Five known ones show that it works."""
    assert {"SlotMissed", "NoResult", "RunLost", "TooManyRuns", "BackupReady"} <= set(
        reasons_of_the_manager()
    )


@given(st.text())
def test_one_line_turns_any_text_into_a_single_printable_line_and_is_idempotent(text: str) -> None:
    folded = one_line(text)
    assert len(folded.splitlines()) <= 1
    assert folded.isprintable()
    assert one_line(folded) == folded


def test_an_internal_error_omits_the_exception_text_except_an_os_error_description() -> None:
    """An unexpected exception's text may contain a secret. The system's description of an errno is safe."""
    assert InternalError.from_exception("run", LookupError("hvs.SECRET")).why == "unexpected LookupError"
    full = OSError(28, "No space left on device", "/some/file")
    assert InternalError.from_exception("run", full).why == "unexpected OSError: no space left on device"
