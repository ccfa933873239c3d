"""After a document changes, `check`, the next run and `health` report what became of earlier backups."""

import json
import re
import shlex
from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace
from tests.core.reconcile.backup.world import HOUR, World
from tests.core.test_shell import paste
from tests.flows.backup.test_signatures import make_key

from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.documents.signing import SIGNING_KEY
from bao_backup.core.errors.storage import StorageDeniedError, StorageKeyError

pytestmark = pytest.mark.usefixtures("server")


@pytest.fixture
def back_up(command, time_machine):
    """A function that makes a backup two seconds later, and returns its warnings."""
    time_machine.move_to(datetime.now(UTC) - timedelta(hours=1))

    def run():
        time_machine.shift(2)
        answer = command("backup")
        assert answer.code == 0, answer.err
        return [line for line in answer.err.splitlines() if "warning" in line]

    return run


def unmanaged(command):
    """Return the message and remedy of the `unmanaged` line of `check`, or "" if there is no such line."""
    lines = [each for each in command("check", "-o", "json").json["lines"] if each["name"] == "unmanaged"]
    assert {each["state"] for each in lines} <= {"Warning"}
    return "".join(f"{each['words']}; {each['remedy']}" for each in lines)


def paste_discard(command, text):
    """Run each `discard` command in `text` as printed, which is a dry run, and then without --dry-run."""
    printed = re.findall(r"bao-backup (discard [^;\n]*)", text)
    assert printed, text
    for words in map(shlex.split, printed):
        preview = command(*words, "--yes", "--json", config=None)
        assert (preview.code, preview.json["discarded"]) == (0, []), preview.err
        words.remove("--dry-run")
        answer = command(*words, "--yes", "--json", config=None)
        assert (answer.code, answer.json["discarded"]) == (0, preview.json["plan"][::-1]), answer.err


def signing(world, *names):
    """Return the document fields that sign with the first of these keys and trust all of them."""
    for name in names:
        if not (folder := world.folder / "secrets" / name).exists():
            folder.mkdir()
            (folder / "public").write_text(make_key(folder, SIGNING_KEY)[1].splitlines()[1])
    trusted = [{"publicKey": (world.folder / "secrets" / name / "public").read_text()} for name in names]
    return {"signing": {"secretRef": {"name": names[0]}}, "trustedKeys": trusted}


def change(world, server, what):
    """Return the document after the change named by `what`.

    For "cluster", the server's id changes instead.
    """
    document = world.document("new" if what == "name" else "prod", **signing(world, "old"))
    backup = document["spec"]["backup"]
    if what == "namespace":
        document["metadata"]["namespace"] = "team"
    elif what == "pathPrefix":
        backup["target"]["pathPrefix"] = "site/b"
    elif what == "cluster":
        server.cluster.id = "another"
    elif what == "key":
        backup |= signing(world, "new")
    elif what == "added key":
        backup |= signing(world, "new", "old")
    elif what == "schedule":
        backup["schedule"] = "@weekly"
    return document


@pytest.mark.parametrize(
    ("what", "pattern"),
    [
        ("name", "2 backups in another folder.*--cluster default/prod$"),
        ("namespace", "2 backups in another folder.*--cluster default/prod$"),
        ("pathPrefix", "2 backups in another folder.*--cluster default/prod$"),
        ("cluster", "2 earlier backups of another cluster.*--target-name primary --cluster-id"),
        ("key", "trustedKeys signed 2 earlier backups.*former public key"),
        ("added key", ""),
        ("schedule", ""),
    ],
)
def test_check_and_the_next_backup_warn_of_backups_that_a_change_left_unmanaged(
    command, world, server, back_up, what, pattern
):
    """The cluster's name, namespace, path prefix, id or signing key changes.

    The warning has the count and the remedy. A new schedule, or a new key with the old one still trusted,
    causes no warning. The following backup does not repeat the warning, but `check` does. After a change of
    the id or the key, the printed `discard` command is a dry run. Without --dry-run, it ends the warning.
    """
    world.configure(world.document(**signing(world, "old")))
    assert (back_up(), back_up(), unmanaged(command)) == ([], [], "")
    before = world.files()
    world.configure(change(world, server, what))
    warnings = [unmanaged(command), "".join(back_up())]
    assert back_up() == []
    warnings.append(unmanaged(command))
    assert all(re.search(pattern, each) if pattern else not each for each in warnings), warnings
    assert before < world.files()
    if what in {"cluster", "key"}:
        paste_discard(command, warnings[1])
        assert (unmanaged(command), back_up()) == ("", [])
        assert command("report", "-o", "json").json["rejected"] == []
    else:
        assert "bao-backup " not in "".join(warnings)


