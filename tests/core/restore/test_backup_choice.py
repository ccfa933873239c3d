"""Which backup a restore uses: tables of existing and requested backups."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from tests.core.catalog.test_receipt import genuine

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import PRE_RESTORE_KIND, PRE_UPGRADE_KIND, backup_key
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.restore.backup_choice import (
    check_backup_choice,
    is_in_folder,
    require_eligible_backups,
    taken_too_late,
    taken_too_late_error,
)
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, RestoreSettings
from bao_backup.core.server.auth_methods import AuthMethod

PREFIX = "default/prod"
NOON = datetime(2026, 11, 22, 12, tzinfo=UTC)
LATEST = BackupChoice(latest=True)


def backup(hour: int, *, kind: str = "", proven: bool = True) -> StoredBackup:
    """A backup from this many hours after noon."""
    taken = NOON + timedelta(hours=hour)
    key = backup_key(PREFIX, taken, f"{hour:08x}", kind)
    return StoredBackup(key=key, taken=taken, size=1, modified=taken, proven=proven, kind=kind)


def before(hour: int) -> BackupChoice:
    """The newest until then."""
    return BackupChoice(before=NOON + timedelta(hours=hour))


ORDINARY = (backup(1), backup(3), backup(2))
CHOICES: dict[str, tuple[tuple[StoredBackup, ...], BackupChoice, list[int]]] = {
    "the newest first, whatever the order": (ORDINARY, LATEST, [3, 2, 1]),
    "until a time": (ORDINARY, before(2), [2, 1]),
    "until a time between two": (ORDINARY, BackupChoice(before=NOON + timedelta(minutes=90)), [1]),
    "no backup": ((*ORDINARY, backup(5, proven=False)), LATEST, [3, 2, 1]),
    "one from before an upgrade": ((*ORDINARY, backup(5, kind=PRE_UPGRADE_KIND)), LATEST, [5, 3, 2, 1]),
    "one of a class of somebody's own": ((backup(5, kind="nightly"),), LATEST, [5]),
    "none from before a restore": ((*ORDINARY, backup(5, kind=PRE_RESTORE_KIND)), LATEST, [3, 2, 1]),
}


@pytest.mark.parametrize(("backups", "wanted", "hours"), CHOICES.values(), ids=CHOICES)
def test_the_newest_good_one_is_meant(
    backups: tuple[StoredBackup, ...], wanted: BackupChoice, hours: list[int]
) -> None:
    """Of every class except safety backups."""
    found = require_eligible_backups(wanted, PREFIX, backups)
    assert [(each.taken - NOON) // timedelta(hours=1) for each in found] == hours


UNPROVEN = "there is only 1 backup without a receipt (bao-backup verify can write it)"
NOTHING: dict[str, tuple[tuple[StoredBackup, ...], BackupChoice, str]] = {
    "nothing at all": ((), LATEST, "there is no backup"),
    "unproven ones": (
        (backup(1, proven=False), backup(2, proven=False)),
        LATEST,
        "there are only 2 backups without a receipt (bao-backup verify can write it)",
    ),
    "one of before a restore": (
        (backup(1, kind=PRE_RESTORE_KIND),),
        LATEST,
        "there is only 1 pre-restore one (select it by its ID or key)",
    ),
    "later ones": (
        (backup(3), backup(2), backup(1, proven=False)),
        before(1),
        f"{UNPROVEN} and 2 later ones, the oldest from 2026-11-22 14:00:00Z",
    ),
}


@pytest.mark.parametrize(("backups", "wanted", "why"), NOTHING.values(), ids=NOTHING)
def test_where_none_is_meant_what_is_there_is_told(
    backups: tuple[StoredBackup, ...], wanted: BackupChoice, why: str
) -> None:
    """So that a person knows what to request instead."""
    with pytest.raises(ObjectNotFoundError) as caught:
        require_eligible_backups(wanted, PREFIX, backups)
    assert caught.value.why == why
    assert caught.value.doing.endswith("below default/prod/")


backups = st.builds(
    backup,
    st.integers(0, 10),
    kind=st.sampled_from(["", PRE_UPGRADE_KIND, PRE_RESTORE_KIND]),
    proven=st.booleans(),
)


@given(st.lists(backups, max_size=8), st.none() | st.integers(0, 10))
def test_what_is_meant_is_proven_early_enough_and_ordered(
    found: list[StoredBackup], hour: int | None
) -> None:
    """For any backups; and no matching one is left out."""
    wanted = LATEST if hour is None else before(hour)
    try:
        meant = require_eligible_backups(wanted, PREFIX, found)
    except ObjectNotFoundError:
        meant = ()
    for each in found:
        early = wanted.before is None or each.taken <= wanted.before
        assert (each in meant) == (each.proven and early and each.kind != PRE_RESTORE_KIND)
    assert [each.taken for each in meant] == sorted((each.taken for each in meant), reverse=True)


@pytest.mark.parametrize(
    ("wanted", "started", "late"),
    [
        (before(0), NOON, False),
        (before(0), NOON + timedelta(seconds=1), True),
        (before(0), None, False),
        (LATEST, NOON, False),
    ],
)
def test_a_run_that_caught_up_is_of_when_it_ran(
    wanted: BackupChoice, started: datetime | None, late: bool
) -> None:
    """Its slot is not the time of its data; an adopted one has no other time."""
    assert taken_too_late(wanted, replace(genuine(), started=started)) == late
    early = replace(genuine(), started=NOON, stream_started=started)
    assert taken_too_late(wanted, early) == late, "a run that waited is of when its stream began"
    assert "until 2026-11-22 12:00:00Z" in taken_too_late_error(before(0), PREFIX).doing


SETTINGS = RestoreSettings(
    namespace="default",
    name="prod",
    bao=ServerAccess(
        connection=ConnectionSpec(addresses=("https://bao:8200",)),
        auth=Auth(method=AuthMethod.TOKEN, file="/token"),
    ),
    choice=LATEST,
    source=BackupLocation(target=Target(), prefix=PREFIX),
)


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"choice": BackupChoice(key="a")},
        {"choice": before(1)},
        {"choice": BackupChoice(file="/x.snap"), "source": None},
    ],
)
def test_one_thing_is_wanted(changes: dict[str, object]) -> None:
    """With a place where it can be."""
    check_backup_choice(replace(SETTINGS, **changes))


@pytest.mark.parametrize(
    ("changes", "why"),
    [
        ({"choice": BackupChoice()}, "got none of them"),
        ({"choice": BackupChoice(key="a", latest=True)}, "got key and latest"),
        ({"choice": BackupChoice(file="/x.snap", before=NOON), "source": None}, "got before and file"),
        ({"choice": BackupChoice(file="/x.snap")}, "both a file and a target were given"),
        ({"source": None}, "no target was given"),
    ],
)
def test_anything_else_is_refused(changes: dict[str, object], why: str) -> None:
    """As a mistake of the configuration."""
    with pytest.raises(ConfigurationError, match=why):
        check_backup_choice(replace(SETTINGS, **changes))


def test_a_backup_is_of_the_folder_that_it_is_directly_in() -> None:
    """Not of one above, nor with a name that is not ours."""
    key = backup(1).key
    assert is_in_folder(key, PREFIX)
    assert not is_in_folder(key, "default")
    assert not is_in_folder(key, "default/other")
    assert not is_in_folder(f"{PREFIX}/mine.snap", PREFIX)
