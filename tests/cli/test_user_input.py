"""All user input goes through one reader, whose errors name the limit that was exceeded."""

import ast
import json
import os
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path

import pytest
import yaml
from tests.core.snapshot.archives import GENUINE

import bao_backup
from bao_backup import user_input
from bao_backup.adapters import documents
from bao_backup.adapters.documents import read_documents
from bao_backup.core.decoding import MAX_DEPTH, MAX_WIDTH, LimitError
from bao_backup.core.errors.configuration import ConfigurationError

SOURCE = Path(bao_backup.__file__).parent
#: The modules that read something other than user input, and what they read.
OWN = {
    "user_input.py": "the reader",
    "host/pipes.py": "the reader's pipes",
    "adapters/audit_trail.py": "the pod's token",
    "adapters/documents.py": "one number of a document that was read",
    "adapters/drill/": "/proc, and the files of a drill's server",
    "adapters/kubernetes/api/connection.py": "the pod's namespace and token",
    "adapters/kubernetes/crds/cel.py": "the package tzdata",
    "adapters/local/": "the state directory",
    "adapters/new_file.py": "what it wrote",
    "adapters/snapshot_file.py": "a snapshot, as a stream",
    "adapters/storage/s3/endpoints.py": "the package botocore",
    "cli/commands/convert.py": "what it wrote",
    "cli/commands/init/": "what it wrote",
    "cli/commit.py": "this package",
    "pages/rendering.py": "this package",
    "terminal/errors.py": "this package",
}
PARSERS = {"load", "load_all", "loads", "safe_load", "safe_load_all", "full_load"}


def reads_of(source):
    """Yield the calls that read a whole file or standard input, or that parse YAML or TOML."""
    for node in ast.walk(ast.parse(source)):
        if not isinstance(node, ast.Call):
            continue
        called = ast.unparse(node.func)
        owner, _, name = called.rpartition(".")
        modes = [each.value for each in node.args if isinstance(each, ast.Constant)]
        if (
            (owner and name in {"read_text", "read_bytes"} and owner != "user_input")
            or (name == "open" and ({"r", "rb"} & set(modes) or (not owner and not modes)))
            or (owner.startswith("sys.stdin") and name in {"read", "readlines"})
            or (owner in {"yaml", "tomllib"} and name in PARSERS)
            or called == "click.File"
        ):
            yield f"{node.lineno}: {called}"


def test_only_listed_modules_read_files_without_the_user_input_module():
    """New code must use `user_input`, or be listed in `OWN` with what it reads."""
    found = {str(file.relative_to(SOURCE)): list(reads_of(file.read_text())) for file in SOURCE.rglob("*.py")}
    assert {name: calls for name, calls in found.items() if calls and not name.startswith(tuple(OWN))} == {}
    reading = [name for name, calls in found.items() if calls]
    assert [each for each in OWN if not any(name.startswith(each) for name in reading)] == []


PROVE = ("prove", str(GENUINE))
TARGET = ("list", "--target", "s3://bucket?endpoint=http://127.0.0.1:9")
SERVER = ("backup", "--target", "file:///TARGET", "--address", "https://127.0.0.1:9", "--wait", "0s")
READERS = {
    "documents": ("list", "--config", "FILE"),
    "receivers": ("notify", "test", "--notify-file", "FILE"),
    "configuration": ("convert", "FILE", "--file", "new.yaml"),
    "unseal keys": (*PROVE, "--unseal-keys", "FILE"),
    "credentials": (*TARGET, "--credentials", "FILE"),
    "trusted key": (*TARGET, "--trusted-key", "FILE"),
    "CA": (*SERVER, "--ca-file", "FILE", "--token-file", "secrets/token/token"),
}


@pytest.mark.parametrize("name", READERS)
def test_an_input_file_over_the_size_limit_is_refused_with_exit_code_1(command, world, name):
    with open("large", "wb") as file:
        file.truncate(
            1
            + (
                user_input.MAX_DOCUMENT_BYTES
                if name in {"documents", "configuration"}
                else user_input.MAX_LIST_BYTES
            )
        )
    words = (each.replace("FILE", "large").replace("/TARGET", str(world.target)) for each in READERS[name])
    answer = command(*words, config=None)
    assert answer.code == 1
    assert "larger than the limit of" in answer.out + answer.err


def test_reading_a_pipe_stops_with_an_error_at_the_size_limit(tmp_path):
    """A pipe has no size that could be checked in advance."""
    os.mkfifo(pipe := tmp_path / "pipe")

    def write():
        with suppress(BrokenPipeError), pipe.open("wb", buffering=0) as out:
            for _ in range(100):
                out.write(bytes(user_input.MAX_SMALL_FILE_BYTES))

    writer = threading.Thread(target=write)
    writer.start()
    with pytest.raises(ConfigurationError, match="limit of 1 MiB"):
        user_input.read_bytes(pipe, "read it")
    writer.join()


