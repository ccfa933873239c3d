"""A backup or a copy is a partial success if its bucket lacks the lock that `s3.objectLock` declares."""

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace
from tests.executor.runs import Run
from tests.executor.test_copy_exemptions import Site
from tests.fakes.store import Fault

from bao_backup.core.documents.provider_options import S3Options
from bao_backup.core.documents.target import LockMode, ObjectLock, Target
from bao_backup.core.errors.storage import StorageUnavailableError
from bao_backup.core.run.observations import observe
from bao_backup.core.run.partial_success import judge_stored_backup
from bao_backup.core.run.warnings import warnings_to_notify
from bao_backup.core.storage.facts import StoreFacts, UnknownFact
from bao_backup.executor.tasks.table import COPY

DECLARED = Target(bucket="far", s3=S3Options(object_lock=True))
CASES = [
    (DECLARED, StoreFacts(lock=False), 10),
    (DECLARED, StoreFacts(lock=True), 10),
    (DECLARED, StoreFacts(lock=True, lock_default="GOVERNANCE for 3 days"), 0),
    (DECLARED, StoreFacts(lock=UnknownFact.NOT_PERMITTED), 0),
    (DECLARED, StoreFacts(lock=UnknownFact.NOT_OFFERED), 0),
    (replace(DECLARED, object_lock=ObjectLock(mode=LockMode.GOVERNANCE, days=1)), StoreFacts(lock=True), 0),
    (Target(bucket="far"), StoreFacts(lock=False), 0),
]


@pytest.mark.parametrize(("target", "facts", "code"), CASES)
def test_a_backup_is_stored_and_exits_10_only_if_the_bucket_reports_no_lock(tmp_path, target, facts, code):
    run = Run(tmp_path)
    run.settings, run.store.facts = replace(run.settings, target=target), facts
    for_manager = run.end().result
    result, _ = judge_stored_backup(for_manager)
    assert (for_manager.exit_code, result.succeeded, result.exit_code) == (0, True, code)
    found, clear = observe(for_manager)
    assert ("LockMissing" in found, "LockMissing" in clear) == (code == 10, code == 0)
    if found:
        assert warnings_to_notify(for_manager) == ()


@pytest.mark.parametrize(("target", "facts", "code"), CASES)
@pytest.mark.parametrize("routine", [False, True])
def test_a_copy_is_made_and_exits_10_only_if_the_bucket_reports_no_lock(
    tmp_path, target, facts, code, routine
):
    """A routine copy leaves the exit code to its backup run or manager."""
    site = Site(tmp_path)
    site.bucket.facts = facts
    outcome = site.copy(target=target, routine=routine)
    result = COPY.build_result(outcome, datetime.now(UTC), datetime.now(UTC))
    assert (len(outcome.verdicts), result.exit_code) == (3, 0 if routine else code)
    assert (result.lock_missing, len(result.warnings)) == (code == 10, code == 10)
    assert warnings_to_notify(result) == ()


def test_a_copy_warns_if_the_buckets_settings_are_unavailable(tmp_path):
    outcome = Site(tmp_path).copy(
        Fault("describe", StorageUnavailableError("inspect", "503")), target=DECLARED
    )
    assert (outcome.error, len(outcome.warnings)) == (None, 1)
    assert (
        "LockMissing" not in observe(COPY.build_result(outcome, datetime.now(UTC), datetime.now(UTC))).clear
    )
