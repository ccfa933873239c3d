"""One function judges the objectives. This finds all code that could judge one by itself."""

from __future__ import annotations

import ast

import pytest
from tests.project.tree import ROOT

from bao_backup.core.documents.backup import Objectives

SOURCE = ROOT / "src" / "bao_backup"
HOME = "core/health/objectives.py"


@pytest.fixture(scope="module")
def modules():
    """The syntax tree of each module of the source."""
    return {str(file.relative_to(SOURCE)): ast.parse(file.read_text()) for file in SOURCE.rglob("*.py")}


def using(modules, *names):
    """The modules that read one of these attributes or names."""
    return {
        module
        for module, tree in modules.items()
        for node in ast.walk(tree)
        if isinstance(getattr(node, "ctx", None), ast.Load)
        and getattr(node, "attr", getattr(node, "id", "")) in names
    }


def test_only_one_module_reads_the_objectives(modules):
    """Beside the one that tells a scrub what to read. `maxAge` is also a rule of retention."""
    fields = set(Objectives.__struct_fields__) - {"max_age"}
    assert using(modules, *fields) == {HOME, "core/resolve/run.py"}
    attributes = {
        module
        for module, tree in modules.items()
        for node in ast.walk(tree)
        if isinstance(node, ast.Attribute) and node.attr == "objectives"
    }
    assert attributes == {HOME, "core/resolve/run.py"}
    assert using(modules, "backup_deadline") == {HOME}


def test_whoever_calls_something_overdue_has_asked_it(modules):
    """No module calculates a deadline of its own."""
    judges = using(modules, "evaluate_objectives")
    assert judges >= {"core/health/cluster.py", "core/health/targets.py", "core/health/objectives.py"}
    finders = {
        module
        for module, tree in modules.items()
        for node in ast.walk(tree)
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "build_finding"
        if "overdue" in ast.unparse(node.args[0]).lower()
    }
    assert finders
    assert finders <= judges
    assert using(modules, "Deadline") - judges <= {"core/health/fleet.py"}
