"""The roles that grant the policy to a run, for each login method."""

import json
import math
from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from bao_backup.core.documents.auth import Auth
from bao_backup.core.policies.bundle import PolicyStep, shell_command
from bao_backup.core.policies.repeatable import (
    attempt,
    create_if_missing,
    define_function,
    if_else,
    if_one_of,
    save_output,
    stop,
    subshell,
    warn,
    warn_if_differs,
)
from bao_backup.core.policies.request import DEFAULT_AUDIENCE, PolicyRequest, Purpose
from bao_backup.core.policies.s3_policy import find_partition, role_arn
from bao_backup.core.server.auth_methods import AuthMethod

#: The lifetime of a token, or its period if runs renew it: 32 days, the servers' default maximum.
_TOKEN_TTL = "768h"  # noqa: S105 - a duration
#: What `bao read` says of a path that holds nothing.
_NO_VALUE = "No value found"
_DENIED = "Code: 403"
#: For output that a script parses or saves. With BAO_FORMAT=json, `-field` would print its value in quotes.
_PLAIN_TEXT = "-format=table"
#: What the method ldap reports as its URL while it has no configuration.
_DEFAULT_LDAP_URL = "ldap://127.0.0.1"
#: Where the methods with a password or a secret ID keep their logins.
_LOGIN_FOLDERS = {AuthMethod.APPROLE: "role", AuthMethod.USERPASS: "users", AuthMethod.LDAP: "users"}
#: How a command writes a token setting of each type.
_FORMATS: dict[type, Callable[[Any], str]] = {
    list: ",".join,
    bool: json.dumps,
    int: lambda seconds: f"{seconds // 60}m",
}


def login_steps(request: PolicyRequest, policy: str) -> tuple[PolicyStep, ...]:
    """Build the steps that grant this policy, and no other, to logins with the document's auth method."""
    auth = request.auth
    if auth is None:
        return ()
    builders = {
        AuthMethod.JWT: _jwt_steps,
        AuthMethod.KUBERNETES: _kubernetes_steps,
        AuthMethod.APPROLE: _approle_steps,
        AuthMethod.USERPASS: _userpass_steps,
        AuthMethod.LDAP: _ldap_steps,
        AuthMethod.CERT: _cert_steps,
        AuthMethod.AWS: _aws_steps,
        AuthMethod.AZURE: _azure_steps,
        AuthMethod.GCP: _gcp_steps,
        AuthMethod.TOKEN: _token_steps,
    }
    return builders[auth.method](request, replace(auth, role=auth.role or policy), policy)


def login_checks(request: PolicyRequest, policy: str) -> tuple[PolicyStep, ...]:
    """Build the step that stops a script before it overwrites an AppRole or a user that is not ours.

    Ours have only `policy`, and tokens without the default policy, which LDAP cannot set for one user.
    """
    auth = request.auth
    if auth is None or auth.method not in _LOGIN_FOLDERS:
        return ()
    path = f"auth/{auth.mount}/{_LOGIN_FOLDERS[auth.method]}/{auth.role or policy}"
    fields: tuple[str, ...] = ("policies",)
    ours = _own_policies(policy)
    if auth.method is not AuthMethod.LDAP:
        fields, ours = ("token_policies", "token_no_default_policy"), tuple(f"{own} true" for own in ours)
    foreign = stop(
        f"{path} grants other policies than this script does, so another tool may use it. Nothing was "
        "changed. Give the document's login a new mountPath, then print and run this script again"
    )
    reads = (f"{field}=$({read_field(path, field)})" for field in fields)
    found = '"' + " ".join(f"${field}" for field in fields) + '"'
    check = check_existing(path, *reads, if_one_of(found, ours, (":",), (foreign,)))
    return (PolicyStep(why="Stop if another tool has a login of this name.", commands=(check,)),)


def check_existing(path: str, *commands: str) -> str:
    """Run the commands if `path` exists. Only warn if the token may not read it. For use in a `subshell`."""
    unchecked = warn(f"{path} is written, but was not checked first: this token may not read it")
    return attempt(shell_command("bao", "read", path), {_NO_VALUE: (":",), _DENIED: (unchecked,)}, commands)


def _own_policies(policy: str) -> tuple[str, ...]:
    """Return how `bao read` prints the policies of a login that grants only `policy`, and `default`."""
    return f"[{policy}]", f"[{policy} default]", f"[default {policy}]"


