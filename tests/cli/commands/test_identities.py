"""How `check` and `verify` judge age identities, and how commands read secrets from pipes."""

import json
import os
import shlex
import threading
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from tests.cli.commands.test_encryption import encrypt_to, flip, lines_of, place, take
from tests.core.snapshot.archives import GENUINE
from tests.harness.age import age, key_pair
from tests.harness.certificates import Authority
from tests.harness.process import wait_until

from bao_backup import api
from bao_backup.adapters.openbao.connection import tls_context
from bao_backup.api.server_access import build_server_access
from bao_backup.host.pipes import as_pipe, caching_pipe_reads
from bao_backup.user_input import read_bytes

pytestmark = pytest.mark.usefixtures("server")


@pytest.fixture
def people(world):
    """Three age key pairs."""
    return [key_pair(world.folder / name) for name in ("anna", "ben", "carl")]


def check(command, *people):
    """Run `check` with these identities, and return its exit code and its lines."""
    answer = command("check", "-o", "json", *(word for each in people for word in each.option))
    return answer.code, lines_of(answer)


def test_check_passes_or_fails_each_identity_and_warns_of_recipients_without_one(command, world, people):
    anna, ben, carl = people
    encrypt_to(world, anna, ben)
    take(command)
    code, lines = check(command, anna, carl)
    assert (code, lines["identity"]["state"], lines["identity 2"]["state"]) == (1, "Passed", "Failed")
    assert str(carl.identity) in lines["identity 2"]["words"]
    assert [each.recipient in lines["unproven"]["words"] for each in (anna, ben)] == [False, True]
    code, lines = check(command, anna)
    assert (code, lines["unproven"]["state"]) == (0, "Warning")
    code, lines = check(command, anna, ben)
    assert (code, lines["identity 2"]["state"], "unproven" in lines) == (0, "Passed", False)


def test_an_unsupported_identity_fails_check_but_is_skipped_by_inspect(command, world, people):
    anna, ben, _ = people
    encrypt_to(world, anna)
    take(command)
    ben.identity.write_text("AGE-PLUGIN-YUBIKEY-1QQQQQQQQ")
    code, lines = check(command, anna, ben)
    assert (code, "not supported" in lines["identity 2"]["words"]) == (1, True)
    assert command("inspect", "latest", *ben.option, *anna.option).code == 0


def test_after_a_recipient_rotation_check_passes_only_with_both_identities(command, world, people):
    """The old identity is needed for the newest backup, and the new one for the document's recipient."""
    anna, ben, carl = people
    encrypt_to(world, anna)
    take(command)
    encrypt_to(world, ben)
    assert [check(command, *given)[0] for given in ([anna], [ben])] == [1, 1]
    assert check(command, ben, carl)[1]["newest backup"]["reason"] == "IdentityMissing"
    for _ in range(2):
        code, lines = check(command, anna, ben)
        assert (code, lines["identity"]["state"], lines["identity 2"]["state"]) == (0, "Warning", "Passed")
        take(command)


def test_check_reports_a_corrupt_age_header_as_damage_and_not_as_a_wrong_identity(command, world, people):
    encrypt_to(world, people[0])
    flip(world.target / take(command), 40)
    assert check(command, people[0])[1]["identity"]["reason"] == "StoredDiffers"


def test_check_fails_if_a_target_lacks_an_identity_or_an_identity_fits_no_target(command, world, people):
    anna, ben, carl = people
    others = [
        {"name": each.identity.name, "target": place(world, f"{n}", each)}
        for n, each in enumerate((anna, ben))
    ]
    world.configure(world.document(secondaryTargets=others))
    take(command)
    assert [check(command, *given)[0] for given in ([anna, ben], [anna], [anna, ben, carl])] == [0, 1, 1]


def test_check_fails_if_drills_of_encrypted_backups_lack_a_matching_identity_secret(command, world, people):
    """A manager runs the drills, so an --identity on the command line does not help them."""
    anna, ben, _ = people
    drills = {"schedule": "@daily", "server": {"binary": "/usr/bin/bao"}}
    world.configure(world.document(restoreTest=drills))
    assert "drill identity" not in check(command)[1]
    off = [{"name": "off", "target": place(world, "off", anna)}]
    world.configure(world.document(restoreTest=drills, secondaryTargets=off))
    assert check(command)[0] == 0
    encrypt_to(world, anna, restoreTest=drills)
    code, lines = check(command, anna)
    assert (code, "identitySecretRef" in lines["drill identity"]["remedy"]) == (1, True)
    encrypt_to(world, anna, restoreTest=drills | {"identitySecretRef": {"name": "identity"}})
    take(command)
    states = [check(command)[1]["drill identity"]["state"]]
    (secret := world.folder / "secrets" / "identity").mkdir()
    for each in (ben, anna):
        (secret / "key").write_text(each.identity.read_text())
        states.append(check(command)[1]["drill identity"]["state"])
    assert states == ["Failed", "Failed", "Passed"]


