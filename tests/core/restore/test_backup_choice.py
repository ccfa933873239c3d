"""Which backup a restore selects, given the stored backups and the user's choice."""

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from tests.core.catalog.test_receipt import genuine

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.latest import is_taken_after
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
    taken_too_late_error,
)
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, RestoreSettings
from bao_backup.core.server.auth_methods import AuthMethod

PREFIX = "default/prod"
NOON = datetime(2026, 11, 22, 12, tzinfo=UTC)
LATEST = BackupChoice(latest=True)


def backup(hour: int, *, kind: str = "", proven: bool = True) -> StoredBackup:
    """Return a backup taken this many hours after noon."""
    taken = NOON + timedelta(hours=hour)
    key = backup_key(PREFIX, taken, f"{hour:08x}", kind)
    return StoredBackup(key=key, taken=taken, size=1, modified=taken, proven=proven, kind=kind)


def before(hour: int) -> BackupChoice:
    """Return the choice of the newest backup up to this many hours after noon."""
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
def test_eligible_backups_are_newest_first_without_unproven_late_or_safety_ones(
    backups: tuple[StoredBackup, ...], wanted: BackupChoice, hours: list[int]
) -> None:
    """A restore skips backups without a receipt, those after its cutoff time, and safety backups."""
    found = require_eligible_backups(wanted, PREFIX, backups)
    assert [(each.taken - NOON) // timedelta(hours=1) for each in found] == hours


UNPROVEN = "there is only 1 backup without a receipt (select it by its ID or key)"
NOTHING: dict[str, tuple[tuple[StoredBackup, ...], BackupChoice, str]] = {
    "nothing at all": ((), LATEST, "there is no backup"),
    "unproven ones": (
        (backup(1, proven=False), backup(2, proven=False)),
        LATEST,
        "there are only 2 backups without a receipt (select it by its ID or key)",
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
def test_with_no_eligible_backup_the_error_describes_the_backups_that_exist(
    backups: tuple[StoredBackup, ...], wanted: BackupChoice, why: str
) -> None:
    """The description is there to tell the user what to request instead."""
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
def test_exactly_the_proven_non_safety_backups_up_to_the_cutoff_are_eligible(
    found: list[StoredBackup], hour: int | None
) -> None:
    """A restore chooses among backups with a receipt ("proven"), newest first. The cutoff is `before`."""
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
def test_a_backup_is_too_late_if_its_run_or_stream_started_after_the_cutoff(
    wanted: BackupChoice, started: datetime | None, late: bool
) -> None:
    """The start time counts, since a caught-up backup has newer data than its slot suggests.

    A backup without a start time is not too late.
    """
    assert is_taken_after(replace(genuine(), started=started), wanted.before) == late
    early = replace(genuine(), started=NOON, stream_started=started)
    assert is_taken_after(early, wanted.before) == late, "a run that waited is of when its stream began"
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
def test_a_single_backup_choice_with_a_matching_source_is_accepted(changes: dict[str, object]) -> None:
    """A restore may select from a target by `latest`, key or time, or name a file without a target."""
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
def test_no_choice_two_choices_or_a_mismatched_source_is_a_configuration_error(
    changes: dict[str, object], why: str
) -> None:
    """A restore must select its backup in exactly one way, and needs a target unless it names a file.

    A file together with a target is an error too.
    """
    with pytest.raises(ConfigurationError, match=why):
        check_backup_choice(replace(SETTINGS, **changes))


def test_a_key_is_in_a_folder_only_as_its_direct_child_with_a_valid_backup_name() -> None:
    key = backup(1).key
    assert is_in_folder(key, PREFIX)
    assert not is_in_folder(key, "default")
    assert not is_in_folder(key, "default/other")
    assert not is_in_folder(f"{PREFIX}/mine.snap", PREFIX)