def _jwt_steps(request: PolicyRequest, auth: Auth, policy: str) -> tuple[PolicyStep, ...]:
    role = _write_role(
        request,
        policy,
        f"auth/{auth.mount}/role/{auth.role}",
        "role_type=jwt",
        "user_claim=sub",
        f"bound_audiences={auth.audience or DEFAULT_AUDIENCE}",
        f"bound_subject={request.token_subject}",
    )
    return (
        _trust_issuer_step(request, auth),
        PolicyStep(
            why="Create the role, restricted to tokens with this subject and audience.",
            commands=(role,),
        ),
    )


def _trust_issuer_step(request: PolicyRequest, auth: Auth) -> PolicyStep:
    if request.in_cluster:
        # `bao write` takes a map only as JSON, and `bao read` prints it in Go's notation.
        body = json.dumps({"provider_config": {"provider": "kubernetes"}})
        return _enable_method_step(auth, "provider_config=map[provider:kubernetes]", body=body)
    issuer = request.issuer or "<ISSUER>"
    settings = [f"oidc_discovery_url={issuer}", f"bound_issuer={issuer}"]
    if request.issuer_ca:
        settings.append(f"oidc_discovery_ca_pem=@{request.issuer_ca}")
    return _enable_method_step(auth, *settings)


def _kubernetes_steps(request: PolicyRequest, auth: Auth, policy: str) -> tuple[PolicyStep, ...]:
    config = "kubernetes_host=https://kubernetes.default.svc"
    role = _write_role(
        request,
        policy,
        f"auth/{auth.mount}/role/{auth.role}",
        f"audience={auth.audience or DEFAULT_AUDIENCE}",
        f"bound_service_account_names={request.account}",
        f"bound_service_account_namespaces={request.namespace}",
    )
    why = (
        "Create the role, restricted to this ServiceAccount. The server validates each token with the API "
        "server, so its own ServiceAccount needs the system:auth-delegator ClusterRole. A server outside "
        "Kubernetes needs kubernetes_ca_cert and token_reviewer_jwt in its config."
    )
    return _enable_method_step(auth, config), PolicyStep(why=why, commands=(role,))


def _approle_steps(request: PolicyRequest, auth: Auth, policy: str) -> tuple[PolicyStep, ...]:
    role = f"auth/{auth.mount}/role/{auth.role}"
    write = shell_command("bao", "write", role, *_token_parameters(request, policy))
    new_secret_id = shell_command("bao", "write", "-f", _PLAIN_TEXT, "-field=secret_id", f"{role}/secret-id")
    credentials = (
        "umask 077",
        save_output(read_field(f"{role}/role-id", "role_id"), "role_id"),
        save_output(new_secret_id, "secret_id"),
    )
    steps = (
        _enable_method_step(auth),
        PolicyStep(why="Create the role.", commands=(write,)),
        PolicyStep(
            why=(
                "Write the credentials to files. Earlier secret IDs stay valid. "
                f"Store them in {_describe_secret(request)}, then delete the files."
            ),
            commands=credentials,
        ),
    )
    if request.purpose is not Purpose.RESTORE:
        return steps
    login = shell_command(
        "bao",
        "write",
        _PLAIN_TEXT,
        "-field=token",
        f"auth/{auth.mount}/login",
        "role_id=@role_id",
        "secret_id=@secret_id",
    )
    why = "For restore --token-file, log in and write the token to a file."
    return (*steps, PolicyStep(why=why, commands=(save_output(login, "token"),)))


def _userpass_steps(request: PolicyRequest, auth: Auth, policy: str) -> tuple[PolicyStep, ...]:
    user = auth.role
    path = f"auth/{auth.mount}/users/{user}"
    create = (
        "umask 077",
        shell_command("printf", "%s", user) + " > username",
        "head -c 32 /dev/urandom | base64 | tr -d '\\n' > password",
        shell_command("bao", "write", path, "password=@password", *_token_parameters(request, policy)),
    )
    # A new password would lock out the runs that have the old one.
    delete = shell_command("bao", "delete", path)
    update = (
        shell_command("bao", "write", path, *_token_parameters(request, policy)),
        warn(f"the user {user} exists, and keeps its password. If that is lost, first run: {delete}"),
    )
    commands = (subshell(attempt(shell_command("bao", "read", path), {_NO_VALUE: create}, then=update)),)
    why = (
        "Create the user with a random password. "
        f"Store both files in {_describe_secret(request)}, then delete "
        "the files."
    )
    return _enable_method_step(auth), PolicyStep(why=why, commands=commands)


def _ldap_steps(request: PolicyRequest, auth: Auth, policy: str) -> tuple[PolicyStep, ...]:
    user = auth.role
    grant = shell_command("bao", "write", f"auth/{auth.mount}/users/{user}", f"policies={policy}")
    why = (
        "Assign the policy to this LDAP user. "
        f"Store the username and password in {_describe_secret(request)}."
    )
    return _enable_method_step(auth, "url=<LDAP_URL>", "userdn=<USER_DN>"), PolicyStep(
        why=why, commands=(grant,)
    )


