"""The hint for a full target names that target's own retention. Another one's would free nothing."""

import re
import shlex

import pytest
from tests.cli.commands.test_encryption import place
from tests.cli.commands.test_secondary_targets import backups

from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.errors.storage import StorageFullError, StorageQuotaError

pytestmark = pytest.mark.usefixtures("server")

PRIMARY_FIELD = "spec.backup.retention"
SECONDARY_FIELD = "target far in spec.backup.secondaryTargets"


@pytest.fixture(params=[StorageFullError, StorageQuotaError])
def full(request, monkeypatch):
    """The names of the folders that refuse every new object."""
    names = set()

    def refusing(write):
        def refuse(store, key, content):
            if store.location.rpartition("/")[2] in names:
                raise request.param(f"write {key}", "no room")
            return write(store, key, content)

        return refuse

    for method in ("put", "create"):
        monkeypatch.setattr(FolderStore, method, refusing(getattr(FolderStore, method)))
    return names


def configure(world, **own):
    far = {"name": "far", "target": place(world, "far"), **own}
    world.configure(world.document(retention={"maxCount": 9}, secondaryTargets=[far]))


def fields(answer):
    """Return the retention fields that a command's output names."""
    return {field for field in (PRIMARY_FIELD, SECONDARY_FIELD) if field in answer.out + answer.err}


@pytest.mark.parametrize("own", [{}, {"fallback": True, "retention": {"maxCount": 9}}])
@pytest.mark.parametrize("arguments", ["copy", "copy --into far", "backup", "backup --target-name far"])
def test_a_full_secondary_target_names_its_own_retention(command, world, full, arguments, own):
    configure(world, **own)
    world.add(0)
    full.add("far")
    assert fields(command(*arguments.split())) == {SECONDARY_FIELD}


def test_obeying_the_hint_frees_the_full_target_and_leaves_the_primary_one_alone(command, world, full):
    configure(world)
    keys = [world.add(day) for day in range(3)]
    command("copy")
    keys.append(world.add(3))
    full.add("far")
    (advice,) = re.findall(r"bao-backup (prune [^;]*)", command("copy").out)
    configure(world, retention={"maxCount": 1})
    assert command(*shlex.split(advice), config=None).code == 0
    assert (backups(world), backups(world, "far")) == (set(keys), {keys[2]})


def test_a_pin_that_does_not_fit_into_the_copy_names_that_target(command, world, full):
    configure(world)
    key = world.add(0)
    command("copy")
    command("pin", key, "--target-name", "primary")
    full.add("far")
    assert fields(command("copy")) == {SECONDARY_FIELD}


def test_if_the_primary_target_and_its_fallback_are_full_each_names_its_own_retention(command, world, full):
    configure(world, fallback=True)
    full.update((world.target.name, "far"))
    result = command("backup", "-o", "json").json
    assert (PRIMARY_FIELD in result["message"], SECONDARY_FIELD in result["warnings"][0]) == (True, True)


@pytest.mark.parametrize(
    "arguments", ["copy", "copy --into primary", "copy --target-name far --into primary"]
)
def test_a_copy_from_a_fallback_into_a_full_primary_target_names_that_one(command, world, full, arguments):
    configure(world, fallback=True)
    full.add(world.target.name)
    assert command("backup", "-o", "json").json["target"] == "far"
    assert fields(command(*arguments.split())) == {PRIMARY_FIELD}


@pytest.mark.parametrize("by_url", [True, False], ids=["--into URL", "spec.backup.copy"])
def test_a_full_target_without_a_retention_field_gets_no_advice_to_prune(command, world, full, by_url):
    copy = {"schedule": "@daily", "target": place(world, "far")}
    world.configure(world.document(retention={"maxCount": 9}, copy=copy))
    world.add(0)
    full.add("far")
    answer = command("copy", *(("--into", (world.folder / "far").as_uri()) if by_url else ()))
    assert (answer.code, fields(answer), "prune" in answer.out) == (5, set(), False)


@pytest.mark.parametrize("arguments", ["check", "pin latest --target-name far"])
def test_no_other_write_into_a_secondary_target_names_the_primary_retention(command, world, full, arguments):
    configure(world)
    world.add(0)
    command("copy")
    full.add("far")
    answer = command(*arguments.split())
    assert (answer.code, fields(answer), "secondaryTargets" in answer.out + answer.err) == (5, set(), True)
