"""The file in which `serve` leaves its findings about itself for `status` and `health`."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.published import decode_findings, encode_findings
from bao_backup.ownership import open_file, why_of

FILE = "findings.jsonl"


def _readable(path: str, flags: int) -> int:
    return open_file(path, flags, 0o666)


class PublishedFindings:
    """The file of a state folder. It is no part of the database, since it must tell of a damaged one."""

    def __init__(self, folder: Path) -> None:
        self._file = folder / FILE
        self._written: str | None = None

    def write(self, findings: Sequence[Finding]) -> None:
        """Replace the file if the findings have changed. On a full disk, the next call tries again."""
        text, partial = encode_findings(findings), self._file.with_suffix(".partial")
        if text == self._written:
            return
        try:
            with open(partial, "w", encoding="utf-8", opener=_readable) as out:
                out.write(text)
            partial.replace(self._file)
        except OSError:
            return  # the manager reports a state folder that cannot be written
        self._written = text

    def read(self) -> list[Finding]:
        """The findings. Raises ConfigurationError if the file exists and cannot be read."""
        try:
            return decode_findings(self._file.read_text(encoding="utf-8", errors="replace"))
        except FileNotFoundError:
            return []
        except OSError as error:
            why, hint = why_of(error, self._file), "run this command as the manager's user"
            raise ConfigurationError(f"read {self._file}", why, hint=hint) from error
