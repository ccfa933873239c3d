"""Commands on encrypted backups: which ones need an identity, and how copies are encrypted."""

import hashlib
import json
import shlex
import shutil

import pytest
from tests.core.snapshot.archives import GENUINE
from tests.harness.age import age, key_pair
from tests.harness.receivers import Hook

from bao_backup import api
from bao_backup.core.snapshot.writer import build_archive

pytestmark = pytest.mark.usefixtures("server")


@pytest.fixture
def anna(world):
    """An age key pair."""
    return key_pair(world.folder / "anna")


@pytest.fixture
def ben(world):
    """A second age key pair."""
    return key_pair(world.folder / "ben")


def place(world, name, *people):
    """Create a folder, and return it as a target that encrypts to these key pairs."""
    (world.folder / name).mkdir(exist_ok=True)
    encryption = {"encryption": {"recipients": [each.recipient for each in people]}} if people else {}
    return {"provider": "file", "path": str(world.folder / name), **encryption}


def encrypt_to(world, *people, **backup):
    """Configure the primary target to encrypt to these key pairs."""
    world.configure(world.document(target=place(world, "target", *people), **backup))


def off_site(world, *people, **backup):
    """Configure a plain primary target and an encrypting secondary.

    Return the options that select the latter.
    """
    secondary = {"name": "off", "target": place(world, "off", *people)}
    world.configure(world.document(secondaryTargets=[secondary], **backup))
    return "--target-name", "off"


def take(command):
    """Make a backup, and return its key."""
    answer = command("backup", "-o", "json")
    assert answer.code == (10 if answer.json["failedTargets"] else 0), answer.err
    return answer.json["key"]


def flip(file, at):
    """Flip one bit of the file."""
    data = bytearray(file.read_bytes())
    data[at] ^= 1
    file.write_bytes(data)


def damaged(command, *options):
    """Return the keys of the backups that are recorded as damaged."""
    return [
        each["key"] for each in command("list", "-o", "json", *options).json["backups"] if each.get("damaged")
    ]


def sha256(data):
    """Return the SHA-256 digest in hex."""
    return hashlib.sha256(data).hexdigest()


@pytest.mark.system
@pytest.mark.parametrize("kind", ["age", "ed25519", "rsa"])
def test_each_recipient_can_decrypt_a_backup_with_the_age_program_alone(command, world, ben, kind):
    """The receipt has the digests of both the ciphertext and the snapshot, and omits the keys' comments."""
    owner = key_pair(world.folder / "owner", kind)
    encrypt_to(world, owner, ben, verify="Full")
    result = command("backup", "-o", "json").json
    key = result["key"]
    assert key.endswith(".snap.age")
    assert world.files() == {key, f"{key}.json"}
    stored, receipt = (
        (world.target / key).read_bytes(),
        json.loads((world.target / f"{key}.json").read_text()),
    )
    snapshot = age("-d", "-i", owner.identity, data=stored)
    assert age("-d", "-i", ben.identity, data=stored) == snapshot
    assert (receipt["size"], receipt["sha256"], result["sha256"]) == (
        len(stored),
        sha256(stored),
        sha256(snapshot),
    )
    assert receipt["encryption"] == {
        "format": "age",
        "recipients": [owner.recipient.removesuffix(" me@desk"), ben.recipient],
        "snapshotSize": len(snapshot),
        "snapshotSha256": sha256(snapshot),
    }
    assert command("download", "latest", "got.snap", *owner.option).code == 0
    assert (world.folder / "got.snap").read_bytes() == snapshot


@pytest.mark.system
def test_inspect_prove_and_secrets_read_a_file_encrypted_by_the_age_program(command, world, anna, ben):
    """With a wrong identity, they exit 1 and report the file as not checked."""
    file, keys = world.folder / "theirs.age", world.folder / "keys"
    file.write_bytes(age("-r", anna.recipient, data=GENUINE.read_bytes()))
    keys.write_text(json.loads(GENUINE.with_name("snapshot.json").read_text())["unseal_key"])
    for words in (
        ["inspect"],
        ["prove", "--unseal-keys", "keys"],
        ["secrets", "list", "--unseal-keys", "keys"],
    ):
        assert command(*words, str(file), *anna.option, config=None).code == 0
        wrong = command(*words, str(file), *ben.option, config=None)
        assert (wrong.code, "not checked" in wrong.error_line) == (1, True)


