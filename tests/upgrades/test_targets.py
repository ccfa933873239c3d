"""What 0.3.0 stored in several targets: encrypted copies, a fallback's backup, holds and a history."""

import json
import os
import shutil
from datetime import datetime, timedelta

import pytest
from tests.harness.age import age
from tests.upgrades.releases import RELEASES, SECRET, SECRET_VERSIONS, lost, several_targets

RECORDED = RELEASES / "d77a645b"
IDENTITY = RECORDED / "identity.txt"
TARGETS = ("primary", "spare", "offsite")


def listed(target):
    """The target's backups, newest first, as that release listed them."""
    return json.loads((RECORDED / "targets" / f"{target}.json").read_text())["backups"]


@pytest.fixture(autouse=True)
def targets(world, time_machine):
    """The folder with the recorded targets, a week later."""
    folder = shutil.copytree(RECORDED / "targets", world.folder / "targets")
    for target in TARGETS:
        for backup in listed(target):
            written = datetime.fromisoformat(backup["modified"]).timestamp()
            os.utime(folder / target / backup["key"], (written, written))
    recipient = IDENTITY.read_text().partition("public key: ")[2].split()[0]
    world.configure(several_targets(world, folder, {"recipients": [recipient]}))
    time_machine.move_to(datetime.fromisoformat(listed("primary")[0]["taken"]) + timedelta(days=7))
    return folder


@pytest.mark.parametrize("target", TARGETS)
def test_each_target_is_listed_verified_and_opened(command, target):
    """By itself."""
    alone = ("--target-name", target, "--output", "json")
    assert lost(listed(target), command("list", *alone).json["backups"]) == []
    verdicts = command("verify", "--all", "--identity", str(IDENTITY), *alone).json
    assert [verdict["verdict"] for verdict in verdicts] == ["Proven"] * len(listed(target))
    keys = ("--unseal-keys", str(RECORDED / "unseal-keys.txt"), "--identity", str(IDENTITY))
    secret = command("secrets", "get", "latest", SECRET, *keys, *alone).json
    assert secret["data"]["data"] == SECRET_VERSIONS[-1]


@pytest.mark.system
def test_age_opens_the_encrypted_copy(targets):
    """It holds the primary target's bytes."""
    key = listed("primary")[0]["key"]
    opened = age("--decrypt", "--identity", IDENTITY, targets / "offsite" / f"{key}.age")
    assert opened == (targets / "primary" / key).read_bytes()


def test_the_history_names_what_was_pruned_and_discarded(command):
    """The report has them beside the stored backups."""
    report = command("report", "--target-name", "primary", "--output", "json").json
    deleted = {backup["key"].removesuffix(".age") for backup in listed("offsite")[-2:]}
    assert deleted <= {backup["key"] for backup in report["deleted"]}
    assert report["rejected"] == []
