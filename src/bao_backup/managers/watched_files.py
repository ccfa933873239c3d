"""The files with documents, read again when they have changed."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from bao_backup.adapters.documents import STANDARD_INPUT, Document, document_files, read_documents
from bao_backup.core.errors.configuration import ConfigurationError, Problem

#: Change time, size and inode of a file. The change time moves also when permissions change.
Signature = tuple[int, int, int]


class DocumentSet(NamedTuple):
    """All documents at one moment."""

    documents: list[Document]
    #: The problems of files that cannot be read, and of documents with a mistyped kind.
    complaints: list[str]
    seen: dict[str, Signature]

    @property
    def warnings(self) -> list[str]:
        """What YAML reads otherwise than the authors probably meant."""
        return [
            text
            for document in self.documents
            if not document.has_mistyped_kind
            for text in _warnings_of(document)
        ]

    @property
    def contents(self) -> list[dict[str, Any]]:
        """The documents without their files."""
        return [document.content for document in self.documents]

    def locate(self, content: Mapping[str, Any], problems: Sequence[Problem]) -> list[Problem]:
        """The problems of one of `contents`, each with its file and line."""
        return next(each for each in self.documents if each.content is content).with_places(problems)


class WatchedFiles:
    """Notices changed files, and reads them once they are the same at two polls in a row.

    A document that is half written could otherwise be taken for a whole one, for example without its
    retention.

    Args:
        path: file or folder.
        complain: called with each new complaint.

    Raises ConfigurationError when there is no such file or folder.
    """

    def __init__(self, path: Path, complain: Callable[[str], None]) -> None:
        self.path = path
        self._complain = complain
        if path == STANDARD_INPUT:
            why = "a manager reloads its documents when they change, so it cannot use standard input"
            raise ConfigurationError("read the documents", why, hint="pass a file or a folder to --config")
        document_files(path)
        self._taken: DocumentSet | None = None
        self._last: dict[str, Signature] = {}
        self._warnings: list[str] = []

    def changes(self) -> DocumentSet | None:
        """The documents, if any file has changed since the last `taken`; None otherwise."""
        try:
            files, complaints = document_files(self.path), []
        except ConfigurationError as error:
            files, complaints = [], [error.message]
        seen = {str(file): _signature(file) for file in files}
        steady, self._last = seen == self._last, seen
        if self._taken is None:
            return self._read(files, complaints, seen)
        known = seen == self._taken.seen and (bool(files) or complaints == self._taken.complaints)
        if known or not steady:
            return None
        changes = self._read(files, complaints, seen)
        return changes if {str(file): _signature(file) for file in files} == seen else None

    def taken(self, changes: DocumentSet) -> None:
        """Mark these documents as in force, and report new complaints and warnings."""
        before = self._taken.complaints if self._taken else []
        for complaint in changes.complaints:
            if complaint not in before:
                self._complain(complaint)
        warnings = changes.warnings
        for warning in warnings:
            if warning not in self._warnings:
                self._complain(warning)
        self._taken, self._warnings = changes, warnings

    def _read(self, files: list[Path], complaints: list[str], seen: dict[str, Signature]) -> DocumentSet:
        documents: list[Document] = []
        complaints = list(complaints)
        for file in files:
            try:
                documents += read_documents(file)
            except ConfigurationError as error:
                complaints.append(error.message)
        # Like an unreadable file, such a document may be that of a cluster, which must stay in force.
        complaints += [text for each in documents if each.has_mistyped_kind for text in _warnings_of(each)]
        return DocumentSet(documents, complaints, seen)


def _warnings_of(document: Document) -> list[str]:
    return [f"{each.path}: {each.expected}" for each in document.warnings()]


def _signature(file: Path) -> Signature:
    try:
        found = file.stat()
    except OSError:
        return (0, 0, 0)
    return (found.st_ctime_ns, found.st_size, found.st_ino)