def test_retention_pins_verify_scrub_and_health_need_no_identity_for_encrypted_backups(command, world, anna):
    """Plaintext and encrypted backups form a single series."""
    old = world.add(0)
    encrypt_to(world, anna, retention={"maxCount": 2})
    pinned = take(command)
    assert command("pin", pinned[-17:-9], "--reason", "audit").code == 0
    later = [take(command) for _ in range(3)]
    assert {each for each in world.files() if not each.endswith(".json")} >= {pinned, later[-1]}
    assert {each for each in world.files() if each.startswith(old)} == set()
    assert len(command("list", "-o", "json").json["backups"]) == 3
    for words in (
        ["verify", "--all"],
        ["scrub", "--every-days", "1"],
        ["health", "--max-age", "1h"],
        ["show", "latest"],
        ["report", "--since", "2020-01-01"],
    ):
        answer = command(*words)
        assert answer.code == 0, (words, answer.err)
    assert anna.recipient in command("show", pinned.removesuffix(".age")).out


@pytest.mark.parametrize("at", [3, 40, 120, -1])
@pytest.mark.parametrize("with_key", [False, True])
def test_verify_finds_a_flipped_bit_in_an_encrypted_backup_with_or_without_identity(
    command, world, anna, at, with_key
):
    """In the age header, a flipped bit could be mistaken for a wrong identity."""
    encrypt_to(world, anna)
    key = take(command)
    flip(world.target / key, at)
    answer = command("verify", "latest", "-o", "json", *(anna.option if with_key else ()))
    assert (answer.code, "StoredDiffers" in answer.out, damaged(command)) == (6, True, [key])
    flip(world.target / key, at)
    assert (command("verify", key).code, damaged(command)) == (0, [])


def test_without_an_identity_discard_deletes_a_damaged_backup_and_refuses_a_good_one(command, world, anna):
    encrypt_to(world, anna)
    bad, good = take(command), take(command)
    flip(world.target / bad, -1)
    assert [command("discard", key, "--yes", "--reason", "bad").code for key in (bad, good)] == [0, 1]
    assert world.files() == {good, f"{good}.json"}


@pytest.mark.parametrize(
    "words", [["download", "latest", "x"], ["inspect", "latest"], ["restore", "--latest", "--yes"]]
)
def test_a_missing_or_wrong_identity_exits_1_names_the_recipient_and_writes_nothing(
    command, world, anna, ben, words
):
    """`download`, `inspect` and `restore` are each run on an encrypted backup."""
    encrypt_to(world, anna)
    take(command)
    before = world.files()
    for option in ((), ben.option):
        answer = command(*words, *option)
        assert answer.code == 1
        assert "not checked" in answer.error_line
        assert anna.recipient in answer.error_line
    assert (world.files(), (world.folder / "x").exists()) == (before, False)


def test_after_a_change_of_recipient_each_backup_needs_its_own_identity(command, world, anna, ben):
    """`verify` fails for the newer backup with only the old identity, and passes with both identities."""
    encrypt_to(world, anna)
    first = take(command)
    encrypt_to(world, ben)
    second = take(command)
    assert [command("verify", key, *anna.option).code for key in (first, second)] == [0, 1]
    assert command("verify", "--all", *anna.option, *ben.option).code == 0


def test_verify_adopts_an_encrypted_backup_without_a_receipt_only_with_an_identity(command, world, anna):
    encrypt_to(world, anna)
    key = take(command)
    receipt = world.target / f"{key}.json"
    written = json.loads(receipt.read_text())
    receipt.unlink()
    adopt = ("verify", "--adopt", key)
    assert (command(*adopt).code, command(*adopt, *anna.option).code) == (1, 0)
    adopted = json.loads(receipt.read_text())
    assert (adopted["sha256"], adopted["encryption"]) == (
        written["sha256"],
        written["encryption"] | {"recipients": []},
    )


