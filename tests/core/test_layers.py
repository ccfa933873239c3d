"""The core is pure: it imports few packages, and its modules do no I/O."""

import ast
import json
import subprocess
import sys
from pathlib import Path

import pytest
from tests.harness.process import SLOWER
from tests.project.tree import PACKAGE, source_files

CORE = PACKAGE / "core"
MODULES = source_files("core")

#: The packages that the core may load besides the standard library. msgspec loads typing_extensions.
ALLOWED = {"bao_backup", "cronsim", "isal", "msgspec", "typing_extensions"}
#: The standard library's modules for I/O, time and randomness, followed by the functions that use them.
IMPURE_MODULES = {
    "asyncio", "http", "io", "logging", "multiprocessing", "os", "pathlib", "random", "secrets", "shutil",
    "signal", "socket", "sqlite3", "ssl", "subprocess", "tempfile", "threading", "time", "uuid",
}  # fmt: skip
IMPURE_FUNCTIONS = {"open", "print", "input", "now", "utcnow", "today", "uuid4"}

LOAD = """
import importlib, json, sys
before = set(sys.modules)
for name in sys.argv[1:]:
    importlib.import_module(name)
print(json.dumps(sorted({name.partition(".")[0] for name in set(sys.modules) - before})))
"""


def module_name(path: Path) -> str:
    """Return the dotted module name of a file in the core."""
    parts = path.relative_to(CORE).with_suffix("").parts
    return ".".join(("bao_backup.core", *(part for part in parts if part != "__init__")))


def impurities(source: str) -> list[str]:
    """Return each construct in the source that a pure module must not contain, with its line number."""
    found = []
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Await() | ast.AsyncFunctionDef() | ast.AsyncFor() | ast.AsyncWith():
                found.append(f"{node.lineno}: {type(node).__name__}")
            case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name)) if name in IMPURE_FUNCTIONS:
                found.append(f"{node.lineno}: {name}()")
            case ast.Import(names=names):
                found += [
                    f"{node.lineno}: {each.name}"
                    for each in names
                    if each.name.split(".")[0] in IMPURE_MODULES
                ]
            case ast.ImportFrom(module=str(module)) if module.split(".")[0] in IMPURE_MODULES:
                found.append(f"{node.lineno}: {module}")
    return found


def test_importing_the_core_loads_the_standard_library_msgspec_cronsim_and_isal_only() -> None:
    """Every core module is imported in a fresh interpreter. msgspec may also load typing_extensions."""
    answer = subprocess.run(
        [sys.executable, "-c", LOAD, *(module_name(path) for path in MODULES)],
        check=True,
        capture_output=True,
        text=True,
        timeout=60 * SLOWER,
    )
    loaded = set(json.loads(answer.stdout))
    assert "msgspec" in loaded
    # The name of the standard library's module of build settings differs by platform.
    foreign = {name for name in loaded if not name.startswith("_sysconfigdata")} - set(
        sys.stdlib_module_names
    )
    assert foreign <= ALLOWED


@pytest.mark.parametrize("path", MODULES, ids=module_name)
def test_no_core_module_uses_the_clock_randomness_io_or_async(path: Path) -> None:
    """The source is scanned for async syntax and for a list of imports and calls.

    The core receives times, random numbers and data as arguments instead.
    """
    assert impurities(path.read_text(encoding="utf-8")) == []


@pytest.mark.parametrize(
    "source",
    [
        "async def f(): pass",
        "datetime.now(UTC)",
        "open('x')",
        "uuid4()",
        "import os.path",
        "from time import monotonic",
        "import random as r",
    ],
)
def test_the_purity_check_detects_async_code_and_impure_calls_and_imports(source: str) -> None:
    assert impurities(source)
