"""The printed policies grant the permissions that each purpose needs, and no others."""

import json
import re
import shlex
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from tests.core.policies.cases import (
    AWS,
    CASES,
    FOLDER,
    GKE,
    KEYS,
    MINIO,
    cluster,
    policy_request,
    script,
    secret,
    sheets,
)

from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError
from bao_backup.core.policies import gcs, lifecycle, openbao, s3, s3_policy
from bao_backup.core.policies.azure import assignment_condition, azure_bundle, role_definition
from bao_backup.core.policies.bundle import PLACEHOLDERS, shell_command, to_json_value, to_script
from bao_backup.core.policies.from_document import (
    policy_request_for_document,
    policy_request_for_run,
    policy_request_for_target,
)
from bao_backup.core.policies.registry import SUBJECTS
from bao_backup.core.policies.request import Accounts, PolicyRequest, Purpose
from bao_backup.core.resolve.run import POD_SECRET_FILES, run_settings, with_copies
from bao_backup.core.server.auth_methods import AuthMethod

DROPS = {"retention": {"maxCount": 3}}
PRUNE = {"schedule": "@daily", "credentialsSecretRef": {"name": "may-delete"}}
WRITES = ["s3:PutObject", "s3:GetObject"]
LOCKS = ["s3:GetObjectRetention", "s3:GetObjectLegalHold"]
PARTS = ["s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"]