def test_restoring_an_encrypted_backup_by_url_encrypts_the_safety_backup(command, world, server, anna):
    """The printed command that undoes the restore works, too."""
    url = ("--target", world.target.as_uri())
    login = ("--token-file", str(world.folder / "secrets/token/token"))
    made = command(
        "backup", *url, *login, "--address", server.address, "--encrypt-to", anna.recipient, config=None
    )
    assert made.code == 0, made.err
    answer = command(
        "restore", *url, *login, "--to", server.address, "--latest", "--yes", *anna.option, config=None
    )
    assert answer.code == 0, answer.err
    assert len([each for each in world.files() if each.endswith(".snap.age")]) == 2
    assert [each for each in world.files() if each.endswith(".snap")] == []
    back = shlex.split(answer.out.splitlines()[-2].removeprefix("To undo this restore, run: "))
    assert command(*back[1:], "--yes", config=None).code == 0


def test_a_plain_backup_restores_without_an_identity_but_its_safety_backup_is_encrypted(command, world, anna):
    """The command warns unless one of the given identities can decrypt the safety backup."""
    key = take(command)
    encrypt_to(world, anna)
    for identity, is_warned in (((), True), (anna.option, False)):
        plan = command("restore", "--key", key, "--dry-run", *identity)
        assert (plan.code, "will decrypt the safety backup" in plan.err) == (0, is_warned)
    answer = command("restore", "--key", key, "--yes")
    assert (answer.code, "no given identity decrypts it" in answer.err) == (0, True)
    assert [each[-9:] for each in world.files() if "pre-restore" in each and ".json" not in each] == [
        ".snap.age"
    ]


@pytest.mark.system
def test_a_misplaced_or_truncated_private_key_is_not_printed_in_the_error(command, world, anna):
    """The key is given in place of a file name or a recipient, or is cut short in its file."""
    private = anna.identity.read_text().split()[-1]
    (world.folder / "cut").write_text(private[:-1])
    locked = key_pair(world.folder / "locked", "ed25519", "a passphrase")
    take(command)
    answers = [
        command("inspect", "latest", "--identity", each, "-v")
        for each in (private, "cut", str(locked.identity))
    ]
    answers.append(command("backup", "--target", "file:///x", "--encrypt-to", private, "-v", config=None))
    encrypt_to(world, anna._replace(recipient=private))
    answers.append(command("backup", "-v"))
    assert [each.code for each in answers] == [1] * 5
    assert not any(private[20:40] in each.err + each.out for each in answers)


def test_invalid_or_conflicting_encryption_settings_exit_1_and_store_nothing(command, world, anna, ben):
    """`backup` gets a mistyped or empty recipient, or --encrypt-to together with a document.

    It also refuses a secondary target whose recipients differ from those of an encrypted primary target,
    because a copy would then need a private key. A mistake must not lead to a plaintext backup.
    """
    typo = anna._replace(recipient=anna.recipient[:-1] + ("q" if anna.recipient[-1] != "q" else "p"))
    for people, backup in (
        ([anna], {"secondaryTargets": [{"name": "off", "target": place(world, "off", ben)}]}),
        ([anna], {"copy": {"schedule": "@daily", "target": place(world, "off", anna, ben)}}),
        ([typo], {}),
    ):
        encrypt_to(world, *people, **backup)
        answer = command("backup")
        assert (answer.code, "target.encryption" in answer.err) == (1, True), answer.err
    for empty in ({}, {"recipients": []}, {"recipients": None}, {"recipients": [""]}):
        world.configure(world.document(target=place(world, "target") | {"encryption": empty}))
        assert command("backup").code == 1
    world.configure()
    assert command("backup", "--encrypt-to", anna.recipient).code == 1
    assert world.files() == set()


@pytest.mark.system
def test_a_backup_to_a_fallback_is_encrypted_to_the_fallbacks_own_recipients(command, world, anna):
    fallback = {"name": "off", "fallback": True, "target": place(world, "off", anna)}
    world.configure(world.document(secondaryTargets=[fallback]))
    world.target.rmdir()
    assert age("-d", "-i", anna.identity, world.folder / "off" / take(command)).startswith(b"\x1f\x8b")


