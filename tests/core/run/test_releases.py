"""A manager and an executor of different releases work together, or one refuses with a clear error.

Settings that earlier releases wrote are recorded in `tests/data/releases`, and so are their readers: building
them would need the project's history and the network.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import pytest
from msgspec import inspect
from tests.core.documents.samples import document, restore_document
from tests.data.releases import format_1, format_2
from tests.upgrades.releases import RELEASES, having, lost

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.restore import parse_restore
from bao_backup.core.documents.status import StartRun
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.resolve.job import job_settings
from bao_backup.core.resolve.restore_job import restore_settings_from_documents
from bao_backup.core.restore import settings as of_restore
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.core.run import environment as of_backup
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.values import Value
from bao_backup.core.wire_format import FORMAT, decode_settings, encode_settings

#: What managers of the earlier formats wrote: format -> command -> variables.
RECORDED = {
    number: json.loads(Path(f"tests/data/releases/format-{number}.json").read_text(encoding="utf-8"))
    for number in (1, 2)
}
VARIABLES = {"backup": "BACKUP_CONFIG", "restore": "RESTORE_CONFIG"}
T = "spec.backup.target"
#: What an executor must never pass over.
GUARDED = {
    "spec.backup.jwtAuthRole": "backup",
    f"{T}.objectLock": {"mode": "COMPLIANCE", "days": 30},
    f"{T}.tags": {"team": "a"},
    f"{T}.proxy": "http://proxy.example.com:3128",
    f"{T}.s3": {"sse": "aws:kms", "kmsKeyId": "alias/backups"},
}
RUN = StartRun(
    name="backup-prod",
    key="default/prod/2026-11-22T02-00-00Z-1a2b3c4d.snap",
    slot=datetime(2026, 11, 22, 2, tzinfo=UTC),
    trigger=Trigger.SCHEDULED,
    number=1,
)


def written_now() -> dict[str, dict[str, str]]:
    """Command -> the variables that this release's manager sets for its Job."""
    cluster = parse_cluster(document(GUARDED), strict=True)
    restore = parse_restore(restore_document({"spec.jwtAuthRole": "restore"}), strict=True)
    backup = job_settings(cluster, RUN, audience="a")
    return {
        "backup": of_backup.to_environment(backup),
        "restore": of_restore.to_environment(restore_settings_from_documents(restore, cluster, audience="a")),
    }


def test_what_must_not_be_passed_over_arrives() -> None:
    """Between a manager and an executor of this format."""
    settings = of_backup.from_environment(written_now()["backup"])
    restore = of_restore.from_environment(written_now()["restore"])
    assert restore.safety is not None
    for target in (settings.target, restore.safety.target):
        assert target.object_lock is not None
        assert (target.object_lock.days, target.tags) == (30, {"team": "a"})
        assert (target.proxy, target.kms_key) == ("http://proxy.example.com:3128", "alias/backups")


@pytest.mark.parametrize(
    ("command", "variable", "reader"),
    [
        ("backup", "BACKUP_CONFIG", format_1.BackupConfig),
        ("restore", "RESTORE_CONFIG", format_1.RestoreConfig),
    ],
)
def test_an_older_executor_refuses_what_this_manager_writes(
    command: str, variable: str, reader: type[msgspec.Struct]
) -> None:
    """Its error repeats the wrong value, which says what to do. It reads its own format."""
    assert msgspec.json.decode(RECORDED[1][command][variable], type=reader)
    with pytest.raises(msgspec.ValidationError, match="give manager and executor the same release"):
        msgspec.json.decode(written_now()[command][variable], type=reader)


@pytest.mark.parametrize(("command", "variable"), VARIABLES.items())
def test_an_executor_of_the_last_format_refuses_what_this_manager_writes(command: str, variable: str) -> None:
    """Because of the format's number. It reads its own manager's settings."""
    assert format_2.read(RECORDED[2][command][variable])
    with pytest.raises(ValueError, match=f"settings of format {FORMAT}"):
        format_2.read(written_now()[command][variable])


@pytest.mark.parametrize("number", RECORDED)
@pytest.mark.parametrize(
    ("command", "read"), [("backup", of_backup.from_environment), ("restore", of_restore.from_environment)]
)
def test_this_executor_refuses_what_an_older_manager_wrote(
    command: str, read: Callable[[Mapping[str, str]], object], number: int
) -> None:
    """The error names both formats, and what to do."""
    with pytest.raises(ConfigurationError) as raised:
        read(RECORDED[number][command])
    assert (
        f"_CONFIG has settings of format {number}, but this release reads format {FORMAT}" in raised.value.why
    )
    assert "same release" in raised.value.hint


@pytest.mark.parametrize("commit", having("settings.json"))
def test_settings_of_an_earlier_commit_are_read_whole_or_refused(commit):
    """Refused only if their format is another: an executor never guesses."""
    for command, variables in json.loads((RELEASES / commit / "settings.json").read_text()).items():
        read = (of_backup if command == "backup" else of_restore).from_environment
        written = json.loads(variables[VARIABLES[command]])
        if written.get("format", 1) == FORMAT:
            assert lost(written, json.loads(encode_settings(read(variables)))) == []
        else:
            with pytest.raises(ConfigurationError, match=f"this release reads format {FORMAT}"):
                read(variables)


class Newer(RunSettings, frozen=True, kw_only=True):
    """The settings of a later release, with one more field."""

    seal_it: bool = False


def test_a_new_field_is_refused_only_where_it_is_set() -> None:
    """A later release with the same format works with this one until a new field is used."""
    now = of_backup.from_environment(written_now()["backup"])
    later = Newer(**msgspec.structs.asdict(now))
    assert decode_settings("X", encode_settings(later), RunSettings) == now
    with pytest.raises(ConfigurationError, match="unknown field `sealIt`"):
        decode_settings("X", encode_settings(msgspec.structs.replace(later, seal_it=True)), RunSettings)


@pytest.mark.parametrize("text", ["{", "[]", '{"format": 3}', '{"format": 3, "settings": {"slot": "now"}}'])
def test_broken_settings_are_refused_with_their_variable(text: str) -> None:
    """For any writer of the settings."""
    with pytest.raises(ConfigurationError, match="BACKUP_CONFIG: "):
        of_backup.from_environment({"BACKUP_CONFIG": text})


def parts_of(kind: inspect.Type) -> Iterator[type[msgspec.Struct]]:
    """Every struct in values of this kind."""
    match kind:
        case inspect.StructType(cls=cls, fields=fields):
            yield cls
            for field in fields:
                yield from parts_of(field.type)
        case inspect.Metadata(type=inner):
            yield from parts_of(inner)
        case inspect.UnionType(types=types):
            for each in types:
                yield from parts_of(each)


@pytest.mark.parametrize("kind", [RunSettings, RestoreSettings])
def test_no_part_of_the_settings_passes_over_a_field(kind: type[Value]) -> None:
    """Each part refuses unknown fields."""
    parts = set(parts_of(inspect.type_info(kind)))
    assert len(parts) > 10
    assert [part for part in parts if not part.__struct_config__.forbid_unknown_fields] == []
