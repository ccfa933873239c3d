"""`serve --dry-run`, as the manual gives it for Ansible's `validate:`."""

import re
import shlex
import socket

import pytest
import yaml
from pyrage import x25519
from tests.cli.test_pages import shown_documents
from tests.project.tree import ROOT

PAGE = (ROOT / "docs/how-to/document.md").read_text(encoding="utf-8")
(LINE,) = re.findall(r"^ +validate: (.+)$", PAGE, re.MULTILINE)
DOCUMENT = re.search(r"^apiVersion: .*?(?=^```)", PAGE, re.MULTILINE | re.DOTALL)[0]
RECIPIENT = str(x25519.Identity.generate().to_public())
OTHER = DOCUMENT.replace("name: vault\n", "name: other\n")


def examples():
    """Yield the manual's documents for `serve`, and its file of examples."""
    yield pytest.param((ROOT / "docs/examples/clusters.yaml").read_text(encoding="utf-8"), id="examples")
    for page, document in shown_documents():
        if "addresses" in document["spec"].get("connection", {}):
            text = re.sub(
                r"age1\.\.\.", lambda _: str(x25519.Identity.generate().to_public()), yaml.safe_dump(document)
            )
            yield pytest.param(text, id=page.stem)


def in_target(line):
    """Return the replacement that adds a line to the document's target."""
    return "      bucket:", f"      {line}\n      bucket:"


@pytest.fixture
def validate(command, world, monkeypatch):
    """A function that runs the page's line on a file without an extension, and without any Secret.

    It fails if the command uses the network, or changes a file.
    """
    source = world.folder / "upload" / "source"
    source.parent.mkdir()
    requests = []
    monkeypatch.setattr(socket, "getaddrinfo", lambda *address, **_: requests.append(address))
    monkeypatch.setattr(socket.socket, "connect", requests.append)
    monkeypatch.setattr(socket.socket, "bind", requests.append)

    def run(text):
        source.write_text(text, encoding="utf-8")
        before = set(world.folder.rglob("*"))
        program, *arguments = shlex.split(LINE % source)
        answer = command(*arguments, config=None)
        assert (program, requests, set(world.folder.rglob("*"))) == ("bao-backup", [], before)
        return answer

    return run


@pytest.mark.parametrize("text", list(examples()))
def test_each_example_of_the_manual_is_valid(validate, text):
    answer = validate(text)
    assert answer.code == 0, answer.err


def test_every_cluster_of_a_valid_file_is_counted(validate):
    answer = validate(f"{DOCUMENT}---\n{OTHER}")
    assert (answer.code, re.findall(r"\d+", answer.err)) == (0, ["2"])


@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        ("keepDaily", "keepDayly", "keepDayly"),
        ("0 2 * * *", "0 25 * * *", "spec.backup.schedule"),
        ("Europe/Berlin", "Europe/Bern", "spec.backup.timeZone"),
        ("keepDaily: 7", "keepDaily: -1", "keepDaily"),
        (*in_target(f"encryption: {{recipients: [{RECIPIENT[:-1]}]}}"), "recipients"),
        ("https://vault-0.example:8200", "https://vault-0.example:port", "addresses"),
        ("name: other\n", "name: vault\n", "metadata.name"),
        ("name: other\n", "namespace: other\n", "metadata.name"),
        ("kind: OpenBaoCluster", "kind: OpenbaoCluster", "kind"),
        ("    auth:", "    # auth:", "spec.backup.auth"),
        ("  connection:", "  servers:", "spec.connection"),
        ("  backup:", "  nightly:", "spec.backup"),
        ("    retention:", "  retention:", "spec.retention"),
        ("keepDaily: 7", "maxAge: 1m", "maxAge"),
        ("  backup:", f"  encryption: {{recipients: [{RECIPIENT}]}}\n  backup:", "spec.encryption"),
        ("minKeep: 5}", "minKeep: 5", "YAML"),
    ],
)
@pytest.mark.parametrize("order", [1, -1], ids=["last", "first"])
def test_a_mistake_in_any_document_of_the_file_fails_and_is_named(validate, old, new, named, order):
    answer = validate("---\n".join([DOCUMENT, OTHER.replace(old, new)][::order]))
    assert (answer.code, named in answer.err) == (1, True), answer.err


def test_two_clusters_with_one_uid_fail_because_only_one_would_be_backed_up(validate):
    answer = validate(f"{DOCUMENT}---\n{OTHER}".replace("metadata:\n", "metadata:\n  uid: copied\n"))
    assert (answer.code, "metadata.uid" in answer.err) == (1, True)


@pytest.mark.parametrize("text", ["", "# an empty loop\n", "kind: ConfigMap\n"])
def test_a_file_without_a_cluster_fails(validate, text):
    assert validate(text).code == 1
