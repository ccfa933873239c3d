"""`discard`: a good backup is removed only with --good, the last one never, and the report remembers it."""

from __future__ import annotations

import json
import re
import shlex
import socket
from datetime import UTC, datetime

import pytest
from tests.cli.commands.test_changed_documents import signing
from tests.cli.commands.test_verify import flip
from tests.cli.conftest import move_to_closed_port
from tests.cli.world import DAY, FIRST, both
from tests.core.barrier.altered import altered, flipped, write_keys
from tests.core.barrier.test_genuine import KEY, RECORDS
from tests.core.snapshot.archives import GENUINE
from tests.fakes.store import Fault, FaultyStore
from tests.harness.age import key_pair

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.system import SystemClock
from bao_backup.core.attestations.predicates import DamagedBackup
from bao_backup.core.attestations.statement import AttestationKind, encode_attestation
from bao_backup.core.catalog.names import attestation_key, display_id, pin_key, receipt_key
from bao_backup.core.catalog.unmanaged import format_discard_preview
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectLockedError, StorageFullError, StorageUnavailableError
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.executor.discard import DiscardRequest, discard_backups
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.retention.prune import BATCH_SIZE
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.progress import LogReporter

LATER = datetime(2999, 1, 1, tzinfo=UTC)
POLICY = b"sys/policy/default"


@pytest.fixture
def bad(command, world):
    """The key of a backup that is recorded as damaged."""
    key = world.add(0)
    flip(world.target / key, -20)
    assert f"bao-backup discard {display_id(key)}" in command("verify", key).out
    return key


def traces(command):
    """What the report says was discarded."""
    releases = command("report", "--since", "2020-01-01", "-o", "json").json["releases"]
    return [(each["backup"], each["reason"]) for each in releases if each["kind"] == "discarded"]


def plant(world, key, reason):
    """Write a mark, as anybody may who can write to the bucket."""
    time = datetime.fromtimestamp(int((world.target / key).stat().st_mtime), UTC)
    mark = DamagedBackup(time=time, found=time, reason=reason, message="planted", tool="")
    body = encode_attestation(AttestationKind.DAMAGED, key, "0" * 64, mark)
    (world.target / attestation_key(key, "damaged", time)).write_bytes(body)


def discard(world, key, *faults, meanwhile=lambda: None, good=False):
    """Discard through a store with these faults. `meanwhile` runs while the person is asked."""
    target = parse_target_url(f"file://{world.target}")
    store = FaultyStore(open_store(target, {}), faults)
    selected = SelectedBackups(OpenTarget(store, target, CredentialFiles()), "default", "prod")
    context = RunContext(SystemClock(), Cancellation(SystemClock()), LogReporter())
    request = DiscardRequest([selected], [key], by="a", reason="r", drill_request_for=None, allow_good=good)
    for error in discard_backups(request, context, lambda _: meanwhile()).errors:
        raise error


@pytest.mark.parametrize("state", ["damaged", "lost", "without a receipt"])
def test_a_bad_backup_goes_and_leaves_a_trace(command, world, bad, state):
    """Scrubs pass again."""
    good = world.add(1)
    if state != "damaged":
        (world.target / (bad if state == "lost" else receipt_key(bad))).unlink()
    assert command("verify", "--all").code != 0
    assert "--yes" in command("discard", bad).error_line
    answer = command("discard", bad[-13:-5], "--yes", "--reason", "bad disk", "-o", "json")
    assert (answer.code, answer.json["key"]) == (0, bad)
    assert answer.json["damage"] == ("ObjectNotFound" if state == "lost" else "ArchiveCorrupt")
    assert {each for each in world.files() if ".verified-" not in each} == both(good)
    assert (command("scrub").code, command("verify", "--all").code) == (0, 0)
    assert traces(command) == [(bad, "bad disk")]


