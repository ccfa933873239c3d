"""The server programs, OpenBao and Vault, and all differences between them that matter to the harness."""

import functools
import re
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.harness import build
from tests.harness.errors import HarnessError

#: The names by which tests request a program.
OPENBAO = "openbao 2.7.2"
OPENBAO_BEFORE = "openbao 2.6.2"
VAULT = f"vault {build.PROGRAMS.version_of('vault')}"
PROGRAMS = (OPENBAO, OPENBAO_BEFORE, VAULT)
#: Only the main code paths are tested against this version.
OLDEST_VAULT = f"vault {build.OLDEST_VAULT.version_of('vault')}"


@dataclass(frozen=True)
class ServerProgram:
    """A server program: its product, version and binary."""

    product: str
    version: str
    binary: Path

    @property
    def name(self) -> str:
        """The product and version, as tests name them."""
        return f"{self.product} {self.version}"

    @property
    def is_openbao(self) -> bool:
        """Whether the product is OpenBao rather than Vault."""
        return self.product == "openbao"

    @property
    def autopilot_can_hang(self) -> bool:
        """Whether a leader may hang when it is restored, is sealed or steps down.

        See docs/decisions/0011-how-a-restore-ends.md.
        """
        return not self.is_openbao

    @property
    def settings(self) -> list[str]:
        """The product-specific lines at the start of the configuration."""
        # Vault requires an explicit `disable_mlock` with Raft storage. OpenBao never locks memory, and warns
        # about that setting. Tests add audit devices through the API, which OpenBao allows only on request.
        return ["unsafe_allow_api_audit_creation = true"] if self.is_openbao else ["disable_mlock = true"]

    def access_settings(self, *, without_token: bool) -> list[str]:
        """Return the top-level settings that let Vault accept generate-root and rekey without a token."""
        if self.is_openbao or not without_token:
            return []
        return ['enable_unauthenticated_access = ["generate-root", "rekey"]']

    def listener_settings(self, *, without_token: bool) -> list[str]:
        """Return the listener's settings other than addresses and certificates.

        With `without_token`, OpenBao accepts generate-root and rekey without a token. Vault configures that
        at the top level: see `access_settings`.
        """
        if not (self.is_openbao and without_token):
            return []
        return [
            "disable_unauthed_generate_root_endpoints = false",
            "disable_unauthed_rekey_endpoints = false",
        ]

    def variables(self, settings: Mapping[str, str]) -> dict[str, str]:
        """Return `settings` as environment variables with the product's prefix, BAO_ or VAULT_."""
        prefix = "BAO" if self.is_openbao else "VAULT"
        return {f"{prefix}_{name}": value for name, value in settings.items()}


def program(name: str) -> ServerProgram:
    """Return the program for a name in `PROGRAMS` or for `OLDEST_VAULT`, and install it if necessary."""
    product, version = name.split(" ")
    if name == OLDEST_VAULT:
        return ServerProgram(product, version, build.binary(build.OLDEST_VAULT.name) / "bin/vault")
    return ServerProgram(product, version, build.binary("vault" if product == "vault" else f"bao-{version}"))


@functools.cache
def of_binary(binary: Path) -> ServerProgram:
    """Identify the product and version of a binary from its `version` output."""
    done = subprocess.run([binary, "version"], capture_output=True, text=True, check=False)
    found = re.search(r"\b(OpenBao|Vault) v([\w.+-]+)", done.stdout)
    if not found:
        raise HarnessError(f"{binary} version answered {done.stdout!r}{done.stderr!r}")
    return ServerProgram(found[1].lower(), found[2], binary)