def _cert_steps(request: PolicyRequest, auth: Auth, policy: str) -> tuple[PolicyStep, ...]:
    role = _write_role(
        request,
        policy,
        f"auth/{auth.mount}/certs/{auth.role}",
        "certificate=@<CA_FILE>",
        "allowed_common_names=<COMMON_NAME>",
    )
    why = (
        "Create the role, restricted to certificates from this CA with this common name, so that renewed "
        "certificates also work. Store the certificate and key as tls.crt and tls.key in "
        f"{_describe_secret(request)}."
    )
    return _enable_method_step(auth), PolicyStep(why=why, commands=(role,))


def _aws_steps(request: PolicyRequest, auth: Auth, policy: str) -> tuple[PolicyStep, ...]:
    settings = [f"iam_server_id_header_value={auth.audience}"] if auth.audience else []
    if auth.region:
        _, domain = find_partition(auth.region)
        settings += [f"sts_region={auth.region}", f"sts_endpoint=https://sts.{auth.region}.{domain}"]
    # The document's IAM role is that of the backups, which must not be able to restore.
    principal = "" if request.purpose is Purpose.RESTORE else role_arn(request)
    role = _write_role(
        request,
        policy,
        f"auth/{auth.mount}/role/{auth.role}",
        "auth_type=iam",
        f"bound_iam_principal_arn={principal or '<ROLE_ARN>'}",
    )
    why = (
        "Create the role, restricted to this IAM role. To look it up, the server needs the iam:GetRole "
        "permission; otherwise add resolve_aws_unique_ids=false here."
    )
    return _enable_method_step(auth, *settings, endpoint="config/client"), PolicyStep(
        why=why, commands=(role,)
    )


def _azure_steps(request: PolicyRequest, auth: Auth, policy: str) -> tuple[PolicyStep, ...]:
    settings = ("tenant_id=<TENANT>", f"resource={auth.audience}")
    role = _write_role(
        request,
        policy,
        f"auth/{auth.mount}/role/{auth.role}",
        "bound_service_principal_ids=<OBJECT_ID>",
    )
    why = (
        "Create the role, restricted to this managed identity or application by its object ID in Microsoft "
        "Entra ID."
    )
    return _enable_method_step(auth, *settings), PolicyStep(why=why, commands=(role,))


def _gcp_steps(request: PolicyRequest, auth: Auth, policy: str) -> tuple[PolicyStep, ...]:
    role = _write_role(
        request,
        policy,
        f"auth/{auth.mount}/role/{auth.role}",
        "type=iam",
        "max_jwt_exp=1h",
        "bound_service_accounts=<SERVICE_ACCOUNT>",
    )
    why = (
        "Create the role, restricted to this Google Cloud service account. To look it up, the server needs "
        "the iam.serviceAccounts.get permission."
    )
    return _enable_method_step(auth), PolicyStep(why=why, commands=(role,))


def _token_steps(request: PolicyRequest, auth: Auth, policy: str) -> tuple[PolicyStep, ...]:
    lifetime = "-ttl" if request.purpose is Purpose.RESTORE else "-period"
    create = shell_command(
        "bao",
        "token",
        "create",
        "-orphan",
        "-no-default-policy",
        f"-policy={policy}",
        f"{lifetime}={_TOKEN_TTL}",
        _PLAIN_TEXT,
        "-field=token",
    )
    if request.purpose is Purpose.RESTORE:
        why = (
            "Create a token that can overwrite the cluster, valid for 32 days. Do this only when you need "
            "it, and revoke it afterwards. Pass the file to restore --token-file, or store it in a "
            "separate Secret and set spec.tokenSecretRef in the OpenBaoRestore. Backups keep their own "
            "token."
        )
        return (PolicyStep(why=why, commands=("umask 077", save_output(create, "token"))),)
    why = (
        "Create a token. Move the file into the run's Secret, which on a machine is the folder "
        f"secrets/{auth.secret or 'NAME'}/. Each backup renews the token, so it expires only after 32 days "
        "without a backup, or after the server's max_lease_ttl if that is shorter. Earlier tokens stay valid."
    )
    return (PolicyStep(why=why, commands=("umask 077", save_output(create, "token"))),)


