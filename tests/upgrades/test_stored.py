"""The current version lists, verifies, opens and restores the backups that earlier commits stored."""

import json
import re
from datetime import datetime, timedelta

import msgspec
import pytest
from tests.cli.world import World
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, program
from tests.upgrades.releases import (
    ATTEMPTED_DOCUMENT,
    RELEASES,
    SECRET,
    SECRET_VERSIONS,
    having,
    listed,
    lost,
    unpack,
)

from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.retention.holds import pin_keys
from bao_backup.core.run.result import decode_result
from bao_backup.flows.restore.records import RecordFolder
from bao_backup.flows.retention.holds import read_pin

#: For each version of a format: the commit that first wrote it, and a pattern for such a file.
FORMATS = {
    "receipt 1": ("4d400a66", "bucket/*/*/*.snap.json"),
    "result 1": ("510102f8", "result.json"),
    "state 1": ("0d356362", "state.db"),
    "state 2": ("ee33b36f", "state.db"),
    "attestation 1": ("3c741f80", "bucket/*/*/*.taken-*"),
    "opened 1": ("7cf52847", "bucket/*/*/*.opened-*"),
    "pin 1": ("559745f8", "bucket/*/*/*.pinned-*"),
    "notification ledger 1": ("3053ac73", "troubled/notifications.json"),
    "findings.jsonl": ("3053ac73", "troubled/findings.jsonl"),
    "history 1": ("d77a645b", "targets/primary/*/*/history/*.snap.json"),
    "unpinned 1": ("d77a645b", "targets/primary/*/*/*.unpinned-*"),
    ".snap.age": ("d77a645b", "targets/offsite/*/*/*.snap.age"),
    "restore record 1": ("13f121ab", "rolled-back/*/*/restores/*.snap.json"),
}
every_target = pytest.mark.parametrize("commit", having("bucket"))


@pytest.fixture(autouse=True)
def _soon_after(request, time_machine):
    """Set the clock to a week after the commit's newest backup, whenever the test runs."""
    if "commit" in request.fixturenames and request.getfixturevalue("commit") in having("bucket"):
        newest = listed(request.getfixturevalue("commit"))[0]
        time_machine.move_to(datetime.fromisoformat(newest["taken"]) + timedelta(days=7))


def oldest(commit):
    """Return the key of the oldest backup, which the commit verified, opened and pinned if it could."""
    return listed(commit)[-1]["key"]


def keys_of(commit):
    """Return the command-line options that pass the commit's unseal keys."""
    return "--unseal-keys", str(RELEASES / commit / "unseal-keys.txt")


def test_each_listed_file_format_version_has_a_sample_from_an_earlier_release():
    """The upgrade tests run on whichever samples exist, so they would not notice a missing one."""
    assert [name for name, (commit, file) in FORMATS.items() if not any((RELEASES / commit).glob(file))] == []


@every_target
def test_list_and_show_keep_every_field_of_an_earlier_releases_backups_and_receipts(command, world, commit):
    """This includes damage marks, pins and attestations."""
    unpack(commit, world)
    assert lost(listed(commit), command("list", "--output", "json").json["backups"]) == []
    for backup in listed(commit):
        if backup["proven"]:
            receipt = json.loads((world.target / f"{backup['key']}.json").read_bytes())
            assert lost(receipt, command("show", backup["key"], "--output", "json").json) == []


@every_target
def test_verify_prove_and_secrets_get_work_on_old_backups_without_changing_them(command, world, commit):
    """A backup that the earlier release marked as damaged still fails verification."""
    unpack(commit, world)
    before = {name: (world.target / name).read_bytes() for name in world.files()}
    verdicts = {each["key"]: each["verdict"] for each in command("verify", "--all", "-o", "json").json}
    assert verdicts == {each["key"]: "Failed" if each.get("damaged") else "Proven" for each in listed(commit)}
    assert command("prove", oldest(commit), *keys_of(commit)).code == 0
    for number, fields in enumerate(SECRET_VERSIONS, 1):
        version = ("--version", str(number), "--output", "json")
        answer = command("secrets", "get", oldest(commit), SECRET, *keys_of(commit), *version)
        assert answer.json["data"]["data"] == fields
    changed = [n for n in world.files() & before.keys() if (world.target / n).read_bytes() != before[n]]
    assert changed == []
    assert [name for name in before.keys() - world.files() if name.endswith((".snap", ".snap.json"))] == []


