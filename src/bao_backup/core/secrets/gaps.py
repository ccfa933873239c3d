"""Counts what a reading of secrets could not decrypt or understand, so that nothing is left out silently."""

from __future__ import annotations

from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.record_forms import Form, form_of
from bao_backup.core.snapshot.entries import Entry
from bao_backup.core.text import count_in_words


class Gaps:
    """The gaps in what one command has read of one backup.

    Attributes:
        damaged: the first record that failed its authentication.
        unknown: the number of records whose form or content is unknown.
        wrapped: the number of records that Vault Enterprise has wrapped with the seal.
        closed: the paths of the namespaces that the given keys do not open.
    """

    def __init__(self) -> None:
        self.damaged: Entry | None = None
        self.unknown = self.wrapped = 0
        self.closed: set[str] = set()

    def decrypt(self, keyrings: Keyrings, path: bytes, value: bytes) -> bytes | None:
        """The plain value of a record. If there is none, the record is counted."""
        text = keyrings.decrypt(path, value)
        if text is None:
            self.add(path, value)
        return text

    def add(self, path: bytes, value: bytes) -> None:
        """Count a record of an open namespace that no key decrypts."""
        form = form_of(path, value)
        if form is Form.BARRIER:
            self.damaged = self.damaged or (path, value)
        elif form is Form.SEAL_WRAPPED:
            self.wrapped += 1
        else:
            self.unknown += 1

    @property
    def warnings(self) -> list[str]:
        """One sentence for each kind of gap that is no damage."""
        found = [
            f"the sealed namespace {path} is skipped; to open it, pass --namespace-keys {path[:-1]}=FILE"
            for path in sorted(self.closed)
        ]
        if self.wrapped:
            count = count_in_words(self.wrapped, "record")
            found.append(f"cannot read {count} with Vault Enterprise's seal wrap, which is not supported")
        if self.unknown:
            found.append(f"cannot read {count_in_words(self.unknown, 'record')} of unknown format")
        return found