@pytest.mark.parametrize("how", ["by default", "by name", "by URL", "as a fallback"])
@pytest.mark.parametrize("printed_by", ["backup", "check", "prune"])
def test_a_printed_discard_command_deletes_only_from_the_target_it_was_printed_for(
    command, world, server, back_up, time_machine, printed_by, how
):
    far = world.folder / "far"
    far.mkdir()
    secondary = {"name": "far", "target": {"provider": "file", "path": str(far)}}
    world.configure(world.document(secondaryTargets=[secondary | {"fallback": how == "as a fallback"}]))
    back_up()
    time_machine.shift(2)
    former = [next(folder.rglob("*.snap")) for folder in (world.target, far)]
    server.cluster.id = "another"
    place = ["--config", str(world.config)]
    login = []
    if how == "by URL":
        place = ["--target", f"file://{far}", "--cluster", "prod"]
        login = ["--address", server.address, "--token-file", str(world.folder / "secrets/token/token")]
    elif how == "as a fallback" and printed_by == "backup":
        former[0] = world.target.rename(world.folder / "away") / former[0].relative_to(world.target)
    elif how != "by default":
        place += ["--target-name", "far"]
    answer = command("backup", *place, *login, config=None)
    if printed_by != "backup":
        answer = command(
            printed_by, *place, *(login if printed_by == "check" else ["--max-count", "1"]), config=None
        )
    paste_discard(command, re.search("bao-backup discard.*", answer.out + answer.err)[0])
    assert [file.exists() for file in former] == [how != "by default", how == "by default"]


def test_after_a_rebuild_accept_prints_discard_commands_for_the_old_clusters_backups(
    command, world, server, back_up
):
    """The commands cover both targets. Before `accept`, the hold protects the backups and `discard` fails."""
    far = world.folder / "far"
    far.mkdir()
    secondary = {"name": "far", "target": {"provider": "file", "path": str(far)}}
    world.configure(world.document(secondaryTargets=[secondary]))
    former_id = server.cluster.id
    for number in range(40):
        server.cluster.write(f"team/{number}", {"a": "b"})
    assert (back_up(), back_up()) == ([], [])
    server.cluster.id = "another"
    server.cluster.secrets.clear()
    back_up()
    held = command("discard", "--good", "--cluster-id", former_id, "--yes")
    assert (held.code, len(list(world.folder.rglob("*.snap")))) == (1, 6)
    accepted = command("accept", command("show", "latest", "--output", "json").json["key"])
    assert (accepted.code, "warning" in accepted.err, "continues" in accepted.out) == (0, False, False)
    paste_discard(command, accepted.err)
    assert len(list(world.folder.rglob("*.snap"))) == 2
    result = command("backup", "-o", "json").json
    assert (result["warnings"], result["holdings"]["pruned"]) == ([], True)
    assert (unmanaged(command), command("health", "--max-age", "2h").code) == ("", 0)


@pytest.mark.parametrize("what", ["cluster", "unsigned", "class"])
def test_prune_prints_a_discard_command_for_backups_outside_its_retention(
    command, world, server, back_up, what
):
    """These are another cluster's, unsigned or pre-upgrade backups. The command keeps the new backup."""
    assert command("backup", "--class", "pre-upgrade" if what == "class" else "ordinary").code == 0
    if what == "cluster":
        server.cluster.id = "another"
    before = world.files()
    keys = signing(world, "key") if what == "unsigned" else {}
    world.configure(world.document(retention={"maxCount": 1}, **keys))
    back_up()
    paste_discard(command, command("prune").err)
    assert (before & world.files(), len(list(world.target.rglob("*.snap")))) == (set(), 1)
    assert "discard" not in command("prune").err


@pytest.mark.parametrize("known", ["old", "mistyped"])
def test_discard_untrusted_with_a_wrong_trusted_key_exits_1_and_deletes_nothing(
    command, world, back_up, known
):
    """With a document from before a key rotation, the newest backups look untrusted."""
    for names in (["old"], ["new", "old"], ["new", "old"]):
        world.configure(world.document(**signing(world, *names)))
        back_up()
    before = world.files()
    world.configure(world.document(**signing(world, known)))
    assert (command("discard", "--good", "--untrusted", "--yes").code, world.files()) == (1, before)


