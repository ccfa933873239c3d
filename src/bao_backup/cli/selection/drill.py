"""Resolves a drill's server binary, keys and canaries, from the options or from the document."""

import functools
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import click

from bao_backup.cli.selection.keys import keys_options
from bao_backup.cli.selection.snapshot import SelectedSnapshot
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.documents.maintenance import (
    Canary,
)
from bao_backup.core.drill.canary import parse_canary
from bao_backup.executor.keys.source import KeySource, key_source_from_secret
from bao_backup.executor.tasks.drill import DrillRequest
from bao_backup.terminal.reporter import ScopedReporter
from bao_backup.wiring import load_identities

server_binary_option = click.option(
    "--server-binary",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    metavar="FILE",
    help="Server binary to run. Default: bao or vault on the PATH, matching the backup.",
)


@dataclass(frozen=True)
class DrillOptions:
    """The command-line options of a drill."""

    server_binary: Path | None = None
    keys: KeySource | None = None
    canaries: tuple[Canary, ...] = ()
    #: Fields of `KeySource` from options such as --kms-endpoint, if no option names a key itself. They are
    #: applied to the keys from the document.
    key_details: Mapping[str, Any] = field(default_factory=dict)

    def build_request(self, snapshot: SelectedSnapshot, reporter: ScopedReporter) -> DrillRequest:
        """Build the request to drill this snapshot, with defaults from the document's `restoreTest`."""
        binary = resolve_server_binary(snapshot, self.server_binary)
        keys = self.keys
        canaries = self.canaries
        settings = snapshot.selected.settings if snapshot.selected else None
        if settings is not None and settings.drills is not None:
            keys = keys or key_source_from_secret(settings.unseal_folder)
            canaries = canaries or settings.drills.canaries
            if settings.identity_folder and not snapshot.identities and is_encrypted(snapshot.stored.key):
                snapshot = replace(snapshot, identities=load_identities([settings.identity_folder]))
        if self.key_details:
            keys = replace(keys, **self.key_details) if keys else KeySource(**self.key_details)
        return DrillRequest(snapshot.open_source, snapshot.selected, binary, keys, canaries, reporter)


def resolve_server_binary(snapshot: SelectedSnapshot, option_value: Path | None) -> Path | None:
    """Return the server binary from --server-binary, or else from the document's `restoreTest`."""
    settings = snapshot.selected.settings if snapshot.selected else None
    server = settings.drills.server if settings and settings.drills else None
    return option_value or (Path(server.binary) if server and server.binary else None)


def drill_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add --server-binary, --canary and the options of keys, as the one argument `options`."""

    @functools.wraps(command)
    def with_options(
        *, keys: KeySource | None, server_binary: Path | None, canaries: tuple[str, ...], **kwargs: Any
    ) -> Any:
        parsed = tuple(parse_canary(text) for text in canaries)
        options = DrillOptions(server_binary, keys, parsed, kwargs.pop("key_details", {}))
        return command(options=options, **kwargs)

    canary = click.option(
        "--canary",
        "canaries",
        multiple=True,
        metavar="PATH[=SHA256]",
        help="A secret that the server must return. SHA256 is the digest of its fields. Repeatable.",
    )
    return keys_options(server_binary_option(canary(with_options)), required=False)
