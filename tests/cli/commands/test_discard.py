"""`discard`: deleting a good backup needs --good, the last one is kept, and reports show each deletion."""

import json
import re
import shlex
import socket
import time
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
from bao_backup.adapters.storage.file.store import FolderStore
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
from bao_backup.flows.retention.pins import MAX_LOOK_AGE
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
    """Return the key and reason of each backup that the report lists as discarded."""
    releases = command("report", "--since", "2020-01-01", "-o", "json").json["releases"]
    return [(each["backup"], each["reason"]) for each in releases if each["kind"] == "discarded"]


def plant(world, key, reason):
    """Write a "damaged" mark, as anyone with write access to the bucket could."""
    time = datetime.fromtimestamp(int((world.target / key).stat().st_mtime), UTC)
    mark = DamagedBackup(time=time, found=time, reason=reason, message="planted", tool="")
    body = encode_attestation(AttestationKind.DAMAGED, key, "0" * 64, mark)
    (world.target / attestation_key(key, "damaged", time)).write_bytes(body)


def discard(world, key, *faults, meanwhile=lambda: None, good=False):
    """Discard through a store with these faults. `meanwhile` runs during the confirmation prompt."""
    target = parse_target_url(f"file://{world.target}")
    store = FaultyStore(open_store(target, {}), faults)
    selected = SelectedBackups(OpenTarget(store, target, CredentialFiles()), "default", "prod")
    context = RunContext(SystemClock(), Cancellation(SystemClock()), LogReporter())
    request = DiscardRequest([selected], [key], by="a", reason="r", drill_request_for=None, allow_good=good)
    for error in discard_backups(request, context, lambda _: meanwhile()).errors:
        raise error


@pytest.mark.parametrize("state", ["damaged", "lost", "without a receipt"])
def test_discard_deletes_a_bad_backup_and_records_the_reason_for_the_report(command, world, bad, state):
    """Scrub and verify pass again afterwards."""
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
def test_discard_refuses_an_intact_backup_even_if_it_is_marked_as_damaged(
    command, world, reason, expected_text
):
    key = world.add(0)
    if reason:
        plant(world, key, reason)
    before = world.files()
    assert expected_text in command("discard", key, "--yes").error_line
    assert world.files() == before


def test_discard_by_id_deletes_the_damaged_backup_and_keeps_its_encrypted_twin(command, world, bad):
    """The twin has the same key plus `.age`, as after a repair into a target with recipients."""
    twin = f"{bad}.age"
    for key in both(twin):
        (world.target / key).write_bytes(b"-")
    assert command("discard", display_id(bad), "--yes", "-o", "json").json["key"] == bad
    assert both(twin) <= set(world.files())


def test_discard_refuses_an_id_prefix_that_also_matches_a_backup_in_another_target(command, world, bad):
    """`list` shows the other backup too, so the user may mean that one."""
    far, short = world.folder / "far", display_id(bad)
    world.configure(
        world.document(secondaryTargets=[{"name": "far", "target": {"provider": "file", "path": str(far)}}])
    )
    other = far / bad.replace(short, short[:7] + ("1" if short[7] == "0" else "0"))
    other.parent.mkdir(parents=True)
    other.write_bytes(b"-")
    assert "2 backups match" in command("discard", short[:7], "--yes").error_line
    assert bad in world.files()


def test_with_unseal_keys_discard_deletes_only_a_backup_whose_records_are_unreadable(
    command, world, tmp_path
):
    """Both backups are marked as RecordsUnreadable. The one that decrypts correctly is refused."""
    keys = ("--unseal-keys", write_keys(tmp_path / "keys", KEY))
    good = world.add(0, body=GENUINE.read_bytes())
    broken = world.add(1, body=altered({POLICY: flipped(RECORDS[POLICY])}))
    assert command("prove", broken, *keys).code == 6
    plant(world, good, "RecordsUnreadable")
    assert "the backup is good" in command("discard", good, "--yes", *keys).error_line
    assert command("discard", broken, "--yes", *keys, "-o", "json").json["damage"] == "RecordsUnreadable"
    assert world.files() == both(good)


def test_discard_refuses_a_file_of_an_unknown_format_as_not_checked(command, world):
    """Another program may have encrypted the file, so it is not known to be bad."""
    key = world.add(0, proven=False, body=bytes(range(256)))
    assert "not checked" in command("discard", key, "--yes").error_line
    assert world.files() == {key}