@pytest.mark.parametrize(
    ("reason", "expected_text"),
    [
        ("", "the backup is good"),
        ("ArchiveCorrupt", "the backup is good"),
        ("RecordsUnreadable", "only its keys"),
        ("MadeUp", "no check here confirms"),
    ],
)
def test_a_mark_alone_deletes_nothing(command, world, reason, expected_text):
    """The backup is whole."""
    key = world.add(0)
    if reason:
        plant(world, key, reason)
    before = world.files()
    assert expected_text in command("discard", key, "--yes").error_line
    assert world.files() == before


def test_an_id_means_the_broken_form_of_a_backup(command, world, bad):
    """A repair into a target with recipients leaves a good encrypted copy beside it."""
    twin = f"{bad}.age"
    for key in both(twin):
        (world.target / key).write_bytes(b"-")
    assert command("discard", display_id(bad), "--yes", "-o", "json").json["key"] == bad
    assert both(twin) <= set(world.files())


def test_a_prefix_must_be_unique_in_all_targets(command, world, bad):
    """`list` shows the other backup, too, so that one may be meant."""
    far, short = world.folder / "far", display_id(bad)
    world.configure(
        world.document(secondaryTargets=[{"name": "far", "target": {"provider": "file", "path": str(far)}}])
    )
    other = far / bad.replace(short, short[:7] + ("1" if short[7] == "0" else "0"))
    other.parent.mkdir(parents=True)
    other.write_bytes(b"-")
    assert "2 backups match" in command("discard", short[:7], "--yes").error_line
    assert bad in world.files()


def test_damage_inside_is_confirmed_with_the_keys(command, world, tmp_path):
    """The same mark on a backup that opens is refused."""
    keys = ("--unseal-keys", write_keys(tmp_path / "keys", KEY))
    good = world.add(0, body=GENUINE.read_bytes())
    broken = world.add(1, body=altered({POLICY: flipped(RECORDS[POLICY])}))
    assert command("prove", broken, *keys).code == 6
    plant(world, good, "RecordsUnreadable")
    assert "the backup is good" in command("discard", good, "--yes", *keys).error_line
    assert command("discard", broken, "--yes", *keys, "-o", "json").json["damage"] == "RecordsUnreadable"
    assert world.files() == both(good)


def test_what_another_program_encrypted_is_not_called_bad(command, world):
    """Nobody has checked it."""
    key = world.add(0, proven=False, body=bytes(range(256)))
    assert "not checked" in command("discard", key, "--yes").error_line
    assert world.files() == {key}


@pytest.mark.parametrize("hold", ["pinned", "shrunk", "does not recognise", "locked"])
def test_a_held_backup_stays(command, world, bad, hold):
    """However bad it is."""
    newer = world.add(1)
    receipt = json.loads((world.target / receipt_key(bad)).read_bytes())
    name, content = {
        "pinned": (pin_key(bad, LATER), {}),
        "shrunk": (attestation_key(newer, "shrunk", FIRST + DAY), {}),
        "does not recognise": (f"{bad}.later.json", {}),
        "locked": (receipt_key(bad), receipt | {"lockedUntil": "2099-01-01T00:00:00Z"}),
    }[hold]
    (world.target / name).write_text(json.dumps(content))
    before = world.files()
    for options in ((), ("--good",)):
        assert hold in command("discard", bad, "--yes", *options).error_line
    assert world.files() == before


@pytest.mark.parametrize("change", ["pinned", "replaced"])
def test_a_change_while_the_person_is_asked_stops_it(world, bad, change):
    """Somebody pins the backup, or repairs it."""
    meanwhile = (world.target / pin_key(bad, LATER)).touch if change == "pinned" else lambda: world.add(0)
    with pytest.raises(BaoBackupError, match=change):
        discard(world, bad, meanwhile=meanwhile)
    assert both(bad) <= world.files()


def test_a_hold_of_the_store_changes_nothing(command, world, bad):
    """No trace says that it was discarded."""
    before = world.files()
    with pytest.raises(ObjectLockedError):
        discard(world, bad, Fault("delete", ObjectLockedError("delete", "a legal hold"), key=bad))
    assert (world.files(), traces(command)) == (before, [])


