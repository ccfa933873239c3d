"""If the primary target refuses a restore's safety backup, the hint leads to a fallback."""

import re

from tests.cli.commands.restore.world import NEW, OLD, RestoreWorld
from tests.cli.commands.test_reading_targets import targets  # noqa: F401 - a fixture

from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.errors.storage import StorageDeniedError


def test_the_hinted_fallback_takes_the_safety_backup(command, world, server, targets, monkeypatch):  # noqa: F811
    site = RestoreWorld(world, server, command)
    near, _ = targets()
    put = FolderStore.put

    def refusing_put(store, key, *arguments, **options):
        if store.location == world.target.as_uri():
            raise StorageDeniedError(f"write {key}", "refused")
        return put(store, key, *arguments, **options)

    monkeypatch.setattr(FolderStore, "put", refusing_put)
    refused = command("restore", "--latest", "--yes")
    assert ("SafetyBackupFailed" in refused.err, site.data["x"]) == (True, NEW)
    name, backup_id = re.search(r"--target-name (\w+).* ID, (\w+)", refused.error_line).groups()
    assert command("restore", backup_id, "--yes", "--target-name", name).code == 5
    file = str(world.folder / "backup.snap")
    assert command("download", backup_id, file).code == 0
    assert (command("restore", file, "--yes", "--target-name", name).code, site.data["x"]) == (0, OLD)
    assert any("pre-restore" in key for key in near.files())
