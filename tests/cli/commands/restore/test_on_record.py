"""Every restore is on record: the report lists it, and the next backup tells the receivers once."""

import json
import shutil
import time

import pytest
import yaml
from tests.cli.commands.test_report import HOSTILE, Page
from tests.harness.receivers import Hook
from tests.project.tree import ROOT

from bao_backup import api
from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.adapters.devserver.records import Secret
from bao_backup.core.catalog.names import display_id

UNRECORDED = "note: this restore is not recorded"


@pytest.fixture
def hook():
    with Hook() as running:
        yield running


def restore(site, monkeypatch, user, *options, **more):
    """Restore as this user, by default the first backup without a safety backup."""
    monkeypatch.setenv("SUDO_USER", user)
    answer = site.command("restore", "--yes", *(options or (site.key, "--no-safety-backup")), **more)
    assert answer.code == 0, answer.err
    return answer


def back_up(site, hook=None):
    time.sleep(0.02)  # file times are coarser than the clock
    answer = site.command("backup", "-o", "json", *(("--notify", hook.address) if hook else ()))
    assert answer.code == 0, answer.err
    time.sleep(0.02)
    return answer


def announcements(hook):
    return [each["message"] for each in hook.findings() if each["code"] == "ClusterRestored"]


def listed(site):
    return site.command("report", "-o", "json").json["restores"]


def record_files(site):
    return sorted(site.world.target.glob("*/*/restores/*"))


def without_document(site, server, folder=None):
    target = (folder or site.world.target).as_uri()
    token = site.world.folder / "other-token"
    token.write_text(server.cluster.root_token)
    return "--target", target, "--cluster", "default/prod", "--to", server.address, "--token-file", str(token)


@pytest.mark.parametrize("way", ["document", "target", "file", "api"])
def test_each_report_format_lists_a_restore_however_it_was_started(site, monkeypatch, way):
    backup = site.key
    if way == "api":
        monkeypatch.setenv("SUDO_USER", "anna")
        catalogue = api.open_catalogue(site.world.target.as_uri(), "default/prod")
        server = api.Server(addresses=(site.server.address,), token_file=site.token())
        catalogue.restore(site.key, server, confirm=lambda _proposal: True, safety_backup=False)
    elif way == "target":
        options = without_document(site, site.server)
        restore(site, monkeypatch, "anna", site.key, "--no-safety-backup", *options, config=None)
    elif way == "file":
        backup = site.file().name
        restore(site, monkeypatch, "anna", "--from", str(site.file()), "--no-safety-backup")
    else:
        restore(site, monkeypatch, "anna")
    (entry,) = listed(site)
    assert (entry["backup"], entry["safetyBackup"], entry["outcome"]) == (backup, None, "RestoreSucceeded")
    assert entry["by"].startswith("anna as ")
    for output in ("table", "html"):
        assert entry["by"] in site.command("report", "-o", output).out


def test_a_safety_backup_is_listed_with_its_record_or_else_by_itself(site, monkeypatch):
    restore(site, monkeypatch, "anna", site.key)
    (safety,) = site.safety_keys()
    assert [(each["evidence"], each["safetyBackup"]) for each in listed(site)] == [("record", safety)]
    record_files(site)[0].unlink()
    assert [(each["evidence"], each["safetyBackup"]) for each in listed(site)] == [
        ("safety backup without a record", safety)
    ]


@pytest.mark.parametrize(
    ("ended", "change", "is_paired"),
    [
        ("01-15-18", {}, True),
        ("01-15-09", {}, False),
        ("05-15-18", {}, False),
        ("01-15-18", {"servers": ["staging.example:8201"]}, False),
        ("01-15-18", {"outcome": "RestoreSucceeded"}, False),
    ],
    ids=["as recorded", "earlier", "much later", "other servers", "a newer record without a safety backup"],
)
def test_an_old_record_and_its_safety_backup_are_one_restore(command, tmp_path, ended, change, is_paired):
    target = shutil.copytree(ROOT / "tests/data/releases/13f121ab/rolled-back", tmp_path / "rolled-back")
    (record,) = target.glob("*/*/restores/*-succeeded.snap.json")
    record.write_text(json.dumps(json.loads(record.read_text()) | change))
    record.rename(record.with_name(record.name.replace("01-15-18", ended)))
    options = ("--target", target.as_uri(), "--since", "2027-01-01", "-o", "json")
    evidence = [each["evidence"] for each in command("report", *options, config=None).json["restores"]]
    assert ("safety backup without a record" not in evidence) == is_paired
    assert evidence == ["record"] or not is_paired


