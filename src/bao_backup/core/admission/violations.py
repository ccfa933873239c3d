"""Lists the fields of a document that the allowlist does not permit."""

from collections.abc import Iterator, Mapping
from typing import Any

from bao_backup.core.admission.allowlist import Allowlist, allows_server, allows_store, matches_any
from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.backup import BackupSpec, JobTemplate
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.job_template import is_within
from bao_backup.core.documents.restore import OpenBaoRestore, RestoreSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.server.auth_methods import CredentialKind

#: Pairs of a relative field path and a message about what is expected there.
Violations = Iterator[tuple[str, str]]

#: The key of a Secret's CA certificate, which is not confidential.
CA_CERTIFICATE_KEY = "ca.crt"
#: The image's folders with programs, libraries and their settings. A mount there could inject code.
PROGRAM_FOLDERS = (
    "/bin",
    "/dev",
    "/etc",
    "/lib",
    "/lib64",
    "/opt/bao-backup",
    "/proc",
    "/sbin",
    "/sys",
    "/usr",
)
#: The only folder among them where files may be mounted.
CERTIFICATES_FOLDER = "/etc/ssl/certs"
#: Variables with this prefix set a store's endpoint, as `target.endpoint` does.
ENDPOINT_VARIABLE_PREFIX = "AWS_ENDPOINT_URL"
_DENIED_SECRET = "expected another Secret: this one may hold the keys to an entire cluster"  # noqa: S105 - a message


def cluster_violations(document: OpenBaoCluster, allowlist: Allowlist) -> tuple[Problem, ...]:
    """Return a problem for each field of a cluster's document that the allowlist does not permit."""
    backup = document.spec.backup
    connection = document.spec.connection
    violations: list[tuple[str, str]] = []
    if connection:
        violations += _check_connection(connection, document.metadata.namespace, allowlist)
    oidc = document.spec.self_init.oidc
    if oidc.audience and not allowlist.allows_audience(oidc.audience):
        violations.append(("selfInit.oidc.audience", _not_allowed_message("an audience", "audiences")))
    if backup is not None:
        violations += _prefix_paths("backup", _check_run(backup, allowlist))
        violations += _prefix_paths("backup.target", _check_target(backup.target, allowlist))
        if backup.copy is not None:
            violations += _prefix_paths("backup.copy.target", _check_target(backup.copy.target, allowlist))
        for index, secondary in enumerate(backup.secondary_targets):
            field = f"backup.secondaryTargets[{index}]"
            violations += _prefix_paths(f"{field}.target", _check_target(secondary.target, allowlist))
            if secondary.prune and not allowlist.allows_secret(secondary.prune.credentials_secret_ref.name):
                violations.append((f"{field}.prune.credentialsSecretRef.name", _DENIED_SECRET))
        unseal = backup.restore_test.unseal if backup.restore_test else None
        server = backup.drills.server if backup.drills else None
        if server is not None and server.image and not matches_any(server.image, allowlist.images):
            violations.append(("backup.restoreTest.server.image", _not_allowed_message("an image", "images")))
        secret_refs = {
            "restoreTest.unseal.secretRef": unseal.secret_ref if unseal else None,
            "restoreTest.identitySecretRef": backup.drills.identity_secret_ref if backup.drills else None,
            "signing.secretRef": backup.signing.secret_ref if backup.signing else None,
            "prune.credentialsSecretRef": backup.prune.credentials_secret_ref if backup.prune else None,
        }
        violations += [
            (f"backup.{field}.name", _DENIED_SECRET)
            for field, secret in secret_refs.items()
            if secret is not None and not allowlist.allows_secret(secret.name)
        ]
    return tuple(Problem(f"spec.{path}", expected) for path, expected in violations)


def restore_violations(restore: OpenBaoRestore, allowlist: Allowlist) -> tuple[Problem, ...]:
    """Return a problem for each field of a restore's document that the allowlist does not permit."""
    violations = [*_check_run(restore.spec, allowlist)]
    if not allowlist.allows_secret(restore.spec.identity_secret):
        violations.append(("identitySecretRef.name", _DENIED_SECRET))
    if restore.spec.source.target is not None:
        violations += _prefix_paths("source.target", _check_target(restore.spec.source.target, allowlist))
    return tuple(Problem(f"spec.{path}", expected) for path, expected in violations)


def _prefix_paths(prefix: str, violations: Violations) -> Violations:
    return ((f"{prefix}.{field}", expected) for field, expected in violations)


def _not_allowed_message(subject: str, allowlist_field: str) -> str:
    return f"expected {subject} that the installation allows (allowed.{allowlist_field})"


def _check_run(spec: BackupSpec | RestoreSpec, allowlist: Allowlist) -> Violations:
    """Check the fields that backups and restores have in common: image, login and Job template."""
    if spec.image and not matches_any(spec.image, allowlist.images):
        yield "image", _not_allowed_message("an image", "images")
    if not allowlist.allows_secret(spec.token_secret):
        yield "tokenSecretRef.name", _DENIED_SECRET
    if spec.auth is not None:
        yield from _prefix_paths("auth", _check_auth(spec.auth, allowlist))
    if spec.job_template is not None:
        yield from _prefix_paths("jobTemplate", _check_template(spec.job_template, allowlist))


def _check_auth(auth: Auth, allowlist: Allowlist) -> Violations:
    if not allowlist.allows_secret(auth.secret):
        yield "secretRef.name", _DENIED_SECRET
    # A cloud login uses no Kubernetes token: its audience is a header or the name of the server.
    uses_token = auth.method.facts.credential_kind is not CredentialKind.CLOUD
    if uses_token and auth.audience and not allowlist.allows_audience(auth.audience):
        yield "audience", _not_allowed_message("an audience", "audiences")