def test_dropping_the_old_trusted_key_after_a_rotation_warns_of_the_backup_it_signed(world, back_up):
    """The warning appears although the newest backup, which the new key signed, is still trusted."""
    for names in (["old"], ["new", "old"]):
        world.configure(world.document(**signing(world, *names)))
        assert back_up() == []
    world.configure(world.document(**signing(world, "new")))
    assert "signed 1 earlier backup:" in "".join(back_up())


@pytest.mark.parametrize("error", [StorageDeniedError, StorageKeyError])
def test_check_and_backup_warn_of_earlier_backups_that_are_no_longer_readable(
    command, world, back_up, monkeypatch, error
):
    """This happens after a change of the cloud role or of the KMS key."""
    assert (back_up(), back_up()) == ([], [])
    former, get = {file.name for file in world.target.rglob("*")}, FolderStore.get

    def refusing(store, key, **options):
        if key.rpartition("/")[2] in former:
            raise error(f"read {key}", "access denied")
        return get(store, key, **options)

    monkeypatch.setattr(FolderStore, "get", refusing)
    for warning in (unmanaged(command), "".join(back_up())):
        assert re.search("lack permission to read 2 earlier backups.*former key", warning)
    assert back_up() == ["warning: cannot compare with the previous backup: access denied"]


def test_another_servers_backups_in_another_folder_are_not_reported_as_unmanaged(
    command, world, server, back_up
):
    """Several clusters may share a bucket."""
    back_up()
    server.cluster.id = "another"
    world.configure(world.document("new"))
    assert (unmanaged(command), back_up()) == ("", [])


def test_health_fails_for_a_renamed_clusters_old_name_until_it_is_marked_retired(
    command, world, back_up, time_machine
):
    """With --retired, the old backups stay readable, and the new name is still monitored."""

    def health(*more):
        return command("health", "--target", f"file://{world.target}", "--max-age", "10m", *more, config=None)

    back_up()
    time_machine.shift(timedelta(minutes=20))
    assert "it has 1 backup; if it was renamed or shut down, --retired default/prod" in health().out
    world.configure(world.document("new"))
    back_up()
    assert (health().code, "same server as default/new" in health().out) == (2, True)
    assert [health("--retired", name).code for name in ("prod", "default/prod", "team/prod")] == [0, 0, 2]
    assert health("--retired", "prod", "--retired", "new").code == 3
    assert (
        command(
            "verify", "latest", "--target", f"file://{world.target}", "--cluster", "prod", config=None
        ).code
        == 0
    )
    time_machine.shift(timedelta(minutes=20))
    assert health("--retired", "prod").code == 2


@pytest.mark.parametrize(("locations", "events"), [("aab", 1), ("abb", 1), ("aaa", 0)])
def test_a_manager_emits_one_backups_left_behind_event_when_the_store_changes(locations, events):
    """A run cannot report this, because it does not know the previous store."""
    manager = World()
    manager.settle()
    for location in locations:
        manager.until(manager.now.replace(minute=0) + HOUR)
        manager.finish()
        run = manager.runs[manager.names[-1]]
        manager.runs[run.name] = replace(
            run, result=replace(run.result, location=f"s3://{location}", stored=7)
        )
        manager.settle()
    messages = manager.event_messages("BackupsLeftBehind")
    assert ["7 backups in s3://a/" in each for each in messages] == [True] * events


def test_a_malicious_cluster_id_is_safely_quoted_in_the_printed_discard_command(
    command, world, back_up, tmp_path
):
    """Anyone who can write to the store can choose the cluster id in a receipt."""
    cluster_id = "0a1b`:>executed`; bao-backup list '\n\x1b]0;title\x07"
    world.configure()
    back_up()
    (file,) = world.target.rglob("*.snap.json")
    receipt = json.loads(file.read_text())
    receipt["cluster"]["id"] = cluster_id
    file.write_text(json.dumps(receipt))

    for output in ("".join(back_up()), command("check").out):
        (arguments,) = re.findall(r"run bao-backup (discard .*)", output)
        assert paste([f"show {arguments}"], tmp_path)[5:7] == ["--cluster-id", cluster_id]
        assert output.replace("\n", "").isprintable()
    assert not (tmp_path / "executed").exists()


def test_the_warning_about_another_folder_recommends_using_that_folders_document(world, back_up):
    """`backup` warns after the cluster was renamed, and offers --cluster only for use without a document.

    The reason is that a backup made with only --target and --cluster is unsigned, which would make every copy
    of a signed folder fail.
    """
    back_up()
    world.configure(world.document("new"))
    (warning,) = back_up()
    assert re.search("use its document.*without a document.*--cluster default/prod", warning)
