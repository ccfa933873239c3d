"""Tracks the records that could not be decrypted or parsed, so that none is skipped silently."""

from bao_backup.core import shell
from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.record_forms import RecordForm, classify_record
from bao_backup.core.formatting import format_count
from bao_backup.core.snapshot.entries import Entry


class Gaps:
    """The records and namespaces of one backup that a command could not read.

    Attributes:
        damaged: the first record that failed authentication.
        unknown: the number of records whose format or content is unknown.
        wrapped: the number of records that Vault Enterprise has wrapped with the seal.
        closed: the paths of the namespaces that the given keys do not open.
    """

    def __init__(self) -> None:
        self.damaged: Entry | None = None
        self.unknown = 0
        self.wrapped = 0
        self.closed: set[str] = set()

    def decrypt(self, keyrings: Keyrings, path: bytes, value: bytes) -> bytes | None:
        """Return a record's plaintext. If it cannot be decrypted, count it and return None."""
        plaintext = keyrings.decrypt(path, value)
        if plaintext is None:
            self.add(path, value)
        return plaintext

    def add(self, path: bytes, value: bytes) -> None:
        """Count a record of an open namespace that no key decrypts."""
        form = classify_record(path, value)
        if form is RecordForm.BARRIER:
            self.damaged = self.damaged or (path, value)
        elif form is RecordForm.SEAL_WRAPPED:
            self.wrapped += 1
        else:
            self.unknown += 1

    @property
    def warnings(self) -> list[str]:
        """One warning for each kind of gap other than damage."""
        warnings = [
            f"the sealed namespace {path} is skipped; to open it, {namespace_keys_hint(path)}"
            for path in sorted(self.closed)
        ]
        if self.wrapped:
            count = format_count(self.wrapped, "record")
            warnings.append(f"cannot read {count} with Vault Enterprise's seal wrap, which is not supported")
        if self.unknown:
            warnings.append(f"cannot read {format_count(self.unknown, 'record')} of unknown format")
        return warnings


def namespace_keys_hint(namespace: str) -> str:
    """Return the hint that names the option for a sealed namespace's keys."""
    return f"pass --namespace-keys {shell.quote(namespace.rstrip('/'))}=FILE"