def test_copy_transfers_an_encrypted_backup_unchanged_and_skips_a_damaged_one(command, world, anna):
    encrypt_to(world, anna)
    bad, good = take(command), take(command)
    flip(world.target / bad, -1)
    encrypt_to(world, anna, secondaryTargets=[{"name": "off", "target": place(world, "off")}])
    assert command("copy").code == 6
    copies = {
        str(each.relative_to(world.folder / "off")): each.read_bytes()
        for each in (world.folder / "off").rglob("*.snap*")
    }
    assert copies == {name: (world.target / name).read_bytes() for name in (good, f"{good}.json")}


@pytest.mark.system
def test_an_encrypted_copy_is_made_once_and_is_repaired_when_damaged_or_incomplete(command, world, anna):
    """A copy lacks its receipt if the run died before writing it."""
    there = off_site(world, anna)
    key = take(command)
    copy = world.folder / "off" / f"{key}.age"
    assert "copying" not in command("copy").err
    (listed,) = command("list", "-o", "json").json["backups"]
    assert listed["targets"] == {"primary": {"good": True}, "off": {"good": True}}
    for harm in (lambda: flip(copy, -1), copy.unlink, copy.with_suffix(".age.json").unlink):
        harm()
        assert command("verify", "--all", *there).code != 0
        repaired = command("copy")
        assert repaired.code == 0, repaired.err
        assert (damaged(command, *there), command("verify", "--all", *there, *anna.option).code) == ([], 0)
        assert age("-d", "-i", anna.identity, copy) == (world.target / key).read_bytes()
    assert not list((world.folder / "off").rglob("*.snap"))


def test_pins_are_copied_to_an_encrypted_copy_and_can_be_removed_in_either_target(command, world, anna):
    """A pin that a user removed from the copy is not copied again."""
    there = off_site(world, anna)
    first, second = take(command), take(command)

    def pinned():
        assert command("copy").code == 0
        listed = command("list", "-o", "json", *there).json["backups"]
        return {each["key"].removesuffix(".age") for each in listed if each.get("pinnedUntil")}

    for key in (first, second):
        assert command("pin", key, "--reason", "audit", "--target-name", "primary").code == 0
    assert pinned() == {first, second}
    assert command("unpin", first, "--reason", "done", "--target-name", "primary").code == 0
    assert command("unpin", second, "--reason", "done", *there).code == 0
    assert pinned() == set()
    assert "done" in command("show", first, *there).out


def test_download_and_restore_use_the_encrypted_copy_of_a_damaged_backup(command, world, anna):
    """The copy qualifies because it has the same snapshot digest."""
    off_site(world, anna)
    key = take(command)
    whole = (world.target / key).read_bytes()
    flip(world.target / key, -1)
    assert command("verify", key, "--target-name", "primary").code == 6
    assert command("download", "latest", "got", *anna.option).code == 0
    assert (world.folder / "got").read_bytes() == whole
    assert command("restore", "--key", key, "--yes", *anna.option).code == 0


def test_copy_accepts_two_encryptions_of_one_backup_but_detects_a_modified_one(command, world, anna, ben):
    """The primary target was refilled from one secondary, so its object differs in size from the other's."""
    people = {"one": [anna], "two": [anna, ben, *(key_pair(world.folder / f"p{n}") for n in range(4))]}
    others = [{"name": name, "target": place(world, name, *each)} for name, each in people.items()]
    world.configure(world.document(secondaryTargets=others))
    key = take(command)
    shutil.rmtree(world.target)
    shutil.copytree(world.folder / "one", world.target)
    assert command("copy", "--into", "two").code == 0
    with (world.folder / "two" / f"{key}.age").open("ab") as file:
        file.write(b"more")
    changed = command("copy", "--into", "two")
    assert (changed.code, "one of them was modified" in changed.out + changed.err) == (6, True)


