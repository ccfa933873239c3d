"""Builds the policy request from a document, or from the settings of a run."""

from msgspec.structs import replace

from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target import WorkloadIdentity
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.policies.request import Accounts, PolicyRequest, Purpose
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import document_for_target
from bao_backup.core.server.auth_methods import AuthMethod


def policy_request_for_document(
    document: OpenBaoCluster, purpose: Purpose, accounts: Accounts
) -> PolicyRequest:
    """Build the policy request for a document. `accounts` are the ServiceAccounts that the manager creates.

    Raises DocumentError for a document without `spec.backup`.
    """
    backup = document.spec.backup
    metadata = document.metadata
    if backup is None:
        problem = Problem("spec.backup", "expected this field, which says where backups are stored")
        raise DocumentError(f"read the document {metadata.namespace}/{metadata.name}", [problem])
    target = backup.target
    oidc = document.spec.self_init.oidc
    retention = backup.policy
    has_prune_secret = backup.prune is not None
    if purpose is Purpose.COPY:
        if backup.copy is None:
            raise _missing_copy_error(metadata.namespace, metadata.name)
        target = replace(backup.copy.target, path_prefix=target.path_prefix)
        retention = None
        has_prune_secret = False
    if backup.job_template and backup.job_template.service_account_name:
        accounts = accounts._replace(backup=backup.job_template.service_account_name)
    request = PolicyRequest(
        namespace=metadata.namespace,
        name=metadata.name,
        prefix=cluster_prefix(target.path_prefix, metadata.namespace, metadata.name),
        target=target,
        retention=retention,
        has_prune_secret=has_prune_secret,
        auth=document.login,
        deadline_seconds=backup.active_deadline_seconds,
        account=accounts.backup,
        issuer=oidc.issuer,
        has_static_keys=bool(target.credentials_secret) and not target.role_arn,
        annotations=(target.workload_identity or WorkloadIdentity()).service_account_annotations,
        project=target.gcs.project if target.gcs else "",
    )
    return _apply_purpose(request, purpose, accounts, _restore_role_login(document))


def _restore_role_login(document: OpenBaoCluster) -> Auth | None:
    """Return the login that restores use, or None if the cluster has no restore role.

    Restores use that role's auth method even if backups log in with another one.
    """
    backup_login = document.login
    restore_login = document.restore_login
    if restore_login is None or backup_login is None:
        return restore_login
    both_use_jwt = backup_login.method is restore_login.method is AuthMethod.JWT
    if both_use_jwt and (backup_login.file or backup_login.secret):
        # Backups read their JWT from a file or Secret. Restores use the same JWT and mount, with their own
        # role.
        return replace(backup_login, role=restore_login.role)
    return restore_login


def policy_request_for_target(
    document: OpenBaoCluster, name: str, purpose: Purpose, accounts: Accounts
) -> PolicyRequest:
    """Build the policy request for the document's primary or secondary target `name`.

    For a secondary target, the purpose BACKUP becomes COPY, since it receives copies of the backups. Those
    permissions also allow backing up to it directly when the primary target fails.
    """
    target_document = document_for_target(document, name)
    if name == PRIMARY or target_document.spec.backup is None:
        return policy_request_for_document(target_document, purpose, accounts)
    if purpose not in {Purpose.BACKUP, Purpose.COPY}:
        return replace(policy_request_for_document(target_document, purpose, accounts), target_name=name)
    request = policy_request_for_document(target_document, Purpose.BACKUP, accounts)
    return replace(request, purpose=Purpose.COPY, target_name=name)


def policy_request_for_run(settings: RunSettings, purpose: Purpose, accounts: Accounts) -> PolicyRequest:
    """Build the policy request from a run's settings. `accounts` are the ServiceAccounts of its pods."""
    target = settings.target
    credentials = settings.credentials
    retention = settings.retention
    if purpose is Purpose.COPY:
        if settings.copies is None:
            raise _missing_copy_error(settings.namespace, settings.name)
        target = settings.copies.target
        credentials = settings.copies.credentials
        rules = settings.secondary
        retention = rules.policy if rules and rules.prunes else None
    request = PolicyRequest(
        namespace=settings.namespace,
        name=settings.name,
        prefix=settings.prefix,
        target=target,
        retention=retention,
        auth=settings.bao.auth,
        deadline_seconds=settings.deadline_seconds,
        account=accounts.backup,
        has_static_keys=bool(credentials.folder) and not target.role_arn,
    )
    return _apply_purpose(request, purpose, accounts, None)


def _missing_copy_error(namespace: str, name: str) -> DocumentError:
    problem = Problem("spec.backup.copy", "expected this field, which says where copies are stored")
    return DocumentError(f"read the document {namespace}/{name}", [problem])


def _apply_purpose(
    request: PolicyRequest, purpose: Purpose, accounts: Accounts, restore_login: Auth | None
) -> PolicyRequest:
    """Adapt a policy request that was built for backups to `purpose`, including the identity it uses.

    Restores have their own ServiceAccount and role, so that a backup run has no permission to restore.
    `restore_login` is their login. If it is None, the backups' auth method is used with a separate role.
    """
    if purpose in {Purpose.PRUNE, Purpose.READ}:
        # Both need keys of their own. The target's identity would let backup runs delete, since they share
        # their ServiceAccount with prune runs, and it would let a reader write.
        target = replace(request.target, role_arn="")
        return replace(request, purpose=purpose, has_static_keys=True, target=target, annotations={})
    if purpose is not Purpose.RESTORE:
        return replace(request, purpose=purpose)
    auth = restore_login
    if auth is None and request.auth is not None:
        # Without a role name, the printed commands name the role after the policy.
        auth = replace(request.auth, role="")
    return replace(
        request, purpose=purpose, auth=auth, account=accounts.restore, backup_subject=request.token_subject
    )