@pytest.mark.parametrize("names", [("/dev/stdin", None), (None, "/dev/stdin")])
def test_piped_stdin_can_be_read_both_as_dev_stdin_and_as_a_dash(names):
    """An example is `--identity /dev/stdin --unseal-keys -`."""
    script = (
        "from bao_backup import user_input\n"
        "from bao_backup.host import pipes\n"
        "with pipes.caching_pipe_reads(): "
        f"print(*(user_input.read_text(name, 'read it') for name in {names}))"
    )
    assert subprocess.check_output([sys.executable, "-c", script], input="keys", text=True) == "keys keys\n"


DEEP, WIDE = "[" * 5000 + "]" * 5000, f"[{'1,' * MAX_WIDTH}1]"
SHAPES = {
    "deep.yaml": (f"a: {DEEP}", "100 levels"),
    "indented.yaml": ("".join(f"{' ' * level}a:\n" for level in range(MAX_DEPTH + 1)), "100 levels"),
    "dashes.yaml": ("- " * 100_000, "100 levels"),
    "deep.json": (DEEP, "100 levels"),
    "a little deep.json": ("[" * 101 + "]" * 101, "100 levels"),
    "deep.toml": (f"a = {DEEP}", "100 levels"),
    "dotted.toml": ("a." * 100_000 + "a = 1", "100 levels"),
    "wide.yaml": (f"a: {WIDE}", "100,000 entries"),
    "wide.json": (WIDE, "100,000 entries"),
    "wide.toml": (f"a = {WIDE}", "100,000 entries"),
    "many.json": ("[" + "[],[],[],[],[]," * 1_000_000, "5,000,000 values"),
    "aliases.yaml": (f"a: &a [{'1,' * 9999}1]\nb: [{'*a,' * 999}*a]", "5,000,000 values"),
}


@pytest.mark.parametrize("name", SHAPES)
def test_too_deep_or_too_wide_yaml_json_or_toml_is_refused_naming_the_limit(command, name):
    text, limit = SHAPES[name]
    Path(name).write_text(text)
    answer = command("convert", name, "--file", "new.yaml", config=None)
    assert answer.code == 1
    assert f"the limit is {limit}" in answer.error_line


@pytest.mark.thorough
@pytest.mark.parametrize("form", ["list", "json"])
def test_a_file_with_ten_thousand_clusters_is_read_within_the_limits(world, form):
    items = [world.document(f"cluster-{number}") for number in range(10_000)]
    listed = {"kind": "List", "items": items}
    if form == "json":
        file = world.folder / "all.json"
        file.write_text(json.dumps(listed, indent=4), "utf-16", newline="\r\n")
    else:
        file = world.config
        file.write_text(json.dumps(listed))
    assert [each.content for each in read_documents(file)] == items


def test_prune_parses_its_documents_once_and_builds_no_yaml_nodes(command, monkeypatch):
    """With 10,000 clusters, each parse takes a minute, and the nodes needed for warnings take gigabytes."""
    parsed = []
    monkeypatch.setattr(
        documents, "load_yaml", lambda *given: parsed.append(1) or user_input.load_yaml(*given)
    )
    monkeypatch.setattr(documents, "_compose_nodes", parsed.append)
    assert (command("prune", "--max-count", "1").code, parsed) == (0, [1])


def test_a_foreign_document_whose_kind_ends_in_list_is_ignored(command, world):
    """The items of an `AllowList` are not Kubernetes objects, and must not be read as documents."""
    foreign = {"apiVersion": "example.org/v1", "kind": "AllowList", "items": ["10.0.0.0/8"]}
    world.config.write_text(yaml.safe_dump_all([foreign, world.document()]))
    assert command("list").code == 0


def test_mapping_keys_do_not_count_towards_the_value_limit_in_yaml_or_json(monkeypatch):
    """If they counted in YAML, 10,000 clusters with their status would fit only as JSON."""
    monkeypatch.setattr(user_input, "MAX_VALUES", 11)
    monkeypatch.setattr(user_input, "MAX_WIDTH", 10)
    fields = {f"name{number}": number for number in range(10)}
    assert user_input.load_json(json.dumps(fields)) == fields
    assert user_input.load_yaml(yaml.safe_dump(fields), yaml.SafeLoader) == [fields]
    with pytest.raises(LimitError, match="entries"):
        user_input.load_yaml(yaml.safe_dump(fields | {"more": 1}), yaml.SafeLoader)