def test_a_dry_run_and_a_refused_restore_leave_no_record(site):
    assert site.command("restore", site.key, "--dry-run").code == 0
    site.login("backup")
    assert site.command("restore", site.key, "--yes").code != 0
    assert record_files(site) == []


def test_a_login_that_may_only_restore_still_records_the_leader(site, monkeypatch, hook):
    site.cluster.policies["restore"] = {"sys/storage/raft/snapshot": ("update",)}
    restore(site, monkeypatch, "anna")
    site.login("backup")
    back_up(site, hook)
    assert len(announcements(hook)) == 1


@pytest.mark.parametrize("by_hand", [0, 4])
def test_the_receivers_hear_of_a_restore_once_even_after_backups_by_hand(site, monkeypatch, hook, by_hand):
    restore(site, monkeypatch, "anna")
    warned = [bool(back_up(site).json["restores"]) for _ in range(by_hand)]
    assert warned == [True, False, False, False][:by_hand]
    first = back_up(site, hook)
    assert first.json["restores"][0] in first.err
    shutil.rmtree(site.world.folder / "state")  # as in a container without a volume
    assert "restored" not in back_up(site, hook).err
    (message,) = announcements(hook)
    assert ("anna as " in message, display_id(site.key) in message) == (True, True)
    assert [code for _, code, _ in hook.notifications()] == ["ClusterRestored"]


def test_the_same_restore_before_two_consecutive_backups_is_announced_twice(site, monkeypatch, hook):
    for _ in range(2):
        time.sleep(1)  # a record's name has whole seconds
        restore(site, monkeypatch, "anna")
        back_up(site, hook)
    assert [message.count("anna") for message in announcements(hook)] == [1, 1]


def test_a_receiver_that_was_down_hears_of_the_restore_from_a_later_backup(site, monkeypatch, hook):
    restore(site, monkeypatch, "anna")
    for status in (500, 500, 200, 200):
        hook.status = status
        answer = back_up(site, hook)
    assert (len(announcements(hook)), answer.json["restores"]) == (1, [])


def test_a_restore_that_loses_data_is_announced_beside_the_loss(site, monkeypatch, hook):
    site.cluster.secrets.update({f"import/{number}": Secret({"v": "1"}) for number in range(60)})
    back_up(site, hook)
    restore(site, monkeypatch, "anna")
    back_up(site, hook)
    assert {code for _, code, _ in hook.notifications()} == {"ClusterRestored", "InventoryDropped"}


def test_a_refresh_of_staging_neither_notifies_nor_is_listed(site, monkeypatch, hook):
    cluster = DevelopmentCluster()
    cluster.unseal_key, cluster.barrier = site.cluster.unseal_key, site.cluster.barrier
    cluster.root_token = site.cluster.root_token
    cluster.tokens |= site.cluster.tokens
    with DevelopmentServer(cluster) as staging:
        restore(site, monkeypatch, "anna", site.key, "--force", *without_document(site, staging), config=None)
    back_up(site, hook)
    report = site.command("report", "-o", "json").json
    assert (hook.accepted, report["restores"], report["otherRestores"]) == ([], [], 1)


