"""`secrets restore` has a single implementation, which both the command line and the API call."""

import ast
import inspect
import re

from tests.project.tree import PACKAGE, source_files

from bao_backup.api import OpenBackup
from bao_backup.cli.commands.secrets.restore import restore_command
from bao_backup.core.secrets.plan import Failures
from bao_backup.executor.secrets.restore import SecretsRestoreRequest

#: The modules that choose, plan and write items: all of `secrets`, except those that only read a backup.
WORK = re.compile(
    r"bao_backup\.(adapters\.openbao\.secrets"
    r"|flows\.secrets(?!\.(areas|diff|diff_structure|get|history|listing|logins|series|spill)$)"
    r"|core\.secrets\.(?!(api_paths|changes|gaps|kv|plan|revoked|undo)$))"
)


def test_the_cli_api_and_managers_leave_planning_a_secrets_restore_to_the_executor() -> None:
    """They may import from the planning modules, but must not call what they import.

    Exactly three modules of the executor make such calls.
    """
    assert source_files("adapters/openbao/secrets", "flows/secrets", "core/secrets")
    callers = set()
    for file in source_files("cli", "api", "managers", "executor"):
        nodes = list(ast.walk(ast.parse(file.read_text(encoding="utf-8"))))
        imported = {
            alias.asname or alias.name
            for node in nodes
            if isinstance(node, ast.ImportFrom)
            for alias in node.names
            if WORK.match(node.module or "") or alias.name == Failures.__name__
        }
        if any(
            isinstance(node, ast.Call) and ast.unparse(node.func).split(".")[0] in imported for node in nodes
        ):
            callers.add(file.relative_to(PACKAGE).as_posix())
    assert callers == {
        "executor/secrets/restore.py",
        "executor/secrets/branches.py",
        "executor/secrets/bindings.py",
    }


def test_the_command_and_the_api_expose_all_fields_of_a_secrets_restore_request() -> None:
    """The API has no `namespace` parameter, because its paths begin with their namespace."""
    fields = set(SecretsRestoreRequest._fields)
    assert fields <= {parameter.name for parameter in restore_command.params}
    for method in (OpenBackup.plan_restore, OpenBackup.restore):
        assert fields - set(inspect.signature(method).parameters) == {"namespace"}