@pytest.mark.parametrize("hold", ["pinned", "shrunk", "does not recognise", "locked"])
def test_discard_refuses_a_held_or_locked_damaged_backup_even_with_the_good_option(command, world, bad, hold):
    """A pin, a later backup's "shrunk" mark, or a companion file of an unknown kind holds the backup."""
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
def test_a_backup_pinned_or_replaced_during_the_confirmation_is_not_discarded(world, bad, change):
    meanwhile = (world.target / pin_key(bad, LATER)).touch if change == "pinned" else lambda: world.add(0)
    with pytest.raises(BaoBackupError, match=change):
        discard(world, bad, meanwhile=meanwhile)
    assert both(bad) <= world.files()


def test_a_legal_hold_in_the_store_fails_the_discard_and_nothing_is_recorded(command, world, bad):
    before = world.files()
    with pytest.raises(ObjectLockedError):
        discard(world, bad, Fault("delete", ObjectLockedError("delete", "a legal hold"), key=bad))
    assert (world.files(), traces(command)) == (before, [])


@pytest.mark.parametrize(("method", "call"), [("delete", 1), ("create", 2), ("delete", 2)])
def test_a_discard_interrupted_by_a_store_error_completes_when_run_again(command, world, bad, method, call):
    """Between the two attempts, the backup must not pass verification."""
    with pytest.raises(StorageUnavailableError):
        discard(world, bad, Fault(method, StorageUnavailableError("ask", "503"), call=call))
    assert command("verify", bad).code != 0
    discard(world, bad)
    assert (world.files(), set(traces(command))) == (set(), {(bad, "r")})


def test_on_a_full_disk_discard_still_deletes_and_warns_that_reports_will_omit_it(world, bad, capsys):
    discard(world, bad, Fault("create", StorageFullError("write", "no space left"), times=9))
    assert world.files() == set()
    assert "reports will not show" in capsys.readouterr().err


def test_discarding_good_backups_requires_the_good_option_and_a_confirmation(command, world):
    """One mistyped ID cancels the whole command. The report still counts the discarded backups."""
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
def test_discard_needs_either_backups_or_filters_and_refuses_an_incomplete_selection(command, world, words):
    """It exits 1 and deletes nothing with --good alone, a filter without --good, or a filter and a backup.

    This guards against selecting all backups by mistake.
    """
    keys = [world.add(day) for day in range(2)]
    assert (command("discard", *words.split(), "--yes").code, world.files()) == (1, both(*keys))


@pytest.mark.parametrize("other", ["none", "safety backup", "invalid receipt", "another cluster"])
def test_discard_keeps_the_last_good_backup_and_exits_1_when_all_are_named(command, world, other):
    """Only a backup that `latest` could select for the same cluster counts as a remaining one."""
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


def test_two_concurrent_discards_cannot_delete_the_last_good_backup(world):
    first, second = world.add(0), world.add(1)
    with pytest.raises(BaoBackupError, match="last good"):
        discard(world, first, good=True, meanwhile=lambda: discard(world, second, good=True))
    assert world.files() == both(first)


def test_a_refusal_shows_the_author_and_reason_of_each_pin_in_force(command, world):
    key, _ = world.add(0), world.add(1)
    pins = {LATER: ("anna", "case 7"), LATER + DAY: ("ben", "audit"), FIRST: ("carl", "expired")}
    for until, (by, reason) in pins.items():
        (world.target / pin_key(key, until)).write_text(json.dumps({"by": by, "reason": reason}))
    answer = command("discard", key, "--good", "--yes")
    shown = [by in answer.error_line and reason in answer.error_line for by, reason in pins.values()]
    assert (answer.code, shown) == (1, [True, True, False])


def test_class_all_discards_every_class_of_a_period(command, world):
    outside = world.add(0), world.add(0, kind="pre-restore"), world.add(2)
    for kind in ("", "pre-upgrade", "pre-restore", "break-glass"):
        world.add(1, kind=kind)
    day = f"{FIRST + DAY:%Y-%m-%d}"
    period = ("--since", day, "--until", day, "--class", "all")
    assert len(command("list", *period, "--output", "json").json["backups"]) == 4
    assert command("discard", "--good", *period, "--yes").code == 0
    assert world.files() == both(*outside)


