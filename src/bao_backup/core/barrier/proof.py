"""Decrypts every record of a snapshot, and counts those that cannot be decrypted."""

import re
from collections import Counter
from collections.abc import Sequence

from bao_backup.core.attestations.opened import OpenedRecords
from bao_backup.core.barrier.keyring import KEYRING_PATH, Keyrings
from bao_backup.core.barrier.record_forms import RecordForm, classify_record
from bao_backup.core.barrier.sealed import namespace_prefix
from bao_backup.core.errors.base import printable
from bao_backup.core.snapshot.areas import AREA_PREFIX_PATTERN, OTHER, AreaCounters
from bao_backup.core.snapshot.contents import Area
from bao_backup.core.snapshot.entries import Entry
from bao_backup.core.snapshot.inventory import SEAL_CONFIG_KEY

_CHILD_NAMESPACE_PATTERN = re.compile(rb"((?:namespaces/[0-9a-f-]{36}/)?)core/(namespaces/[0-9a-f-]{36})")
#: Most records are below these paths, and none of them describes a namespace.
_ENGINES_PREFIX = b"logical/"
#: Unchecked records are counted under at most this many names. The rest count as "other".
_MAX_UNCHECKED_NAMES = 20
_MAX_NAME_BYTES = 120


class RecordOpener:
    """Decrypts all records in the order of the snapshot, and counts the results."""

    def __init__(self, keyrings: Keyrings) -> None:
        self._keyrings = keyrings
        self._opened = self._plain = self._wrapped = 0
        self._unchecked: dict[str, list[int]] = {}
        #: The namespaces in which a record was decrypted.
        self._opened_namespaces: set[bytes] = set()
        self._unreadable = AreaCounters()
        self._undecrypted_counts: Counter[bytes] = Counter()
        self._undecrypted_sizes: Counter[bytes] = Counter()
        self._parents: dict[bytes, bytes] = {}
        self._sealable: set[bytes] = set()

    def feed(self, entries: Sequence[Entry]) -> None:
        """Decrypt and count the records. Their plaintext is discarded immediately."""
        if not entries:
            return
        only_engine_data = entries[0][0].startswith(_ENGINES_PREFIX) and entries[-1][0].startswith(
            _ENGINES_PREFIX
        )
        opened = 0
        decrypt = self._keyrings.current.decrypt
        for path, value in entries:
            if not only_engine_data:
                self._track_namespace(path)
            if decrypt(path, value) is None:
                if self._keyrings.decrypt(path, value) is None:
                    opened += self._count_undecrypted(path, value)
                    continue
                decrypt = self._keyrings.current.decrypt
            opened += 1
            # A namespace's seal configuration is encrypted by its parent's barrier.
            if not only_engine_data and not path.endswith(SEAL_CONFIG_KEY):
                self._opened_namespaces.add(namespace_prefix(path))
        self._opened += opened

    def finish(self) -> OpenedRecords:
        """Return the counts of opened, plain, closed, unreadable and unchecked records.

        A namespace is closed if it has its own seal, whose keys were not provided. Its records cannot be
        decrypted, but do not count as unreadable.
        """
        closed = {
            prefix for prefix in self._sealable - self._keyrings.prefixes if self._undecrypted_counts[prefix]
        }
        closed_records = 0
        damaged = AreaCounters()
        for prefix, count in self._undecrypted_counts.items():
            if self._is_closed(prefix, closed):
                closed_records += count
            elif prefix not in self._opened_namespaces:
                # A sealable namespace that is being deleted loses its keyring before its other records.
                self._count_unchecked(prefix[:-1].decode(), count, self._undecrypted_sizes[prefix])
            else:
                counts, _ = damaged.find_counter(prefix)
                counts[0] += count
                counts[1] += self._undecrypted_sizes[prefix]
        areas = (*self._unreadable.totals(), *damaged.totals())
        return OpenedRecords(
            opened=self._opened,
            plain=self._plain,
            closed=closed_records,
            unreadable=sum(area.entries for area in areas),
            unreadable_areas=areas,
            closed_namespaces=len(closed),
            not_checked=sum(entries for entries, _ in self._unchecked.values()),
            not_checked_areas=tuple(
                Area(name=name, entries=entries, size=size)
                for name, (entries, size) in self._unchecked.items()
            ),
            seal_wrapped=self._wrapped,
        )

    def _track_namespace(self, path: bytes) -> None:
        """Record what a storage path shows about a namespace: its parent, or that it has its own keyring."""
        if match := _CHILD_NAMESPACE_PATTERN.fullmatch(path):
            self._parents[match[2] + b"/"] = match[1]
        elif path.endswith(KEYRING_PATH) and (prefix := namespace_prefix(path)) + KEYRING_PATH == path:
            self._sealable.add(prefix)

    def _count_undecrypted(self, path: bytes, value: bytes) -> bool:
        """Count a record that no keyring decrypts, in the category that its form suggests.

        Returns True if the caller should count the record as opened instead. That applies only to a stored
        keyring that was already decrypted with the root key.
        """
        prefix = namespace_prefix(path)
        name = path[len(prefix) :]
        if name == KEYRING_PATH and prefix in self._keyrings.prefixes:
            return True
        form = classify_record(name, value)
        if form is RecordForm.PLAIN:
            self._plain += 1
        elif form is not RecordForm.BARRIER:
            self._wrapped += form is RecordForm.SEAL_WRAPPED
            self._count_unchecked(_redact_path(prefix, name), 1, len(path) + len(value))
        elif prefix:
            self._undecrypted_counts[prefix] += 1
            self._undecrypted_sizes[prefix] += len(path) + len(value)
        else:
            counts, _ = self._unreadable.find_counter(path)
            counts[0] += 1
            counts[1] += len(path) + len(value)
        return False

    def _count_unchecked(self, name: str, entries: int, size: int) -> None:
        if name not in self._unchecked and len(self._unchecked) >= _MAX_UNCHECKED_NAMES:
            name = OTHER
        counts = self._unchecked.setdefault(name, [0, 0])
        counts[0] += entries
        counts[1] += size

    def _is_closed(self, prefix: bytes, closed: set[bytes]) -> bool:
        """Whether the namespace at `prefix`, or one of its ancestors, is among the `closed` namespaces.

        A namespace whose parent is unknown counts as closed if any namespace is closed.
        """
        seen: set[bytes] = set()
        while prefix and prefix not in seen:
            if prefix in closed:
                return True
            seen.add(prefix)
            if prefix not in self._parents:
                return bool(closed)
            prefix = self._parents[prefix]
        return False


def _redact_path(prefix: bytes, name: bytes) -> str:
    """Truncate a storage path before the name of a secret, a token or a lease, so that it can be shown.

    `prefix` is the namespace's folder, and `name` is the rest of the path.
    """
    area = AREA_PREFIX_PATTERN.match(name)
    start = area.group()[:-1] if area else b"/".join(name.split(b"/")[:3])
    return printable((prefix + start[:_MAX_NAME_BYTES]).decode("ascii", "replace"))
