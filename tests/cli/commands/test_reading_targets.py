"""With a document, reading commands see all targets. The primary and the fallbacks decide `latest`."""

import shlex
import shutil
from datetime import UTC, datetime

import pytest
import yaml
from tests.cli.commands.restore.world import NEW, OLD, RestoreWorld
from tests.cli.world import World, receipt_of
from tests.core.barrier.altered import altered, write_keys
from tests.core.barrier.test_genuine import KEY


@pytest.fixture
def targets(world):
    """A function that adds the fallback `near` and the secondary `far`, and returns a World for each."""

    def add():
        document = yaml.safe_load(world.config.read_text())
        worlds = {name: World(world.folder / name) for name in ("near", "far")}
        for each in worlds.values():
            each.target.mkdir(parents=True)
        document["spec"]["backup"]["secondaryTargets"] = [
            {
                "name": name,
                "fallback": name == "near",
                "target": {"provider": "file", "path": str(each.target)},
            }
            for name, each in worlds.items()
        ]
        world.configure(document)
        return worlds.values()

    return add


def latest(command, *options):
    """Return the key that `latest` resolves to."""
    return command("show", "latest", "-o", "json", *options).json["key"]


def damage(command, world, key):
    """Flip a bit, and let verify record it."""
    body = bytearray((world.target / key).read_bytes())
    body[len(body) // 2] ^= 1
    (world.target / key).write_bytes(body)
    assert command("verify", key).code == 6


def test_list_shows_which_targets_have_each_backup_and_which_is_unavailable(command, world, targets):
    near, far = targets()
    first, _, own = world.add(0), far.add(0), near.add(1)
    listed = command("list", "-o", "json").json
    assert {each["key"]: list(each["targets"]) for each in listed["backups"]} == {
        own: ["near"],
        first: ["primary", "far"],
    }
    assert "primary, far" in command("list").out
    assert [
        each["key"] for each in command("list", "--target-name", "far", "-o", "json").json["backups"]
    ] == [first]
    shutil.rmtree(near.target)
    answer = command("list", "-o", "json")
    assert (answer.json["silentTargets"], "near is unavailable" in answer.err) == (["near"], True)


def test_only_the_primary_and_the_fallback_decide_which_backup_is_latest(command, world, targets):
    """A backup that only another secondary target has must be selected by its key or its target."""
    near, far = targets()
    first, planted = world.add(0), far.add(5)
    assert latest(command) == first == command("list", "--latest", "-o", "json").json["backups"][0]["key"]
    assert latest(command, "--target-name", "far") == planted
    assert command("show", planted, "-o", "json").json["key"] == planted
    own = near.add(1)
    assert latest(command) == own
    world.add(2)
    assert latest(command) not in {own, planted}


def test_pin_and_verify_by_url_act_on_the_copy_in_that_urls_target(command, world, targets):
    """A verdict on the primary target's backup says nothing about the copy that the user named."""
    _, far = targets()
    key = world.add(0)
    shutil.copytree(world.target, far.target, dirs_exist_ok=True)
    url = f"file://{far.target}/{key}"
    assert command("pin", url).code == 0
    assert [bool(list(each.target.rglob("*pin*"))) for each in (world, far)] == [False, True]
    body = (far.target / key).read_bytes()
    (far.target / key).write_bytes(body[:-20] + bytes(20))
    assert (command("verify", url).code, command("verify", f"file://{world.target}/{key}").code) == (6, 0)


def paste(command, answer):
    """Run the command that the error recommends."""
    return command(*shlex.split(answer.err.rpartition("run: bao-backup ")[2]), config=None)


@pytest.mark.parametrize("down", [False, True])
def test_a_url_of_a_missing_copy_exits_5_and_suggests_the_backup_that_exists(command, world, targets, down):
    """`verify` is given the URL of a backup in a secondary target that lacks it or is down.

    The error names that target, and the suggested command succeeds.
    """
    _, far = targets()
    key = world.add(0)
    if down:
        shutil.rmtree(far.target)
    answer = command("verify", f"file://{far.target}/{key}")
    assert answer.code == 5
    assert (
        f"{far.target}" if down else "the target far, which its URL names, does not have it"
    ) in answer.error_line
    assert paste(command, answer).code == 0


def test_restore_and_discard_refuse_a_secondarys_url_until_target_name_is_given(
    command, world, server, targets
):
    """Both commands work on one target, and a URL alone does not select it."""
    site = RestoreWorld(world, server, command)
    _, far = targets()
    shutil.copytree(world.target, far.target, dirs_exist_ok=True)
    url = f"file://{far.target}/{site.key}"
    assert command("restore", url, "--dry-run").error_line.endswith("give --target-name far")
    assert command("restore", url, "--dry-run", "--target-name", "far").code == 0
    (far.target / site.key).unlink()
    refused = command("discard", url, "--yes")
    assert (refused.code, paste(command, refused).code) == (1, 0)
    assert [(each.target / f"{site.key}.json").exists() for each in (world, far)] == [True, False]


@pytest.mark.parametrize("several", [False, True])
@pytest.mark.parametrize(
    "arguments",
    ["show", "verify", "inspect", "pin", "unpin", "accept", "discard --yes", "download", "diff latest"],
)
def test_a_backup_url_in_an_unconfigured_store_exits_1_and_changes_nothing(
    command, world, targets, arguments, several
):
    """A command such as `show` or `discard` must not use its own target's backup of that key instead."""
    if several:
        targets()
    key = world.add(0)
    before = sorted(world.target.rglob("*"))
    answer = command(*arguments.split(), f"s3://elsewhere/{key}", *["out.snap"] * (arguments == "download"))
    assert (answer.code, sorted(world.target.rglob("*"))) == (1, before)
    assert f"its URL names s3://elsewhere, but the selected target is file://{world.target}" in answer.err


@pytest.mark.parametrize("name", ["near", "far"])
@pytest.mark.parametrize("same", [True, False])
def test_a_copy_is_read_in_place_of_a_damaged_backup_only_if_it_has_the_same_digest(
    command, world, targets, name, same
):
    """If the digests differ, `download latest` takes the previous backup, and a download by key fails."""
    other = dict(zip(("near", "far"), targets(), strict=True))[name]
    older, key = world.add(0), world.add(1)
    expected = (world.target / (key if same else older)).read_bytes()
    other.add(1, body=expected)
    damage(command, world, key)
    answer = command("download", "latest", "file.snap")
    assert (answer.code, (world.folder / "file.snap").read_bytes()) == (0, expected)
    assert (f"in the target {name}" in answer.err) == same
    assert (command("download", key, "named.snap").code == 0) == same


def test_a_mismatched_copy_does_not_hide_the_fallbacks_older_good_backup(command, world, server, targets):
    """The fallback's newest backup has the wrong digest, so it cannot replace the damaged original.

    Its previous backup is newer than any good one in the primary target, and is therefore `latest`.
    """
    site = RestoreWorld(world, server, command)
    near, _ = targets()
    world.add(0)
    shutil.copytree(world.target, near.target, dirs_exist_ok=True)
    for file in world.target.glob(f"{site.key}*"):
        file.unlink()
    later = command("backup", "--target-name", "primary", "-o", "json").json["key"]
    other = (near.target / site.key).read_bytes()
    (near.target / later).write_bytes(other)
    (near.target / f"{later}.json").write_bytes(receipt_of(later, other, datetime.now(UTC)))
    damage(command, world, later)
    assert latest(command) == site.key
    restored = command("restore", "--latest", "--yes", "-o", "json")
    assert (restored.code, site.key in restored.out, site.data["x"]) == (0, True, OLD)


def test_copy_from_a_secondary_into_the_primary_repairs_a_damaged_backup(command, world, targets):
    _, far = targets()
    key, _ = world.add(0), far.add(0)
    damage(command, world, key)
    assert command("copy", "--target-name", "far", "--into", "primary").code == 0
    assert command("verify", key).code == 0


@pytest.mark.usefixtures("server")
def test_a_copy_counts_as_verified_only_after_it_was_read_in_its_own_target(command, world, targets):
    """`verify: Full` counts only in the target that took the backup."""
    world.configure(world.document(verify="Full"))
    targets()

    def verified():
        report = command("report", "-o", "json").json
        return [each["totals"]["verified"] for each in (report, *report["secondaryTargets"].values())]

    assert command("backup").code == 0
    assert verified() == [1, 0, 0]
    assert ["verified", "no"] in map(
        str.split, command("show", "latest", "--target-name", "far").out.splitlines()
    )
    assert command("scrub", "--target-name", "far").code == 0
    assert verified() == [1, 0, 1]
    assert command("backup", "--target-name", "near").code == 0
    assert verified()[1] == 1


def test_scrub_report_and_check_give_a_result_for_each_target(command, world, targets):
    """A failure in a secondary target sets the exit code of the scrub."""
    near, far = targets()
    key, _, _ = world.add(0), near.add(0), far.add(0)
    (far.target / key).write_bytes(bytes(len((far.target / key).read_bytes())))
    scrub = command("scrub", "-o", "json", "--every-days", "1")
    assert (scrub.code, list(scrub.json["secondaryTargets"])) == (6, ["near", "far"])
    report = command("report", "--since", "2020-01-01", "-o", "json").json
    good = [each["backups"][0]["good"] for each in (report, *report["secondaryTargets"].values())]
    assert good == [True, True, False]
    shutil.rmtree(near.target)
    checked = command("check", "-o", "json").json["secondaryTargets"]
    assert [checked[name]["exitCode"] for name in ("near", "far")] == [5, 0]
    assert {line["name"]: line["state"] for line in checked["far"]["lines"]}["login"] == "Skipped"
    assert [row.split()[0] for row in command("check").out.splitlines() if row].count("serverClock") == 1


def test_prune_with_max_count_prunes_only_the_primary_and_without_it_each_target(command, world):
    """Without the option, each target is pruned by its own retention policy."""
    far = World(world.folder / "far")
    own = {
        "name": "far",
        "retention": {"maxCount": 3},
        "target": {"provider": "file", "path": str(far.target)},
    }
    world.configure(world.document(retention={"maxCount": 4}, secondaryTargets=[own]))
    for day in range(5):
        world.add(day), far.add(day)

    def counts():
        return [len(list(each.target.rglob("*.snap"))) for each in (world, far)]

    assert (command("prune", "--max-count", "2").code, counts()) == (0, [2, 5])
    assert (command("prune").code, counts()) == (0, [2, 3])


def test_a_secondary_targets_iam_policy_allows_deleting_only_if_it_has_a_retention(command, world):
    def actions(**own):
        secondary = {"name": "far", "target": {"bucket": "far"}, **own}
        world.configure(world.document(secondaryTargets=[secondary]))
        printed = command("policy", "store", "--target-name", "far", "-o", "json").json
        statements = printed["store"]["files"]["store-policy.json"]["Statement"]
        return {
            action
            for each in statements
            if str(each["Resource"]).endswith("prod/*")
            for action in each["Action"]
        }

    assert actions(retention={"maxCount": 3}) - actions() >= {"s3:DeleteObject"}
    assert "s3:PutObject" in actions()


def test_with_the_primary_down_restore_uses_the_fallback_by_key_but_refuses_latest(
    command, world, server, targets
):
    """An unattended restore cannot determine `latest` while an authoritative target is unavailable.

    Once the primary target is back, even if empty, --latest restores from the fallback.
    """
    site = RestoreWorld(world, server, command)
    near, _ = targets()
    shutil.copytree(world.target, near.target, dirs_exist_ok=True)
    shutil.rmtree(world.target)
    stopped = command("restore", "--latest", "--yes")
    assert (stopped.code, "--target-name" in stopped.error_line, site.data["x"]) == (5, True, NEW)
    assert (command("restore", "--key", site.key, "--yes").code, site.data["x"]) == (0, OLD)
    assert any("pre-restore" in name for name in near.files())
    world.target.mkdir()
    site.cluster.write("x", dict(NEW))
    answer = command("restore", "--latest", "--yes")
    assert (answer.code, site.data["x"], "in the target near" in answer.err) == (0, OLD, True)


def test_the_html_report_has_a_section_per_target_and_exits_5_if_one_is_unavailable(command, world, targets):
    near, far = targets()
    first, own = world.add(0), near.add(1)
    shutil.rmtree(far.target)
    answer = command("report", "-o", "html", "--since", "2000-01-01")
    _, primary, of_near, of_far = answer.out.split("<h2>Measurements in the target ")
    assert (first in primary, own in primary, own in of_near) == (True, False, True)
    assert (answer.code, "Unknown" in of_far, str(far.target) in of_far) == (5, True, True)


def test_without_the_primary_the_html_report_shows_the_others_and_an_unknown_verdict(command, world, targets):
    """If no target is available, there is no page at all."""
    near, far = targets()
    own = near.add(1)
    shutil.rmtree(world.target)
    answer = command("report", "-o", "html", "--since", "2000-01-01")
    top, primary, of_near, _ = answer.out.split("<h2>Measurements in the target ")
    assert (answer.code, "verdict unknown" in top, own in of_near) == (5, True, True)
    assert (primary.startswith("primary"), "Unknown" in primary) == (True, True)
    for each in (near, far):
        shutil.rmtree(each.target)
    answer = command("report", "-o", "html")
    assert (answer.code, answer.out) == (5, "")


def test_restore_find_out_reads_the_backup_and_the_safety_backup_from_different_targets(
    command, world, server, targets
):
    """--find-out needs both, since it compares them with the server's data to see if a restore worked."""
    site = RestoreWorld(world, server, command)
    near, far = targets()
    shutil.copytree(world.target, far.target, dirs_exist_ok=True)
    shutil.rmtree(world.target)
    assert command("restore", "--key", site.key, "--yes").code == 0
    (safety,) = (name for name in near.files() if name.endswith(".snap"))
    world.target.mkdir()
    answer = command("restore", "--find-out", "--key", site.key, "--former", safety, "-o", "json")
    assert (answer.code, answer.json["comparison"]["withBefore"]) == (0, True)


def test_secrets_history_covers_the_backups_of_all_targets_without_duplicates(command, world, targets):
    """A copy is read in place of a damaged backup."""
    near, far = targets()
    body = altered({})
    keys = [far.add(0, body=body), world.add(1, body=body), near.add(2, body=body)]
    far.add(1, body=body)
    damage(command, world, keys[1])
    unseal = write_keys(world.folder / "keys", KEY)
    found = command("secrets", "history", "secret/app/7", "--unseal-keys", unseal, "-o", "json").json
    assert (found["backups"], found["notOpened"]) == (keys, [])


def test_pin_latest_pins_a_backup_that_only_the_fallback_has(command, world, targets):
    """This matters because `latest` should mean the same backup as in a restore."""
    near, _ = targets()
    world.add(0)
    own = near.add(1)
    assert command("pin", "latest", "-o", "json").json["key"] == own
    assert "pinned" in command("list", "--target-name", "near").out
    assert command("unpin", own).code == 0


def test_verify_all_reads_every_target_and_exits_6_for_damage_in_a_secondary(command, world, targets):
    near, far = targets()
    key, _, _ = (each.add(0) for each in (world, near, far))
    assert command("verify", "--all").code == 0
    (far.target / key).write_bytes((far.target / key).read_bytes()[:-1] + b"x")
    answer = command("verify", "--all", "-o", "json")
    verdicts = {each["target"]: each["verdict"] for each in answer.json}
    assert (answer.code, verdicts) == (6, {"primary": "Proven", "near": "Proven", "far": "Failed"})
