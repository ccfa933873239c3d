"""The embedded manager's documents. Each cluster's last valid document stays in effect."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from bao_backup.core.documents.cluster import (
    CLUSTER_KIND,
    OpenBaoCluster,
    find_encryption_problems,
    parse_cluster,
)
from bao_backup.core.documents.encryption_requests import EncryptionRequest
from bao_backup.core.documents.ignored import find_target_encryption, has_gained_encryption
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError, Problem

#: Adds file and line to the problems of a document.
Locate = Callable[[Mapping[str, Any], Sequence[Problem]], Sequence[Problem]]
_UNPARSED_REQUEST = EncryptionRequest("encryption", "this field is new in a file that cannot be parsed")


class ClusterEntry(NamedTuple):
    """A cluster's document in effect, and the problems of its newest version."""

    namespace: str
    name: str
    #: The last valid document; None when there never was one.
    document: OpenBaoCluster | None
    #: The raw content of that document.
    content: Mapping[str, Any] | None
    problems: tuple[Problem, ...] = ()
    #: The encryption settings without effect in a newer document that was rejected.
    stray_encryption: tuple[Problem, ...] = ()


class ClusterDocuments:
    """The documents of all currently configured clusters.

    Args:
        check: raises ConfigurationError for a valid document that cannot work on this machine.
        previous: the documents in effect before a restart: uid -> namespace, name and content, if any.
    """

    def __init__(
        self,
        check: Callable[[OpenBaoCluster], object],
        previous: Mapping[str, tuple[str, str, Mapping[str, Any] | None]],
    ) -> None:
        self._check = check
        #: By uid.
        self.entries = {uid: self._load_stored_entry(*stored) for uid, stored in previous.items()}
        #: Problems of files, rather than of one cluster.
        self.file_problems: tuple[str, ...] = ()

    def replace(
        self,
        contents: Iterable[Mapping[str, Any]],
        file_problems: Iterable[str],
        locate: Locate | None = None,
        unparsed: Iterable[str] = (),
    ) -> set[str]:
        """Replace all documents with `contents`, and return the uids of the clusters that changed.

        `file_problems` describes the configuration files that could not be read. While there are any, a
        cluster that is missing from `contents` is kept and gets these problems, because it may be defined in
        such a file. `locate` adds the file and line to the problems of a document. `unparsed` has the text of
        each file with a syntax error.
        """
        previous = self.entries
        clusters = [content for content in contents if content.get("kind") == CLUSTER_KIND]
        named = [content for content in clusters if _namespace_and_name(content)[1]]
        self.file_problems = tuple(file_problems)
        if len(named) < len(clusters):
            self.file_problems += (f"a document of kind {CLUSTER_KIND} has no metadata.name",)
        entries: dict[str, ClusterEntry] = {}
        name_counts = Counter(_namespace_and_name(content) for content in named)
        for content in named:
            uid, entry = self._build_entry(
                content, previous, is_unique=name_counts[_namespace_and_name(content)] == 1
            )
            if entry.problems and locate:
                entry = entry._replace(problems=tuple(locate(content, entry.problems)))
            other = entries.get(uid, entry)
            # Either of two documents for one cluster may request encryption.
            requests = dict.fromkeys((*other.stray_encryption, *entry.stray_encryption))
            entry = entry._replace(stray_encryption=tuple(requests))
            if (other.namespace, other.name) != (entry.namespace, entry.name):
                message = (
                    f"{other.namespace}/{other.name}: this document is ignored, because"
                    f" {entry.namespace}/{entry.name} has the same metadata.uid; remove it from the copy"
                )
                self.file_problems += (message,)
            entries[uid] = entry
        if self.file_problems:
            problems = tuple(Problem("file", message) for message in self.file_problems)
            kept = {
                uid: previous[uid]._replace(problems=problems) for uid in previous.keys() - entries.keys()
            }
            for text in unparsed:
                kept |= _with_unparsed_request(kept, text)
            entries |= kept
        self.entries = entries
        uids = previous.keys() | entries.keys()
        return {uid for uid in uids if previous.get(uid) != entries.get(uid)}

    def _build_entry(
        self, content: Mapping[str, Any], previous: Mapping[str, ClusterEntry], *, is_unique: bool
    ) -> tuple[str, ClusterEntry]:
        """Parse one raw document, and return its cluster's uid and entry.

        If the document is invalid, or another document has the same name (`is_unique` is False), the cluster
        keeps its entry from `previous`, with the new problems.
        """
        namespace, name = _namespace_and_name(content)
        problems: tuple[Problem, ...]
        try:
            document = self._parse(content)
        except DocumentError as error:
            problems = error.problems
        except ConfigurationError as error:
            problems = (Problem("spec", error.why),)
        else:
            if is_unique:
                return document.identity, ClusterEntry(namespace, name, document, content)
            problems = ()
        if not is_unique:
            expected = f"expected one document named {namespace}/{name}, but found several"
            problems = (Problem("metadata.name", expected),)
        for uid, entry in previous.items():
            if (entry.namespace, entry.name) == (namespace, name):
                requests = find_target_encryption(content, "this field is in a version that was rejected")
                stray_encryption = (*find_encryption_problems(content), *requests)
                return uid, entry._replace(problems=problems, stray_encryption=stray_encryption)
        return f"{namespace}/{name}", ClusterEntry(namespace, name, None, None, problems)

    def _load_stored_entry(
        self, namespace: str, name: str, content: Mapping[str, Any] | None
    ) -> ClusterEntry:
        if content is None:
            return ClusterEntry(namespace, name, None, None)
        try:
            return ClusterEntry(namespace, name, self._parse(content), content)
        except ConfigurationError:  # an older version of this program accepted it
            return ClusterEntry(namespace, name, None, None)

    def _parse(self, content: Mapping[str, Any]) -> OpenBaoCluster:
        document = parse_cluster(content, strict=True)
        self._check(document)
        return document


def _with_unparsed_request(kept: Mapping[str, ClusterEntry], text: str) -> dict[str, ClusterEntry]:
    """Return the clusters of a file that cannot be parsed, with a request, if it has gained `encryption`.

    A cluster belongs to the file if `text` mentions its name and its namespace.
    """
    words = {"default", *re.findall(r"[\w.-]+", text)}
    in_file = {uid: entry for uid, entry in kept.items() if {entry.namespace, entry.name} <= words}
    if not has_gained_encryption(text, (entry.content for entry in in_file.values())):
        return {}
    return {uid: entry._replace(stray_encryption=(_UNPARSED_REQUEST,)) for uid, entry in in_file.items()}


def _namespace_and_name(content: Mapping[str, Any]) -> tuple[str, str]:
    metadata = content.get("metadata")
    fields = metadata if isinstance(metadata, Mapping) else {}
    return str(fields.get("namespace") or "default"), str(fields.get("name") or "")
