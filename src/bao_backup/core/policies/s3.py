"""The policy bundles for AWS and MinIO: access policy, trust policy, lifecycle rules, and their commands.

Sources: IAM User Guide, "Create a role for OpenID Connect federation"; Amazon EKS User Guide, "EKS Pod
Identity"; Amazon S3 User Guide, "Lifecycle configuration elements"; MinIO documentation, "mc admin policy".
"""

import math
from typing import Any
from xml.sax.saxutils import escape

from msgspec.structs import replace

from bao_backup.core.documents.provider_options import Encryption
from bao_backup.core.policies.bundle import (
    ACCESS_TABLE,
    File,
    PolicyBundle,
    PolicyStep,
    shell_command,
    shell_if,
)
from bao_backup.core.policies.repeatable import (
    attempt,
    if_else,
    query_literal,
    subshell,
    tolerate,
    warn_if_differs,
)
from bao_backup.core.policies.request import PolicyRequest, Purpose
from bao_backup.core.policies.s3_grants import POLICY_FILE, aws_grant, minio_role_grant, minio_user_grant
from bao_backup.core.policies.s3_policy import (
    POLICY_VERSION,
    arn_partition,
    aws_policy,
    is_amazon,
    minio_policy,
    role_arn,
)
from bao_backup.core.policies.stores import (
    LIFECYCLE_JSON_FILE,
    LifecycleExpiry,
    StorePolicies,
    below_pattern,
    own_rule_names,
    replace_own_rules,
    restore_account_notes,
    rule_name,
)
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES

#: The audience of a pod's token for AWS.
AUDIENCE = "sts.amazonaws.com"
TRUST_POLICY_FILE = "store-trust.json"
_TRUST_STATEMENTS = "Role.AssumeRolePolicyDocument.Statement[]"
_ATTACH_TO_USER = "Attach the policy to the user who owns the access keys."

LIFECYCLE_XML_FILE = "lifecycle.xml"
_SECONDS_PER_DAY = 24 * 3600
_XML_NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"


def s3_rules(request: PolicyRequest, expiries: tuple[LifecycleExpiry, ...]) -> list[dict[str, Any]]:
    """Build the lifecycle rules of an S3 bucket. On AWS, one of them removes abandoned uploads."""
    rules: list[dict[str, Any]] = [
        {
            "ID": expiry.id,
            "Status": "Enabled",
            "Filter": _lifecycle_filter(expiry),
            "Expiration": {"Days": expiry.days},
        }
        for expiry in expiries
    ]
    if is_amazon(request):
        rules.append(
            {
                "ID": rule_name(request, "-abandoned"),
                "Status": "Enabled",
                "Filter": {"Prefix": f"{request.prefix}/"},
                "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": abandoned_after_days(request)},
            }
        )
    return rules


def _lifecycle_filter(expiry: LifecycleExpiry) -> dict[str, Any]:
    if not expiry.tagged:
        return {"Prefix": expiry.prefix}
    return {"And": {"Prefix": expiry.prefix, "Tags": [{"Key": EXPIRY_TAG, "Value": EXPIRY_TAG_EXPIRES}]}}


def format_lifecycle_xml(rules: list[dict[str, Any]]) -> str:
    """Format lifecycle rules as the XML of the S3 API."""
    lines = [f'<LifecycleConfiguration xmlns="{_XML_NAMESPACE}">']
    for rule in rules:
        lines += [
            "  <Rule>",
            *(f"    {_format_xml_element(name, value)}" for name, value in rule.items()),
            "  </Rule>",
        ]
    return "\n".join([*lines, "</LifecycleConfiguration>"])


def abandoned_after_days(request: PolicyRequest) -> int:
    """Return the number of days after which an unfinished upload counts as abandoned.

    This is the run's time limit, rounded up to whole days and clamped to between 1 and 7.
    """
    return min(7, max(1, math.ceil(request.deadline_seconds / _SECONDS_PER_DAY)))