def test_if_a_new_drill_identity_fits_no_backup_the_hint_is_to_take_a_new_backup(command, world, people):
    """After a host is lost, only the identity that was kept off the host decrypts the newest backup.

    No hint may suggest storing that identity on the new host.
    """
    safe, lost, new = people
    encrypt_to(world, safe, lost)
    take(command)
    (secret := world.folder / "secrets" / "drill").mkdir()
    (secret / "key").write_text(new.identity.read_text())
    drills = {"schedule": "@daily", "server": {}, "identitySecretRef": {"name": "drill"}}
    for recipient in (lost, new):
        encrypt_to(world, safe, recipient, restoreTest=drills)
        code, lines = check(command)
        drill = command("drill")
        assert (code, drill.code, "IdentityMissing" in drill.error_line) == (1, 1, True)
        for advice in (lines["drill identity"]["remedy"], " ".join(drill.error_line.split())):
            assert ("take a new backup" in advice, "Secret" in advice) == (True, False)
    take(command)
    assert check(command)[1]["drill identity"]["state"] == "Passed"


def test_verify_reports_whether_it_decrypted_an_encrypted_backup(command, world, people):
    """For a plaintext backup, the output does not mention decryption."""
    anna = people[0]
    plain = take(command)
    encrypt_to(world, anna)
    key = take(command)
    for words, decrypted in (([plain, *anna.option], None), ([key], False), ([key, *anna.option], True)):
        assert command("verify", *words, "-o", "json").json[0]["decrypted"] is decrypted
        table = command("verify", *words).out.replace(key, "")
        assert ("decrypted" in table, "not decrypted" in table) == (decrypted is not None, decrypted is False)


@pytest.mark.system
@pytest.mark.parametrize(
    "words",
    [["inspect"], ["prove", "--unseal-keys", "keys"], ["restore", "--yes", "--from"], ["diff", str(GENUINE)]],
)
def test_an_encrypted_file_without_an_identity_exits_1_as_identity_missing(command, world, people, words):
    """The file must not be mistaken for a packed or damaged one."""
    (world.folder / "keys").write_text(
        json.loads(GENUINE.with_name("snapshot.json").read_text())["unseal_key"]
    )
    (world.folder / "a.snap.age").write_bytes(age("-r", people[0].recipient, GENUINE))
    answer = command(*words, "a.snap.age")
    assert (answer.code, "IdentityMissing" in answer.error_line, "--identity" in answer.error_line) == (
        1,
        True,
        True,
    )


# --- pipes -------------------------------------------------------------------------------------


@pytest.fixture
def piped():
    """A function that returns a pipe with a file's content, like the shell's <(cat FILE)."""
    with ExitStack() as pipes:
        yield lambda file: pipes.enter_context(as_pipe(file.read_bytes()))


@pytest.mark.parametrize("words", [["check"], ["verify", "--all"]])
def test_an_identity_from_a_pipe_decrypts_the_backups_of_both_targets(command, world, people, piped, words):
    """Pipes must work, since the hint for a passphrase-protected key recommends one."""
    anna = people[0]
    encrypt_to(world, anna, secondaryTargets=[{"name": "off", "target": place(world, "off", anna)}])
    take(command)
    answer = command(*words, "--identity", piped(anna.identity))
    assert (answer.code, answer.out.count("decrypt")) == (0, 2), answer.out + answer.err


def test_restore_reads_identity_and_token_from_pipes_and_omits_them_from_the_undo_hint(
    command, world, people, piped
):
    """A restore logs in several times. The pipes would be gone when the user runs the undo command."""
    anna, token = people[0], world.folder / "secrets/token/token"
    encrypt_to(world, anna)
    take(command)
    answer = command(
        "restore", "--latest", "--yes", "--identity", piped(anna.identity), "--token-file", piped(token)
    )
    assert answer.code == 0, answer.err
    assert "/dev/fd" not in answer.out
    (undo,) = (line for line in answer.out.splitlines() if line.startswith("To undo this restore, run"))
    back = shlex.split(undo.partition("bao-backup ")[2])
    for option, file in (("--identity", anna.identity), ("--token-file", token)):
        back[back.index(option) + 1] = piped(file)
    assert command(*back, "--yes", config=None).code == 0


