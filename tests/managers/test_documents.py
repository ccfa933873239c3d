"""Documents are added and removed without a restart, and an invalid one never replaces a valid one."""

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
from bao_backup.core.documents.status import LOCK_HOLDER, BackupStatus
from bao_backup.core.reconcile.backup.observed import Observed
from bao_backup.core.reconcile.backup.preflight import HEALTH_UNKNOWN, preflight
from bao_backup.flows.manager.reconcile import reconcile
from bao_backup.managers.watched_files import WatchedFiles

SECOND = "0 3 * * *"


@pytest.fixture
def here(tmp_path: Path) -> Site:
    """A site whose server is not running, because these tests send it no requests."""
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
    """Return a copy of the document with an invalid schedule."""
    changed: dict[str, Any] = json.loads(json.dumps(document))
    changed["spec"]["backup"]["schedule"] = "every now and then"
    return changed


# --- one cluster's document --------------------------------------------------------------------


def test_a_changed_document_gets_a_new_generation_and_an_unchanged_one_does_not(
    here: Site, runtime: LocalRuntime
) -> None:
    assert runtime.apply_documents([here.document()], []) == {UID}
    first = see(runtime)
    assert runtime.apply_documents([here.document()], []) == set()
    assert see(runtime) == first
    assert runtime.apply_documents([here.document(schedule=SECOND)], []) == {UID}
    assert see(runtime).generation == first.generation + 1
    assert schedule_of(runtime) == SECOND


def test_an_invalid_edit_keeps_the_last_valid_document_and_reports_the_field(
    here: Site, runtime: LocalRuntime
) -> None:
    runtime.apply_documents([here.document(schedule=SECOND)], [])
    assert runtime.apply_documents([wrong(here.document())], []) == {UID}
    assert schedule_of(runtime) == SECOND
    assert [problem.path for problem in see(runtime).problems] == ["spec.backup.schedule"]
    runtime.apply_documents([here.document()], [])
    assert schedule_of(runtime) == SELDOM
    assert see(runtime).problems == ()


def test_the_last_valid_document_survives_a_restart_while_the_file_is_invalid(here: Site) -> None:
    with closing(here.runtime()) as runtime:
        runtime.apply_documents([here.document(schedule=SECOND)], [])
        runtime.apply_documents([wrong(here.document())], [])
    with closing(here.runtime()) as runtime:
        runtime.apply_documents([wrong(here.document())], [])
        assert schedule_of(runtime) == SECOND
        assert see(runtime).problems


def test_a_cluster_whose_first_document_is_invalid_reports_invalid_document(
    here: Site, runtime: LocalRuntime
) -> None:
    """The manager tracks the cluster and its problems, but has no document in use for it."""
    runtime.apply_documents([wrong(here.document())], [])
    assert see(runtime).document is None
    assert see(runtime).problems
    asyncio.run(reconcile(runtime, SystemClock(), UID))
    ready = see(runtime).status.condition("BackupReady")
    assert ready is not None
    assert (ready.status, ready.reason) == ("False", "InvalidDocument")


def test_two_documents_with_one_name_are_rejected_and_the_previous_one_is_kept(
    here: Site, runtime: LocalRuntime
) -> None:
    runtime.apply_documents([here.document()], [])
    runtime.apply_documents([here.document(schedule=SECOND), here.document(schedule="0 4 * * *")], [])
    assert schedule_of(runtime) == SELDOM
    assert "found several" in see(runtime).problems[0].expected


def test_two_documents_with_one_name_leave_a_new_cluster_without_a_document(
    here: Site, runtime: LocalRuntime
) -> None:
    runtime.apply_documents([here.document(schedule=SECOND), here.document()], [])
    assert see(runtime).document is None


def test_the_same_name_in_another_namespace_is_a_separate_cluster(here: Site, runtime: LocalRuntime) -> None:
    other = here.document(schedule=SECOND)
    other["metadata"]["namespace"] = "staging"
    runtime.apply_documents([here.document(), other], [])
    assert schedule_of(runtime) == SELDOM
    assert schedule_of(runtime, "staging/bao") == SECOND


def test_a_config_map_among_the_documents_is_not_managed_as_a_cluster(
    here: Site, runtime: LocalRuntime
) -> None:
    runtime.apply_documents([{"apiVersion": "v1", "kind": "ConfigMap"}, here.document()], [])
    assert runtime.managed_uids() == {UID}


# --- files -------------------------------------------------------------------------------------