def s3_lifecycle(request: PolicyRequest, expiries: tuple[LifecycleExpiry, ...]) -> tuple[PolicyStep, ...]:
    """Build the steps that set the bucket's lifecycle rules."""
    rules = s3_rules(request, expiries)
    bucket = request.target.bucket
    files: tuple[File, ...] = (File(name=LIFECYCLE_JSON_FILE, content={"Rules": rules}),)
    why = "Set the bucket's lifecycle rules, unless it has others."
    if is_amazon(request):
        get = shell_command(
            "aws", "s3api", "get-bucket-lifecycle-configuration", "--bucket", bucket, "--output", "json"
        )
        read = tolerate(get, "NoSuchLifecycleConfiguration")
        put = shell_command(
            "aws",
            "s3api",
            "put-bucket-lifecycle-configuration",
            "--bucket",
            bucket,
            "--lifecycle-configuration",
            f"file://{LIFECYCLE_JSON_FILE}",
        )
    elif rules:
        export = shell_command("mc", "ilm", "rule", "export", f"<ALIAS>/{bucket}")
        read = tolerate(export, "lifecycle configuration does not exist")
        put = shell_command("mc", "ilm", "rule", "import", f"<ALIAS>/{bucket}") + f" < {LIFECYCLE_JSON_FILE}"
        files += (File(name=LIFECYCLE_XML_FILE, content=format_lifecycle_xml(rules)),)
        why += " The command is for MinIO; the XML file has the same rules for other stores."
    else:
        return (_stale_uploads_step(request),)
    own_prefix = below_pattern(request.prefix)
    command = replace_own_rules(read, put, ['"Status":'], own_rule_names(request, "ID"), [own_prefix])
    step = PolicyStep(why=why, files=files, commands=(command,))
    return (step,) if is_amazon(request) else (step, _stale_uploads_step(request))


def _stale_uploads_step(request: PolicyRequest) -> PolicyStep:
    """Describe MinIO's setting for abandoned uploads. It applies to all users, so no command changes it."""
    hours = 24 * abandoned_after_days(request)
    why = (
        "MinIO has no lifecycle rule for abandoned uploads. It removes them automatically, after one day by "
        f"default. Its setting api stale_uploads_expiry must be {hours}h or more."
    )
    return PolicyStep(why=why)


def _format_xml_element(name: str, value: Any) -> str:
    if isinstance(value, list):  # XML repeats the element, under its singular name
        return "".join(_format_xml_element(name.removesuffix("s"), item) for item in value)
    if isinstance(value, dict):
        inner = "".join(_format_xml_element(tag, child) for tag, child in value.items())
        return f"<{name}>{inner}</{name}>"
    return f"<{name}>{escape(str(value))}</{name}>"


def s3_bundle(request: PolicyRequest) -> PolicyBundle:
    """Build the access policy bundle for AWS, or for MinIO if the target has another endpoint."""
    steps = _aws_steps(request) if is_amazon(request) else _minio_steps(request)
    about = f"s3://{request.target.bucket}/{request.prefix}/ of {request.title}"
    return PolicyBundle(subject="store", about=about, steps=steps, notes=_notes(request))


def web_identity_trust(request: PolicyRequest) -> dict[str, Any]:
    """Build the trust policy that admits only this ServiceAccount, with a token of the cluster's issuer.

    For a restore, it also admits the ServiceAccount of backups, because both use the target's role.
    """
    issuer = request.issuer.removeprefix("https://").rstrip("/") or "<ISSUER-HOST>"
    provider = f"arn:{arn_partition(request)}:iam::{_account_id(request)}:oidc-provider/{issuer}"
    subjects = (
        [request.backup_subject, request.token_subject] if request.backup_subject else request.token_subject
    )
    condition = {f"{issuer}:aud": AUDIENCE, f"{issuer}:sub": subjects}
    return _trust_policy(
        {"Federated": provider}, ["sts:AssumeRoleWithWebIdentity"], {"StringEquals": condition}
    )


def pod_identity_trust(request: PolicyRequest) -> dict[str, Any]:
    """Build the trust policy for EKS Pod Identity, which admits only pods of this ServiceAccount."""
    tags = {
        "aws:RequestTag/kubernetes-namespace": request.namespace,
        "aws:RequestTag/kubernetes-service-account": request.account,
    }
    service = {"Service": "pods.eks.amazonaws.com"}
    return _trust_policy(service, ["sts:AssumeRole", "sts:TagSession"], {"StringEquals": tags})