def test_discard_by_filter_deletes_more_than_one_batch_and_fails_for_a_pinned_backup(command, world):
    pinned, *_, newest = (world.add(day - 100) for day in range(BATCH_SIZE + 3))
    (world.target / pin_key(pinned, LATER)).write_text("{}")
    until = f"{FIRST + (BATCH_SIZE - 99) * DAY:%Y-%m-%d}"
    assert command("discard", "--good", "--until", until, "--yes").code == 1
    assert world.files() == both(pinned, newest) | {pin_key(pinned, LATER)}


def test_discard_keeps_a_backup_that_is_pinned_in_the_middle_of_a_batch(command, world, monkeypatch):
    first, pinned, _, newest = map(world.add, range(4))
    delete = FolderStore.delete

    def pin_and_delete(store, key):
        if key == first:
            (world.target / pin_key(pinned, LATER)).write_text("{}")
            time.sleep(MAX_LOOK_AGE)
        delete(store, key)

    monkeypatch.setattr(FolderStore, "delete", pin_and_delete)
    answer = command("discard", "--good", "--until", f"{FIRST + 2 * DAY:%Y-%m-%d}", "--yes")
    assert "just pinned" in answer.error_line
    assert world.files() == both(pinned, newest) | {pin_key(pinned, LATER)}


@pytest.fixture
def copied(command, world):
    """The keys of four backups that are also in the secondary target."""
    far = world.folder / "far"
    world.configure(
        world.document(secondaryTargets=[{"name": "far", "target": {"provider": "file", "path": str(far)}}])
    )
    far.mkdir()
    keys = [world.add(day) for day in range(4)]
    assert command("copy").code == 0
    return keys


def holders(world, key):
    """Return whether the primary and the secondary target each have the snapshot."""
    return [(folder / key).exists() for folder in (world.target, world.folder / "far")]


def test_discard_deletes_from_all_targets_unless_one_is_named_or_the_backup_is_pinned(command, world, copied):
    """A pin in the primary target also protects the copy. A later `copy` restores no discarded backup."""
    (world.target / pin_key(copied[2], LATER)).write_text("{}")
    answer = command("discard", copied[0], "--good", "--yes", "--target-name", "primary")
    assert (answer.code, holders(world, copied[0])) == (0, [False, True])
    assert command("discard", *copied[:3], "--good", "--yes").code == 1
    assert command("discard", "--good", "--until", f"{FIRST + 2 * DAY:%Y-%m-%d}", "--yes").code == 1
    assert holders(world, copied[2]) == [True, True]
    assert command("copy").code == 0
    assert [holders(world, key) for key in copied] == [[False, False]] * 2 + [[True, True]] * 2


def test_the_discard_command_printed_by_copy_deletes_only_from_the_destination(command, world, copied):
    """The destination has started to encrypt, so the repair leaves the damaged plaintext copy behind."""
    flip(world.folder / "far" / copied[0], -20)
    assert command("verify", copied[0], "--target-name", "far").code == 6
    encryption = {"recipients": [key_pair(world.folder / "identity.txt").recipient]}
    target = {"provider": "file", "path": str(world.folder / "far"), "encryption": encryption}
    world.configure(world.document(secondaryTargets=[{"name": "far", "target": target}]))
    printed = re.search("bao-backup (discard .*)", command("copy").err)[1]
    assert command(*shlex.split(printed), "--yes", config=None).code == 0
    assert holders(world, copied[0]) == [True, False]


def verdicts(answer):
    """Return, for each listed backup in order, whether the retention policy would keep it."""
    lines = (answer.out + answer.err).splitlines()
    return ["would keep" in line for line in lines if ".snap: the policy would" in line]


@pytest.mark.parametrize("options", ["--dry-run", "--dry-run --yes", "", "--yes"])
def test_discard_lists_each_targets_retention_verdict_and_deletes_only_if_confirmed(
    command, world, copied, options
):
    """The verdict says whether retention would keep the backup.

    A dry run deletes nothing, even with --yes.
    """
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
def test_the_last_line_of_discard_counts_the_selected_backups_that_retention_would_keep(
    command, world, option, kept, counts
):
    """Without that line, "would keep" in the list could be read as if `discard` spared those backups."""
    keys = [world.add(day) for day in range(4)]
    world.configure(world.document(retention={"maxCount": kept}))
    answer = command("discard", "--good", *keys[:3], option)
    assert answer.code == 0
    assert re.findall(r"(\d+) backups? that the policy", answer.out.splitlines()[-1]) == counts