def _write_role(request: PolicyRequest, policy: str, path: str, *settings: str) -> str:
    """Return the command that writes the role at `path`. It keeps a role for backups that is not ours.

    A document may name the role of another backup tool, which would lose its login. A role is ours if it
    grants `policy`, and nothing else but `default`.
    """
    write = shell_command("bao", "write", path, *settings, *_token_parameters(request, policy))
    if request.purpose is Purpose.RESTORE:
        return write  # a switch from the OpenBao operator takes over its role for restores
    kept = warn(
        f"the role {path} was left as it is: {policy} is not its only policy, so another tool may use it. "
        "If runs cannot log in or take a snapshot, put a new role name into the document, then print and run "
        "this script again"
    )
    unchecked = warn(f"the role {path} was written, but not checked first: this token may not read it")
    update = (
        f"policies=$({read_field(path, 'token_policies')})",
        if_one_of("$policies", _own_policies(policy), ("write_role",), (kept,)),
    )
    errors = {_NO_VALUE: ("write_role",), _DENIED: ("write_role", unchecked)}
    inspect = attempt(shell_command("bao", "read", path), errors, then=update)
    return subshell(define_function("write_role", write), inspect)


def _describe_secret(request: PolicyRequest) -> str:
    """Describe the Secret in which the user should store newly created login credentials.

    Credentials for restores get a separate Secret, so that they never replace the credentials for backups.
    """
    if request.purpose is Purpose.RESTORE:
        return "a separate Secret for restores (never the one for backups)"
    return "the run's Secret"


def _enable_method_step(
    auth: Auth, *settings: str, endpoint: str = "config", body: str | None = None
) -> PolicyStep:
    """Build the step that enables the auth method, and writes `settings` if it has no configuration.

    With `body`, it writes that JSON instead, and only compares `settings` with an existing configuration.
    """
    enable = shell_command("bao", "auth", "enable", f"-path={auth.mount}", auth.method)
    # Some administrators may read only this mount, and others only the list of all mounts.
    read_mount = shell_command("bao", "read", f"sys/auth/{auth.mount}")
    find_in_list = read_field("sys/auth", f"{auth.mount}/")
    read = f"{{ {read_mount} || {find_in_list}; }}"
    why = "Enable the auth method, unless it is already enabled."
    if not settings:
        return PolicyStep(why=why, commands=(subshell(create_if_missing(read, enable)),))
    path = f"auth/{auth.mount}/{endpoint}"
    if body is None:
        write = shell_command("bao", "write", path, *settings)
    else:
        write = f"{shell_command('printf', '%s', body)} | {shell_command('bao', 'write', path, '-')}"
    configure = define_function("configure", write)
    comparisons = [_compare_setting(path, setting) for setting in settings]
    if auth.method is AuthMethod.LDAP:
        reads = [f"{field}=$({read_field(path, field)})" for field in ("url", "userdn", "upndomain")]
        has_defaults = f'[ "$url$userdn$upndomain" = {_DEFAULT_LDAP_URL} ]'
        comparisons = [*reads, if_else(has_defaults, ("configure",), comparisons)]
    denied = warn(f"this token may not read {path}, so it was not checked. Logins fail if it is empty")
    errors = {_NO_VALUE: ("configure",), _DENIED: (denied,)}
    inspect = attempt(shell_command("bao", "read", path), errors, then=comparisons)
    why += " Configure it, unless it has a configuration, which other logins may use."
    define = create_if_missing(read, enable, "configure", existing=inspect)
    return PolicyStep(why=why, commands=(subshell(configure, define),))


def _compare_setting(path: str, setting: str) -> str:
    field, _, value = setting.partition("=")
    message = f"{path} does not have {setting}, and was left as it is. If the runs cannot log in, correct it"
    return warn_if_differs(read_field(path, field), value, message)


def read_field(path: str, field: str) -> str:
    """Return the command that prints one field of `path`, whatever BAO_FORMAT says."""
    return shell_command("bao", "read", _PLAIN_TEXT, f"-field={field}", path)


def token_settings(request: PolicyRequest, policy: str) -> dict[str, Any]:
    """Return a role's token settings, as the API has them: only this policy, for as long as a run may take.

    A token that expired earlier could not be revoked at the end of the run.
    """
    ttl = 60 * max(1, math.ceil(request.deadline_seconds / 60))
    return {
        "token_policies": [policy],
        "token_no_default_policy": True,
        "token_ttl": ttl,
        "token_max_ttl": ttl,
    }


def _token_parameters(request: PolicyRequest, policy: str) -> tuple[str, ...]:
    """Return the token settings as arguments of `bao write`."""
    settings = token_settings(request, policy)
    return tuple(f"{name}={_FORMATS[type(value)](value)}" for name, value in settings.items())
