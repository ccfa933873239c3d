"""The rule for "latest", for backups that are dated ahead."""

from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace
from tests.cli.world import RECORDS, receipt_of

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.latest import Candidate, choose_latest
from bao_backup.core.catalog.names import backup_key
from bao_backup.core.catalog.receipt import decode_receipt
from bao_backup.core.snapshot.writer import build_archive

NOW = datetime(2026, 11, 22, 3, tzinfo=UTC)


def candidate(day, index, cluster_id="ours"):
    taken = NOW + timedelta(days=day)
    key = backup_key("default/prod", taken, "0123abcd")
    receipt = decode_receipt(receipt_of(key, b"".join(build_archive(RECORDS, index=index)), taken), key)
    backup = StoredBackup(key=key, taken=taken, size=receipt.size, modified=taken, proven=True)
    return Candidate(backup, replace(receipt, cluster=replace(receipt.cluster, id=cluster_id)))


@pytest.mark.parametrize(
    ("backups", "day", "warns"),
    [
        pytest.param([(365, 5), (-1, 9)], -1, True, id="a wrong clock dated an older one ahead"),
        pytest.param([(365, 9), (-1, 9)], -1, True, id="nothing was written in between"),
        pytest.param([(2, 9), (1, 8), (-1, 7)], 2, False, id="this clock is behind"),
        pytest.param([(2, 8), (1, 8), (-1, 7)], 2, False, id="and the cluster was idle"),
        pytest.param([(365, 8), (2, 9), (-1, 7)], 2, True, id="both clocks were wrong"),
        pytest.param([(2, 9, "other"), (-1, 7)], -1, True, id="another cluster's index says nothing"),
        pytest.param([(9, 5), (8, 9)], 9, False, id="all are ahead"),
    ],
)
def test_a_backup_that_is_dated_ahead_counts_only_if_all_are_or_its_index_is_newer(backups, day, warns):
    candidates = {each.backup: each for each in (candidate(*fields) for fields in backups)}
    warnings = []
    chosen = choose_latest(list(candidates), lambda backup, _: candidates[backup], warnings.append, NOW)
    assert ((chosen.backup.taken - NOW).days, bool(warnings)) == (day, warns)
