"""Reading age and SSH identities, as the real programs write them and as users save them."""

import subprocess
import textwrap

import pytest
from tests.harness import debian
from tests.harness.age import age, key_pair

from bao_backup.core.errors.keys import IdentityError
from bao_backup.flows.transfer.age import can_decrypt, decrypt, encrypt
from bao_backup.wiring import load_identities

pytestmark = pytest.mark.system

#: Made-up keys, since only their prefixes are checked. Debian's age predates post-quantum keys.
OTHERS = {
    "a post-quantum key": "AGE-SECRET-KEY-PQ-1QQQQQQQQ",
    "a key for an age plugin": "AGE-PLUGIN-YUBIKEY-1QQQQQQQQ",
}


def run(package, program, *arguments):
    """Run a program of a Debian package, and return its output."""
    command = [debian.require(package, program), *map(str, arguments)]
    return subprocess.run(command, capture_output=True, check=True, text=True).stdout


def rewrite(owner, form, passphrase=""):
    """Rewrite the key in another format with ssh-keygen."""
    run("openssh-client", "ssh-keygen", "-p", "-m", form, "-P", "", "-N", passphrase, "-f", owner.identity)


def opens(owner):
    """Whether the identity decrypts what age encrypts to its recipient."""
    encrypted = age("-r", owner.recipient, data=b"snapshot")
    return b"".join(decrypt([encrypted], load_identities([owner.identity]), "it")) == b"snapshot"


def refusal(file):
    """Return the error message for an identity file, and check that it quotes no key material."""
    with pytest.raises(IdentityError) as raised:
        load_identities([file])
    lines = [line for line in file.read_text("latin-1").splitlines() if len(line) > 40]
    assert not any(line[20:40] in raised.value.message for line in lines)
    return raised.value.message


@pytest.mark.parametrize("form", ["RFC4716", "PEM", "PKCS8"])
def test_an_rsa_key_decrypts_in_each_format_but_is_refused_with_a_passphrase(tmp_path, form):
    """The age program reads all three formats, too."""
    owner = key_pair(tmp_path / "key", "rsa")
    rewrite(owner, form)
    assert age("-d", "-i", owner.identity, data=age("-r", owner.recipient, data=b"x")) == b"x"
    assert opens(owner)
    rewrite(owner, form, "a passphrase")
    assert all(
        words in refusal(owner.identity) for words in ("not supported", "ssh-keygen -p", "age --decrypt")
    )


def test_an_ed25519_key_generated_by_openssl_decrypts(tmp_path):
    """OpenSSL writes the key in PKCS #8."""
    run("openssl", "openssl", "genpkey", "-algorithm", "ed25519", "-out", file := tmp_path / "key.pem")
    encrypted = age("-e", "-i", file, data=b"snapshot")
    assert b"".join(decrypt([encrypted], load_identities([file]), "it")) == b"snapshot"


@pytest.mark.parametrize("cipher", ["aes256-ctr", "aes256-gcm@openssh.com", "chacha20-poly1305@openssh.com"])
def test_a_passphrase_protected_ssh_key_is_refused_as_such_with_each_cipher(tmp_path, cipher):
    """The library that parses the keys knows only some of these ciphers."""
    options = ("-t", "ed25519", "-a", "1", "-Z", cipher, "-N", "a passphrase")
    run("openssh-client", "ssh-keygen", *options, "-f", tmp_path / "key")
    assert "with a passphrase, which is not supported" in refusal(tmp_path / "key")


SAVED = {
    "by Notepad": lambda text: b"\xef\xbb\xbf" + text.replace("\n", "\r\n").encode(),
    "by PowerShell": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "out of YAML": lambda text: textwrap.indent(text, "    ").encode(),
    "without the last line end": lambda text: text.rstrip().encode(),
    "with a title and empty lines": lambda text: f"My backup key\n\n{text}\n\n".replace(
        "\n", " \n\n"
    ).encode(),
}


@pytest.mark.parametrize("kind", ["age", "ed25519"])
@pytest.mark.parametrize("how", SAVED)
def test_an_identity_decrypts_despite_windows_encoding_a_title_or_other_whitespace(tmp_path, kind, how):
    owner = key_pair(tmp_path / "key", kind)
    owner.identity.write_bytes(SAVED[how](owner.identity.read_text()))
    assert opens(owner)


@pytest.mark.parametrize("line_end", [" ", "\\n"])
def test_an_ssh_key_collapsed_to_one_line_still_decrypts(tmp_path, line_end):
    """`echo $KEY` and some CI systems leave a key in this form."""
    owner = key_pair(tmp_path / "key", "ed25519")
    owner.identity.write_text(owner.identity.read_text().strip().replace("\n", line_end))
    assert opens(owner)


def test_each_usable_key_in_a_file_decrypts_despite_unsupported_keys_beside_it(tmp_path):
    owners = [key_pair(tmp_path / kind, kind) for kind in ("ed25519", "age", "rsa")]
    locked = key_pair(tmp_path / "locked", "ed25519", "a passphrase")
    texts = [*OTHERS.values(), *(owner.identity.read_text() for owner in (locked, *owners))]
    (file := tmp_path / "all.txt").write_text("\n".join(texts))
    assert all(opens(owner._replace(identity=file)) for owner in owners)


@pytest.mark.parametrize("what", OTHERS)
def test_an_unsupported_key_is_named_in_errors_but_does_not_block_other_keys(tmp_path, what):
    """If no identity decrypts a backup, the unsupported key may have been the right one."""
    anna, ben = key_pair(tmp_path / "anna", "age"), key_pair(tmp_path / "ben", "age")
    (file := tmp_path / "other.txt").write_text(f"# a comment\n{OTHERS[what]}\n")
    identities = load_identities([file, anna.identity])
    assert can_decrypt(identities, [anna.recipient])
    with pytest.raises(IdentityError) as raised:
        list(decrypt(encrypt([b"x"], [ben.recipient]), identities, "it"))
    for message in (refusal(file), raised.value.message):
        assert f"line 2 is {what}, which is not supported" in message
        assert "age --decrypt" in message


@pytest.mark.parametrize("armor", [(), ("--armor",)])
def test_an_encrypted_identity_file_is_refused_with_a_hint_to_pipe_it_through_age(tmp_path, armor):
    anna = key_pair(tmp_path / "anna", "age")
    (file := tmp_path / "anna.age").write_bytes(age("-r", anna.recipient, *armor, anna.identity))
    assert all(words in refusal(file) for words in ("not supported", "<(age --decrypt FILE)"))


def test_an_invalid_identity_file_is_refused_with_its_cause_but_skipped_in_a_folder(tmp_path):
    """A mounted Secret may hold other files beside the identity."""
    owner, other = key_pair(tmp_path / "key", "ed25519"), key_pair(tmp_path / "ecdsa", "ecdsa")
    (tmp_path / "cut").write_text(key_pair(tmp_path / "age", "age").identity.read_text()[:-5])
    (tmp_path / "half").write_text(owner.identity.read_text()[:200])
    (tmp_path / "empty").touch()
    causes = {"key.pub": "a public key", "cut": "truncated", "half": "incomplete", "empty": "no private key"}
    for name, cause in (causes | {other.identity.name: "unsupported type"}).items():
        assert cause in refusal(tmp_path / name)
    assert opens(owner._replace(identity=tmp_path))
