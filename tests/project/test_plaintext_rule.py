"""Whatever stores a backup asks `core.catalog.plaintext` first, so that none is plain by accident."""

import ast
from collections import defaultdict

import pytest
from tests.project.tree import PACKAGE, source_files

RULE = "plaintext_refusal"
#: The names through which a snapshot reaches a store, each with the only functions that may use it.
#: A function that starts a write needs a row in `JUDGES` instead.
PLUMBING = {
    "put": {
        "flows/transfer/pipeline.py:upload",
        "flows/transfer/fail_fast.py:put",
        "flows/check/storage_checks.py:_check_stream",
    },
    "transfer": {
        "flows/transfer/pipeline.py:transfer_with_restarts",
        "flows/transfer/writer.py:write_stream",
    },
    "transfer_with_restarts": {"flows/transfer/writer.py:_upload"},
    "CopyFlow": {"executor/targets/copy_route.py:execute_route"},
    "CopyUploader": {"flows/targets/copy.py:__init__"},
}
#: Each function that opens a target for backups, and the calls that lead from there to the rule.
JUDGES = {
    "flows/backup/run.py:_try_once": ("take", "_check_plaintext"),
    "cli/commands/barrier/reseal.py:_write_to_target": (
        "_write_to_target",
        "inherit_recipients",
        "find_one_off_refusal",
    ),
    "executor/targets/copy_plan.py:plan_route": ("plan_route", "_without_refused_plaintext"),
}


def calls(node, function=""):
    """Yield the outermost function around each call, and the called expression."""
    match node:
        case ast.FunctionDef() | ast.AsyncFunctionDef():
            function = function or node.name
        case ast.Call():
            yield function, node
    for child in ast.iter_child_nodes(node):
        yield from calls(child, function)


def called_name(call):
    """Return the name that is called. A queue's `put`, which takes one argument, has none."""
    name = ast.unparse(call.func).rpartition(".")[2]
    return None if name == "put" and len(call.args) + len(call.keywords) < 2 else name


@pytest.fixture(scope="module")
def callers():
    """Each called name, and the functions that call it. The adapters are the stores themselves."""
    found = defaultdict(set)
    for file in source_files():
        if not file.is_relative_to(PACKAGE / "adapters"):
            for function, call in calls(ast.parse(file.read_text())):
                found[called_name(call)].add(f"{file.relative_to(PACKAGE)}:{function}")
    return found


def test_snapshots_reach_a_store_only_through_the_snapshot_writer(callers):
    assert {name: callers[name] for name in PLUMBING} == PLUMBING


def test_each_function_that_opens_a_target_for_backups_has_a_judge(callers):
    """A `CopyFlow` writes only what its `Route` wants, so the route is judged in its place."""
    writers = callers["SnapshotWriter"] - {"flows/targets/copy_upload.py:_writer"}
    routes = {function for function in callers["Route"] if not function.startswith("core/server/")}
    assert writers | routes == set(JUDGES)


@pytest.mark.parametrize("writer", JUDGES)
def test_each_judge_asks_the_rule(callers, writer):
    start, *steps = JUDGES[writer]
    assert f"{writer.partition(':')[0]}:{start}" in callers[steps[0]]
    for step, next_step in zip(steps, (*steps[1:], RULE), strict=True):
        assert any(function.endswith(f":{step}") for function in callers[next_step])
