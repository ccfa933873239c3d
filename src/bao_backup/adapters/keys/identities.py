"""Reads the private keys that decrypt backups: `age-keygen` files, and SSH keys in several formats."""

import os
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import pyrage

from bao_backup.core.errors.keys import IdentityError
from bao_backup.host.paths import list_visible_files
from bao_backup.ports.keys import Identity
from bao_backup.user_input import read_text

_FORMATS_HINT = "use a key file from age-keygen, or an ed25519 or RSA SSH private key"
_USE_AGE_HINT = (
    "use download --unverified, and decrypt that file with age itself: age --decrypt --identity FILE"
)
_UNLOCK_AGE_HINT = "decrypt the key file into a pipe with age: --identity <(age --decrypt FILE)"
_UNLOCK_SSH_HINT = f"remove the passphrase from a copy with ssh-keygen -p -N '' -f COPY; or {_USE_AGE_HINT}"
_PUTTY_HINT = "convert the key: puttygen FILE -O private-openssh -o NEW"
#: A PEM block, even a truncated one, or else a line that is not a comment.
_ENTRY_PATTERN = re.compile(
    r"^-----BEGIN (?P<label>[A-Z0-9 ]+)-----(?s:(?P<body>.*?))(?:-----END (?P=label)-----|(?=-----BEGIN )|\Z)"
    r"|^[^#\n].*",
    re.MULTILINE,
)
#: How many problems an error lists. A wrong file has one in every line.
_MAX_PROBLEMS = 3


class _UnusableEntry(NamedTuple):
    """An entry of an identity file that is not a usable key."""

    description: str
    hint: str = _FORMATS_HINT


def read_identities(paths: Sequence[Path]) -> tuple[Identity, ...]:
    """Read the identities in these files and Secret folders. Errors never quote their content.

    Unusable entries are skipped, and listed in `Identity.problems`. Raises ConfigurationError for a file that
    cannot be read, and IdentityError if there is no usable key at all.
    """
    identities = []
    for number, path in enumerate(paths, 1):
        label = f"identity {number} of {len(paths)} from" if len(paths) > 1 else "the identity"
        for file in _list_key_files(path):
            text = read_text(file, f"read {label} {file}", hint="check --identity, or the Secret")
            identities.append(_parse_identity(str(file), text))
    if not any(identity.keys for identity in identities):
        first = identities[0]
        raise IdentityError(f"read the identity {first.name}", "; ".join(first.problems), hint=first.hint)
    return tuple(identities)


def _list_key_files(path: Path) -> list[Path]:
    if not os.path.isdir(path):
        return [path]
    files = list_visible_files(path)
    if not files:
        raise IdentityError(f"read the identity {path}", "no private key was found", hint=_FORMATS_HINT)
    return files


def _parse_identity(name: str, text: str) -> Identity:
    """Parse the text of the identity file `name` into its usable keys and its first few problems."""
    # A key that was pasted into YAML or a mail is indented.
    text = "\n".join(line.strip() for line in text.split("\n"))
    keys = []
    unusable = []
    for location, entry in _parse_entries(text):
        if isinstance(entry, _UnusableEntry):
            unusable.append((f"{location} is {entry.description}", entry.hint))
        else:
            keys.append(entry)
    if not keys and not unusable:
        unusable.append(("no private key was found", _FORMATS_HINT))
    unusable.sort(key=lambda problem: problem[1] == _FORMATS_HINT)  # problems with a specific hint first
    problems = tuple(problem for problem, _ in unusable[:_MAX_PROBLEMS])
    return Identity(name, tuple(keys), problems, unusable[0][1] if unusable else "")


def _parse_entries(text: str) -> Iterator[tuple[str, object]]:
    """Yield the location of each entry, and its key or an `_UnusableEntry`."""
    if text.lstrip().startswith("age-encryption.org/"):
        yield "the file", _parse_pem("AGE ENCRYPTED FILE", "")
        return
    if text.lstrip().startswith("PuTTY-User-Key-File-"):
        yield "the file", _UnusableEntry("a PuTTY key, which is not supported", _PUTTY_HINT)
        return
    line = 1
    position = 0
    for entry in _ENTRY_PATTERN.finditer(text):
        line += text.count("\n", position, entry.start())
        position = entry.start()
        label = entry["label"]
        yield f"line {line}", _parse_pem(label, entry["body"]) if label else _parse_line(entry[0])


