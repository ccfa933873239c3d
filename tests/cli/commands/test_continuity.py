"""Each target pauses retention after a backup has shrunk or forked, until the user runs `accept`."""

import json
import re
import shlex
import shutil

import pytest
from tests.cli.targets import Targets
from tests.harness.receivers import Hook

TWO = {"retention": {"maxCount": 2}}


@pytest.fixture
def targets(command, world, server, time_machine):
    """Three targets that each keep two backups, and already have two. The cluster has 40 secrets."""
    targets = Targets(command, world, server.cluster, time_machine)
    targets.configure(TWO, spare=TWO | {"fallback": True}, offsite=TWO)
    for number in range(40):
        server.cluster.write(f"team/{number}", {"a": "b"})
    targets.full = {targets.back_up(), targets.back_up()}
    return targets


def test_secondaries_keep_their_backups_after_a_data_loss_if_the_primary_was_emptied(command, targets):
    """The primary target has no earlier backup to compare with, so only the secondaries detect the loss.

    `accept` finds their marks, and the alerts resolve with the next backup.
    """
    targets.cluster.secrets.clear()
    shutil.rmtree(targets.folder("primary"))
    with Hook() as hook:
        first, *_ = (targets.back_up("--notify", hook.address) for _ in range(3))
        assert targets.full <= targets.names("offsite") & targets.names("spare")
        assert f"until you run bao-backup accept {first[-13:-5]}" in targets.answer.err
        assert ("InventoryDropped", "spare") in targets.findings()
        assert command("accept", first, "-o", "json").json["targets"] == ["spare", "offsite"]
        targets.back_up("--notify", hook.address)
        states = [state for state, code, _ in hook.notifications() if code == "InventoryDropped"]
    assert states == ["firing", "firing", "resolved", "resolved"]
    assert (len(targets.names("offsite")), targets.findings()) == (2, set())


def test_after_a_data_loss_secondaries_get_only_the_protected_and_the_newest_backups(targets):
    """The hold protects the shrunk backup and the last ones before it. A new target gets them, too.

    Each secondary target keeps two backups, and the primary target keeps all. `health` expects no other
    copies.
    """
    targets.configure({}, offsite=TWO)
    before = {targets.back_up(), targets.back_up()}
    targets.cluster.secrets.clear()
    marked = targets.back_up()
    targets.configure({}, offsite=TWO, new=TWO)
    *_, previous, last = (targets.back_up() for _ in range(3))
    assert targets.names("offsite") == targets.names("new") == {*before, marked, previous, last}
    assert {code for code, _ in targets.findings()} == {"InventoryDropped"}


@pytest.mark.parametrize("accepted", ["before", "after"])
def test_a_target_that_missed_the_shrunk_backup_marks_the_next_one_unless_accepted(
    command, targets, accepted
):
    """The shrunk backup is never copied, because the primary target finds it damaged.

    If it is accepted before the next backup, the target that missed it marks nothing. If it is accepted
    later, the mark is cleared by the following backup run.
    """
    targets.cluster.secrets.clear()
    with targets.down("offsite"):
        first = targets.back_up()
        targets.folder("primary").joinpath(first).write_bytes(b"damaged")
        assert command("verify", first, "--target-name", "primary").code == 6
        if accepted == "before":
            assert command("accept", first).code == 0
    later = targets.back_up()
    assert targets.marks("offsite") == (set() if accepted == "before" else {later})
    if accepted == "after":
        assert command("accept", first, "--target-name", "primary").code == 0
        assert targets.marks("offsite") == {later}
    targets.back_up()
    assert (targets.marks("offsite"), targets.full & targets.names("offsite")) == (set(), set())


def test_accepting_a_loss_keeps_the_hold_in_a_target_that_saw_a_larger_loss(command, targets):
    """The offsite target was down during two data losses, and keeps its full backup after `accept`.

    The primary target was emptied before the first loss, so only the second one was accepted.
    """
    for number in range(40, 200):
        targets.cluster.write(f"team/{number}", {"a": "b"})
    full = targets.back_up()
    with targets.down("offsite"), targets.down("spare"):
        shutil.rmtree(targets.folder("primary"))
        for left in (30, 0):
            for number in range(left, 200):
                targets.cluster.secrets.pop(f"team/{number}", None)
            last = targets.back_up()
        assert command("accept", last).code == 0
    for _ in range(3):
        targets.back_up()
    assert full in targets.names("offsite")