def statements(policy: dict[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the policy's statements by `Sid`."""
    return {each["Sid"]: each for each in policy["Statement"]}


def test_the_generated_policy_scripts_match_the_reviewed_files() -> None:
    """After a change, run `python -m tests.core.policies.cases`, and review the diff."""
    kept = {str(file.relative_to(FOLDER)): file.read_text("utf-8") for file in FOLDER.rglob("*.*")}
    assert sheets() == kept


def test_for_ldap_the_script_gives_the_user_the_policy_and_creates_no_password() -> None:
    """This is the script that `policy` prints for an LDAP login. The directory holds the passwords."""
    printed = script(policy_request(cluster(MINIO | KEYS, auth=secret("ldap"))))
    assert "bao write auth/ldap/config 'url=<LDAP_URL>' 'userdn=<USER_DN>'" in printed
    assert "bao write auth/ldap/users/bao-backup policies=bao-backup" in printed
    assert "urandom" not in printed


def test_with_cert_auth_restores_get_a_different_role_than_backups() -> None:
    """Otherwise the commands for restores would give the backup role permission to restore."""
    auth = {**secret("cert"), "role": "backups"}
    for purpose, granted in ((Purpose.BACKUP, "backups"), (Purpose.RESTORE, "bao-restore")):
        printed = script(policy_request(cluster(MINIO | KEYS, auth=auth), purpose))
        assert f"bao write auth/cert/certs/{granted} 'certificate=@<CA_FILE>'" in printed


LOGINS = [
    {"tokenSecretRef": {"name": "login"}},
    *({"auth": secret(method)} for method in ("approle", "userpass", "ldap", "cert")),
    {"auth": {"method": "kubernetes", "role": "backups"}},
    {"auth": {"method": "jwt", "role": "backups", "mountPath": "elsewhere"}},
]


@pytest.mark.parametrize("login", LOGINS)
def test_restore_jwt_auth_role_is_bound_to_the_restore_account_for_any_backup_login(login) -> None:
    document = cluster(MINIO | KEYS, **login)
    document["spec"]["restore"] = {"jwtAuthRole": "restores"}
    printed = to_script([openbao.server_bundle(policy_request(document, Purpose.RESTORE))])
    assert "bao write auth/jwt-operator/role/restores role_type=jwt" in printed
    assert "bound_subject=system:serviceaccount:openbao:prod-restore-serviceaccount" in printed
    assert "Secret" not in printed


@pytest.mark.parametrize("login", [*LOGINS, {"auth": {"method": "jwt", "role": "backups", "file": "/jwt"}}])
def test_restore_kubernetes_auth_gets_its_own_mount_and_role_for_any_backup_login(login) -> None:
    document = cluster(MINIO | KEYS, **login)
    document["spec"]["restore"] = {"kubernetesAuth": {"role": "restores", "mountPath": "ours"}}
    printed = to_script([openbao.server_bundle(policy_request(document, Purpose.RESTORE))])
    assert "bao auth enable -path=ours kubernetes" in printed
    assert "bao write auth/ours/role/restores audience=openbao-internal" in printed
    assert "bound_service_account_names=prod-restore-serviceaccount" in printed


@pytest.mark.parametrize("login", LOGINS[:5])
def test_the_server_policy_script_advises_a_separate_secret_for_restore_credentials(login) -> None:
    """Such credentials can overwrite the cluster, so they must stay out of the Secret that backups use."""
    bundle = openbao.server_bundle(policy_request(cluster(MINIO | KEYS, **login), Purpose.RESTORE))
    advice = " ".join(to_script([bundle]).replace("#", "").split())
    assert re.search("a separate Secret", advice)
    assert "the run's Secret" not in advice
    assert "secrets/login" not in advice
    assert any("spec.restore.jwtAuthRole" in note for note in bundle.notes)


def test_with_aws_auth_the_backups_iam_role_is_not_bound_to_the_restore_role() -> None:
    """Restores are meant to use a different IAM role, which the user has to bind."""
    request = replace(CASES["aws-role"], auth=Auth(method=AuthMethod.AWS))
    for purpose, bound in ((Purpose.BACKUP, True), (Purpose.RESTORE, False)):
        command = openbao.server_bundle(replace(request, purpose=purpose)).steps[-1].commands[-1]
        assert (request.target.role_arn in command) == bound


def test_the_copy_policy_allows_writing_to_the_second_target_but_not_deleting_backups() -> None:
    """Copies use the same prefix. Requesting the policy without a second target is an error."""
    backups = statements(s3_policy.aws_policy(CASES["aws-copy"]))["Backups"]
    assert backups["Action"] == [*WRITES, *PARTS]
    assert backups["Resource"] == "arn:aws:s3:::elsewhere/raft/openbao/prod/*"
    with pytest.raises(DocumentError, match=r"spec\.backup\.copy: expected this field"):
        policy_request_for_document(parse_cluster(AWS, strict=True), Purpose.COPY, Accounts("", ""))


@pytest.mark.parametrize(
    ("purpose", "backup", "expected"),
    [
        (Purpose.BACKUP, {}, [*WRITES, *PARTS]),
        (Purpose.BACKUP, {"retention": {}}, [*WRITES, *PARTS]),
        (Purpose.BACKUP, DROPS, [*WRITES, "s3:DeleteObject", *PARTS, *LOCKS]),
        (
            Purpose.BACKUP,
            {"retention": {"preUpgrade": {"maxAge": "1h"}}},
            [*WRITES, "s3:DeleteObject", *PARTS, *LOCKS],
        ),
        (Purpose.RESTORE, DROPS, [*WRITES, *PARTS]),
        (Purpose.VERIFY, DROPS, ["s3:GetObject"]),
        (Purpose.BACKUP, {**DROPS, "prune": PRUNE}, [*WRITES, *PARTS]),
        (Purpose.PRUNE, {**DROPS, "prune": PRUNE}, ["s3:GetObject", "s3:DeleteObject", *LOCKS]),
    ],
)
def test_the_s3_policy_allows_deleting_backups_only_to_whoever_applies_retention(
    purpose: Purpose, backup: dict[str, Any], expected: list[str]
) -> None:
    """A restore may write, for its safety backup. Verification may only read backups."""
    found = s3_policy.aws_policy(policy_request(cluster({"bucket": "b", **KEYS}, **backup), purpose))
    backups = statements(found)["Backups"]
    assert backups["Action"] == expected
    assert backups["Resource"] == "arn:aws:s3:::b/openbao/prod/*"


@pytest.mark.parametrize(
    "target",
    [
        {"bucket": "b"},
        MINIO | KEYS,
        {"provider": "gcs", "bucket": "backups"},
        {"provider": "azure", "bucket": "backups", "azure": {"storageAccount": "acme"}},
    ],
)
def test_with_a_prune_secret_the_backup_policy_has_no_delete_permission(target) -> None:
    """The notes and the lifecycle rules still take the retention into account."""
    request = policy_request(cluster(target, retention={"maxAge": "720h"}, prune=PRUNE))
    printed = script(request)
    assert not re.search(r"DeleteObject|objects\.delete|blobs/delete|racwdl|Contributor", printed)
    assert "no retention policy" not in printed
    assert [expiry.days for expiry in lifecycle.plan_expiries(request)[0]] == [30]


def test_with_a_prune_secret_copies_on_gcs_get_one_conditional_delete_grant_for_pins() -> None:
    """A pin is a small file beside a backup.

    The grant does not extend to replacing a copy, since that would need permission to delete any object.
    """
    target = {"provider": "gcs", "bucket": "backups"}
    request = replace(policy_request(cluster(target, **DROPS, prune=PRUNE)), purpose=Purpose.COPY)
    deleting = [grant for grant in gcs.build_grants(request) if "storage.objects.delete" in grant.permissions]
    assert [(grant.suffix, ".pinned-" in grant.expression) for grant in deleting] == [("delete", True)]


def with_secondary(target, **more):
    """Return a document with the secondary target "offsite".

    The primary target has a retention and a prune Secret, which must not affect the secondary's policy.
    """
    offsite = {"name": "offsite", "target": target | KEYS, **more}
    document = cluster({"bucket": "first"}, **DROPS, prune=PRUNE, secondaryTargets=[offsite])
    return parse_cluster(document, strict=True)


def secondary(target, **more):
    """Return the policy request for copies to this secondary target."""
    document = with_secondary(target, **more)
    return policy_request_for_target(document, "offsite", Purpose.COPY, Accounts("", ""))


#: A secondary target's retention settings, and whether the copy run applies the retention.
SECONDARY_RETENTION = [({}, False), (DROPS, True), (DROPS | {"prune": PRUNE}, False)]


@pytest.mark.parametrize(("more", "deletes"), SECONDARY_RETENTION)
def test_a_policy_from_a_copy_jobs_settings_deletes_only_if_the_copy_applies_retention(more, deletes):
    """The store policy for copies allows deleting backups if the target has retention but no prune Secret.

    In the Job's environment there is no document to derive the policy from.
    """
    document = with_secondary({"bucket": "b"}, **more)
    settings = with_copies(run_settings(document, POD_SECRET_FILES), document, POD_SECRET_FILES)
    assert policy_request_for_run(settings, Purpose.COPY, Accounts("", "")).deletes_backups == deletes


@pytest.mark.parametrize("fallback", [False, True])
@pytest.mark.parametrize(("more", "deletes"), SECONDARY_RETENTION)
def test_on_s3_and_azure_copies_may_delete_backups_only_if_they_apply_the_retention(more, deletes, fallback):
    """On GCS, copies may delete unless there is a prune Secret: replacing a damaged copy requires it."""
    more = more | {"fallback": fallback}
    for policy in (s3_policy.aws_policy, s3_policy.minio_policy):
        found = statements(policy(secondary({"bucket": "b"}, **more)))
        assert ("s3:DeleteObject" in found["Backups"]["Action"], "Holds" in found) == (deletes, not deletes)
    google = secondary({"provider": "gcs", "bucket": "backups"}, **more)
    assert ("storage.objects.delete" in gcs.object_permissions(google)) == ("prune" not in more)
    azure = secondary({"provider": "azure", "bucket": "backups", "azure": {"storageAccount": "acme"}}, **more)
    assert any(action.endswith("/delete") for action in role_definition(azure)["DataActions"])
    patterns = re.findall(r"StringLike 'openbao/prod/(.*?)'", assignment_condition(azure))
    assert patterns == ([] if deletes else ["*.pinned-*.json", "*.shrunk-*.json", "*.forked-*.json"])


def test_the_s3_verify_policy_writes_only_receipts_and_check_results() -> None:
    """The policy cannot write a snapshot, a pin or a hold, and can delete only records of damage."""
    found = statements(s3_policy.aws_policy(policy_request(AWS, Purpose.VERIFY)))
    assert list(found) == ["Backups", "Receipts", "Holds", "List"]
    snap = "arn:aws:s3:::backups/openbao/prod/*"
    results = [f"{snap}.{kind}-*.json" for kind in ("verified", "damaged", "opened", "drilled")]
    assert found["Receipts"]["Resource"] == [f"{snap}.snap.json", f"{snap}.snap.age.json", *results]
    assert found["Receipts"]["Action"] == ["s3:PutObject"]
    assert (found["Holds"]["Action"], found["Holds"]["Resource"]) == (["s3:DeleteObject"], results[1])


def test_the_s3_prune_policy_writes_only_receipts_and_the_clock_probe() -> None:
    """The clock probe is a test object that a prune writes to read the store's time.

    A prune uses static keys even if the target has a role, and needs no policy on the server.
    """
    request = policy_request(AWS, Purpose.PRUNE)
    found = statements(s3_policy.aws_policy(request))
    assert list(found) == ["Backups", "Receipts", "List"]
    others = [*found["Backups"]["Action"], *found["List"]["Action"]]
    assert [action for action in others if not action.startswith(("s3:Get", "s3:List"))] == [
        "s3:DeleteObject"
    ]
    assert found["Receipts"]["Action"] == ["s3:PutObject"]
    assert found["Receipts"]["Resource"] == [
        "arn:aws:s3:::backups/openbao/prod/*.snap.json",
        "arn:aws:s3:::backups/openbao/prod/*.snap.age.json",
        "arn:aws:s3:::backups/openbao/prod/.bao-backup-check-*",
    ]
    assert request.has_static_keys
    assert "No policy is needed" in openbao.server_bundle(request).notes[0]


WRITERS = [purpose for purpose in Purpose if purpose is not Purpose.READ]


def test_the_read_policy_only_reads_despite_tags_locks_retention_and_a_kms_key() -> None:
    s3 = {"tags": {"a": "b"}, "sse": "aws:kms", "kmsKeyId": "1"}
    request = policy_request(cluster({"bucket": "b", "s3": s3, **LOCK}, **DROPS), Purpose.READ)
    actions = [action for each in s3_policy.aws_policy(request)["Statement"] for action in each["Action"]]
    assert actions == ["s3:GetObject", "s3:ListBucket", "kms:Decrypt"]
    assert [grant.permissions for grant in gcs.build_grants(request)] == [["storage.objects.get"]]
    assert [action.rpartition("/blobs/")[2] for action in role_definition(request)["DataActions"]] == ["read"]
    assert openbao.server_bundle(request).steps == ()


@pytest.mark.parametrize("case", ["aws-read", "minio-read", "gcs-read", "azure-read", "folder-read"])
def test_the_read_script_leaves_the_identity_of_the_backups_alone(case: str) -> None:
    """That identity may write, so a rehearsal must not be admitted to it."""
    printed = to_script((SUBJECTS["store"](CASES[case]),))
    assert not re.search(
        "serviceaccount:openbao|prod-backup-serviceaccount|bao@acme|role-name|chown", printed
    )


def test_the_gcs_prune_script_does_not_let_the_backups_service_account_delete() -> None:
    printed = to_script((SUBJECTS["store"](policy_request(GKE, Purpose.PRUNE)),))
    assert set(re.findall(r"serviceAccount:([^\s']+)", printed)) == {"<SERVICE-ACCOUNT>"}


@pytest.mark.parametrize("purpose", WRITERS)
def test_a_target_with_tags_gets_tag_read_and_write_permissions_for_every_writer(purpose: Purpose) -> None:
    """This holds for the S3 policy and the Azure role. The purpose is the kind of run, such as a restore."""
    tagged = policy_request(cluster({"bucket": "b", "s3": {"tags": {"a": "b"}}}), purpose)
    actions = [
        action for each in statements(s3_policy.aws_policy(tagged)).values() for action in each["Action"]
    ]
    assert actions.count("s3:PutObjectTagging") == actions.count("s3:GetObjectTagging") == 1
    azure = role_definition(tagged)["DataActions"]
    assert [action.partition("/tags/")[2] for action in azure[-2:]] == ["read", "write"]


@pytest.mark.parametrize(
    ("key", "resource", "aliases"),
    [
        ("1234", "arn:aws:kms:eu-west-1:*:key/1234", None),
        ("arn:aws:kms:eu-west-1:1:key/1", "arn:aws:kms:eu-west-1:1:key/1", None),
        ("alias/bao", "arn:aws:kms:eu-west-1:*:key/*", "alias/bao"),
        ("arn:aws:kms:eu-west-1:1:alias/bao", "arn:aws:kms:eu-west-1:*:key/*", "alias/bao"),
    ],
)
def test_a_customer_kms_key_gets_data_key_and_decrypt_permissions_via_s3_only(
    key: str, resource: str, aliases: str | None
) -> None:
    """Decrypt is needed to complete multipart uploads. KMS requires an alias to be given as a condition."""
    document = cluster({"bucket": "b", "region": "eu-west-1", "s3": {"sse": "aws:kms", "kmsKeyId": key}})
    found = statements(s3_policy.aws_policy(policy_request(document)))["Encryption"]
    assert found["Action"] == ["kms:GenerateDataKey", "kms:Decrypt"]
    assert found["Resource"] == resource
    assert found["Condition"]["StringLike"] == {"kms:ViaService": "s3.eu-west-1.amazonaws.com"}
    named = {"kms:ResourceAliases": aliases} if aliases else None
    assert found["Condition"].get("ForAnyValue:StringEquals") == named


@pytest.mark.parametrize(("region", "named"), [("cn-north-1", "cn-north-1"), ("us-east-1", "*")])
def test_the_kms_via_service_condition_has_the_region_or_a_wildcard_for_the_default(region, named):
    """The service name ends in amazonaws.com in China too.

    The credentials may override the default region.
    """
    document = cluster({"bucket": "b", "region": region, "s3": {"sse": "aws:kms", "kmsKeyId": "1"}})
    found = statements(s3_policy.aws_policy(policy_request(document)))["Encryption"]
    assert found["Condition"]["StringLike"] == {"kms:ViaService": f"s3.{named}.amazonaws.com"}


LOCK = {"objectLock": {"mode": "GOVERNANCE", "days": 3}}


@pytest.mark.parametrize("endpoint", ["", "https://minio.example"])
@pytest.mark.parametrize("purpose", WRITERS)
def test_object_lock_adds_put_and_get_retention_permissions_but_no_bypass(
    endpoint: str, purpose: Purpose
) -> None:
    locked = policy_request(cluster({"bucket": "b", "endpoint": endpoint, **LOCK}), purpose)
    found = s3_policy.aws_policy(locked) if not endpoint else s3_policy.minio_policy(locked)
    actions = [each for statement in found["Statement"] for each in statement["Action"]]
    assert {each for each in actions if "Retention" in each} == {
        "s3:PutObjectRetention",
        "s3:GetObjectRetention",
    }
    assert "Bypass" not in json.dumps(found)


def test_object_lock_on_azure_adds_the_immutable_storage_action() -> None:
    target = {"provider": "azure", "bucket": "b", "azure": {"storageAccount": "acme"}}
    assert role_definition(policy_request(cluster(target | LOCK)))["DataActions"][-1].endswith(
        "/immutableStorage/runAsSuperUser/action"
    )


def test_object_lock_on_gcs_adds_set_retention_for_every_writer() -> None:
    """Prune and verify get it only in a separate grant, not among their general object permissions.

    A restore needs it because of its safety backup.
    """
    document = cluster({"provider": "gcs", "bucket": "b", **LOCK})
    for purpose in WRITERS:
        request = policy_request(document, purpose)
        allowed = gcs.object_permissions(request)
        if purpose in {Purpose.PRUNE, Purpose.VERIFY}:
            assert "storage.objects.setRetention" not in allowed
            allowed = gcs.build_grants(request)[1].permissions
        assert allowed[-1] == "storage.objects.setRetention"


def test_the_gcs_prune_policy_can_create_only_receipts_and_the_clock_probe() -> None:
    """The clock probe is a test object that a prune writes to read the store's time.

    A separate role grants creating these objects, with a condition on their names.
    """
    request = policy_request(cluster({"provider": "gcs", "bucket": "b"}, **DROPS), Purpose.PRUNE)
    _, written = gcs.build_grants(request)
    assert written.permissions == ["storage.objects.create"]
    folder = 'resource.name.startsWith("projects/_/buckets/b/objects/openbao/prod/'
    assert written.expression == (
        f'({folder}") && resource.name.endsWith(".snap.json")) || '
        f'({folder}") && resource.name.endsWith(".snap.age.json")) || ({folder}.bao-backup-check-"))'
    )
    files = to_json_value(gcs.gcs_bundle(request))["files"]
    assert files["store-write-condition.json"]["expression"] == written.expression
    assert len(gcs.build_grants(policy_request(cluster({"provider": "gcs", "bucket": "b"})))) == 1


def test_the_azure_prune_policy_can_write_only_receipts_and_the_clock_probe() -> None:
    """The clock probe is a test object that a prune writes to read the store's time.

    A condition of the role assignment limits the blob names. A quote in the prefix becomes a wildcard.
    """
    target = {"provider": "azure", "bucket": "b", "pathPrefix": "it's", "azure": {"storageAccount": "acme"}}
    request = policy_request(cluster(target, **DROPS), Purpose.PRUNE)
    blobs = "Microsoft.Storage/storageAccounts/blobServices/containers/blobs"
    assert assignment_condition(request) == (
        f"((!(ActionMatches{{'{blobs}/write'}}) AND !(ActionMatches{{'{blobs}/add/action'}})) OR "
        f"(@Resource[{blobs}:path] StringLike 'it?s/openbao/prod/*.snap.json' OR "
        f"@Resource[{blobs}:path] StringLike 'it?s/openbao/prod/*.snap.age.json' OR "
        f"@Resource[{blobs}:path] StringLike 'it?s/openbao/prod/.bao-backup-check-*'))"
    )
    sheet = to_json_value(azure_bundle(request))
    assert sheet["files"]["store-condition.txt"] == assignment_condition(request)
    assert "--condition @store-condition.txt" in " ".join(words_of(sheet["commands"][1]))
    assert "--condition" not in " ".join(
        to_json_value(azure_bundle(policy_request(cluster(target))))["commands"]
    )


def test_sse_kms_without_a_key_id_adds_no_kms_permission_to_the_s3_policy() -> None:
    """S3 then uses Amazon's own managed key."""
    found = s3_policy.aws_policy(policy_request(cluster({"bucket": "b", "s3": {"sse": "aws:kms"}})))
    assert "kms" not in json.dumps(found)


@pytest.mark.parametrize(
    ("target", "amazon", "partition"),
    [
        ({}, True, "aws"),
        ({"region": "cn-north-1"}, True, "aws-cn"),
        (
            {"endpoint": "https://s3.eusc-de-east-1.amazonaws.eu", "region": "eusc-de-east-1"},
            True,
            "aws-eusc",
        ),
        ({"region": "us-gov-west-1"}, True, "aws-us-gov"),
        ({"endpoint": "https://s3.cn-north-1.amazonaws.com.cn", "region": "cn-north-1"}, True, "aws-cn"),
        ({"roleArn": "arn:aws-iso:iam::1:role/r"}, True, "aws-iso"),
        ({"endpoint": "https://minio.example"}, False, "aws"),
        ({"endpoint": "https://amazonaws.com.example"}, False, "aws"),
    ],
)
def test_endpoint_region_and_role_decide_if_a_store_is_aws_and_in_which_partition(
    target: dict[str, str], amazon: bool, partition: str
) -> None:
    found = policy_request(cluster({"bucket": "b", **target}))
    assert (s3_policy.is_amazon(found), s3_policy.arn_partition(found)) == (amazon, partition)


def test_the_iam_trust_policy_admits_one_issuer_audience_and_service_account() -> None:
    """The policy for restores admits the restore's ServiceAccount as well."""
    issuer = "https://issuer.example/id/1"
    (trusted,) = s3.web_identity_trust(policy_request(AWS, issuer=issuer))["Statement"]
    assert trusted["Principal"] == {
        "Federated": "arn:aws:iam::123456789012:oidc-provider/issuer.example/id/1"
    }
    assert trusted["Condition"]["StringEquals"] == {
        "issuer.example/id/1:aud": "sts.amazonaws.com",
        "issuer.example/id/1:sub": "system:serviceaccount:openbao:prod-backup-serviceaccount",
    }
    (other,) = s3.web_identity_trust(policy_request(AWS, Purpose.RESTORE, issuer=issuer))["Statement"]
    assert other["Condition"]["StringEquals"]["issuer.example/id/1:sub"] == [
        "system:serviceaccount:openbao:prod-backup-serviceaccount",
        "system:serviceaccount:openbao:prod-restore-serviceaccount",
    ]


def test_each_statement_of_a_minio_role_policy_is_limited_to_one_service_account() -> None:
    """With static keys, no such condition is needed."""
    role = policy_request(cluster(MINIO | {"roleArn": "arn:minio:iam:::role/abc"}))
    subject = {"jwt:sub": "system:serviceaccount:openbao:prod-backup-serviceaccount"}
    found = s3_policy.minio_policy(role)["Statement"]
    assert [each["Condition"]["StringEquals"] for each in found] == [subject] * 4
    assert "jwt" not in json.dumps(s3_policy.minio_policy(policy_request(cluster(MINIO | KEYS))))


def test_a_job_templates_service_account_is_the_subject_for_backups_not_restores() -> None:
    """The subject is the identity to which the printed policies are bound. An explicit one overrides it."""
    document = cluster({"bucket": "b"}, jobTemplate={"serviceAccountName": "mine"})
    assert policy_request(document).token_subject == "system:serviceaccount:openbao:mine"
    assert policy_request(document, Purpose.RESTORE).account == "prod-restore-serviceaccount"
    assert policy_request(document, subject="somebody").token_subject == "somebody"


@pytest.mark.parametrize(
    ("purpose", "verbs"),
    [
        (Purpose.BACKUP, ["create", "get", "delete"]),
        (Purpose.RESTORE, ["create", "get"]),
        (Purpose.VERIFY, ["get"]),
        (Purpose.PRUNE, ["get", "delete"]),
    ],
)
def test_the_gcs_role_gets_only_the_object_permissions_that_its_purpose_needs(
    purpose: Purpose, verbs: list[str]
) -> None:
    """With retention, a backup or a prune may delete objects, but a restore or a verification may not.

    Listing is left to a separate role, since a condition on object names cannot apply to it.
    """
    document = cluster({"provider": "gcs", "bucket": "b"}, **DROPS)
    assert gcs.object_permissions(policy_request(document, purpose)) == [
        f"storage.objects.{verb}" for verb in verbs
    ]


@pytest.mark.parametrize(
    ("purpose", "backup", "verbs"),
    [
        (Purpose.BACKUP, {}, ["read", "write"]),
        (Purpose.BACKUP, DROPS, ["read", "write", "delete"]),
        (Purpose.RESTORE, DROPS, ["read", "write"]),
        (Purpose.VERIFY, {}, ["read", "write", "delete"]),
        (Purpose.PRUNE, {}, ["read", "write", "delete"]),
    ],
)
def test_the_azure_role_gets_only_the_blob_actions_that_its_purpose_needs(
    purpose: Purpose, backup: dict[str, Any], verbs: list[str]
) -> None:
    """The Azure role can read and write blobs. Verify, prune and backups with retention can also delete.

    Its only management action is reading containers.
    """
    target = {"provider": "azure", "bucket": "b", "azure": {"storageAccount": "acme"}}
    found = role_definition(policy_request(cluster(target, **backup), purpose))
    assert [each.rpartition("/")[2] for each in found["DataActions"]] == verbs
    assert found["Actions"] == ["Microsoft.Storage/storageAccounts/blobServices/containers/read"]


READ = ("read",)
KNOWN = {"auth/token/lookup-self": READ, "sys/wrapping/wrap": ("update",)}
MEMBERS = {"sys/storage/raft/configuration": READ}
SELF = {"auth/token/revoke-self": ("update",), "sys/capabilities-self": ("update",)}
SNAPSHOT = "sys/storage/raft/snapshot"


@pytest.mark.parametrize(
    ("purpose", "backup", "force", "expected"),
    [
        (Purpose.BACKUP, {}, False, {SNAPSHOT: READ, **SELF}),
        (Purpose.BACKUP, {}, True, {SNAPSHOT: READ, **SELF}),
        (
            Purpose.BACKUP,
            {"auth": secret("token")},
            False,
            {
                SNAPSHOT: READ,
                "auth/token/lookup-self": READ,
                "auth/token/renew-self": ("update",),
                "sys/capabilities-self": ("update",),
            },
        ),
        (Purpose.RESTORE, {}, False, {SNAPSHOT: ("read", "update"), **KNOWN, **MEMBERS, **SELF}),
        (
            Purpose.RESTORE,
            {},
            True,
            {SNAPSHOT: ("read", "update"), f"{SNAPSHOT}-force": ("update",), **KNOWN, **MEMBERS, **SELF},
        ),
    ],
)
def test_the_server_acl_lets_backups_read_snapshots_and_only_restores_update_them(
    purpose: Purpose, backup: dict[str, Any], force: bool, expected: dict[str, tuple[str, ...]]
) -> None:
    """A configured token may renew itself, but not revoke itself.

    Only a forced restore gets snapshot-force.
    """
    found = policy_request(cluster({"bucket": "b"}, **backup), purpose, force=force)
    assert openbao.acl_rules(found) == expected


def test_the_server_policy_script_for_verification_has_a_note_but_no_commands() -> None:
    sheet = openbao.server_bundle(policy_request(AWS, Purpose.VERIFY))
    assert (sheet.steps, len(sheet.notes)) == ((), 1)


@pytest.mark.parametrize(
    ("retention", "rules", "expected_notes"),
    [
        (None, {}, ["no retention"]),
        ({}, {}, []),
        ({"maxAge": "720h"}, {"20": 30}, []),
        ({"maxAge": "1h"}, {"20": 1}, ["rounded up"]),
        ({"maxAge": "25h"}, {"20": 2}, ["rounded up"]),
        ({"maxAge": "720h", "maxCount": 3}, {"20": 30}, ["maxCount 3"]),
        ({"maxCount": 3}, {}, ["maxCount 3"]),
        ({"keepDaily": 7}, {}, ["keepDaily 7"]),
        ({"keepDaily": 7, "maxAge": "24h"}, {}, ["keepDaily 7 and maxAge 24h"]),
        ({"maxAge": "48h", "minKeep": 5}, {"20": 2}, ["minKeep 5"]),
        ({"maxAge": "48h", "preUpgrade": {"maxAge": "72h"}}, {"20": 2, "pre-upgrade-": 3}, []),
        ({"preUpgrade": {"maxAge": "72h"}}, {"pre-upgrade-": 3}, []),
        ({"maxAge": "48h", "preUpgrade": {"keepWeekly": 2}}, {"20": 2}, ["keepWeekly 2"]),
    ],
)
def test_only_max_age_becomes_a_lifecycle_rule_and_other_retention_gets_a_note(
    retention: dict[str, Any] | None, rules: dict[str, int], expected_notes: list[str]
) -> None:
    """The age is rounded up to whole days, and each rule covers only its own class of backups.

    Beside a keep rule such as keepDaily, maxAge gets no lifecycle rule either.
    """
    backup = {} if retention is None else {"retention": retention}
    expiries, words = lifecycle.plan_expiries(policy_request(cluster({"bucket": "b"}, **backup)))
    assert {each.prefix.removeprefix("openbao/prod/"): each.days for each in expiries} == rules
    assert len(words) == len(expected_notes)
    assert all(part in whole for part, whole in zip(expected_notes, words, strict=True))


@pytest.mark.parametrize("name", CASES)
def test_an_expiry_rule_comes_with_a_note_that_it_can_delete_the_last_good_backups(name: str) -> None:
    sheet = lifecycle.lifecycle_bundle(CASES[name])
    expires = bool(lifecycle.plan_expiries(CASES[name])[0])
    assert expires == any("can delete the last good backups" in note for note in sheet.notes)


def test_the_advice_to_add_the_expiry_tag_names_the_target_that_the_rule_is_for() -> None:
    retention = {"maxAge": "720h"}
    requests = (
        policy_request(cluster({"bucket": "b"}, retention=retention)),
        secondary({"bucket": "far"}, retention=retention),
    )
    of_primary, of_offsite = (" ".join(lifecycle.lifecycle_bundle(request).notes) for request in requests)
    assert "spec.backup.target.tags" in of_primary
    assert ("spec.backup.target" in of_offsite, "offsite" in of_offsite) == (False, True)


@pytest.mark.parametrize(("seconds", "days"), [(60, 1), (86_400, 1), (86_401, 2), (10**6, 7)])
def test_abandoned_uploads_expire_after_the_run_deadline_clamped_to_one_to_seven_days(
    seconds: float, days: int
) -> None:
    """The deadline is rounded up to whole days, so that the rule does not abort a running upload."""
    assert s3.abandoned_after_days(replace(CASES["aws-role"], deadline_seconds=seconds)) == days


def test_a_policy_for_a_document_without_spec_backup_is_refused_naming_the_field() -> None:
    document = cluster({"bucket": "b"})
    document["spec"] = {}
    with pytest.raises(DocumentError, match=r"spec\.backup"):
        policy_request(document)


def prefixes(text: str) -> bool:
    """Return whether `text` is a valid path prefix for a cluster."""
    try:
        return text.isprintable() and bool(cluster_prefix(text, "openbao", "prod"))
    except ConfigurationError:
        return False


path_prefixes = st.text(max_size=40).filter(prefixes)


def literal(pattern: str) -> re.Pattern[str]:
    """Translate an AWS resource pattern into a regular expression.

    ${*}, ${?} and ${$} are literal characters, ? matches one character, and * any number of them.
    """
    parts = re.split(r"(\$\{[*?$]\}|[*?])", pattern)
    meanings = {"*": ".*", "?": "."}
    made = (
        re.escape(part[2]) if part.startswith("${") else meanings.get(part, re.escape(part)) for part in parts
    )
    return re.compile("".join(made), re.DOTALL)


@given(path_prefixes, st.sampled_from(Purpose))
def test_s3_policy_object_permissions_stay_within_the_clusters_prefix_for_any_prefix(
    path_prefix: str, purpose: Purpose
) -> None:
    """A wildcard in the prefix must not widen them. Statements on the bucket allow only List and Get."""
    found = policy_request(cluster({"bucket": "b", "pathPrefix": path_prefix}), purpose)
    for each in s3_policy.aws_policy(found)["Statement"]:
        if each["Sid"] in {"Backups", "Receipts"}:
            receipts, *probes = [each["Resource"]] if isinstance(each["Resource"], str) else each["Resource"]
            pattern = literal(receipts.removeprefix("arn:aws:s3:::"))
            assert pattern.fullmatch(f"b/{found.prefix}/2026-11-22T02-00-00Z-0a1b2c3d.snap.json")
            assert not pattern.fullmatch("b/other/prod/x.snap.json")
            assert not pattern.fullmatch("b/x.snap.json")
            assert not pattern.fullmatch(f"b/more/{found.prefix}/x.snap.json")
            for probe in probes:
                pattern = literal(probe.removeprefix("arn:aws:s3:::"))
                if purpose is Purpose.PRUNE and probe == probes[-1]:
                    assert pattern.fullmatch(f"b/{found.prefix}/.bao-backup-check-0a1b2c3d")
                assert not pattern.fullmatch(f"b/{found.prefix}/x.snap.pinned-2027.json")
                assert not pattern.fullmatch(f"b/{found.prefix}/x.snap.age.pinned-2027.json")
                assert not pattern.fullmatch(f"b/{found.prefix}/x.snap.age")
                assert not pattern.fullmatch(f"b/{found.prefix}/2026-11-22T02-00-00Z-0a1b2c3d.snap")
        elif each["Sid"] == "Holds":
            backup = f"{found.prefix}/2026-11-22T02-00-00Z-0a1b2c3d.snap"
            copies = purpose is Purpose.COPY
            marks = zip(("pinned", "shrunk"), each["Resource"], strict=False)
            for kind, resource in marks if copies else [("damaged", each["Resource"])]:
                pattern, mark = literal(resource.removeprefix("arn:aws:s3:::")), f".{kind}-2027.json"
                assert pattern.fullmatch(f"b/{backup}{mark}")
                others = (backup, f"{backup}.json", f"{backup}.un{mark[1:]}", f"more/{backup}{mark}")
                assert not any(pattern.fullmatch(f"b/{other}") for other in others)
        else:
            assert each["Resource"] == "arn:aws:s3:::b"
            assert all(re.fullmatch(r"s3:(ListBucket|Get)\w*", action) for action in each["Action"])
        assert not any("*" in action for action in each["Action"])


@given(path_prefixes, st.sampled_from(list(CASES)), st.sampled_from(Purpose))
def test_policy_scripts_have_valid_json_and_shell_quoting_for_any_prefix(
    path_prefix: str, name: str, purpose: Purpose
) -> None:
    """Apart from its files and commands, a script contains only comments and here-document markers."""
    prefix = cluster_prefix(path_prefix, "openbao", "prod")
    case = replace(CASES[name], prefix=prefix, purpose=purpose)
    sheets = tuple(make(case) for make in SUBJECTS.values())
    for sheet in sheets:
        assert json.loads(json.dumps(to_json_value(sheet)))["fillIn"].keys() <= PLACEHOLDERS.keys()
        for step in sheet.steps:
            assert all(
                file.text == json.dumps(json.loads(file.text), indent=2, ensure_ascii=False)
                for file in step.files
                if file.name.endswith(".json")
            )
            assert all(words_of(each) for each in step.commands)
    files = {file.text for sheet in sheets for step in sheet.steps for file in step.files}
    commands = {each for sheet in sheets for step in sheet.steps for each in step.commands}
    left = to_script(sheets)
    for text in sorted(files | commands, key=len, reverse=True):
        left = left.replace(text, "")
    lines = [line for line in left.split("\n") if line and not line.startswith("#")]
    assert all(line == "END" or re.fullmatch(r"cat > [\w.-]+ <<'END'", line) for line in lines)


def words_of(line: str) -> list[str]:
    """Return the words that a shell reads from a command, joining lines that end in a backslash."""
    return shlex.split(re.sub(r"(?m)^ *#.*", "", line).replace(" \\\n", " "))


@given(st.lists(st.text(st.characters(exclude_characters="\0\\", codec="utf-8")), min_size=1))
def test_a_wrapped_and_quoted_command_splits_back_into_its_original_words(words: list[str]) -> None:
    assert words_of(shell_command(*words)) == words


def test_each_placeholder_without_underscores_in_the_example_scripts_has_an_explanation() -> None:
    """The scan finds placeholders of capital letters and hyphens, in angle brackets."""
    for case in CASES.values():
        found = set(re.findall(r"<[A-Z-]+>", script(case)))
        assert found - {"<ID>"} <= PLACEHOLDERS.keys()  # <ID> is an XML element


@pytest.mark.parametrize("name", ["minio-keys", "aws-keys", "gcs-prune", "azure-prune"])
def test_each_purpose_asks_for_a_user_of_its_own(name):
    """Grants add up, so the backups' user could delete if it were filled in for prune."""
    bundles = [SUBJECTS["store"](replace(CASES[name], purpose=purpose)) for purpose in Purpose]
    (user,) = bundles[0].placeholders.keys() & {"<USER>", "<SERVICE-ACCOUNT>", "<PRINCIPAL>"}
    assert len({bundle.placeholders[user] for bundle in bundles}) == len(Purpose)


@pytest.mark.parametrize("method", AuthMethod)
def test_the_placeholders_in_policy_scripts_are_explained_for_every_auth_method(method):
    """This includes the auth methods that no example case uses."""
    for case in CASES.values():
        if case.auth is not None:
            printed = script(replace(case, auth=replace(case.auth, method=method)))
            assert set(re.findall(r"<[A-Z_-]+>", printed)) - {"<ID>"} <= PLACEHOLDERS.keys()


def test_without_a_configured_login_the_server_script_says_no_role_is_printed() -> None:
    bare: PolicyRequest = replace(CASES["aws-pod-identity"], auth=None)
    assert "no role is printed" in to_script((openbao.server_bundle(bare),))


def test_a_store_script_for_the_backups_service_account_points_to_the_restore_script() -> None:
    """Restores run under another ServiceAccount, so a note points to `policy store --for restore`.

    Static keys serve both, so their scripts have no such note.
    """
    naming = {name for name, case in CASES.items() if "--for restore" in str(SUBJECTS["store"](case).notes)}
    assert naming == {"aws-role", "aws-irsa", "aws-pod-identity", "minio-role", "gcs", "azure"}
    secondary = replace(CASES["gcs-copy"], target_name="far")
    assert "--for restore --target-name far" in str(SUBJECTS["store"](secondary).notes)
