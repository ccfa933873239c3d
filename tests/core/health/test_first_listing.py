"""The findings that `serve` derives from listing the targets of a cluster for which it has no state."""

from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace
from tests.cli.world import World

from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import backup_key
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.status import BackupStatus, ObservedSchedule
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.first_listing import needs_listing, record_listings
from bao_backup.core.health.targets import ObservedTarget
from bao_backup.core.storage.objects import Stored

NOW = datetime(2026, 11, 22, 14, tzinfo=UTC)
DENIED = StorageDeniedError("list the backups", "403")
EMPTY = ObservedTarget((), None, ())


def holding(hours, *, good=True, **marks):
    """Return a target with one backup that is `hours` old."""
    taken = NOW - timedelta(hours=hours)
    key = backup_key("default/prod", taken, "0a1b2c3d")
    objects = [Stored(key=name, size=1, modified=taken) for name in (key, f"{key}.json")]
    backup = replace(build_catalog(objects, "default/prod")[0], **marks)
    return ObservedTarget((backup,), backup if good else None, (), loss=f"{key} has shrunk")


@pytest.mark.parametrize(
    ("listings", "backup", "codes"),
    [
        pytest.param({}, {}, [], id="a new installation"),
        pytest.param({"primary": holding(12)}, {}, [], id="an ordinary move"),
        pytest.param({"primary": holding(60)}, {"schedule": "0 2 * * 5"}, [], id="a weekly schedule"),
        pytest.param({"primary": holding(36)}, {}, ["BackupOverdue"], id="one slot was missed"),
        pytest.param(
            {"primary": holding(36)}, {"objectives": {"maxAge": "2d"}}, [], id="within the objective"
        ),
        pytest.param(
            {"primary": holding(36)}, {"suspend": True}, ["BackupOverdue", "Suspended"], id="suspended"
        ),
        pytest.param({"primary": holding(36, good=False)}, {}, ["BackupOverdue"], id="none is good"),
        pytest.param({"primary": holding(12, shrunk=True)}, {}, ["InventoryDropped"], id="a hold"),
        pytest.param({"primary": holding(36), "near": holding(12)}, {}, [], id="a fallback counts"),
        pytest.param(
            {"primary": holding(36), "far": holding(12)}, {}, ["BackupOverdue"], id="a copy does not"
        ),
        pytest.param({"far": holding(36)}, {}, ["BackupOverdue"], id="only old copies are left"),
        pytest.param({"primary": holding(12), "near": DENIED, "far": DENIED}, {}, [], id="others deny"),
        pytest.param({"far": DENIED}, {}, ["PrimaryTargetFailing"], id="copies may be left"),
        pytest.param({"primary": DENIED}, {}, ["PrimaryTargetFailing"], id="denied"),
        pytest.param({"primary": DENIED, "near": holding(12)}, {}, ["PrimaryTargetFailing"], id="fell back"),
        pytest.param(
            {"primary": holding(36), "near": DENIED}, {}, ["PrimaryTargetFailing"], id="it may be newer"
        ),
    ],
)
def test_the_first_listing_reports_overdue_backups_holds_and_unlistable_targets(
    tmp_path, listings, backup, codes
):
    """`serve` lists the targets of a cluster for which it has no state, and derives findings from them.

    Another listing is needed only if a target was reported as failing, or if the document has changed.
    """
    targets = [
        {"name": name, "fallback": name == "near", "target": {"provider": "file", "path": f"/{name}"}}
        for name in ("near", "far")
    ]
    document = parse_cluster(World(tmp_path).document(secondaryTargets=targets, **backup), strict=True)
    spec = document.spec.backup
    schedule = ObservedSchedule(expression=spec.schedule, time_zone="UTC", since=NOW)
    status = BackupStatus(first_seen=NOW, schedule=schedule)
    assert needs_listing(status, 1)
    status = record_listings(status, 1, spec, dict.fromkeys(spec.target_names, EMPTY) | listings, NOW)
    assert [finding.code for finding in assess(document, status, NOW).findings] == codes
    assert needs_listing(status, 1) == ("PrimaryTargetFailing" in codes)
    assert needs_listing(status, 2)