def test_a_fork_is_reported_and_holds_all_backups_in_all_targets_until_accepted(command, targets):
    """Both sides of the fork may keep making backups, and neither must push out those of the other."""
    production = targets.cluster.index
    targets.cluster.index = 30
    with Hook() as hook:
        forked = targets.back_up("--notify", hook.address)
        assert hook.notifications() == [("firing", "ClusterForked", "default/prod")]
    sides = f"{forked} has forked: its Raft index 30 is behind {production} in {max(targets.full)}"
    assert sides in targets.answer.err
    assert sides in command("health", "--max-age", "1h").out
    assert " forked " in command("list").out
    of_copy = targets.back_up()
    targets.cluster.index = production + 5
    later = {targets.back_up() for _ in range(3)}
    assert command("prune").code == 0
    for name in ("primary", "spare", "offsite"):
        assert (targets.names(name), targets.marks(name)) == (
            {*targets.full, forked, of_copy, *later},
            {forked},
        )
    assert targets.findings() == {("ClusterForked", "")}
    assert "which has forked" in command("show", max(later)).out
    assert "retention continues" in command("accept", forked).out
    targets.back_up()
    for name in ("primary", "offsite"):
        assert (len(targets.names(name)), targets.full & targets.names(name)) == (3, {max(targets.full)})
    assert targets.findings() == set()


@pytest.mark.parametrize("marked_target", ["primary", "spare"])
@pytest.mark.parametrize("also_shrunk", [False, True])
def test_accepting_a_fork_pins_the_backup_before_it(command, targets, marked_target, also_shrunk):
    """The shrunk case matters because its hints recommend `accept`, which releases a fork's hold as well."""
    if marked_target != "primary":
        shutil.rmtree(targets.folder("primary"))
    if also_shrunk:
        targets.cluster.secrets.clear()
    targets.cluster.index = 30
    assert command("accept", targets.back_up()).code == 0
    for _ in range(3):
        targets.back_up()
    assert targets.full & targets.names(marked_target) == {max(targets.full)}


@pytest.mark.parametrize("fallback_took_the_fork", [False, True])
def test_accepting_a_fork_pins_the_last_backup_that_a_fallback_took_before_it(
    command, targets, fallback_took_the_fork
):
    """So it does the older backup that the primary target's mark names."""
    with targets.down("primary"):
        last = targets.back_up()
        targets.cluster.index = 30
        if fallback_took_the_fork:
            targets.back_up()
    assert command("accept", targets.back_up()).code == 0
    for _ in range(3):
        targets.back_up()
    assert {last, *targets.full} & targets.names("primary") == {last, max(targets.full)}


def test_accept_pins_no_stale_backup_if_the_primary_was_down_throughout_the_recovery(command, targets):
    """The fallback has no earlier backup, so it marks none of the stale ones that it takes."""
    shutil.rmtree(targets.folder("spare"))
    targets.cluster.index = 30
    with targets.down("primary"):
        stale = {targets.back_up(), targets.back_up()}
    assert targets.marks("spare") == set()
    marked = targets.back_up()
    assert stale <= targets.names("primary")
    assert command("accept", marked).code == 0
    assert targets.having("primary", "*.pinned-*") == {max(targets.full)}
    assert targets.having("spare", "*.pinned-*") == set()


@pytest.mark.parametrize("report", ["backup", "next backup", "notification", "health"])
@pytest.mark.parametrize("marked_target", ["primary", "spare"])
@pytest.mark.parametrize("also_shrunk", [False, True])
def test_pasting_the_printed_accept_keeps_the_backup_before_the_fork(
    command, targets, report, marked_target, also_shrunk
):
    if marked_target != "primary":
        shutil.rmtree(targets.folder("primary"))
    if also_shrunk:
        targets.cluster.secrets.clear()
    targets.cluster.index = 30
    with Hook() as hook:
        targets.back_up("--notify", hook.address)
    if report == "next backup":
        targets.back_up()
    text = targets.answer.err
    if report == "notification":
        text = "\n".join(json.loads(request.body)["text"].replace("\\", "") for request in hook.accepted)
    if report == "health":
        text = command("health", "--max-age", "1h", "--json").out
    printed = re.search(r'bao-backup (accept [^;,"\n]*)', text)[1]
    pasted = command(*shlex.split(printed), config=None)
    assert (pasted.code, "warning" in pasted.err) == (0, False), pasted.err
    for _ in range(3):
        targets.back_up()
    assert targets.full & targets.names(marked_target) == {max(targets.full)}


def test_accept_with_no_pin_ends_the_hold_and_releases_the_backup_before_the_fork(command, targets):
    targets.cluster.index = 30
    assert command("accept", targets.back_up(), "--no-pin").code == 0
    targets.back_up()
    assert [targets.full & targets.names(name) for name in ("primary", "spare", "offsite")] == [set()] * 3