def test_clusters_of_an_unreadable_file_keep_their_documents_and_report_the_error(
    here: Site, runtime: LocalRuntime
) -> None:
    """Clusters of other files are not affected, and the error clears when the file is readable again."""
    runtime.apply_documents([here.document(), here.document("other")], [])
    runtime.apply_documents([here.document("other")], ["read clusters.yaml: invalid YAML"])
    assert schedule_of(runtime) == SELDOM
    assert "invalid YAML" in see(runtime).problems[0].expected
    assert see(runtime, "default/other").problems == ()
    assert runtime.database.file_problems() == ("read clusters.yaml: invalid YAML",)
    runtime.apply_documents([here.document(), here.document("other")], [])
    assert see(runtime).problems == ()
    assert runtime.database.file_problems() == ()


def test_a_document_is_restored_from_state_if_its_file_is_unreadable_after_a_restart(here: Site) -> None:
    with closing(here.runtime()) as runtime:
        runtime.apply_documents([here.document(schedule=SECOND)], [])
    with closing(here.runtime()) as runtime:
        runtime.apply_documents([], ["read clusters.yaml: invalid YAML"])
        assert schedule_of(runtime) == SECOND
        assert runtime.managed_uids() == {UID}


def test_a_document_that_loses_its_name_is_reported_and_its_cluster_is_kept(
    here: Site, runtime: LocalRuntime
) -> None:
    runtime.apply_documents([here.document()], [])
    nameless = here.document()
    del nameless["metadata"]["name"]
    runtime.apply_documents([nameless], [])
    assert schedule_of(runtime) == SELDOM
    assert "no metadata.name" in runtime.database.file_problems()[0]


def test_a_removed_cluster_loses_its_requests_but_keeps_its_history_when_added_again(
    here: Site, runtime: LocalRuntime
) -> None:
    runtime.apply_documents([here.document()], [])
    row = runtime.clusters.get(UID)
    assert row is not None
    assert runtime.clusters.save(UID, row.version, BackupStatus(successful_backups=3), None)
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
    assert see(runtime).status.successful_backups == 3


def test_a_stored_document_that_is_now_invalid_is_loaded_as_no_document(here: Site) -> None:
    """The state may hold a document that this version rejects. That must not crash the manager."""
    with closing(here.runtime()) as runtime:
        runtime.apply_documents([here.document()], [])
        runtime.clusters.put_document(UID, "default", "bao", '{"kind": "OpenBaoCluster"}')
    with closing(here.runtime()) as runtime:
        assert runtime.documents.entries[UID] == ClusterEntry("default", "bao", None, None)


# --- watching ----------------------------------------------------------------------------------


def test_the_file_watcher_reports_a_change_once_after_two_identical_polls(here: Site) -> None:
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


def test_a_file_that_changes_between_polls_is_not_used_until_it_is_stable(here: Site) -> None:
    """A half-written file must not be used, even if its content so far is valid YAML."""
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
def test_an_unparsable_file_is_reported_once_and_the_other_files_are_still_read(
    here: Site, content: bytes, expected_text: str
) -> None:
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


def test_changing_only_a_files_permissions_makes_the_watcher_reread_it(here: Site) -> None:
    """A file that was unreadable must be picked up once its permissions are fixed."""
    path = here.configure(here.document())
    files = WatchedFiles(here.config, lambda _: None)
    first = files.poll_changes()
    assert first is not None
    files.mark_applied(first)
    before = path.stat().st_ctime_ns
    while path.stat().st_ctime_ns == before:  # file timestamps tick only every few milliseconds
        path.chmod(0o600)
    files.poll_changes()
    assert files.poll_changes() is not None


def test_a_folder_with_only_hidden_and_non_yaml_files_has_no_documents_or_errors(here: Site) -> None:
    (here.config / ".hidden.yaml").write_text("[")
    (here.config / "notes.txt").write_text("[")
    changes = WatchedFiles(here.config, lambda _: None).poll_changes()
    assert changes is not None
    assert (changes.contents, changes.errors) == ([], [])


def test_another_holders_lock_blocks_backups_until_it_is_removed_from_the_document(
    here: Site, runtime: LocalRuntime
) -> None:
    """The manager neither treats the lock as its own nor remembers it afterwards."""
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


def test_a_lock_with_our_own_holder_name_in_the_document_is_ignored(
    here: Site, runtime: LocalRuntime
) -> None:
    """This manager, or an earlier one on Kubernetes, wrote that lock."""
    lock = {"operation": "Backup", "holder": LOCK_HOLDER}
    runtime.apply_documents([here.document() | {"status": {"operationLock": lock}}], [])
    assert see(runtime).lock is None