def _parse_line(line: str) -> object:
    """Parse a line into an age identity, or return an `_UnusableEntry`."""
    if line.startswith("AGE-PLUGIN-"):
        return _UnusableEntry("a key for an age plugin, which is not supported", _USE_AGE_HINT)
    if line.startswith("AGE-SECRET-KEY-PQ-"):
        return _UnusableEntry("a post-quantum key, which is not supported", _USE_AGE_HINT)
    if line.startswith(("age1", "ssh-", "---- BEGIN SSH2 PUBLIC")):
        return _UnusableEntry("a public key")
    try:
        return pyrage.x25519.Identity.from_str(line)
    except pyrage.IdentityError:
        if line.startswith("AGE-SECRET-KEY-1"):
            return _UnusableEntry(
                "not a valid private key: it is truncated or contains a wrong character", "copy the key again"
            )
        return _UnusableEntry("not a private key")


def _parse_pem(label: str, body: str) -> object:
    """Parse a PEM block into an SSH identity, or return an `_UnusableEntry`."""
    if label == "AGE ENCRYPTED FILE":
        return _UnusableEntry("encrypted with a passphrase, which is not supported", _UNLOCK_AGE_HINT)
    if not label.endswith("PRIVATE KEY"):
        return _UnusableEntry("a public key" if label.endswith("PUBLIC KEY") else "not a private key")
    # Some CI systems turn the line ends of a variable into spaces, or into the two characters \n.
    lines = body.strip().splitlines() if "Proc-Type:" in body else body.replace("\\n", " ").split()
    pem = "\n".join([f"-----BEGIN {label}-----", *lines, f"-----END {label}-----", ""])
    return _parse_ssh_key(pem.encode(errors="replace"), is_openssh=label.startswith("OPENSSH"))


def _parse_ssh_key(pem: bytes, *, is_openssh: bool) -> object:
    """Parse a key in OpenSSH, PKCS #1 or PKCS #8 format, or return an `_UnusableEntry`.

    age reads all three, but pyrage does not, so the PKCS formats are converted first.
    """
    locked = _UnusableEntry("an SSH key with a passphrase, which is not supported", _UNLOCK_SSH_HINT)
    unusable = _UnusableEntry("not an SSH key that age can use: it is incomplete or of an unsupported type")
    if not is_openssh:
        from cryptography.exceptions import UnsupportedAlgorithm  # noqa: PLC0415 - most keys are not in PEM
        from cryptography.hazmat.primitives import serialization  # noqa: PLC0415
        from cryptography.hazmat.primitives.asymmetric import ed25519, rsa  # noqa: PLC0415

        try:
            key = serialization.load_pem_private_key(pem, password=None)
        except TypeError:  # raised for a missing password
            return locked
        except ValueError, UnsupportedAlgorithm:
            return unusable
        if not isinstance(key, ed25519.Ed25519PrivateKey | rsa.RSAPrivateKey):
            return unusable
        pem = key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.OpenSSH, serialization.NoEncryption()
        )
    try:
        return pyrage.ssh.Identity.from_buffer(_rewrap_pem(pem))
    except pyrage.IdentityError as error:
        return locked if "decrypted first" in str(error) or _is_encrypted(pem) else unusable


def _rewrap_pem(pem: bytes) -> bytes:
    """Rewrap a PEM body to 70 characters per line, as pyrage requires."""
    first, *lines, last = pem.splitlines()
    return b"\n".join([first, *re.findall(rb".{1,70}", b"".join(lines)), last, b""])


def _is_encrypted(pem: bytes) -> bool:
    """Whether an OpenSSH key names a cipher. pyrage does not recognise all ciphers."""
    body = b"".join(pem.splitlines()[1:])
    # In base64: "openssh-key-v1", and then the cipher "none".
    return body.startswith(b"b3BlbnNzaC1rZXktdjEA") and not body[20:].startswith(b"AAAABG5vbmU")
