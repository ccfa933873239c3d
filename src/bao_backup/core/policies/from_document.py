"""Builds the policy request from a document, or from the settings of a run."""

from __future__ import annotations

from msgspec.structs import replace

from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target import WorkloadIdentity
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.policies.request import Accounts, PolicyRequest, Purpose
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import document_at
from bao_backup.core.server.auth_methods import AuthMethod

#: The role that the existing operator creates with `selfInit.oidc`.
OIDC_RESTORE_ROLE = "openbao-operator-restore"


def request_of_document(document: OpenBaoCluster, purpose: Purpose, accounts: Accounts) -> PolicyRequest:
    """The request for a document's cluster. `accounts` are the ServiceAccounts that the manager creates.

    Raises DocumentError for a document without `spec.backup`.
    """
    backup, metadata = document.spec.backup, document.metadata
    if backup is None:
        problem = Problem("spec.backup", "expected this field, which says where backups are stored")
        raise DocumentError(f"read the document {metadata.namespace}/{metadata.name}", [problem])
    target, oidc, retention = backup.target, document.spec.self_init.oidc, backup.run_policy
    if purpose is Purpose.PRUNE:
        retention = backup.policy
    if purpose is Purpose.COPY:
        if backup.copy is None:
            raise _without_copies(metadata.namespace, metadata.name)
        target, retention = replace(backup.copy.target, path_prefix=target.path_prefix), None
    if backup.job_template and backup.job_template.service_account_name:
        accounts = accounts._replace(backup=backup.job_template.service_account_name)
    request = PolicyRequest(
        namespace=metadata.namespace,
        name=metadata.name,
        prefix=cluster_prefix(target.path_prefix, metadata.namespace, metadata.name),
        target=target,
        retention=retention,
        auth=document.login,
        seconds=backup.active_deadline_seconds,
        account=accounts.backup,
        issuer=oidc.issuer,
        keys=bool(target.credentials_secret) and not target.role_arn,
        annotations=(target.workload_identity or WorkloadIdentity()).service_account_annotations,
        project=target.gcs.project if target.gcs else "",
    )
    return _for(request, purpose, accounts, _restore_role_login(document))


def _restore_role_login(document: OpenBaoCluster) -> Auth | None:
    """The JWT login with the cluster's role for restores, however backups log in. None without a role."""
    oidc, backups = document.spec.self_init.oidc, document.login
    role = document.spec.restore.jwt_auth_role or (OIDC_RESTORE_ROLE if oidc.enabled else "")
    if not role:
        return None
    if backups is not None and backups.method is AuthMethod.JWT and (backups.file or backups.secret):
        # A machine has a token of its own, which a restore presents at the same mount.
        return replace(backups, role=role)
    return Auth(method=AuthMethod.JWT, role=role, audience=oidc.audience)


def request_of_target(
    document: OpenBaoCluster, name: str, purpose: Purpose, accounts: Accounts
) -> PolicyRequest:
    """The request for one target. A secondary one gets copies, whose rights suffice for a fallback."""
    there = document_at(document, name)
    if name == PRIMARY or there.spec.backup is None:
        return request_of_document(there, purpose, accounts)
    if purpose not in {Purpose.BACKUP, Purpose.COPY}:
        return replace(request_of_document(there, purpose, accounts), target_name=name)
    return replace(
        request_of_document(there, Purpose.BACKUP, accounts), purpose=Purpose.COPY, target_name=name
    )


def request_of_run(settings: RunSettings, purpose: Purpose, accounts: Accounts) -> PolicyRequest:
    """The request for the settings of a run. `accounts` are the ServiceAccounts of its pods."""
    target, credentials, retention = settings.target, settings.credentials, settings.retention
    if purpose is Purpose.COPY:
        if settings.copies is None:
            raise _without_copies(settings.namespace, settings.name)
        target, credentials, retention = settings.copies.target, settings.copies.credentials, None
    request = PolicyRequest(
        namespace=settings.namespace,
        name=settings.name,
        prefix=settings.prefix,
        target=target,
        retention=retention,
        auth=settings.bao.auth,
        seconds=settings.deadline_seconds,
        account=accounts.backup,
        keys=bool(credentials.folder) and not target.role_arn,
    )
    return _for(request, purpose, accounts, None)


def _without_copies(namespace: str, name: str) -> DocumentError:
    problem = Problem("spec.backup.copy", "expected this field, which says where copies are stored")
    return DocumentError(f"read the document {namespace}/{name}", [problem])


def _for(
    request: PolicyRequest, purpose: Purpose, accounts: Accounts, restore_login: Auth | None
) -> PolicyRequest:
    """Restores have their own ServiceAccount and role, so that backups cannot restore."""
    if purpose is Purpose.PRUNE:
        # Its credentials are always in a Secret: backups have the same ServiceAccount, and every role of it.
        return replace(request, purpose=purpose, keys=True, target=replace(request.target, role_arn=""))
    if purpose is not Purpose.RESTORE:
        return replace(request, purpose=purpose)
    auth = restore_login
    if auth is None and request.auth is not None:
        # An empty role is printed with the policy's name.
        auth = replace(request.auth, role="")
    beside = request.token_subject
    return replace(request, purpose=purpose, auth=auth, account=accounts.restore, beside=beside)