def _check_target(target: Target, allowlist: Allowlist) -> Violations:
    if not allowlist.allows_secret(target.credentials_secret):
        yield "credentialsSecretRef.name", _DENIED_SECRET
    urls = {
        "endpoint": target.endpoint,
        "proxy": target.proxy,
        "s3.stsEndpoint": target.s3.sts_endpoint if target.s3 else "",
    }
    for field, url in urls.items():
        if not allows_store(url, allowlist):
            yield field, _not_allowed_message("a host outside the cluster, or one", "endpoints")


def _check_connection(connection: ConnectionSpec, namespace: str, allowlist: Allowlist) -> Violations:
    expected = _not_allowed_message("a server in this namespace or outside the cluster, or one", "endpoints")
    for index, address in enumerate(connection.addresses):
        if not allows_server(address, allowlist, namespace):
            yield f"connection.addresses[{index}]", expected
    service = connection.service
    if service is not None and service.namespace not in {"", namespace}:
        url = f"https://{service.name}.{service.namespace}.svc"
        if not allows_server(url, allowlist, namespace):
            yield "connection.service.namespace", expected
    ca = connection.ca_secret_ref
    if ca is not None and ca.key != CA_CERTIFICATE_KEY and not allowlist.allows_secret(ca.name):
        yield "connection.caSecretRef.name", _DENIED_SECRET
    certificate = connection.client_cert_secret_ref
    if certificate is not None and not allowlist.allows_secret(certificate.name):
        yield "connection.clientCertSecretRef.name", _DENIED_SECRET


def _check_template(template: JobTemplate, allowlist: Allowlist) -> Violations:
    account = template.service_account_name
    priority = template.priority_class_name
    if account and not matches_any(account, allowlist.service_accounts):
        yield "serviceAccountName", _not_allowed_message("a ServiceAccount", "serviceAccounts")
    if priority and not matches_any(priority, allowlist.priority_classes):
        yield "priorityClassName", _not_allowed_message("a priority class", "priorityClasses")
    for index, variable in enumerate(template.env):
        if not matches_any(str(variable.get("name")), allowlist.variables):
            yield f"env[{index}].name", _not_allowed_message("a variable", "variables")
        source = _as_mapping(_as_mapping(variable.get("valueFrom")).get("secretKeyRef"))
        if not allowlist.allows_secret(str(source.get("name", ""))):
            yield f"env[{index}].valueFrom.secretKeyRef.name", _DENIED_SECRET
        if not _allows_endpoint_variable(variable, allowlist):
            yield (
                f"env[{index}].value",
                _not_allowed_message("a host outside the cluster, or one", "endpoints"),
            )
    for index, volume in enumerate(template.volumes):
        yield from _prefix_paths(f"volumes[{index}]", _check_volume(volume, allowlist))
    for index, mount in enumerate(template.volume_mounts):
        if _hides_program(str(mount.get("mountPath"))):
            yield (
                f"volumeMounts[{index}].mountPath",
                "expected a path that does not hide programs, such as /backups",
            )


def _allows_endpoint_variable(variable: Mapping[str, Any], allowlist: Allowlist) -> bool:
    """Return whether an environment variable passes the allowlist's rule for store endpoints.

    Only `AWS_ENDPOINT_URL*` variables can fail. Their value must be a URL that is allowed as
    `target.endpoint`.
    """
    if not str(variable.get("name")).startswith(ENDPOINT_VARIABLE_PREFIX):
        return True
    url = str(variable.get("value", ""))
    # Kubernetes expands $(NAME) to the value of another variable.
    is_indirect = "valueFrom" in variable or "$(" in url
    return allows_store("https://unknown" if is_indirect else url, allowlist)


def _hides_program(path: str) -> bool:
    """Return whether a volume mounted at this path could shadow program or system files."""
    if ".." in path.split("/"):
        return True
    if is_within(path, CERTIFICATES_FOLDER):
        return False
    return any(is_within(path, folder) or is_within(folder, path) for folder in PROGRAM_FOLDERS)


def _check_volume(volume: Mapping[str, Any], allowlist: Allowlist) -> Violations:
    for kind in sorted(volume.keys() - {"name"}):
        if not matches_any(kind, allowlist.volumes):
            yield kind, _not_allowed_message("a volume type", "volumes")
    if not allowlist.allows_secret(str(_as_mapping(volume.get("secret")).get("secretName", ""))):
        yield "secret.secretName", _DENIED_SECRET
    sources = _as_mapping(volume.get("projected")).get("sources")
    for index, source in enumerate(sources if isinstance(sources, list | tuple) else ()):
        path = f"projected.sources[{index}]"
        if not allowlist.allows_secret(str(_as_mapping(_as_mapping(source).get("secret")).get("name", ""))):
            yield f"{path}.secret.name", _DENIED_SECRET
        if "serviceAccountToken" in _as_mapping(source):
            audience = _as_mapping(_as_mapping(source)["serviceAccountToken"]).get("audience")
            # A token without an audience is for the API server.
            if not audience or not allowlist.allows_audience(str(audience)):
                yield f"{path}.serviceAccountToken.audience", _not_allowed_message("an audience", "audiences")


def _as_mapping(value: object) -> Mapping[str, Any]:
    """Return the value if it is a mapping, else an empty one. The API server rejects other types."""
    return value if isinstance(value, Mapping) else {}
