"""Resolves a target that a URL names as the destination of a cluster's backups."""

from dataclasses import replace

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.recipients import with_recipients
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups


def resolve_destination(
    origin: SelectedBackups, into: OpenTarget, spec: BackupSpec | None = None
) -> OpenTarget:
    """Return the target `into` with the recipients that backups from `origin` must be encrypted to.

    `spec` is the `spec.backup` of the cluster's document, if there is one. It must have all targets, not only
    the selected one.
    """
    document_targets = [spec.for_target(name).target for name in spec.target_names] if spec else []
    return replace(into, target=with_recipients(into.target, origin.target.target, document_targets))
