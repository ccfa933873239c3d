"""The source asks `host.paths` whether a path exists: the standard library answers "no" if it cannot tell."""

import ast

import pytest
from tests.project.tree import PACKAGE, source_files

#: The functions of pathlib, os.path and glob that hide errors.
LENIENT = {
    *("exists", "is_file", "is_dir", "is_symlink", "is_fifo", "is_socket", "is_mount"),
    *("is_block_device", "is_char_device", "lexists", "isfile", "isdir", "islink", "ismount"),
    *("glob", "iglob", "rglob", "walk"),
}
#: The functions that may use them, by the reason why a wrong "no" does no harm there.
EXEMPT = {
    "the next operation on the path reports the cause": (
        "adapters/keys/identities.py:_list_key_files",
        "adapters/local/database.py:_connect",
        "adapters/notify/receivers.py:read_lines",
        "adapters/openbao/connection.py:read_ca_certificates",
        "adapters/system.py:read_secret_folder",
        "cli/selection/cluster.py:resolve_secrets_folder",
        "executor/keys/files.py:read_key_files",
        "executor/keys/validation.py:require_key_files",
        "net/library_guard.py:_create_requests_tls_context",
        "wiring.py:connect",
    ),
    "the path has just been read": (
        "adapters/kubernetes/api/kubeconfigs.py:_read_file",
        "adapters/openbao/connection.py:_load_ca_context",
        "adapters/openbao/connection.py:tls_context",
        "cli/commands/init/safe_update.py:_changes",
    ),
    "no is the cautious answer": (
        "cli/selection/prune_credentials.py:delete",
        "executor/tasks/check.py:_is_readable",
        "host/file_names.py:_split_at_missing",
        "host/ownership.py:check_symlink_owner",
    ),
    "the answer only chooses a hint or a label": (
        "cli/commands/check.py:_warn_of_unreadable_files",
        "cli/commands/init/production_steps.py:_steps",
        "cli/commit.py:_git_describe",
        "cli/commit.py:commit",
        "cli/notifications.py:_is_rereadable",
        "cli/selection/cluster.py:_selection_hint",
        "host/ownership.py:find_unreadable",
        "terminal/errors.py:_extras_requirement",
    ),
    "the text may be no path, and must work in an inaccessible working directory": (
        "adapters/keys/share_encryption.py:encrypt_to",
        "adapters/kubernetes/api/kubeconfigs.py:_resolve_credentials",
        "cli/selection/stored_file.py:_has_receipt",
        "cli/selection/stored_file.py:is_local_file",
        "cli/selection/target_url.py:_is_backup_file",
        "cli/selection/target_url.py:target_url_from_input",
    ),
    "the file is optional, and may be another user's": (
        "adapters/kubernetes/api/kubeconfigs.py:find_kubeconfig_files",
        "adapters/storage/credentials/user_login.py:login_file_exists",
        "adapters/storage/file/disk.py:_refuse_links_to_backups",
        "adapters/storage/file/disk.py:list_entries",
        "executor/setup/finished.py:is_taken_on_host",
        "executor/setup/host.py:own_command",
        "executor/setup/record.py:find_outdated_safes",
        "executor/setup/variables.py:find_ca_variables",
    ),
    "leftovers that cannot be reached must not stop the work": (
        "adapters/drill/supervisor.py:delete_abandoned",
        "adapters/local/executors.py:__init__",
        "adapters/local/requests.py:_claim_gate",
        "adapters/new_file.py:_roll_back",
    ),
}


def lenient_users(node, function=""):
    """Yield the outermost function around each lenient name, called or not. Attributes of `self` are ours."""
    match node:
        case ast.FunctionDef() | ast.AsyncFunctionDef():
            function = function or node.name
        case ast.Attribute(attr="exists", value=ast.Name(id="self") | ast.Attribute(attr="_marker")):
            pass
        case ast.Attribute() if node.attr in LENIENT:
            yield function
        case ast.ImportFrom(module="os" | "os.path" | "glob") if LENIENT & {name.name for name in node.names}:
            yield function
    for child in ast.iter_child_nodes(node):
        yield from lenient_users(child, function)


def test_only_the_exempt_functions_use_a_check_that_hides_errors():
    found = {
        f"{file.relative_to(PACKAGE)}:{function}"
        for file in source_files()
        for function in lenient_users(ast.parse(file.read_text()))
    }
    assert found == {function for functions in EXEMPT.values() for function in functions}


@pytest.mark.parametrize(
    "line",
    [
        "path.exists()",
        "self.file.is_file()",
        "call(path.parent.is_dir)",
        "os.path.lexists(path)",
        "any(path.glob('*'))",
        "from os.path import isfile",
    ],
)
def test_the_scan_finds_each_spelling(line):
    assert list(lenient_users(ast.parse(f"def f(): {line}"))) == ["f"]
