"""No value class copies another: if two share more than four fields, the reason is written down here."""

from __future__ import annotations

import dataclasses
import importlib
import inspect
import pkgutil
from itertools import combinations

import msgspec

import bao_backup

#: Fields that two classes may share without a reason.
MOST = 4
#: Why these classes share more with one another.
REASONS: dict[str, frozenset[str]] = {
    "the same object as each runtime keeps it, as a decision sees it, and as people are shown it": frozenset(
        {
            *("CachedCluster", "CachedRestore", "ClusterRow"),
            *("Observed", "ObservedRestore", "ClusterView", "RestoreView", "ClusterMetrics"),
            "KnownCluster",
        }
    ),
    "one run in the status and in the settings, two formats that change apart (decision 27)": frozenset(
        {"Attempt", "StartRun", "JobWork", "RunSettings", "RestoreSettings"}
    ),
    "formats with readers of their own: receipts, results, status, output": frozenset(
        {"Receipt", "Result", "CompletedRestore", "SuccessfulBackup", "VerifiedBackup"}
        | {"DrillResult", "DrilledBackup", "CompletedInit"}
    ),
    "the public API keeps its names and types when the program's own change": frozenset(
        {"Keys", "KeySource"}
    ),
    "a webhook's JSON keeps its fields, also for a finding that is over": frozenset({"Finding", "Notice"}),
    "a cluster in a target, open to work on, and only described to print its permissions": frozenset(
        {"SelectedBackups", "PolicyRequest"}
    ),
    "a run, and the description from which its permissions are printed": frozenset(
        {"RunSettings", "PolicyRequest"}
    ),
    "a hold ends, and its release is a record that stays": frozenset({"Hold", "Release"}),
    "a report shows a part of each receipt": frozenset({"Receipt", "ReportedBackup"}),
    "retention as a document says it, with bounds and defaults, and as the plan needs it": frozenset(
        {"ClassPolicy", "RetentionPolicy", "ClassRetention", "RetentionSpec"}
    ),
    "two kinds of documents, each with the fields that the existing operator gave it": frozenset(
        {"OpenBaoCluster", "OpenBaoRestore"}
    ),
    "a document has defaults and bounds, and a run has file locations": frozenset(
        {"BackupSpec", "RunSettings"}
    ),
    "the status of each scheduled work has the name of its part in the document": frozenset(
        {"BackupSpec", "BackupStatus"}
    ),
    "specs of these two kinds": frozenset({"BackupSpec", "RestoreSpec"}),
    "the existing operator repeats options of a target below s3": frozenset({"Target", "S3Options"}),
    "metadata as any object of Kubernetes has it, and as documents are read": frozenset(
        {"ObjectMetadata", "Metadata"}
    ),
    "conditions that others wrote, and ours": frozenset({"ObjectCondition", "Condition"}),
    "two kinds of status, by the conventions of Kubernetes": frozenset({"PodStatus", "RestoreStatus"}),
    "what one address answered, and the node that it shows": frozenset({"ProbeResult", "Node"}),
    "a node that is not initialised has a version, too, and is no leader": frozenset(
        {"Leader", "NodeStatus"}
    ),
    "JSON has every field of a line, also those that are empty": frozenset({"_LineJson", "CheckLine"}),
    "options as they were typed, and as they were understood": frozenset(
        {"RestoreChoice", "BackupChoice", "RestoreSettings"}
    ),
    "a restore that waits for a yes knows the backup that was proven for it": frozenset(
        {"Proposal", "InitProposal", "VerifiedSource"}
    ),
    "what is said of the servers before a restore, after it, and by --find-out": frozenset(
        {"Proposal", "InitProposal", "CompletedRestore", "CompletedInit", "FindOutResult"}
    ),
    "what a run was asked, and what it did: the same names with other types": frozenset(
        {"RunSettings", "Result"}
    ),
    "the states of one backup in a listing, and what a run found of them in its whole target": frozenset(
        {"StoredBackup", "Result"}
    ),
    "the backups that a scrub will read, and the counts after it": frozenset({"ScrubPlan", "ScrubOutcome"}),
    "another program's JSON, and our own in receipts": frozenset({"RaftMeta", "SnapshotMeta"}),
    "a secret's metadata as its engine stores it, and as the API returns it": frozenset(
        {"SecretMetadata", "ServerMetadata"}
    ),
    "two tables of a server: its audit devices, and its mounts": frozenset({"AuditDevice", "_Entry"}),
}


def fields_of(value: type) -> frozenset[str]:
    """The names of its fields; none for a class that is not a value."""
    if issubclass(value, msgspec.Struct):
        return frozenset(value.__struct_fields__)
    if dataclasses.is_dataclass(value):
        return frozenset(field.name for field in dataclasses.fields(value))
    return frozenset(getattr(value, "_fields", ()))


def value_classes() -> dict[type, frozenset[str]]:
    """Every value class of the program, with its fields."""
    found: dict[type, frozenset[str]] = {}
    for module in pkgutil.walk_packages(bao_backup.__path__, "bao_backup."):
        if module.name.endswith("__main__"):
            continue
        for each in vars(importlib.import_module(module.name)).values():
            if inspect.isclass(each) and each.__module__ == module.name and (fields := fields_of(each)):
                found[each] = fields
    return found


def written_twice(one: type, other: type) -> frozenset[str]:
    """The fields that both declare. What both inherit stands once."""
    common = set(one.__mro__) & set(other.__mro__) - {object}
    inherited = frozenset[str]().union(*(fields_of(each) for each in common))
    return (fields_of(one) & fields_of(other)) - inherited


def test_value_classes_are_not_copies() -> None:
    """Use the one class in both places, or add the reason above; remove outdated reasons."""
    classes = value_classes()
    copies = {
        frozenset({one.__name__, other.__name__})
        for one, other in combinations(classes, 2)
        if len(written_twice(one, other)) > MOST and not issubclass(one, other) and not issubclass(other, one)
    }
    unexplained = {pair for pair in copies if not any(pair <= group for group in REASONS.values())}
    assert sorted(map(sorted, unexplained)) == []
    for reason, group in REASONS.items():
        used = frozenset().union(*(pair for pair in copies if pair <= group))
        assert group == used, f"not needed any more: {reason}: {sorted(group - used)}"