def test_discard_says_that_retention_would_keep_a_backup_if_the_document_has_no_policy(command, world):
    """With --target and no document, it says "unknown", since the folder may have a document elsewhere."""
    words = ("discard", "--good", "--dry-run", world.add(0))
    world.add(1)
    assert verdicts(command(*words)) == [True]
    by_url = command(*words, "--target", str(world.target), config=None)
    assert (by_url.code, verdicts(by_url), "unknown" in by_url.out) == (0, [], True)


def test_discard_untrusted_says_which_unsigned_backups_retention_would_keep(command, world, server):
    """This matters because, soon after signing is turned on, all older monthly backups are unsigned."""
    server.cluster.index = 1000  # so that the new backup is not a fork
    for day in (-100, -65, -30):
        world.add(day)
    world.configure(world.document(retention={"keepMonthly": 3}, **signing(world, "key")))
    assert command("backup").code == 0
    assert verdicts(command("discard", "--good", "--untrusted", "--dry-run")) == [True, True, False]


def set_cluster_id(world, key, cluster_id):
    """Change the cluster id in the backup's receipt."""
    file = world.target / receipt_key(key)
    receipt = json.loads(file.read_text())
    file.write_text(json.dumps(receipt | {"cluster": receipt["cluster"] | {"id": cluster_id}}))


def test_discard_untrusted_spares_a_neighbour_that_shares_the_signing_key(command, world, server):
    server.cluster.index = 1000
    ours, theirs = world.add(-2), world.add(-1)
    set_cluster_id(world, ours, "staging")
    set_cluster_id(world, theirs, "production")
    world.configure(world.document(**signing(world, "key")))
    server.cluster.id = "production"
    assert command("backup").code == 0
    server.cluster.id = "staging"
    assert command("discard", "--good", "--untrusted", "--yes").code == 0
    assert world.files() & {ours, theirs} == {theirs}


def test_discard_by_cluster_id_applies_retention_to_that_clusters_unsigned_backups_alone(command, world):
    """A dry run says that retention would keep the old cluster's newest backup, although newer ones exist."""
    for day, cluster_id in enumerate(("old", "old", "new", "new")):
        set_cluster_id(world, world.add(day), cluster_id)
    world.configure(world.document(retention={"maxCount": 1}, **signing(world, "key")))
    assert verdicts(command("discard", "--good", "--cluster-id", "old", "--dry-run")) == [True, False]


@pytest.mark.parametrize("state", ["recovered", "replaced", "down", "hanging"])
def test_discard_by_cluster_id_warns_unless_the_server_reports_a_different_id(command, world, server, state):
    """The server affects only the warning, not the deletion.

    The newest backups belong to another cluster, and do not affect the retention verdicts.
    """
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


def test_a_discard_dry_run_exits_1_if_a_backup_would_be_refused_and_lists_the_others(command, world, bad):
    last = world.add(1)
    for options in ((), ("--good",)):
        answer = command("discard", bad, last, "--dry-run", "--json", *options)
        assert (answer.code, [each["key"] for each in answer.json["plan"]]) == (1, [bad])
    assert both(bad, last) <= world.files()


def test_a_printed_discard_command_that_is_cut_short_deletes_nothing_even_with_yes(command, world):
    """A user may paste such a command, since a cluster's status stores only the start of a long warning."""
    keys = [world.add(day) for day in range(2)]
    words = format_discard_preview(["--class", "ordinary"], "primary").split()
    for end in range(2, len(words) + 1):
        command("discard", "--yes", *words[2:end])
        assert world.files() == both(*keys)


def test_a_hold_in_the_primary_target_protects_backups_that_only_a_secondary_has(command, world, copied):
    """`discard` exits 1 and keeps every copy, although only the primary target has the "shrunk" mark.

    A secondary target may keep a longer history, and gets the mark only with the next copy.
    """
    assert command("discard", copied[0], "--good", "--yes", "--target-name", "primary").code == 0
    (world.target / attestation_key(world.add(4), "shrunk", FIRST + 4 * DAY)).write_text("{}")
    assert command("discard", "--good", "--until", "1d", "--yes").code == 1
    assert all(holders(world, key)[1] for key in copied)


def test_discard_of_a_lost_backup_first_shows_how_to_repair_it_from_its_good_copy(command, world, copied):
    """The user may not know that a copy exists."""
    (world.target / copied[0]).unlink()
    answer = command("discard", copied[0], "--good")
    assert (answer.code, "--target-name far --into primary" in answer.err) == (1, True)