@every_target
def test_report_includes_the_attestations_of_earlier_releases_and_rejects_none(command, world, commit):
    """These attest that a backup was verified, opened or drilled.

    They include the first format of `opened`, which has no envelope.
    """
    unpack(commit, world)
    report = command("report", "--output", "json").json
    found = {(each["key"], finding["kind"]) for each in report["backups"] for finding in each["findings"]}
    names = (re.fullmatch(r"(.*\.snap)\.(verified|opened|drilled)-.*", name) for name in world.files())
    assert found >= {name.groups() for name in names if name}
    good = {each["key"]: each["good"] for each in report["backups"]}
    assert all(good[each["key"]] == each["proven"] for each in listed(commit) if "kind" not in each)
    assert report["rejected"] == []


@pytest.mark.parametrize("commit", having("signing.pub"))
def test_an_earlier_releases_signed_backup_verifies_with_its_key_but_not_another(command, world, commit):
    unpack(commit, world)
    other = next(each for each in having("signing.pub") if each != commit)
    for owner, code in ((commit, 0), (other, 6)):
        trusted = ("--trusted-key", str(RELEASES / owner / "signing.pub"))
        assert command("verify", "latest", *trusted).code == code


@pytest.mark.parametrize("commit", [each for each in having("bucket") if "pinnedUntil" in listed(each)[-1]])
def test_a_pin_from_an_earlier_release_protects_its_backup_from_prune_until_unpinned(command, world, commit):
    """With `maxCount: 1`, `prune --dry-run` plans to keep the oldest backup, but not after `unpin`."""
    unpack(commit, world)
    for mark in world.target.rglob("*.shrunk-*"):
        assert command("accept", mark.name.partition(".shrunk")[0]).code == 0
    world.configure(world.document(retention={"maxCount": 1}))

    def is_kept():
        plan = command("prune", "--dry-run", "--output", "json").json["plan"]
        return {each["backup"]["key"]: each["keep"] for each in plan}[oldest(commit)]

    assert is_kept()
    assert command("unpin", oldest(commit)).code == 0
    assert not is_kept()


@pytest.mark.parametrize("commit", having("rolled-back"))
def test_an_earlier_releases_roll_back_still_supersedes_an_attempt_and_its_pins_stay_automatic(commit):
    store = FolderStore(str(RELEASES / commit / "rolled-back"))
    records = RecordFolder(store, "default/prod")
    (later,) = records.restores_since(records.find_attempt(ATTEMPTED_DOCUMENT))
    assert len(later.servers) == 1
    pins = pin_keys([stored.key for stored in store.list("default/prod")])
    assert [read_pin(store, key).automatic for key in pins] == [True, True]


def test_an_earlier_releases_resealed_copy_opens_with_the_keys_that_reseal_printed(command, world):
    unpack("071aebba", world)
    (copy,) = (each["key"] for each in listed("071aebba") if each.get("kind") == "break-glass")
    keys = RELEASES / "071aebba" / "resealed-keys.txt"
    assert command("prove", copy, "--unseal-keys", str(keys)).code == 0


@pytest.mark.parametrize("commit", having("result.json"))
def test_a_run_result_written_by_an_earlier_release_is_decoded_without_loss(commit):
    """A run that started before an upgrade may finish after it."""
    written = (RELEASES / commit / "result.json").read_bytes()
    assert lost(json.loads(written), json.loads(msgspec.json.encode(decode_result(written)))) == []


@pytest.mark.servers
def test_backups_of_earlier_releases_restore_their_secret_into_a_real_server(command, tmp_path):
    """One backup has the first receipt format, and the other is a signed one from the last 0.1.0 commit."""
    with RaftCluster(tmp_path / "server", program(OPENBAO), tls=False) as server:
        for commit in ("4d400a66", "071aebba"):
            world, recorded = World(tmp_path / commit), RELEASES / commit
            unpack(commit, world)
            world.set_token(server.root_token)
            world.spec["connection"] = {"addresses": server.addresses}
            world.configure()
            signed = (recorded / "signing.pub").exists()
            trusted = ("--trusted-key", str(recorded / "signing.pub")) if signed else ()
            options = ("--yes", "--force", "--no-safety-backup", *trusted)
            answer = command("restore", "--key", oldest(commit), *options, config=world.config)
            assert "RestoreSealed" in answer.err
            server.unseal_key = (recorded / "unseal-keys.txt").read_text().strip()
            server.root_token = (recorded / "root-token.txt").read_text().strip()
            server.heal()
            assert (
                server.call_api("GET", SECRET.replace("/", "/data/", 1))["data"]["data"]
                == SECRET_VERSIONS[-1]
            )
