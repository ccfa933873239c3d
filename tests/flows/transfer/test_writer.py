"""One place chooses the recipients of a write, and every snapshot is written through one writer."""

import ast
from pathlib import Path

import pytest
from tests.cli.world import World
from tests.harness.age import key_pair

import bao_backup
from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.recipients import with_recipients
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.resolve.job import settings_for_check_job, settings_for_copy_job
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.environment import from_environment, to_environment
from bao_backup.core.run.tasks import document_for_run

SOURCE = Path(bao_backup.__file__).parent


def callers():
    """Return the source modules that call each function or method, by its name.

    Only modules outside the storage adapters that mention `put(` or `transfer` are scanned.
    """
    found = {}
    for file in SOURCE.rglob("*.py"):
        module = str(file.relative_to(SOURCE))
        text = file.read_text()
        if module.startswith("adapters/storage/") or not ("put(" in text or "transfer" in text):
            continue
        for node in ast.walk(ast.parse(text)):
            if isinstance(node, ast.Call) and isinstance(node.func, ast.Name | ast.Attribute):
                name = node.func.id if isinstance(node.func, ast.Name) else node.func.attr
                # A queue's `put` has a single argument, whereas a store's also takes a key.
                if name != "put" or len(node.args) + len(node.keywords) > 1:
                    found.setdefault(name, set()).add(module)
    return found


def test_only_the_snapshot_writer_encrypts_snapshots_and_calls_the_transfer_pipeline():
    """The test scans the modules outside the storage adapters that mention `put(` or `transfer`.

    `Store.put` is the only way to store a stream. Apart from the pipeline, only the check's probe and the
    fail-fast wrapper may call it.
    """
    calls = callers()
    pipeline, writer = "flows/transfer/pipeline.py", "flows/transfer/writer.py"
    assert calls["put"] == {pipeline, "flows/check/storage_checks.py", "flows/transfer/fail_fast.py"}
    assert calls["transfer"] | calls["transfer_with_restarts"] == {pipeline, writer}
    assert calls["encrypt_snapshot"] == {writer}


@pytest.fixture(scope="module")
def people(tmp_path_factory):
    """The recipients of two users, each as a tuple with one public key."""
    folder = tmp_path_factory.mktemp("people")
    return [(key_pair(folder / name).recipient,) for name in ("anna", "ben")]


@pytest.mark.parametrize("task", [None, *Task])
@pytest.mark.parametrize("name", ["", "spare", "off"])
def test_the_settings_of_each_task_and_target_inherit_the_primary_encryption_recipients(
    tmp_path, people, task, name
):
    """This holds in a Job and under `serve`, after a round trip through the executor's environment."""
    anna = people[0]
    content = World(tmp_path).document(
        target={"bucket": "first", "encryption": {"recipients": list(anna)}},
        secondaryTargets=[
            {"name": "spare", "fallback": True, "target": {"bucket": "spare"}},
            {"name": "off", "target": {"bucket": "off"}},
        ],
        copy={"schedule": "@daily", "target": {"bucket": "tape"}},
    )
    document = document_for_run(task, parse_cluster(content, strict=False), name)
    job = settings_for_check_job(document, audience="bao")
    for settings in (
        settings_for_copy_job(document, job) if task is Task.COPY else job,
        settings_from_document(document, "/secrets"),
    ):
        read = from_environment(to_environment(settings))
        assert read.target.recipients == anna
        if task is Task.COPY:
            assert (read.copies.target.bucket, read.copies.target.recipients) == (name or "tape", anna)


@pytest.mark.parametrize(
    ("url", "described", "same"),
    [
        ("s3://off/a", "s3://off/a?endpoint=https://s3.example", True),
        ("s3://off?endpoint=https://other.example", "s3://off?endpoint=https://s3.example", False),
        ("gs://off", "s3://off", False),
        ("s3://other", "s3://off", False),
        ("file:///mnt/off/a", "file:///mnt/off?pathPrefix=a", True),
        ("file:///mnt/other", "file:///mnt/off", False),
    ],
)
def test_a_target_url_without_recipients_inherits_them_from_the_document_or_the_source(
    people, url, described, same
):
    """A target of the document at the same location takes precedence over the source target.

    A target that has its own recipients keeps them.
    """
    anna, ben = people
    target, known = parse_target_url(url), [parse_target_url(described).encrypting_to(ben)]
    origin = parse_target_url("s3://first").encrypting_to(anna)
    assert with_recipients(target, origin, known).recipients == (ben if same else anna)
    assert with_recipients(target.encrypting_to(anna), origin.encrypting_to(ben), known).recipients == anna
