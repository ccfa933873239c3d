"""A request for encryption that has no effect stops the backups of its cluster, with a critical finding."""

import asyncio
from contextlib import closing
from datetime import UTC, datetime

import pytest
import yaml
from tests.managers.site import UID, Site

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.finding import Severity
from bao_backup.core.reconcile.backup.preflight import HEALTH_UNKNOWN, preflight
from bao_backup.flows.manager.reconcile import reconcile
from bao_backup.managers.watched_files import WatchedFiles

RECIPIENT = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
ENCRYPTION = {"recipients": [RECIPIENT]}


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path, DevelopmentServer(DevelopmentCluster(), port=8200))


def state_of(runtime, uid):
    """Reconcile a cluster. Return whether a backup may start, and the codes of its critical findings."""
    asyncio.run(reconcile(runtime, SystemClock(), uid))
    observed = asyncio.run(runtime.observe(uid))[0]
    findings = assess(observed.document, observed.status, datetime.now(UTC)).findings
    critical = [finding.code for finding in findings if finding.severity is Severity.CRITICAL]
    return preflight(observed, Trigger.MANUAL) is HEALTH_UNKNOWN, critical


@pytest.mark.parametrize("where", ["spec", "spec.backup", "the environment"])
def test_serve_stops_only_the_plain_cluster_until_its_target_encrypts(site, monkeypatch, where):
    """Under spec.backup, the field makes the document invalid, and the last valid one stays in effect."""
    plain, mended, other = site.document(), site.document(), site.document("other")
    for document in (mended, other):
        document["spec"]["backup"]["target"]["encryption"] = ENCRYPTION
    with closing(site.runtime()) as runtime:
        runtime.apply_documents([site.document(), other], [])
        assert state_of(runtime, UID) == (True, [])
        if where == "the environment":
            monkeypatch.setenv("BAO_BACKUP_ENCRYPT_TO", RECIPIENT)
        else:
            (plain["spec"] if where == "spec" else plain["spec"]["backup"])["encryption"] = ENCRYPTION
        runtime.apply_documents([plain, other], [])
        assert state_of(runtime, UID) == (False, ["InvalidDocument"])
        assert state_of(runtime, "default/other") == (True, [])
        runtime.apply_documents([mended, other], [])
        assert state_of(runtime, UID) == (True, [])


RUNS, STOPPED = (True, []), (False, ["InvalidDocument"])


def with_target(site, name="bao", **fields):
    document = site.document(name)
    document["spec"]["backup"]["target"] |= fields
    return document


@pytest.mark.parametrize(
    ("fields", "state"),
    [
        ({"encryption": {"recipients": [RECIPIENT[:-1]]}}, STOPPED),
        ({"encryption": {"recipient": [RECIPIENT]}}, STOPPED),
        ({"encryption": {}}, STOPPED),
        ({"encrytion": ENCRYPTION}, STOPPED),
        ({"encryption": ENCRYPTION, "bukket": "b"}, STOPPED),
        ({"encryption": None, "bukket": "b"}, RUNS),
        ({"bukket": "b"}, RUNS),
    ],
    ids=str,
)
def test_a_rejected_document_with_encryption_stops_plain_backups_also_after_a_restart(site, fields, state):
    rejected = with_target(site, **fields)
    with closing(site.runtime()) as runtime:
        runtime.apply_documents([site.document()], [])
        runtime.apply_documents([rejected], [])
        assert state_of(runtime, UID) == state
    with closing(site.runtime()) as runtime:
        runtime.apply_documents([rejected], [])
        assert state_of(runtime, UID) == state
        runtime.apply_documents([with_target(site, bukket="b")], [])
        assert state_of(runtime, UID) == RUNS


def test_a_mistyped_recipient_does_not_stop_backups_that_are_encrypted_already(site):
    with closing(site.runtime()) as runtime:
        runtime.apply_documents([with_target(site, encryption=ENCRYPTION)], [])
        runtime.apply_documents([with_target(site, encryption={"recipients": ["age1"]})], [])
        assert state_of(runtime, UID) == RUNS


@pytest.mark.parametrize("step", [1, -1])
def test_a_second_document_of_the_same_name_with_encryption_stops_plain_backups(site, step):
    with closing(site.runtime()) as runtime:
        runtime.apply_documents([site.document()], [])
        runtime.apply_documents([site.document(), with_target(site, encryption=ENCRYPTION)][::step], [])
        assert state_of(runtime, UID) == STOPPED


@pytest.mark.parametrize(
    ("mistake", "state"),
    [("\tencryption:", STOPPED), ("\tretention:", RUNS), ("\tretention: # no encryption yet", RUNS)],
)
def test_a_syntax_error_stops_plain_backups_only_if_the_file_has_gained_encryption(
    site, tmp_path, mistake, state
):
    file = tmp_path / "two.yaml"
    valid = yaml.safe_dump_all([site.document(), with_target(site, "other", encryption=ENCRYPTION)])
    with closing(site.runtime()) as runtime:
        for text, expected in ((valid, RUNS), (valid + mistake, state), (valid, RUNS)):
            file.write_text(text)
            changes = WatchedFiles(file, print).poll_changes()
            runtime.apply_documents(changes.contents, changes.errors, changes.locate, changes.unparsed)
            assert (state_of(runtime, UID), state_of(runtime, "default/other")) == (expected, RUNS)


def test_each_file_with_a_syntax_error_is_judged_by_itself(site, tmp_path):
    folder = tmp_path / "documents"
    folder.mkdir()
    texts = {name: yaml.safe_dump(site.document(name)) for name in ("bao", "other")}
    with closing(site.runtime()) as runtime:
        for mistakes in (("", ""), ("\tretention:", "\tencryption:")):
            for (name, text), mistake in zip(texts.items(), mistakes, strict=True):
                (folder / f"{name}.yaml").write_text(text + mistake)
            changes = WatchedFiles(folder, print).poll_changes()
            runtime.apply_documents(changes.contents, changes.errors, changes.locate, changes.unparsed)
        assert (state_of(runtime, UID), state_of(runtime, "default/other")) == (RUNS, STOPPED)


@pytest.mark.parametrize(("fields", "state"), [({"encryption": ENCRYPTION}, STOPPED), ({}, RUNS)])
def test_a_mistyped_kind_stops_plain_backups_only_with_encryption(site, tmp_path, fields, state):
    file = tmp_path / "mistyped.yaml"
    file.write_text(yaml.safe_dump(with_target(site, **fields) | {"kind": "OpenbaoCluster"}))
    changes = WatchedFiles(file, print).poll_changes()
    with closing(site.runtime()) as runtime:
        runtime.apply_documents([site.document()], [])
        runtime.apply_documents(changes.contents, changes.errors, changes.locate, changes.unparsed)
        assert state_of(runtime, UID) == state
