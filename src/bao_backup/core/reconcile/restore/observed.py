"""The state of one OpenBaoRestore at one moment, and the actions on it."""

from datetime import datetime
from typing import NamedTuple

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.restore import OpenBaoRestore, RestoreStatus
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.reconcile.backup.observed import Decision, DeleteRun, Observed, RecordEvent, Run
from bao_backup.core.values import Value


class ObservedRestore(Value, frozen=True, kw_only=True):
    """All that `decide_restore` needs, besides the time."""

    namespace: str
    name: str
    uid: str
    generation: int = 0
    #: None if the document is not valid. `problems` has the reasons.
    document: OpenBaoRestore | None = None
    problems: tuple[Problem, ...] = ()
    status: RestoreStatus = RestoreStatus()
    #: When the document was created. Older restores come first.
    created: datetime
    #: Whether it is being deleted, but still exists because of a finalizer.
    is_deleting: bool = False
    #: Whether it comes from a backup of Kubernetes, which has no status: it may have ended long ago.
    copied: bool = False
    #: Whether it was applied with `spec.initialize`, and the API server dropped that field.
    initialize_pruned: bool = False
    #: The observation of its cluster, as for `decide`. None if there is no such cluster.
    cluster: Observed | None = None
    #: The cluster's document, or only the parts that this restore needs if others are invalid. None if those
    #: are invalid too: `cluster_problems` has the reasons.
    cluster_document: OpenBaoCluster | None = None
    cluster_problems: tuple[Problem, ...] = ()
    #: The run that was started for this document (by uid), until it is deleted.
    run: Run | None = None
    #: Another run with the same name, which belongs to an earlier document or another manager.
    conflicting_run: Run | None = None


class RestoreVersions(NamedTuple):
    """The resource versions for conditional writes. Only the runtime interprets them."""

    restore: str
    #: Empty when there is no cluster.
    cluster: str


class StartRestore(Value, frozen=True, kw_only=True, tag=True):
    """Create the run of that name, unless it exists. It is suspended until it is released."""

    name: str


class ReleaseRun(Value, frozen=True, kw_only=True, tag=True):
    """Let the suspended run of that uid begin. If it disappears from now on, its outcome is unknown."""

    name: str
    uid: str


class DiscardRun(Value, frozen=True, kw_only=True, tag=True):
    """Remove a suspended run, or the finished run of an earlier document of this name."""

    name: str


RestoreAction = StartRestore | ReleaseRun | DeleteRun | DiscardRun | RecordEvent

#: What `decide_restore` returns.
RestoreDecision = Decision[RestoreStatus, RestoreAction]
