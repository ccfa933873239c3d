"""`discard` is silent about old versions only if the bucket is known to keep none."""

import pytest

from bao_backup.core.storage.deleted_versions import describe_deleted_versions
from bao_backup.core.storage.facts import StoreFacts, UnknownFact


@pytest.mark.parametrize(
    ("facts", "has_versions", "is_noted"),
    [
        (StoreFacts(versioning=True), False, True),
        (StoreFacts(versioning=False), False, False),
        (StoreFacts(versioning=False), True, True),
        (StoreFacts(versioning=False, soft_deletes_by_default=True), False, True),
        (StoreFacts(versioning=UnknownFact.NOT_PERMITTED), False, True),
        (StoreFacts(versioning=UnknownFact.NOT_OFFERED), False, True),
    ],
    ids=["on", "off", "suspended", "soft delete", "denied", "not reported"],
)
def test_a_bucket_that_may_keep_deleted_backups_gets_a_note(facts, has_versions, is_noted):
    note = describe_deleted_versions("s3://backups", facts, has_versions=has_versions)
    assert (note is not None) is is_noted
