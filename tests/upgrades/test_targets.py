"""The current version reads the multi-target setups of earlier releases.

They contain encrypted copies, a fallback's backup, holds and a history.
"""

import json
import os
import shutil
from datetime import datetime, timedelta

import pytest
from pyrage import x25519
from tests.harness.age import age
from tests.upgrades.releases import RELEASES, SECRET, SECRET_VERSIONS, having, lost, several_targets

TARGETS = ("primary", "spare", "offsite")


def listed(recorded, target):
    """Return the target's backups, newest first, as the recorded release listed them."""
    return json.loads((recorded / "targets" / f"{target}.json").read_text())["backups"]


@pytest.fixture(params=having("targets"))
def recorded(request):
    """Return the recording of each release in turn."""
    return RELEASES / request.param


@pytest.fixture(autouse=True)
def targets(recorded, world, time_machine):
    """Copy and configure the recorded targets, set the clock to a week later, and return their folder."""
    folder = shutil.copytree(recorded / "targets", world.folder / "targets")
    for target in TARGETS:
        for backup in listed(recorded, target):
            written = datetime.fromisoformat(backup["modified"]).timestamp()
            os.utime(folder / target / backup["key"], (written, written))
    private_key = (recorded / "identity.txt").read_text().split()[-1]
    recipient = str(x25519.Identity.from_str(private_key).to_public())
    world.configure(several_targets(world, folder, {"recipients": [recipient]}))
    time_machine.move_to(datetime.fromisoformat(listed(recorded, "primary")[0]["taken"]) + timedelta(days=7))
    return folder


@pytest.mark.parametrize("target", TARGETS)
def test_each_target_of_an_earlier_release_can_be_listed_verified_and_read_alone(recorded, command, target):
    alone = ("--target-name", target, "--output", "json")
    assert lost(listed(recorded, target), command("list", *alone).json["backups"]) == []
    verdicts = command("verify", "--all", "--identity", str(recorded / "identity.txt"), *alone).json
    assert [verdict["verdict"] for verdict in verdicts] == ["Proven"] * len(listed(recorded, target))
    keys = ("--unseal-keys", str(recorded / "unseal-keys.txt"), "--identity", str(recorded / "identity.txt"))
    secret = command("secrets", "get", "latest", SECRET, *keys, *alone).json
    assert secret["data"]["data"] == SECRET_VERSIONS[-1]


@pytest.mark.system
def test_the_age_tool_decrypts_an_old_offsite_copy_to_the_primary_targets_bytes(recorded, targets):
    key = listed(recorded, "primary")[0]["key"]
    opened = age("--decrypt", "--identity", recorded / "identity.txt", targets / "offsite" / f"{key}.age")
    assert opened == (targets / "primary" / key).read_bytes()


def test_report_lists_backups_that_an_earlier_release_pruned_or_discarded_as_deleted(recorded, command):
    report = command("report", "--target-name", "primary", "--output", "json").json
    deleted = {backup["key"].removesuffix(".age") for backup in listed(recorded, "offsite")[-2:]}
    assert deleted <= {backup["key"] for backup in report["deleted"]}
    assert report["rejected"] == []