@pytest.mark.system
def test_restore_rejects_a_forged_encrypted_copy_of_a_signed_backup(command, world, anna):
    """Its receipt is forged too, since anyone can encrypt to a public key and adjust the digests.

    The forgery is detectable because the signature, which is copied with the backup, covers the decrypted
    snapshot.
    """
    secret = world.folder / "secrets" / "signing"
    secret.mkdir()
    assert command("key", "generate", str(secret / "signing"), config=None).code == 0
    trusted = [{"publicKey": (secret / "signing.pub").read_text().splitlines()[1]}]
    there = off_site(world, anna, signing={"secretRef": {"name": "signing"}}, trustedKeys=trusted)
    key = f"{take(command)}.age"
    assert command("download", "latest", "good", *there, *anna.option).code == 0
    file = world.folder / "off" / f"{key}.json"
    other = b"".join(build_archive([(b"core/lock", b"x")], index=1, term=1))
    forged, receipt = age("-r", anna.recipient, data=other), json.loads(file.read_text())
    (world.folder / "off" / key).write_bytes(forged)
    receipt |= {"size": len(forged), "sha256": sha256(forged)}
    inside = receipt["encryption"] | {"snapshotSize": len(other), "snapshotSha256": sha256(other)}
    file.write_text(json.dumps(receipt | {"encryption": inside}))
    assert (
        "not the one that was signed"
        in command("restore", "--key", key, "--yes", *there, *anna.option).error_line
    )
    file.write_text(json.dumps(receipt))
    answer = command("restore", "--latest", "--yes", "-o", "json", *there, *anna.option)
    assert (answer.code, answer.json["reason"]) == (6, "DecryptedDiffers")
    assert (command("verify", key, *there).code, damaged(command, *there)) == (6, [key])
    assert (command("copy").code, command("verify", key, *there, *anna.option).code) == (0, 0)


def lines_of(answer):
    """Return the lines of a `check` result by name."""
    return {each["name"]: each for each in answer.json["lines"]}


def test_check_tests_the_identity_against_the_recipients_and_the_newest_backup(command, world, anna, ben):
    """With a single recipient, `check` recommends a second one."""
    take(command)
    encrypt_to(world, anna)
    before = lines_of(command("check", "-o", "json", *anna.option))
    assert before["identity"]["state"] == "Passed"
    assert "second recipient" in before["recipients"]["remedy"]
    wrong = command("check", "-o", "json", *ben.option)
    assert (wrong.code, lines_of(wrong)["identity"]["reason"]) == (1, "IdentityMissing")
    key = take(command)
    encrypt_to(world, anna, ben)
    after = lines_of(command("check", "-o", "json", *anna.option))
    assert key in after["identity"]["words"]
    assert not after["recipients"].get("remedy"), "earlier plain backups need none"
    assert lines_of(command("check", "-o", "json", *ben.option))["identity"]["state"] == "Failed"


def test_a_plaintext_backup_after_encrypted_ones_is_reported_until_encryption_resumes(command, world, anna):
    """`check` warns beforehand. The run, its notification and `health` report it afterwards."""
    encrypt_to(world, anna)
    take(command)
    world.configure()
    assert lines_of(command("check", "-o", "json"))["recipients"]["state"] == "Warning"
    with Hook() as hook:
        assert "in plaintext" in command("backup", "--notify", hook.address).err
        health = command("health", "--max-age", "1h")
        assert (health.code, "EncryptionStopped" in health.out) == (1, True)
        encrypt_to(world, anna)
        command("backup", "--notify", hook.address)
        assert hook.notifications() == [
            (each, "EncryptionStopped", "default/prod") for each in ("firing", "resolved")
        ]
    assert command("health", "--max-age", "1h").code == 0


def test_a_plaintext_copy_after_encrypted_ones_is_reported_by_backup_and_health(command, world, anna):
    """The backup runs with --quiet, as from cron, and the primary target has never been encrypted."""
    off_site(world, anna)
    take(command)
    off_site(world)
    answer = command("backup", "--quiet", "-o", "json")
    (warning,) = answer.json["warnings"]
    assert (answer.code, "target off" in warning, "in plaintext" in warning) == (0, True, True)
    (cluster,) = command("health", "--max-age", "1h", "-o", "json").json["clusters"]
    assert [(each["code"], each["subject"]) for each in cluster["findings"]] == [("EncryptionStopped", "off")]