def _aws_steps(request: PolicyRequest) -> tuple[PolicyStep, ...]:
    """Build the steps that attach the access policy to an IAM user, or to a role that runs assume."""
    policy = File(name=POLICY_FILE, content=aws_policy(request))
    if request.has_static_keys or request.purpose is Purpose.VERIFY:
        attach = aws_grant(request, "user", "<USER>")
        return (PolicyStep(why=_ATTACH_TO_USER, files=(policy,), commands=(attach,)),)
    role = role_arn(request).rpartition("/")[2] or "<ROLE>"
    attach = aws_grant(request, "role", role)
    why = "Attach the policy to the role."
    return _role_step(request, role), PolicyStep(why=why, files=(policy,), commands=(attach,))


def _role_step(request: PolicyRequest, role: str) -> PolicyStep:
    """Build the step that lets the ServiceAccount assume the role, by web identity or EKS Pod Identity."""
    uses_web_identity = bool(role_arn(request))
    trust = web_identity_trust(request) if uses_web_identity else pod_identity_trust(request)
    # arn:aws:iam::ACCOUNT:role/PATH/NAME
    path = role_arn(request).partition(":role/")[2].rpartition("/")[0]
    path_option = ("--path", f"/{path}/") if path else ()
    create = shell_command(
        "aws",
        "iam",
        "create-role",
        "--role-name",
        role,
        *path_option,
        "--assume-role-policy-document",
        f"file://{TRUST_POLICY_FILE}",
    )
    file = File(name=TRUST_POLICY_FILE, content=trust)
    existing = [_check_trust(role, trust)]
    associations = []
    if not uses_web_identity:
        why = "Allow pods of this ServiceAccount to assume the role through EKS Pod Identity."
        associations.append(_associate_pods(request, role))
    elif request.backup_subject:
        why = "Allow the ServiceAccounts for restores and for backups to assume the role."
        existing.insert(0, _admit_restores(request, role))
    else:
        why = "Allow this ServiceAccount to assume the role, using the AWS token of its pods."
    define = subshell(attempt(_read_role(role, "Role.Arn"), {"NoSuchEntity": (create,)}, then=existing))
    return PolicyStep(why=why, files=(file,), commands=(define, *associations))


def _read_role(role: str, query: str) -> str:
    return shell_command("aws", "iam", "get-role", "--role-name", role, "--query", query, "--output", "json")


def _check_trust(role: str, trust: dict[str, Any]) -> str:
    """Warn if the role's trust policy lacks our conditions. It is not replaced, since it may admit others."""
    conditions = trust["Statement"][0]["Condition"]["StringEquals"]
    query = " && ".join(
        f'contains({_TRUST_STATEMENTS}.Condition.StringEquals."{key}"[], {query_literal(value)})'
        for key, values in conditions.items()
        for value in (values if isinstance(values, list) else [values])
    )
    message = (
        f"the role {role} keeps its own trust policy, which may not admit the runs. Add the statement of "
        f"{TRUST_POLICY_FILE} to it"
    )
    return warn_if_differs(_read_role(role, query), "true", message)


def _admit_restores(request: PolicyRequest, role: str) -> str:
    """Replace the role's trust policy if it admits only this cluster's backups."""
    backups = web_identity_trust(replace(request, subject=request.backup_subject, backup_subject=""))
    condition = backups["Statement"][0]["Condition"]
    query = f"({_TRUST_STATEMENTS}.[Condition]) == {query_literal([[condition]])}"
    document = ("--policy-document", f"file://{TRUST_POLICY_FILE}")
    update = shell_command("aws", "iam", "update-assume-role-policy", "--role-name", role, *document)
    return f"found=$({_read_role(role, query)})\n" + shell_if('[ "$found" = true ]', update)


def _associate_pods(request: PolicyRequest, role: str) -> str:
    """Associate the ServiceAccount with the role. It can have only one, so another role gets a warning."""

    def eks(action: str, *options: str) -> str:
        return shell_command(
            "aws", "eks", action, "--cluster-name", "<EKS-CLUSTER>", *options, "--output", "text"
        )

    arn = f"arn:{arn_partition(request)}:iam::{_account_id(request)}:role/{role}"
    account = ("--namespace", request.namespace, "--service-account", request.account)
    find = eks("list-pod-identity-associations", *account, "--query", "associations[].associationId")
    create = eks("create-pod-identity-association", *account, "--role-arn", arn)
    describe = eks("describe-pod-identity-association", "--query", "association.roleArn")
    message = f"{request.account} keeps its association with another role than {role}. Run this for that role"
    compare = warn_if_differs(describe + ' --association-id "$found"', arn, message)
    return subshell(f"found=$({find})", if_else('[ -n "$found" ]', (compare,), (create,)))


