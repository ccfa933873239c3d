"""The programs that Raft clusters run, OpenBao and Vault, and all in which they differ for the harness."""

from __future__ import annotations

import functools
import re
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.harness import build
from tests.harness.errors import HarnessError

#: The programs that tests can ask for, by their names.
OPENBAO = "openbao 2.7.2"
OPENBAO_BEFORE = "openbao 2.6.2"
VAULT = f"vault {build.PROGRAMS.version_of('vault')}"
PROGRAMS = (OPENBAO, OPENBAO_BEFORE, VAULT)
#: Only the main paths run on it.
OLDEST_VAULT = f"vault {build.OLDEST_VAULT.version_of('vault')}"


@dataclass(frozen=True)
class ServerProgram:
    """A server of Raft clusters: a product, its version, and the program."""

    product: str
    version: str
    binary: Path

    @property
    def name(self) -> str:
        """Product and version, as tests ask for them."""
        return f"{self.product} {self.version}"

    @property
    def is_openbao(self) -> bool:
        """Whether it is OpenBao; otherwise it is Vault."""
        return self.product == "openbao"

    @property
    def autopilot_can_hang(self) -> bool:
        """Whether a leader may hang when it is restored, is sealed or steps down.

        See docs/decisions/0011-how-a-restore-ends.md.
        """
        return not self.is_openbao

    @property
    def settings(self) -> list[str]:
        """The first lines of its configuration."""
        # OpenBao locks no memory, and warns of the setting; Vault wants it said for Raft storage.
        # Tests add audit devices by API, which OpenBao allows only when it is told to.
        return ["unsafe_allow_api_audit_creation = true"] if self.is_openbao else ["disable_mlock = true"]

    def access_settings(self, *, without_token: bool) -> list[str]:
        """The lines at the top level with which Vault answers generate-root and rekey without a token."""
        if self.is_openbao or not without_token:
            return []
        return ['enable_unauthenticated_access = ["generate-root", "rekey"]']

    def listener_settings(self, *, without_token: bool) -> list[str]:
        """The listener's settings besides addresses and certificates.

        `without_token`: generate-root and rekey answer without a token. Vault takes that at the top
        level: see `access_settings`.
        """
        if not (self.is_openbao and without_token):
            return []
        return [
            "disable_unauthed_generate_root_endpoints = false",
            "disable_unauthed_rekey_endpoints = false",
        ]

    def variables(self, settings: Mapping[str, str]) -> dict[str, str]:
        """Environment variables with the prefix that it reads; each of `settings` without one."""
        prefix = "BAO" if self.is_openbao else "VAULT"
        return {f"{prefix}_{name}": value for name, value in settings.items()}


def program(name: str) -> ServerProgram:
    """One of `PROGRAMS` or `OLDEST_VAULT`, built or downloaded now if need be."""
    product, version = name.split(" ")
    if name == OLDEST_VAULT:
        return ServerProgram(product, version, build.binary(build.OLDEST_VAULT.name) / "bin/vault")
    return ServerProgram(product, version, build.binary("vault" if product == "vault" else f"bao-{version}"))


@functools.cache
def of_binary(binary: Path) -> ServerProgram:
    """The program in a file, by its own version output."""
    done = subprocess.run([binary, "version"], capture_output=True, text=True, check=False)
    found = re.search(r"\b(OpenBao|Vault) v([\w.+-]+)", done.stdout)
    if not found:
        raise HarnessError(f"{binary} version answered {done.stdout!r}{done.stderr!r}")
    return ServerProgram(found[1].lower(), found[2], binary)
