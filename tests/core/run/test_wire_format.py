"""An executor reads all the settings of its manager, or refuses them with a clear error."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime

import msgspec
import pytest
from msgspec import inspect
from tests.core.documents.samples import document, restore_document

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

VARIABLES = {"backup": "BACKUP_CONFIG", "restore": "RESTORE_CONFIG"}
T = "spec.backup.target"
#: Settings that an executor must never silently ignore.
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
    """Return, for each command, the variables that this release's manager sets for its Job."""
    cluster = parse_cluster(document(GUARDED), strict=True)
    restore = parse_restore(restore_document({"spec.jwtAuthRole": "restore"}), strict=True)
    backup = job_settings(cluster, RUN, audience="a")
    return {
        "backup": of_backup.to_environment(backup),
        "restore": of_restore.to_environment(restore_settings_from_documents(restore, cluster, audience="a")),
    }


def test_lock_tags_proxy_and_kms_key_reach_the_backup_and_restore_executors() -> None:
    settings = of_backup.from_environment(written_now()["backup"])
    restore = of_restore.from_environment(written_now()["restore"])
    assert restore.safety is not None
    for target in (settings.target, restore.safety.target):
        assert target.object_lock is not None
        assert (target.object_lock.days, target.tags) == (30, {"team": "a"})
        assert (target.proxy, target.kms_key) == ("http://proxy.example.com:3128", "alias/backups")


@pytest.mark.parametrize("number", [FORMAT - 1, FORMAT + 1])
@pytest.mark.parametrize(
    ("command", "read"), [("backup", of_backup.from_environment), ("restore", of_restore.from_environment)]
)
def test_settings_of_another_format_are_refused_naming_both_formats(command, read, number):
    """They would decode, but an executor must never guess their meaning."""
    variable = VARIABLES[command]
    envelope = json.loads(written_now()[command][variable]) | {"format": number}
    with pytest.raises(ConfigurationError, match=f"{variable} .* format {number}, .* format {FORMAT}"):
        read({variable: json.dumps(envelope)})


class Newer(RunSettings, frozen=True, kw_only=True):
    """The settings of a later release, with one more field."""

    seal_it: bool = False


def test_settings_of_a_later_release_are_refused_only_if_a_new_field_is_set() -> None:
    now = of_backup.from_environment(written_now()["backup"])
    later = Newer(**msgspec.structs.asdict(now))
    assert decode_settings("X", encode_settings(later), RunSettings) == now
    with pytest.raises(ConfigurationError, match="unknown field `sealIt`"):
        decode_settings("X", encode_settings(msgspec.structs.replace(later, seal_it=True)), RunSettings)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "{",
        "[]",
        "{}",
        json.dumps({"format": FORMAT}),
        json.dumps({"format": FORMAT, "settings": {"slot": "now"}}),
    ],
)
def test_malformed_settings_are_refused_with_an_error_that_names_the_variable(text: str) -> None:
    """The executor of a backup reads its settings from BACKUP_CONFIG, which holds invalid content here."""
    with pytest.raises(ConfigurationError, match="BACKUP_CONFIG: "):
        of_backup.from_environment({"BACKUP_CONFIG": text})


def parts_of(kind: inspect.Type) -> Iterator[type[msgspec.Struct]]:
    """Yield every struct type that is nested in this type."""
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
def test_every_struct_in_the_run_and_restore_settings_forbids_unknown_fields(kind: type[Value]) -> None:
    parts = set(parts_of(inspect.type_info(kind)))
    assert len(parts) > 10
    assert [part for part in parts if not part.__struct_config__.forbid_unknown_fields] == []
