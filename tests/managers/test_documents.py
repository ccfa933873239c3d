"""Documents are added and removed without a restart, and a wrong one never replaces a good one."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from tests.managers.site import SELDOM, UID, Site

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.adapters.local.clusters import ClusterState
from bao_backup.adapters.local.documents import ClusterEntry
from bao_backup.adapters.local.runtime import LocalRuntime
from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import LOCK_HOLDER
from bao_backup.core.reconcile.backup.observed import Observed
from bao_backup.core.reconcile.backup.preflight import HEALTH_UNKNOWN, preflight
from bao_backup.flows.manager.reconcile import reconcile
from bao_backup.managers.watched_files import WatchedFiles

SECOND = "0 3 * * *"


@pytest.fixture
def here(tmp_path: Path) -> Site:
    """A site whose server is not asked."""
    return Site(tmp_path, DevelopmentServer(DevelopmentCluster(), port=8200))


@pytest.fixture
def runtime(here: Site) -> Iterator[LocalRuntime]:
    """The runtime of a manager, without documents yet."""
    with closing(here.runtime()) as opened:
        yield opened


def see(runtime: LocalRuntime, uid: str = UID) -> Observed:
    """The observed state of a cluster."""
    return asyncio.run(runtime.observe(uid))[0]


def schedule_of(runtime: LocalRuntime, uid: str = UID) -> str:
    """The schedule that is in force; empty when no document is."""
    document = see(runtime, uid).document
    return document.spec.backup.schedule if document and document.spec.backup else ""


def wrong(document: dict[str, Any]) -> dict[str, Any]:
    """The same document with a schedule that cannot be read."""
    changed: dict[str, Any] = json.loads(json.dumps(document))
    changed["spec"]["backup"]["schedule"] = "every now and then"
    return changed


# --- one cluster's document --------------------------------------------------------------------


def test_changed(here: Site, runtime: LocalRuntime) -> None:
    """A changed document is used with a new generation; an unchanged one changes nothing."""
    assert runtime.apply_documents([here.document()], []) == {UID}
    first = see(runtime)
    assert runtime.apply_documents([here.document()], []) == set()
    assert see(runtime) == first
    assert runtime.apply_documents([here.document(schedule=SECOND)], []) == {UID}
    assert see(runtime).generation == first.generation + 1
    assert schedule_of(runtime) == SECOND


def test_wrong(here: Site, runtime: LocalRuntime) -> None:
    """A wrong document leaves the last good one in use, and each wrong field is reported."""
    runtime.apply_documents([here.document(schedule=SECOND)], [])
    assert runtime.apply_documents([wrong(here.document())], []) == {UID}
    assert schedule_of(runtime) == SECOND
    assert [problem.path for problem in see(runtime).problems] == ["spec.backup.schedule"]
    runtime.apply_documents([here.document()], [])
    assert schedule_of(runtime) == SELDOM
    assert see(runtime).problems == ()


def test_wrong_over_a_restart(here: Site) -> None:
    """The last good document is in force after a restart, too, though only the wrong one is in a file."""
    with closing(here.runtime()) as runtime:
        runtime.apply_documents([here.document(schedule=SECOND)], [])
        runtime.apply_documents([wrong(here.document())], [])
    with closing(here.runtime()) as runtime:
        runtime.apply_documents([wrong(here.document())], [])
        assert schedule_of(runtime) == SECOND
        assert see(runtime).problems


def test_wrong_from_the_start(here: Site, runtime: LocalRuntime) -> None:
    """A cluster whose first document is wrong is known with its mistakes, and has no document in use."""
    runtime.apply_documents([wrong(here.document())], [])
    assert see(runtime).document is None
    assert see(runtime).problems
    asyncio.run(reconcile(runtime, SystemClock(), UID))
    ready = see(runtime).status.condition("BackupReady")
    assert ready is not None
    assert (ready.status, ready.reason) == ("False", "InvalidDocument")


def test_two_of_one_name(here: Site, runtime: LocalRuntime) -> None:
    """Of two documents with one name neither is used: the previous one stays."""
    runtime.apply_documents([here.document()], [])
    runtime.apply_documents([here.document(schedule=SECOND), here.document(schedule="0 4 * * *")], [])
    assert schedule_of(runtime) == SELDOM
    assert "found several" in see(runtime).problems[0].expected


def test_two_of_one_name_from_the_start(here: Site, runtime: LocalRuntime) -> None:
    """Without a previous document, none of the two is used."""
    runtime.apply_documents([here.document(schedule=SECOND), here.document()], [])
    assert see(runtime).document is None


def test_same_name_elsewhere(here: Site, runtime: LocalRuntime) -> None:
    """The same name in another namespace is another cluster."""
    other = here.document(schedule=SECOND)
    other["metadata"]["namespace"] = "staging"
    runtime.apply_documents([here.document(), other], [])
    assert schedule_of(runtime) == SELDOM
    assert schedule_of(runtime, "staging/bao") == SECOND


def test_other_kinds(here: Site, runtime: LocalRuntime) -> None:
    """Documents of other kinds are left alone."""
    runtime.apply_documents([{"apiVersion": "v1", "kind": "ConfigMap"}, here.document()], [])
    assert runtime.managed_uids() == {UID}


# --- files -------------------------------------------------------------------------------------


def test_unreadable_file(here: Site, runtime: LocalRuntime) -> None:
    """While a file cannot be read, its clusters keep their documents, and report it."""
    runtime.apply_documents([here.document(), here.document("other")], [])
    runtime.apply_documents([here.document("other")], ["read clusters.yaml: invalid YAML"])
    assert schedule_of(runtime) == SELDOM
    assert "invalid YAML" in see(runtime).problems[0].expected
    assert see(runtime, "default/other").problems == ()
    assert runtime.database.file_problems() == ("read clusters.yaml: invalid YAML",)
    runtime.apply_documents([here.document(), here.document("other")], [])
    assert see(runtime).problems == ()
    assert runtime.database.file_problems() == ()


def test_unreadable_file_over_a_restart(here: Site) -> None:
    """The same after a restart: only the manager's state has the file's content."""
    with closing(here.runtime()) as runtime:
        runtime.apply_documents([here.document(schedule=SECOND)], [])
    with closing(here.runtime()) as runtime:
        runtime.apply_documents([], ["read clusters.yaml: invalid YAML"])
        assert schedule_of(runtime) == SECOND
        assert runtime.managed_uids() == {UID}


def test_nameless(here: Site, runtime: LocalRuntime) -> None:
    """A document that lost its name is a complaint, and the cluster that is missing stays in force."""
    runtime.apply_documents([here.document()], [])
    nameless = here.document()
    del nameless["metadata"]["name"]
    runtime.apply_documents([nameless], [])
    assert schedule_of(runtime) == SELDOM
    assert "no metadata.name" in runtime.database.file_problems()[0]


def test_removed(here: Site, runtime: LocalRuntime) -> None:
    """A cluster without a document is removed with its requests; it returns with its history."""
    runtime.apply_documents([here.document()], [])
    asyncio.run(reconcile(runtime, SystemClock(), UID))
    runtime.requests.submit(UID)
    runtime.apply_documents([], [])
    assert runtime.managed_uids() == {UID}
    assert runtime.requests.oldest_pending(UID) == ""
    asyncio.run(reconcile(runtime, SystemClock(), UID))
    runtime.poll()
    assert runtime.managed_uids() == set()
    row = runtime.clusters.get(UID)
    assert row is not None
    assert row.state is ClusterState.GONE
    assert row.status.next_scheduled_backup is None
    runtime.apply_documents([here.document()], [])
    assert runtime.managed_uids() == {UID}
    assert schedule_of(runtime) == SELDOM


def test_not_valid_any_more(here: Site) -> None:
    """A remembered document that this version does not take is not in force, and no crash."""
    with closing(here.runtime()) as runtime:
        runtime.apply_documents([here.document()], [])
        runtime.clusters.put_document(UID, "default", "bao", '{"kind": "OpenBaoCluster"}')
    with closing(here.runtime()) as runtime:
        assert runtime.documents.entries[UID] == ClusterEntry("default", "bao", None, None)


# --- watching ----------------------------------------------------------------------------------


def test_watching(here: Site) -> None:
    """A change is used after two equal readings; unchanged files are not read again."""
    here.configure(here.document())
    errors: list[str] = []
    files = WatchedFiles(here.config, errors.append)
    first = files.poll_changes()
    assert first is not None
    files.mark_applied(first)
    assert files.poll_changes() is None
    here.configure(here.document(schedule=SECOND))
    assert files.poll_changes() is None
    second = files.poll_changes()
    assert second is not None
    assert second.contents[0]["spec"]["backup"]["schedule"] == SECOND
    files.mark_applied(second)
    assert files.poll_changes() is None
    assert errors == []


def test_half_written(here: Site) -> None:
    """A file that is still being written is not used, even if its current content is YAML."""
    path = here.configure(here.document())
    files = WatchedFiles(here.config, lambda _: None)
    first = files.poll_changes()
    assert first is not None
    files.mark_applied(first)
    whole = path.read_text()
    for length in range(1, 6):
        path.write_text("kind: OpenBaoCluster\n"[:length])
        assert files.poll_changes() is None
    path.write_text(whole + "\n")
    assert files.poll_changes() is None
    last = files.poll_changes()
    assert last is not None
    assert last.contents == first.contents


@pytest.mark.parametrize(
    ("content", "expected_text"),
    [
        (b"a: [1,", "invalid YAML"),
        (b"a: b: c", "invalid YAML"),
        (b"\x00\xff\xfe", "not UTF-8"),
        (b"- 1\n- 2\n", "not a mapping"),
        (b"a: " + b"[" * 5000 + b"]" * 5000, "nested too deeply"),
        (b"a: &a {b: *a}", "JSON does not support"),
        (b"a: !!binary aGk=", "JSON does not support"),
        (b"{1: one, two: 2}", "JSON does not support"),
        (b"a: &a [*a, *b]", "invalid YAML"),
    ],
)
def test_no_yaml(here: Site, content: bytes, expected_text: str) -> None:
    """A file that is not YAML is reported once, and the other files are read."""
    here.configure(here.document())
    (here.config / "broken.yaml").write_bytes(content)
    errors: list[str] = []
    files = WatchedFiles(here.config, errors.append)
    changes = files.poll_changes()
    assert changes is not None
    assert len(changes.contents) == 1
    files.mark_applied(changes)
    assert len(errors) == 1
    assert expected_text in errors[0]
    assert "broken.yaml" in errors[0]
    here.configure(here.document(schedule=SECOND))
    files.poll_changes()
    again = files.poll_changes()
    assert again is not None
    files.mark_applied(again)
    assert len(errors) == 1


def test_permissions(here: Site) -> None:
    """A change of permissions alone is a change: a file that can be read at last is read."""
    path = here.configure(here.document())
    files = WatchedFiles(here.config, lambda _: None)
    first = files.poll_changes()
    assert first is not None
    files.mark_applied(first)
    before = path.stat().st_ctime_ns
    while path.stat().st_ctime_ns == before:  # the clock of files ticks every few milliseconds
        path.chmod(0o600)
    files.poll_changes()
    assert files.poll_changes() is not None


def test_empty_folder(here: Site) -> None:
    """A folder without documents is not an error; hidden files and other extensions are ignored."""
    (here.config / ".hidden.yaml").write_text("[")
    (here.config / "notes.txt").write_text("[")
    changes = WatchedFiles(here.config, lambda _: None).poll_changes()
    assert changes is not None
    assert (changes.contents, changes.errors) == ([], [])


def test_another_holders_lock_in_the_document_blocks(here: Site, runtime: LocalRuntime) -> None:
    """As long as it is there: it is never treated as ours, and not remembered afterwards."""
    document = here.document()
    lock = {"operation": "Upgrade", "holder": "openbaocluster/upgrade"}
    runtime.apply_documents([document | {"status": {"operationLock": lock}}], [])
    here.trigger_backup()
    asyncio.run(reconcile(runtime, SystemClock(), UID))
    seen = see(runtime)
    assert seen.lock is not None
    assert seen.lock.holder == "openbaocluster/upgrade"
    assert seen.status.waiting is not None
    assert seen.status.waiting.reason == "OperationLocked"
    assert not seen.runs
    runtime.apply_documents([document], [])
    assert see(runtime).lock is None
    assert preflight(see(runtime), Trigger.MANUAL) in {None, HEALTH_UNKNOWN}


def test_our_own_lock_in_the_document_blocks_nothing(here: Site, runtime: LocalRuntime) -> None:
    """This manager, or an earlier one on Kubernetes, wrote it there."""
    lock = {"operation": "Backup", "holder": LOCK_HOLDER}
    runtime.apply_documents([here.document() | {"status": {"operationLock": lock}}], [])
    assert see(runtime).lock is None
