"""Polls the document files, and reloads them when they change."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from bao_backup.adapters.documents import STANDARD_INPUT, Document, document_files, read_documents
from bao_backup.core.errors.configuration import ConfigurationError, Problem
from bao_backup.user_input import MAX_DOCUMENT_BYTES, read_text

#: A file's ctime, size and inode. The ctime also changes with the permissions.
Signature = tuple[int, int, int]


class DocumentSet(NamedTuple):
    """All documents at one moment."""

    documents: list[Document]
    #: The problems of files that cannot be read, and of documents with a mistyped kind.
    errors: list[str]
    signatures: dict[str, Signature]
    #: The text of each file that cannot be parsed, and of each document with a mistyped kind.
    unparsed: list[str]

    @property
    def warnings(self) -> list[str]:
        """Warnings about values that YAML interprets differently than their authors probably meant."""
        return [
            text
            for document in self.documents
            if not document.has_mistyped_kind
            for text in _format_warnings(document)
        ]

    @property
    def contents(self) -> list[dict[str, Any]]:
        """The documents without their files."""
        return [document.content for document in self.documents]

    def locate(self, content: Mapping[str, Any], problems: Sequence[Problem]) -> list[Problem]:
        """Return the problems of the document `content`, with the file and line added to each."""
        source = next(document for document in self.documents if document.content is content)
        return source.with_line_numbers(problems)


class WatchedFiles:
    """Detects changed files, and reads them once they are unchanged for two consecutive polls.

    Otherwise a half-written document could be mistaken for a complete one, for example without its retention.

    Args:
        path: file or folder.
        warn: called with each new error or warning.

    Raises ConfigurationError when there is no such file or folder.
    """

    def __init__(self, path: Path, warn: Callable[[str], None]) -> None:
        self.path = path
        self._warn = warn
        if path == STANDARD_INPUT:
            why = "a manager reloads its documents when they change, so it cannot use standard input"
            raise ConfigurationError("read the documents", why, hint="pass a file or a folder to --config")
        document_files(path)
        self._applied: DocumentSet | None = None
        self._last_signatures: dict[str, Signature] = {}
        self._warnings: list[str] = []

    def poll_changes(self) -> DocumentSet | None:
        """Return the documents if the files changed since `mark_applied` and are stable, or else None."""
        errors: list[str] = []
        try:
            files = document_files(self.path)
        except ConfigurationError as error:
            files = []
            errors.append(error.message)
        signatures = {str(file): _signature(file) for file in files}
        is_stable = signatures == self._last_signatures
        self._last_signatures = signatures
        if self._applied is None:
            return self._read(files, errors, signatures)
        is_unchanged = signatures == self._applied.signatures and (
            bool(files) or errors == self._applied.errors
        )
        if is_unchanged or not is_stable:
            return None
        changes = self._read(files, errors, signatures)
        signatures_after_read = {str(file): _signature(file) for file in files}
        return changes if signatures_after_read == signatures else None

    def mark_applied(self, changes: DocumentSet) -> None:
        """Record that these documents are in effect, and report their new errors and warnings."""
        previous_errors = self._applied.errors if self._applied else []
        for error in changes.errors:
            if error not in previous_errors:
                self._warn(error)
        warnings = changes.warnings
        for warning in warnings:
            if warning not in self._warnings:
                self._warn(warning)
        self._applied = changes
        self._warnings = warnings

    def _read(self, files: list[Path], errors: list[str], signatures: dict[str, Signature]) -> DocumentSet:
        documents: list[Document] = []
        errors = list(errors)
        unparsed: list[str] = []
        for file in files:
            try:
                documents += read_documents(file)
            except ConfigurationError as error:
                errors.append(error.message)
                with suppress(ConfigurationError):  # `errors` has the reason
                    unparsed.append(read_text(file, f"read {file}", limit=MAX_DOCUMENT_BYTES))
        # Like an unreadable file, a mistyped kind may hide a cluster, which must stay in effect.
        for document in documents:
            if document.has_mistyped_kind:
                errors += _format_warnings(document)
                unparsed.append(str(document.content))
        return DocumentSet(documents, errors, signatures, unparsed)


def _format_warnings(document: Document) -> list[str]:
    return [f"{problem.path}: {problem.expected}" for problem in document.warnings()]


def _signature(file: Path) -> Signature:
    try:
        stat = file.stat()
    except OSError:
        return (0, 0, 0)
    return (stat.st_ctime_ns, stat.st_size, stat.st_ino)
