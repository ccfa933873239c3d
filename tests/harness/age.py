"""Encryption keys. Compatibility tests get their keys and files from Debian's `age` and `ssh-keygen`."""

import subprocess
from pathlib import Path
from typing import NamedTuple

from pyrage import x25519
from tests.harness import debian


class KeyPair(NamedTuple):
    """The path of a private key file, and the matching public key."""

    identity: Path
    recipient: str

    @property
    def option(self):
        """The command-line arguments for decrypting with this key."""
        return "--identity", str(self.identity)


def age(*arguments, data=b""):
    """Run `age` with `data` on stdin, and return its output."""
    command = [debian.require("age", "age"), *map(str, arguments)]
    return subprocess.run(command, input=data, capture_output=True, check=True).stdout


def key_pair(file, kind=None, passphrase=""):
    """Generate a key pair, and write the private key to `file`.

    With `kind`, a real program generates it: `age-keygen` for "age", and `ssh-keygen` for any other kind.
    """
    if kind is None:
        identity = x25519.Identity.generate()
        Path(file).touch(0o600, exist_ok=False)
        Path(file).write_text(f"{identity}\n")
        return KeyPair(file, str(identity.to_public()))
    if kind == "age":
        program = debian.require("age", "age-keygen")
        subprocess.run([program, "-o", file], capture_output=True, check=True)
        return KeyPair(file, subprocess.check_output([program, "-y", file], text=True).strip())
    program = debian.require("openssh-client", "ssh-keygen")
    size = ("-b", "2048") if kind == "rsa" else ()
    subprocess.run(
        [program, "-q", "-t", kind, *size, "-N", passphrase, "-C", "me@desk", "-f", file], check=True
    )
    return KeyPair(file, Path(f"{file}.pub").read_text().strip())