def test_accept_fails_if_it_cannot_pin_and_each_way_out_works_as_pasted(command, targets):
    """A backup without a receipt cannot be pinned."""
    earlier = max(targets.full)
    targets.configure(TWO)
    targets.cluster.index = 30
    forked = targets.back_up()
    targets.folder("primary").joinpath(f"{earlier}.json").unlink()
    refused = command("accept", forked)
    assert (refused.code, targets.marks("primary")) == (1, {forked})
    verify, pin, _, without_pin = re.findall(r"bao-backup (.*?)(?: first|$)", refused.err, re.MULTILINE)
    for line in (verify, pin, without_pin):
        assert command(*shlex.split(line), config=None).code == 0
    assert (targets.marks("primary"), targets.having("primary", "*.pinned-*")) == (set(), {earlier})


def test_pinning_a_backup_without_a_receipt_prints_a_verify_command_that_makes_it_possible(command, targets):
    earlier = max(targets.full)
    targets.configure(TWO)
    targets.folder("primary").joinpath(f"{earlier}.json").unlink()
    (verify,) = re.findall(r"bao-backup (verify .*) first", command("pin", earlier).err)
    assert command(*shlex.split(verify), config=None).code == 0
    assert command("pin", earlier).code == 0


def test_accept_adds_no_pin_if_the_backup_before_the_fork_is_pinned(command, targets):
    """The manual's procedure pins that backup first."""
    assert command("pin", max(targets.full)).code == 0
    targets.cluster.index = 30
    accepted = command("accept", targets.back_up())
    assert (accepted.code, accepted.err) == (0, "")


def test_accepting_a_loss_without_a_fork_does_not_warn(command, targets):
    """The user has reviewed the loss, so the earlier backups need no pin."""
    targets.cluster.secrets.clear()
    accepted = command("accept", targets.back_up())
    assert (accepted.code, accepted.err) == (0, "")


def test_a_fork_during_a_primary_outage_is_marked_everywhere_and_one_accept_clears_it(command, targets):
    """The fallback marks the fork first. The primary target detects it by itself when it returns."""
    targets.cluster.index = 30
    with targets.down("primary"):
        first, _ = targets.back_up(), targets.back_up()
    assert targets.marks("spare") == targets.marks("offsite") == {first}
    own = targets.back_up()
    assert targets.marks("primary") == {own}
    assert command("accept", own).code == 0
    assert [targets.marks(name) for name in ("primary", "spare", "offsite")] == [set()] * 3


def test_backups_copied_out_of_order_are_not_marked_as_shrunk_or_forked(command, targets):
    """The late copies arrive after a backup with a higher Raft index and more data."""
    targets.configure({}, offsite={})
    with targets.down("offsite"):
        for number in range(3):
            for entry in range(50 * number):
                targets.cluster.write(f"more/{number}/{entry}", {"a": "b"})
            last = targets.back_up()
    assert command("copy", "--since", last[:20]).code == command("copy").code == 0
    assert (targets.names("offsite"), targets.marks("offsite")) == (targets.names("primary"), set())


@pytest.mark.parametrize("event", ["loss", "fork"])
def test_a_loss_or_fork_right_after_a_primary_outage_is_marked_in_every_target(targets, event):
    """The drop shows only against the backup that the fallback took during the outage.

    Every target marks the first backup after the drop, and keeps the fallback's backup.
    """
    with targets.down("primary"):
        for number in range(100):
            targets.cluster.write(f"new/{number}", {"a": "b"})
        fuller = targets.back_up()
    if event == "fork":
        targets.cluster.index -= 50
    else:
        for number in range(100):
            del targets.cluster.secrets[f"new/{number}"]
    first, *_ = (targets.back_up() for _ in range(4))
    for name in ("primary", "spare", "offsite"):
        assert (fuller in targets.names(name), targets.marks(name)) == (True, {first}), name


def test_the_offsite_target_keeps_the_only_copy_of_data_that_the_cluster_later_lost(targets):
    """The fallback took that backup while the primary target was down, and was then emptied.

    The copy survives three more backups, and `health` reports the loss for the offsite target.
    """
    with targets.down("primary"):
        for number in range(100):
            targets.cluster.write(f"new/{number}", {"a": "b"})
        fuller = targets.back_up()
    shutil.rmtree(targets.folder("spare"))
    for number in range(100):
        del targets.cluster.secrets[f"new/{number}"]
    for _ in range(3):
        targets.back_up()
    assert fuller in targets.names("offsite")
    assert targets.findings() == {("InventoryDropped", "offsite")}