def _minio_steps(request: PolicyRequest) -> tuple[PolicyStep, ...]:
    policy = File(name=POLICY_FILE, content=minio_policy(request))
    if request.target.role_arn:
        why = (
            "Create the role's policy. In MinIO, a role's policies are a comma-separated list that is "
            f"configured with the issuer: MINIO_IDENTITY_OPENID_ROLE_POLICY={request.label}, "
            f"MINIO_IDENTITY_OPENID_CLIENT_ID={AUDIENCE}."
        )
        return (PolicyStep(why=why, files=(policy,), commands=(minio_role_grant(request, policy.content),)),)
    attach = minio_user_grant(request)
    return (PolicyStep(why=_ATTACH_TO_USER, files=(policy,), commands=(attach,)),)


def _notes(request: PolicyRequest) -> tuple[str, ...]:
    """Return the explanatory notes that are printed with the S3 access policy."""
    notes: list[str] = []
    if is_amazon(request) or request.target.role_arn:
        notes += restore_account_notes(request)
    if request.purpose is Purpose.BACKUP and not request.deletes_backups:
        why = (
            "The prune Secret applies the retention"
            if request.has_prune_secret
            else "There is no retention policy"
        )
        notes.append(
            f"{why}, so runs get no delete permission. If an uploaded backup turns out to be damaged, it is "
            "reported and left without a receipt."
        )
    if request.purpose is Purpose.RESTORE:
        notes.append(
            "The write permissions are for the safety backup, and for the records that keep a recreated "
            "OpenBaoRestore from running again."
        )
    if request.purpose is Purpose.VERIFY:
        notes.append(
            "The Receipts statement allows writing missing receipts and check results. The Holds "
            "statement allows deleting a damage record that a check has disproved. --for read leaves out "
            "both."
        )
    if request.purpose is Purpose.PRUNE:
        notes.append(
            "The write permission is for small objects: one that is used to read the store's clock, and "
            "the receipts of backups that the store did not delete."
        )
    uses_ambient_identity = (
        not role_arn(request) and not request.has_static_keys and request.purpose is not Purpose.VERIFY
    )
    if is_amazon(request) and uses_ambient_identity:
        notes.append("An instance role or ECS task role needs the same policy, but a different trust policy.")
    if request.target.kms_key and is_amazon(request):
        notes.append("The KMS key policy must allow access through IAM policies, or name the role.")
    elif is_amazon(request) and not (request.target.s3 and request.target.s3.sse is Encryption.AES256):
        notes.append(
            "If the bucket's default encryption uses a customer managed KMS key, every user or role needs "
            "kms:Decrypt on that key. Those that write, including the prune user, also need "
            "kms:GenerateDataKey. Set s3.sse and s3.kmsKeyId to include them in this policy."
        )
    if not is_amazon(request):
        notes.append(
            "The commands work only on MinIO. Other stores need this policy applied by hand, or have no "
            f"policies, and may let the backups' keys delete: see {ACCESS_TABLE}."
        )
        if any(wildcard in request.prefix for wildcard in "*?"):
            notes.append("MinIO treats * and ? in the prefix as wildcards.")
    elif any(ord(character) > 0xFF for character in request.prefix):
        notes.append(
            "The prefix has characters that an AWS policy cannot contain. They are replaced with ?, which "
            "matches any character."
        )
    return tuple(notes)


def _account_id(request: PolicyRequest) -> str:
    """Return the AWS account ID in the role's ARN, or a placeholder."""
    parts = role_arn(request).split(":")
    return parts[4] if len(parts) > 5 and parts[4] else "<ACCOUNT>"


def _trust_policy(principal: dict[str, str], actions: list[str], condition: dict[str, Any]) -> dict[str, Any]:
    statement = {
        "Effect": "Allow",
        "Principal": principal,
        "Action": actions,
        "Condition": condition,
    }
    return {"Version": POLICY_VERSION, "Statement": [statement]}


POLICIES = StorePolicies(s3_bundle, s3_lifecycle)
