"""Decrypts every record of a snapshot, and counts those that cannot be decrypted."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

from bao_backup.core.attestations.opened import OpenedRecords
from bao_backup.core.barrier.keyring import KEYRING_PATH, Keyrings
from bao_backup.core.barrier.record_forms import Form, form_of
from bao_backup.core.barrier.sealed import namespace_prefix
from bao_backup.core.errors.base import printable
from bao_backup.core.snapshot.areas import LEAVES, OTHER, Areas
from bao_backup.core.snapshot.contents import Area
from bao_backup.core.snapshot.entries import Entry
from bao_backup.core.snapshot.inventory import SEAL_KEY

_CHILD = re.compile(rb"((?:namespaces/[0-9a-f-]{36}/)?)core/(namespaces/[0-9a-f-]{36})")
#: Most records are below these paths, and none of them describes a namespace.
_ENGINES = b"logical/"
#: Unchecked records are counted under at most this many names. The rest count as "other".
_NAME_LIMIT = 20
_NAME_SIZE = 120


class RecordOpener:
    """Decrypts all records in the order of the snapshot, and counts the results."""

    def __init__(self, keyrings: Keyrings) -> None:
        self._keyrings = keyrings
        self._opened = self._plain = self._wrapped = 0
        self._unknown: dict[str, list[int]] = {}
        #: The namespaces in which a record was decrypted.
        self._known: set[bytes] = set()
        self._unreadable = Areas()
        self._closed: Counter[bytes] = Counter()
        self._closed_sizes: Counter[bytes] = Counter()
        self._parents: dict[bytes, bytes] = {}
        self._sealable: set[bytes] = set()

    def take(self, entries: Sequence[Entry]) -> None:
        """Decrypt and count the records. Their plaintext is discarded immediately."""
        if not entries:
            return
        only_engine_data = entries[0][0].startswith(_ENGINES) and entries[-1][0].startswith(_ENGINES)
        opened = 0
        decrypt = self._keyrings.current.decrypt
        for path, value in entries:
            if not only_engine_data:
                self._note_namespace(path)
            if decrypt(path, value) is None:
                if self._keyrings.decrypt(path, value) is None:
                    opened += self._judge(path, value)
                    continue
                decrypt = self._keyrings.current.decrypt
            opened += 1
            # A namespace's seal configuration is encrypted by its parent's barrier.
            if not only_engine_data and not path.endswith(SEAL_KEY):
                self._known.add(namespace_prefix(path))
        self._opened += opened

    def finish(self) -> OpenedRecords:
        """Return the counts of opened, plain, closed, unreadable and unchecked records."""
        closed = {prefix for prefix in self._sealable - self._keyrings.prefixes if self._closed[prefix]}
        closed_records = 0
        damaged = Areas()
        for prefix, count in self._closed.items():
            if self._is_behind(prefix, closed):
                closed_records += count
            elif prefix not in self._known:
                # A sealable namespace that is being deleted loses its keyring before its other records.
                self._note_unknown(prefix[:-1].decode(), count, self._closed_sizes[prefix])
            else:
                counts, _ = damaged.find(prefix)
                counts[0] += count
                counts[1] += self._closed_sizes[prefix]
        areas = (*self._unreadable.listed(), *damaged.listed())
        return OpenedRecords(
            opened=self._opened,
            plain=self._plain,
            closed=closed_records,
            unreadable=sum(area.entries for area in areas),
            unreadable_areas=areas,
            closed_namespaces=len(closed),
            not_checked=sum(entries for entries, _ in self._unknown.values()),
            not_checked_areas=tuple(
                Area(name=name, entries=entries, size=size) for name, (entries, size) in self._unknown.items()
            ),
            seal_wrapped=self._wrapped,
        )

    def _note_namespace(self, path: bytes) -> None:
        """Record what a storage path shows about a namespace: its parent, or that it has its own keyring."""
        if match := _CHILD.fullmatch(path):
            self._parents[match[2] + b"/"] = match[1]
        elif path.endswith(KEYRING_PATH) and (prefix := namespace_prefix(path)) + KEYRING_PATH == path:
            self._sealable.add(prefix)

    def _judge(self, path: bytes, value: bytes) -> bool:
        """Count a record that no keyring decrypts. If it is an open keyring itself, return True instead."""
        prefix = namespace_prefix(path)
        name = path[len(prefix) :]
        if name == KEYRING_PATH and prefix in self._keyrings.prefixes:
            return True
        form = form_of(name, value)
        if form is Form.PLAIN:
            self._plain += 1
        elif form is not Form.BARRIER:
            self._wrapped += form is Form.SEAL_WRAPPED
            self._note_unknown(_public_name(prefix, name), 1, len(path) + len(value))
        elif prefix:
            self._closed[prefix] += 1
            self._closed_sizes[prefix] += len(path) + len(value)
        else:
            counts, _ = self._unreadable.find(path)
            counts[0] += 1
            counts[1] += len(path) + len(value)
        return False

    def _note_unknown(self, name: str, entries: int, size: int) -> None:
        if name not in self._unknown and len(self._unknown) >= _NAME_LIMIT:
            name = OTHER
        counts = self._unknown.setdefault(name, [0, 0])
        counts[0] += entries
        counts[1] += size

    def _is_behind(self, prefix: bytes, closed: set[bytes]) -> bool:
        """Whether a namespace or one of its parents is closed."""
        seen: set[bytes] = set()
        while prefix and prefix not in seen:
            if prefix in closed:
                return True
            seen.add(prefix)
            if prefix not in self._parents:
                return bool(closed)
            prefix = self._parents[prefix]
        return False


def _public_name(prefix: bytes, name: bytes) -> str:
    """Truncate a storage path before the name of a secret, a token or a lease, so that it can be shown."""
    area = LEAVES.match(name)
    start = area.group()[:-1] if area else b"/".join(name.split(b"/")[:3])
    return printable((prefix + start[:_NAME_SIZE]).decode("ascii", "replace"))
