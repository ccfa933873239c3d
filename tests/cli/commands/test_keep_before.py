"""`retention.keepBefore`: no command that applies retention deletes a backup from before that time."""

import re
import time
from datetime import date

import pytest
from tests.cli.world import DAY, FIRST, World, both

from bao_backup.api import RetentionPolicy, open_catalogue
from bao_backup.core.errors.configuration import ConfigurationError

#: The slot of the backup of day 2.
LIMIT = FIRST + 2 * DAY
RETENTION = {"maxCount": 1, "keepBefore": LIMIT.isoformat()}


@pytest.fixture
def keys(world):
    return [world.add(day) for day in range(5)]


@pytest.mark.parametrize("options", [(), ("--max-count", "1"), ("--keep-yearly", "1"), ("--max-age", "1d")])
def test_prune_keeps_earlier_backups_also_if_options_replace_the_rules(command, world, keys, options):
    world.configure(world.document(retention=RETENTION))
    assert command("prune", "--dry-run", *options).out.count("keepBefore") == 2
    assert command("prune", *options).code == 0
    assert world.files() == both(*keys[:2], keys[-1])


def test_the_retention_after_a_backup_keeps_earlier_backups(command, world, server, keys):
    server.cluster.index = 1000  # so that the new backup is not a fork
    world.configure(world.document(retention=RETENTION))
    assert command("backup").code == 0
    assert world.files().intersection(keys) == set(keys[:2])


@pytest.mark.parametrize(
    ("text", "code", "kept"),
    [
        ("2020-11-03T02:00:00Z", 0, 3),
        ("'2020-11-03T02:00:01Z'", 0, 4),
        ("2020-11-03T03:00:00+01:00", 0, 3),
        ("2999-01-01T00:00:00Z", 0, 5),
        ("9999-12-31T23:59:59-12:00", 0, 5),
        ("0001-01-01T00:00:00+12:00", 0, 1),
        ("2020-11-03", 1, 5),
        ("2020-11-03T02:00:00", 1, 5),
        ("30d", 1, 5),
    ],
)
def test_keep_before_needs_a_time_with_a_zone(command, world, keys, text, code, kept):
    world.configure(world.document(retention=RETENTION))
    world.config.write_text(re.sub("keepBefore: .*", f"keepBefore: {text}", world.config.read_text()))
    assert (command("prune").code, len(world.files().intersection(keys))) == (code, kept)


@pytest.mark.parametrize(("own", "copied"), [(RETENTION, (0, 1, 4)), ({"maxCount": 1}, (4,))])
def test_a_secondary_target_goes_by_its_own_keep_before_and_copies_once(command, world, keys, own, copied):
    offsite = World(world.folder / "offsite")
    offsite.target.mkdir(parents=True)
    target = {"provider": "file", "path": str(offsite.target)}
    secondary = {"name": "offsite", "retention": own, "target": target}
    world.configure(world.document(retention=RETENTION, secondaryTargets=[secondary]))

    def snapshots():
        assert command("copy").code == 0
        return {key: (offsite.target / key).stat().st_mtime_ns for key in offsite.files().intersection(keys)}

    first = snapshots()
    assert (set(first), snapshots()) == ({keys[day] for day in copied}, first)


def test_the_api_keeps_earlier_backups_and_refuses_what_is_no_time(world, keys):
    catalogue = open_catalogue(world.target.as_uri(), "default/prod")
    for wrong in (LIMIT.replace(tzinfo=None), date(2020, 11, 3), "2020-11-03T02:00:00Z"):
        with pytest.raises(ConfigurationError):
            catalogue.prune(RetentionPolicy(max_count=1, keep_before=wrong))
    assert catalogue.prune(RetentionPolicy(max_count=1, keep_before=LIMIT)).dropped == tuple(keys[2:4])


@pytest.mark.parametrize("has_backups", [False, True])
def test_plain_init_spares_the_backups_that_the_target_has(command, world, server, monkeypatch, has_backups):
    monkeypatch.setenv("BAO_ADDR", server.address)
    monkeypatch.setenv("BAO_TOKEN", server.cluster.root_token)
    options = ("--target", world.target.as_uri(), "--non-interactive", "--min-keep", "1")
    for _ in range(3 * has_backups):
        assert command("backup", *options[:2], "--cluster", "openbao", config=None).code == 0
    earlier = world.files()
    time.sleep(has_backups)  # keepBefore has whole seconds
    assert command("init", "--file", "new/new.yaml", *options, config=None).code == 0
    document = world.folder / "new/new.yaml"
    assert ("keepBefore" in document.read_text()) is has_backups
    assert command("backup", config=document).code == 0
    assert earlier < world.files()