@pytest.mark.parametrize(("method", "call"), [("delete", 1), ("create", 2), ("delete", 2)])
def test_after_a_fault_it_is_run_again(command, world, bad, method, call):
    """Meanwhile the backup never counts as good."""
    with pytest.raises(StorageUnavailableError):
        discard(world, bad, Fault(method, StorageUnavailableError("ask", "503"), call=call))
    assert command("verify", bad).code != 0
    discard(world, bad)
    assert (world.files(), set(traces(command))) == (set(), {(bad, "r")})


def test_a_full_disk_does_not_stop_it(world, bad, capsys):
    """It says that the trace is missing."""
    discard(world, bad, Fault("create", StorageFullError("write", "no space left"), times=9))
    assert world.files() == set()
    assert "reports will not show" in capsys.readouterr().err


def test_several_good_backups_go_only_with_the_option_and_a_confirmation(command, world):
    """The report knows of them, and sees no gap."""
    *old, newest = (world.add(day) for day in range(3))
    before = world.files()
    refused = command("discard", *old, "--yes")
    unconfirmed = command("discard", *old, "--good")
    mistyped = command("discard", *old, "00000000", "--good", "--yes")
    assert (refused.code, unconfirmed.code, mistyped.code, world.files()) == (1, 1, 5, before)
    assert all(key in unconfirmed.err for key in old)
    answer = command("discard", *map(display_id, old), "--good", "--yes", "--reason", "tests", "-o", "json")
    assert (answer.code, [each["key"] for each in answer.json["discarded"]]) == (0, old)
    assert (world.files(), sorted(traces(command))) == (both(newest), [(key, "tests") for key in old])
    report = command("report", "--since", "2020-01-01", "-o", "json").json
    assert (report["totals"]["good"], report["rejected"], command("scrub").code) == (3, [], 0)


@pytest.mark.parametrize("words", ["--good", "--until 1d", "--good --until 1d latest"])
def test_it_needs_either_backups_or_filters(command, world, words):
    """Nothing means all backups by mistake."""
    keys = [world.add(day) for day in range(2)]
    assert (command("discard", *words.split(), "--yes").code, world.files()) == (1, both(*keys))


@pytest.mark.parametrize("other", ["none", "safety backup", "invalid receipt", "another cluster"])
def test_the_last_good_backup_stays_when_all_are_named(command, world, other):
    """Only a backup that `latest` would mean for the same cluster stands in for it."""
    if other != "none":
        key = world.add(0)
        file = world.target / receipt_key(key)
        if other == "invalid receipt":
            file.write_text("{}")
        elif other == "another cluster":
            receipt = json.loads(file.read_text())
            file.write_text(json.dumps(receipt | {"cluster": receipt["cluster"] | {"id": "former"}}))
        else:
            for path in (file, world.target / key):
                path.rename(path.with_name(f"pre-restore-{path.name}"))
    others = world.files()
    keys = [world.add(day) for day in (1, 2, 3)]
    answer = command("discard", *keys, "--good", "--yes")
    assert (answer.code, world.files()) == (1, others | both(keys[-1]))


def test_the_last_good_backup_stays_if_the_others_go_while_the_person_is_asked(world):
    """Two people discard at once."""
    first, second = world.add(0), world.add(1)
    with pytest.raises(BaoBackupError, match="last good"):
        discard(world, first, good=True, meanwhile=lambda: discard(world, second, good=True))
    assert world.files() == both(first)


def test_a_filter_takes_more_than_a_batch_and_skips_a_pinned_backup(command, world):
    """That is no failure."""
    pinned, *_, newest = (world.add(day - 100) for day in range(BATCH_SIZE + 3))
    (world.target / pin_key(pinned, LATER)).write_text("{}")
    until = f"{FIRST + (BATCH_SIZE - 99) * DAY:%Y-%m-%d}"
    assert command("discard", "--good", "--until", until, "--yes").code == 0
    assert world.files() == both(pinned, newest) | {pin_key(pinned, LATER)}