def test_the_report_names_the_last_decrypted_backup_even_after_retention_deleted_it(command, world, anna):
    encrypt_to(world, anna, retention={"maxCount": 1})
    key = take(command)

    def decrypted_line():
        return next(line for line in command("report").out.splitlines() if line.startswith("decrypted"))

    assert "none in this period" in decrypted_line()
    assert command("verify", key, *anna.option).code == 0
    assert command("verify", take(command)).code == 0
    assert not (world.target / key).exists()
    assert key.rpartition("/")[2] in decrypted_line()


def test_the_python_api_encrypts_a_backup_and_needs_the_identity_to_download_it(world, server, anna):
    url, token = world.target.as_uri(), world.folder / "secrets/token/token"
    made = api.open_catalogue(url, "prod", encrypt_to=[anna.recipient]).back_up(
        api.Server(addresses=(server.address,), token_file=token)
    )
    with pytest.raises(api.BaoBackupError, match=anna.recipient):
        api.open_catalogue(url, "prod").download("latest", world.folder / "got")
    got = api.open_catalogue(url, "prod", identities=[anna.identity]).download("latest", world.folder / "got")
    assert got.sha256 == made.sha256


def test_a_restore_by_url_fails_rather_than_guess_the_safety_backups_recipients(
    command, world, server, anna, ben
):
    """The safety backup must be neither plaintext nor readable only by someone else.

    With --encrypt-to, the restore succeeds.
    """
    plain = take(command)
    encrypt_to(world, anna)
    key = take(command)
    receipt = world.target / f"{key}.json"
    receipt.write_text(receipt.read_text().replace(anna.recipient, ben.recipient))
    login = ("--token-file", str(world.folder / "secrets/token/token"))
    restore = (
        "restore",
        "--target",
        world.target.as_uri(),
        "--to",
        server.address,
        *login,
        "--yes",
        *anna.option,
    )
    before = world.files()
    for each in (plain, key):
        assert "SafetyBackupFailed" in command(*restore, "--key", each, config=None).error_line
    assert world.files() == before
    assert command(*restore, "--key", plain, "--encrypt-to", anna.recipient, config=None).code == 0
    of_safety_backup = {each.partition(".")[2] for each in world.files() - before if "pre-restore" in each}
    assert of_safety_backup == {"snap.age", "snap.age.json"}


@pytest.mark.parametrize("name", ["vault.snap.age", "vault.snap"])
def test_restoring_an_encrypted_file_into_a_new_target_requires_encrypt_to(
    command, world, server, anna, name
):
    """After a disaster the target is empty, so only the file shows that the user encrypts backups."""
    encrypt_to(world, anna)
    (world.folder / name).write_bytes((world.target / take(command)).read_bytes())
    place(world, "new")
    new, login = world.folder / "new", ("--token-file", str(world.folder / "secrets/token/token"))
    restore = ("restore", "--from", name, "--target", new.as_uri(), "--cluster", "default/prod", "--yes")
    restore += ("--to", server.address, *login, *anna.option)
    refused = command(*restore, config=None)
    assert (refused.code, "--encrypt-to" in refused.error_line, list(new.rglob("*.snap*"))) == (4, True, [])
    assert command(*restore, "--encrypt-to", anna.recipient, config=None).code == 0
    assert {file.name.partition(".")[2] for file in new.glob("*/*/*.snap*")} == {"snap.age", "snap.age.json"}


@pytest.mark.system
def test_history_reads_an_encrypted_backup_and_reseal_encrypts_its_break_glass_copy(command, world, anna):
    world.add(0, body=GENUINE.read_bytes())
    there = off_site(world, anna)
    assert command("copy").code == 0
    (world.folder / "keys").write_text(
        json.loads(GENUINE.with_name("snapshot.json").read_text())["unseal_key"]
    )
    opening = (*there, "--unseal-keys", "keys", *anna.option)
    assert command("secrets", "history", "sys/policies/acl/default", *opening).code == 0
    (world.folder / "glass").mkdir()
    into = ("--into", (world.folder / "glass").as_uri(), "--shares", "1", "--threshold", "1")
    answer = command("reseal", "latest", *opening, *into)
    assert answer.code == 0, answer.err
    (copy,) = (world.folder / "glass").rglob("*.snap.age")
    assert age("-d", "-i", anna.identity, copy).startswith(b"\x1f\x8b")
    assert command("verify", "--all", "--target", into[1], config=None).code == 0
