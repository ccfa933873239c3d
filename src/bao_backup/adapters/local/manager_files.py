"""The files in which `serve` publishes its options and its own findings, for `status` and `health`."""

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.fleet import decode_findings, encode_findings
from bao_backup.host.ownership import describe_os_error, open_file

FINDINGS_FILE = "findings.jsonl"
OPTIONS_FILE = "options.json"


def _open_world_readable(path: str, flags: int) -> int:
    return open_file(path, flags, 0o666)


def _write_atomically(file: Path, text: str) -> None:
    partial = file.with_suffix(".partial")
    with open(partial, "w", encoding="utf-8", opener=_open_world_readable) as out:
        out.write(text)
    partial.replace(file)


def publish_options(folder: Path, options: Mapping[str, str]) -> None:
    """Write the manager's path options, so that the commands suggested in remedies can include them."""
    with suppress(OSError):  # the manager reports a state folder that cannot be written
        _write_atomically(folder / OPTIONS_FILE, json.dumps(options))


def read_published_options(folder: Path) -> dict[str, str]:
    """Read the published options. Empty for an older manager; remedies then use a placeholder."""
    try:
        options = msgspec.json.decode((folder / OPTIONS_FILE).read_bytes(), type=dict[str, str])
    except OSError, msgspec.MsgspecError, UnicodeDecodeError:
        return {}
    return {name: value for name, value in options.items() if value.isprintable()}


class PublishedFindings:
    """The findings file. It is separate from the database, so that it can report a damaged database."""

    def __init__(self, folder: Path) -> None:
        self._file = folder / FINDINGS_FILE
        self._last_written: str | None = None

    def write(self, findings: Sequence[Finding]) -> None:
        """Replace the file if the findings have changed. On a full disk, the next call tries again."""
        text = encode_findings(findings)
        if text == self._last_written:
            return
        try:
            _write_atomically(self._file, text)
        except OSError:
            return  # the manager reports a state folder that cannot be written
        self._last_written = text

    def read(self) -> list[Finding]:
        """Read the findings. Raise ConfigurationError if the file exists but cannot be read."""
        try:
            return decode_findings(self._file.read_text(encoding="utf-8", errors="replace"))
        except FileNotFoundError:
            return []
        except OSError as error:
            why = describe_os_error(error, self._file)
            hint = "run this command as the manager's user"
            raise ConfigurationError(f"read {self._file}", why, hint=hint) from error