def test_a_backup_to_the_fallback_reuses_the_secrets_read_from_named_pipes(command, world):
    """The writers are gone by then, so a second read would block forever."""
    secrets = world.folder / "secrets"
    (secrets / "signing").mkdir()
    assert command("key", "generate", str(secrets / "signing" / "signing"), config=None).code == 0
    fallback = {"name": "off", "fallback": True, "target": place(world, "off")}
    world.configure(world.document(secondaryTargets=[fallback], signing={"secretRef": {"name": "signing"}}))
    world.target.rmdir()
    writers = []
    for file in (secrets / "token" / "token", secrets / "signing" / "signing.key"):
        content = file.read_bytes()
        file.unlink()
        os.mkfifo(file)
        writers.append(write_into(file, content))
    assert (world.folder / "off" / take(command)).exists()
    for writer in writers:
        writer.join()


def test_the_python_api_can_reuse_a_piped_token_and_identity_across_calls(world, server, people, piped):
    anna, url = people[0], world.target.as_uri()
    token, identity = (Path(piped(file)) for file in (world.folder / "secrets/token/token", anna.identity))
    for name in ("first", "second"):
        catalogue = api.open_catalogue(url, name, identities=[identity], encrypt_to=[anna.recipient])
        made = catalogue.back_up(api.Server(addresses=(server.address,), token_file=token))
        assert catalogue.download("latest", world.folder / name).sha256 == made.sha256


def test_a_tls_client_key_from_a_pipe_loads_repeatedly_and_a_wrong_one_is_rejected(tmp_path, piped):
    """OpenSSL opens the key by its path, once for each connection to a cluster."""
    authority = Authority(tmp_path / "ca")
    own, other = authority.issue("own"), authority.issue("other")
    certificate, key, wrong = (Path(piped(file)) for file in (own.certificate, own.key, other.key))

    def load(key):
        tls_context(
            build_server_access(api.Server(("https://127.0.0.1:9",), client_certificate=(certificate, key)))
        )

    for _ in range(2):
        load(key)
        with pytest.raises(api.BaoBackupError, match="its unencrypted key"):
            load(wrong)


def test_a_restore_runs_the_token_helper_only_once(command, world, server, monkeypatch):
    """The helper may prompt the user, and a restore logs in several times."""
    take(command)
    (helper := world.folder / "helper").write_text("#!/bin/sh\necho >> asked\ncat secrets/token/token\n")
    helper.chmod(0o700)
    (world.folder / ".bao").write_text(f'token_helper = "{helper}"')
    monkeypatch.setenv("HOME", str(world.folder))
    monkeypatch.setenv("BAO_ADDR", server.address)
    answer = command("restore", "--target", world.target.as_uri(), "--latest", "--yes", config=None)
    assert (answer.code, (world.folder / "asked").read_text()) == (0, "\n"), answer.err


def write_into(pipe, content):
    """Start and return a thread that writes into a named pipe once."""
    writer = threading.Thread(target=pipe.write_bytes, args=(content,), daemon=True)
    writer.start()
    return writer


def write_for_next_reader(pipe, content):
    """Like `write_into`, but the writer has the pipe open when this returns.

    Polling for the content instead would race with the writer's `open`, and could lose the write.
    """
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb"):  # so that the next line does not block
        stream = pipe.open("wb", buffering=0)

    def try_write():
        with suppress(BrokenPipeError):  # no reader yet
            return stream.write(content)

    def write():
        with stream:
            wait_until("a reader of the pipe", try_write, seconds=30)

    threading.Thread(target=write, daemon=True).start()


def test_a_rotated_secret_is_reread_from_a_file_or_a_named_pipe_with_a_new_writer(tmp_path):
    """Files are reread even while pipe reads are cached, as they are during a command.

    Outside a command, as in a manager, a named pipe returns its last content until it has a new writer.
    """
    file, pipe = tmp_path / "file", tmp_path / "pipe"
    with caching_pipe_reads():
        for content in (b"old", b"new"):
            file.write_bytes(content)
            assert read_bytes(file, "read it") == content
    os.mkfifo(pipe)
    write_into(pipe, b"old")
    assert [read_bytes(pipe, "read it") for _ in range(2)] == [b"old", b"old"]
    write_for_next_reader(pipe, b"new")
    assert [read_bytes(pipe, "read it") for _ in range(2)] == [b"new", b"new"]