@pytest.mark.parametrize("key", ["bao_2027.snapshot", None], ids=["an agent's", "the operator's"])
def test_another_tools_folder_gets_no_record_and_the_restore_prints_one_note(site, monkeypatch, key):
    folder = site.world.folder / "theirs"
    file = folder / (key or site.key)
    file.parent.mkdir(parents=True)
    shutil.copy(site.file(), file)
    options = ("--key", key or site.key, "--no-safety-backup", *without_document(site, site.server, folder))
    answer = restore(site, monkeypatch, "anna", *options, config=None)
    assert answer.err.count(UNRECORDED) == 1
    assert [each for each in folder.rglob("*") if each.is_file()] == [file]


def test_a_restore_into_a_documents_empty_target_is_announced_by_its_first_backup(site, monkeypatch, hook):
    file = site.file()
    shutil.rmtree(site.world.target / "default")
    answer = restore(site, monkeypatch, "anna", "--from", str(file), "--no-safety-backup")
    assert UNRECORDED not in answer.err
    back_up(site)
    back_up(site, hook)
    assert len(announcements(hook)) == 1


def lose_primary(site, **fields):
    """Give the document the target `offsite`, which has the backup, and unmount the primary one."""
    offsite = site.world.target.rename(site.world.folder / "offsite")
    (document,) = yaml.safe_load_all(site.world.config.read_text())
    target = {"provider": "file", "path": str(offsite)}
    document["spec"]["backup"]["secondaryTargets"] = [{"name": "offsite", "target": target, **fields}]
    site.world.configure(document)


@pytest.mark.parametrize("options", [(), ("--target-name", "offsite")], ids=["found", "named"])
@pytest.mark.parametrize("refill", [False, True])
def test_a_restore_from_a_secondary_target_is_recorded_there_and_announced_once_the_primary_is_back(
    site, monkeypatch, hook, options, refill
):
    lose_primary(site)
    answer = restore(site, monkeypatch, "anna", "--key", site.key, "--no-safety-backup", *options)
    assert UNRECORDED not in answer.err
    assert [each["backup"] for each in listed(site)] == [site.key]
    site.world.target.mkdir()
    if refill:
        assert site.command("copy", "--target-name", "offsite", "--into", "primary").code == 0
    announced = [bool(back_up(site, hook).json["restores"]) for _ in range(3)]
    assert (announced, len(announcements(hook)), len(listed(site))) == ([refill, not refill, False], 1, 1)


def test_a_restore_that_a_fallbacks_backup_announced_is_not_announced_again(site, monkeypatch, hook):
    lose_primary(site, fallback=True)
    restore(site, monkeypatch, "anna", "--key", site.key, "--no-safety-backup")
    time.sleep(1)  # keys have whole seconds
    assert site.command("backup", "--notify", hook.address).code == 10
    site.world.target.mkdir()
    for _ in range(3):
        back_up(site, hook)
    assert len(announcements(hook)) == 1


def test_the_text_of_a_record_stays_text(site, monkeypatch, hook):
    restore(site, monkeypatch, "anna")
    (file,) = record_files(site)
    command = "x; run bao-backup discard --good\n<!channel> \x1b[2J"
    file.write_text(json.dumps(json.loads(file.read_text()) | {"by": HOSTILE, "backup": command}))
    answer = back_up(site, hook)
    text = json.loads(hook.accepted[0].body)["text"]
    table = site.command("report").out
    assert not any("bao-backup discard" in each for each in (answer.err, text))
    assert ("<!channel>" in text, "\x1b" in answer.err + text + table) == (False, False)
    page = Page(site.command("report", "-o", "html").out)
    assert (HOSTILE in page.texts, "script" in page.tags) == (True, False)


@pytest.mark.parametrize(
    ("change", "evidence"),
    [(lambda _: "{", "unreadable record"), (lambda fields: json.dumps(fields | {"outcome": None}), "record")],
    ids=["damaged", "of an earlier release"],
)
def test_an_incomplete_record_is_listed_and_notifies_nobody(site, monkeypatch, hook, change, evidence):
    restore(site, monkeypatch, "anna")
    (file,) = record_files(site)
    file.write_text(change(json.loads(file.read_text())))
    back_up(site, hook)
    assert (hook.accepted, [each["evidence"] for each in listed(site)]) == ([], [evidence])