@pytest.fixture
def copied(command, world):
    """The keys of four backups, which the secondary target has, too."""
    far = world.folder / "far"
    world.configure(
        world.document(secondaryTargets=[{"name": "far", "target": {"provider": "file", "path": str(far)}}])
    )
    far.mkdir()
    keys = [world.add(day) for day in range(4)]
    assert command("copy").code == 0
    return keys


def holders(world, key):
    """Whether the primary and the secondary target have the snapshot."""
    return [(folder / key).exists() for folder in (world.target, world.folder / "far")]


def test_a_good_backup_goes_from_every_target(command, world, copied):
    """Unless one is named, or the primary target keeps the backup. No copy brings it back."""
    (world.target / pin_key(copied[2], LATER)).write_text("{}")
    answer = command("discard", copied[0], "--good", "--yes", "--target-name", "primary")
    assert (answer.code, holders(world, copied[0])) == (0, [False, True])
    assert command("discard", *copied[:3], "--good", "--yes").code == 1
    assert command("discard", "--good", "--until", f"{FIRST + 2 * DAY:%Y-%m-%d}", "--yes").code == 0
    assert holders(world, copied[2]) == [True, True]
    assert command("copy").code == 0
    assert [holders(world, key) for key in copied] == [[False, False]] * 2 + [[True, True]] * 2


def test_the_discard_that_a_copy_prints_means_its_destination(command, world, copied):
    """The target has begun to encrypt, so the repair leaves the damaged plain copy."""
    flip(world.folder / "far" / copied[0], -20)
    assert command("verify", copied[0], "--target-name", "far").code == 6
    encryption = {"recipients": [key_pair(world.folder / "identity.txt").recipient]}
    target = {"provider": "file", "path": str(world.folder / "far"), "encryption": encryption}
    world.configure(world.document(secondaryTargets=[{"name": "far", "target": target}]))
    printed = re.search("bao-backup (discard .*)", command("copy").err)[1]
    assert command(*shlex.split(printed), "--yes", config=None).code == 0
    assert holders(world, copied[0]) == [True, False]


def verdicts(answer):
    """Whether the policy would keep each backup of the list, in its order."""
    lines = (answer.out + answer.err).splitlines()
    return ["would keep" in line for line in lines if ".snap: the policy would" in line]


@pytest.mark.parametrize("options", ["--dry-run", "--dry-run --yes", "", "--yes"])
def test_the_list_has_the_verdict_of_each_targets_policy(command, world, copied, options):
    """Only a confirmed command that is no dry run changes a file."""
    far = {"name": "far", "target": {"provider": "file", "path": str(world.folder / "far")}}
    secondaries = [far | {"retention": {"keepDaily": 3}}]
    world.configure(world.document(retention={"maxCount": 2}, secondaryTargets=secondaries))
    before = set(world.folder.glob("*/default/**/*"))
    answer = command("discard", "--good", *copied[:3], *options.split())
    assert verdicts(answer) == [True, False, False, True, True, False]
    assert answer.code == (0 if options else 1)
    assert (set(world.folder.glob("*/default/**/*")) == before) is (options != "--yes")


@pytest.mark.parametrize("option", ["--dry-run", "--yes"])
@pytest.mark.parametrize(("kept", "counts"), [(1, []), (3, ["2"])])
def test_the_last_line_counts_what_the_policy_still_wants(command, world, option, kept, counts):
    """A verdict in the list alone reads as if the backup were spared."""
    keys = [world.add(day) for day in range(4)]
    world.configure(world.document(retention={"maxCount": kept}))
    answer = command("discard", "--good", *keys[:3], option)
    assert answer.code == 0
    assert re.findall(r"(\d+) backups? that the policy", answer.out.splitlines()[-1]) == counts


def test_no_policy_keeps_everything_and_no_document_has_no_verdict(command, world):
    """A folder that is given by its URL may have a document elsewhere."""
    words = ("discard", "--good", "--dry-run", world.add(0))
    world.add(1)
    assert verdicts(command(*words)) == [True]
    by_url = command(*words, "--target", str(world.target), config=None)
    assert (by_url.code, verdicts(by_url), "unknown" in by_url.out) == (0, [], True)


