"""The commands and documents shown in the README and the manual are accepted by the program."""

import os
import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import click
import pytest
import yaml
from pyrage import x25519
from tests.adapters.kubernetes.manifests.expected import run_of
from tests.cli.world import plain_environment
from tests.harness import forks
from tests.harness.page import Terminal, blocks_of
from tests.project.tree import ROOT, pages

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.kubernetes.manifests import run_objects
from bao_backup.cli.aliases import expand_aliases
from bao_backup.cli.program import COMMANDS, program
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.restore import parse_restore

FENCE = re.compile(r"^```(\w*)\n(.*?)^```$", re.DOTALL | re.MULTILINE)
INDENTED = re.compile(r"^    .+$", re.MULTILINE)
COMMAND = re.compile(r"^ *(?:\$ |\w+=\$\()?(bao-backup .+)$", re.MULTILINE)
#: An argument that the shell passes only if a variable is set. It is checked like any other.
OPTIONAL = re.compile(r"\$\{\w+:\+([^}]*)\}")
#: An array of arguments. It is checked in each command that uses it.
ARRAY = re.compile(r"^(\w+)=\((.*)\)$", re.MULTILINE)
#: Shell operators that end a command's arguments.
ENDS = {"|", "||", "&", "&&", ">", "<"}
#: Commands that are run by pods and tools.
NOT_FOR_PEOPLE = {"operator", "crds", "schema", "completion"}
README = ROOT / "README.md"
EVERYDAY = ROOT / "docs/how-to/everyday.md"
FIRST_BACKUP = ROOT / "docs/start/first-backup.md"


def code_of(text: str) -> Iterator[tuple[str, str]]:
    """Yield the language and text of each code block. Indented blocks count as shell code."""
    yield from FENCE.findall(text)
    yield "sh", "\n".join(INDENTED.findall(FENCE.sub("", text)))


def expand_arrays(text: str) -> str:
    """Return the page with each reference to a shell array replaced by its elements."""
    for name, elements in ARRAY.findall(text):
        text = text.replace(f'"${{{name}[@]}}"', elements)
    return text


def shown_commands() -> Iterator[tuple[Path, str]]:
    """Yield each `bao-backup ...` command with its page, joined into one line and without comments."""
    for page, text in pages():
        for language, block in code_of(expand_arrays(text)):
            if language in {"sh", "console"}:
                for line in COMMAND.findall(block.replace("\\\n", " ")):
                    words = shlex.split(OPTIONAL.sub(r"\1", line), comments=True)
                    end = next((place for place, word in enumerate(words) if word in ENDS), len(words))
                    yield page, shlex.join(words[:end])


def shown_documents() -> Iterator[tuple[Path, dict[str, object]]]:
    """Yield each complete document with the page that shows it."""
    for page, text in pages():
        for language, block in code_of(text):
            if language == "yaml" and block.startswith("apiVersion: openbao.org/"):
                yield page, yaml.safe_load(block)


def name_of(value: object) -> str | None:
    """Return a page's name as the id of a test parameter."""
    return value.stem if isinstance(value, Path) else None


def not_accepted(words: Sequence[str]) -> Sequence[str]:
    """Return the arguments that the program does not know. Raises UsageError for a bad option or value."""
    name, *arguments = words
    command = program.get_command(click.Context(program), name)
    while isinstance(command, click.Group):
        name, *arguments = arguments
        command = command.get_command(click.Context(command), name)
    if command is None:
        return [name]
    parent = click.Context(program, **program.context_settings)
    with suppress(click.exceptions.Exit), command.make_context(name, arguments, parent=parent) as context:
        return context.args
    return []


@pytest.mark.parametrize(("page", "line"), sorted(set(shown_commands())), ids=name_of)
def test_each_command_shown_in_the_docs_is_accepted_by_the_argument_parser(
    page: Path, line: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    if "export BAO_BACKUP_CONFIG=" in page.read_text(encoding="utf-8"):
        monkeypatch.setenv("BAO_BACKUP_CONFIG", "clusters.yaml")
    _, *words = shlex.split(line)
    assert not_accepted(expand_aliases(program, words)) == [], page


def test_the_everyday_page_shows_every_command_except_those_for_pods_and_tools() -> None:
    """The README shows only a few commands, so it must link to that page."""
    shown = {line.split()[1] for page, line in shown_commands() if page == EVERYDAY}
    assert set(COMMANDS) - shown == NOT_FOR_PEOPLE
    assert "(docs/how-to/everyday.md)" in README.read_text(encoding="utf-8")


def test_the_readme_and_the_first_backup_page_have_the_same_install_commands() -> None:
    """The commands do not change PATH."""
    install, *_ = blocks_of(README.read_text(encoding="utf-8"))
    assert install == replace(blocks_of(FIRST_BACKUP.read_text(encoding="utf-8"))[0], heading=install.heading)
    assert "PATH=" not in install.text


def test_the_readmes_first_commands_back_up_list_and_restore_when_pasted(tmp_path: Path) -> None:
    """The commands need only the environment in which `bao status` works."""
    _, first, restore, *_ = blocks_of(README.read_text(encoding="utf-8"))
    with DevelopmentServer(DevelopmentCluster()) as server:
        environment = plain_environment(
            HOME=str(tmp_path),
            PATH=f"{forks.path_for_shells()}:{os.environ['PATH']}",
            BAO_ADDR=server.address,
            BAO_TOKEN=server.cluster.root_token,
        )
        with Terminal(tmp_path / "work", environment) as terminal:
            pasted = terminal.paste(first.text)
            restored = terminal.paste(restore.text, [("to continue", "default/openbao")])
    assert (pasted.failed, restored.failed) == ("", ""), pasted.printed + restored.printed
    assert f"1 backup in file://{tmp_path}/backups/default/openbao" in pasted.printed


def test_the_readmes_document_yields_a_daily_job_with_the_expected_name_key_and_role() -> None:
    """The Job is built with the default allowlist."""
    (content,) = (content for page, content in shown_documents() if page == README)
    content["metadata"]["uid"] = "from-the-api-server"
    document = parse_cluster(content, strict=True)
    run = run_of(document)
    job = run_objects(document, run, JobOptions(image="bao-backup")).job
    (container,) = job["spec"]["template"]["spec"]["containers"]
    variables = {each["name"]: each.get("value") for each in container["env"]}
    assert document.schedule.next_after(run.slot) == run.slot + timedelta(days=1)
    assert job["metadata"]["name"] == "backup-prod-20261122-020000"
    assert re.fullmatch(r"backups/openbao/prod/2026-11-22T02-00-00Z-\w{8}\.snap", run.key)
    assert variables["AWS_ROLE_ARN"] == content["spec"]["backup"]["target"]["roleArn"]
    assert variables["AWS_WEB_IDENTITY_TOKEN_FILE"]
    assert document.spec.backup.policy.max_count == 5


@pytest.mark.parametrize(("page", "document"), list(shown_documents()), ids=name_of)
def test_each_document_shown_in_the_docs_passes_strict_parsing(
    page: Path, document: dict[str, object]
) -> None:
    """Users copy these documents, and change only the names, the public keys and the time."""
    text = re.sub(
        r"age1\.\.\.", lambda _: str(x25519.Identity.generate().to_public()), yaml.safe_dump(document)
    )
    document = yaml.safe_load(text.replace("<output of date -u +%FT%TZ>", "2026-11-22T09:30:00Z"))
    parse = {"OpenBaoCluster": parse_cluster, "OpenBaoRestore": parse_restore}[str(document["kind"])]
    assert parse(document, strict=True), page