def test_unsigned_backups_are_judged_as_if_they_counted(command, world, server):
    """Soon after signing was turned on, they are all the earlier months."""
    server.cluster.index = 1000  # no fork
    for day in (-100, -65, -30):
        world.add(day)
    world.configure(world.document(retention={"keepMonthly": 3}, **signing(world, "key")))
    assert command("backup").code == 0
    assert verdicts(command("discard", "--good", "--untrusted", "--dry-run")) == [True, True, False]


def set_cluster_id(world, key, cluster_id):
    """Make the backup that of another cluster."""
    file = world.target / receipt_key(key)
    receipt = json.loads(file.read_text())
    file.write_text(json.dumps(receipt | {"cluster": receipt["cluster"] | {"id": cluster_id}}))


def test_another_cluster_does_not_displace_unsigned_backups(command, world):
    """They are all that is left of the cluster from before a rebuild."""
    for day, cluster_id in enumerate(("old", "old", "new", "new")):
        set_cluster_id(world, world.add(day), cluster_id)
    world.configure(world.document(retention={"maxCount": 1}, **signing(world, "key")))
    assert verdicts(command("discard", "--good", "--cluster-id", "old", "--dry-run")) == [True, False]


@pytest.mark.parametrize("state", ["recovered", "replaced", "down", "hanging"])
def test_the_server_says_which_cluster_is_alive(command, world, server, state):
    """The newest backups are of another one, and displace nothing. The server changes only the warning."""
    keys = [world.add(day) for day in range(4)]
    for key, cluster_id in zip(keys, ("old", "old", "new", "new"), strict=True):
        set_cluster_id(world, key, cluster_id)
    server.cluster.id = "old" if state == "recovered" else "new"
    with socket.create_server(("127.0.0.1", 0)) as silent:
        if state == "down":
            move_to_closed_port(world)
        elif state == "hanging":
            world.spec["connection"] = {"addresses": [f"http://127.0.0.1:{silent.getsockname()[1]}"]}
        world.configure(world.document(retention={"maxCount": 1}))
        answer = command("discard", "--good", "--cluster-id", "old", "--yes")
    assert (answer.code, verdicts(answer), world.files()) == (0, [True, False], both(*keys[2:]))
    assert ("running cluster" in answer.err) is (state == "recovered")
    assert ("warning" in answer.err) is (state != "replaced")


def test_a_dry_run_fails_where_the_deletion_would(command, world, bad):
    """It still lists the rest."""
    last = world.add(1)
    for options in ((), ("--good",)):
        answer = command("discard", bad, last, "--dry-run", "--json", *options)
        assert (answer.code, [each["key"] for each in answer.json["plan"]]) == (1, [bad])
    assert both(bad, last) <= world.files()


def test_a_printed_command_that_was_cut_short_deletes_nothing(command, world):
    """A status keeps only the beginning of a long warning."""
    keys = [world.add(day) for day in range(2)]
    words = format_discard_preview(["--class", "ordinary"], "primary").split()
    for end in range(2, len(words) + 1):
        command("discard", "--yes", *words[2:end])
        assert world.files() == both(*keys)


def test_a_hold_in_the_primary_target_protects_what_only_a_secondary_one_has(command, world, copied):
    """The secondary target keeps a longer history, and gets the mark only with the next copy."""
    assert command("discard", copied[0], "--good", "--yes", "--target-name", "primary").code == 0
    (world.target / attestation_key(world.add(4), "shrunk", FIRST + 4 * DAY)).write_text("{}")
    assert command("discard", "--good", "--until", "1d", "--yes").code == 1
    assert all(holders(world, key)[1] for key in copied)


def test_the_good_copy_of_a_lost_backup_is_named_before_it_goes(command, world, copied):
    """The user may not know of it."""
    (world.target / copied[0]).unlink()
    answer = command("discard", copied[0], "--good")
    assert (answer.code, "--target-name far --into primary" in answer.err) == (1, True)
