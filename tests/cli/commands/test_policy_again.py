"""The stores' permission scripts, when run twice, after a failure, or after an earlier release's script."""

import json
from copy import deepcopy
from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.core.policies.cases import CASES, FOLDER
from tests.fakes.cloud_tools import SHELLS, Cloud

from bao_backup.core.policies.bundle import to_script
from bao_backup.core.policies.registry import SUBJECTS
from bao_backup.core.policies.request import Purpose
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES

OLD = {file.stem: file.read_text() for file in sorted(FOLDER.parent.glob("policies-0.*/*.sh"))}
QUIET = (0, "")


@pytest.fixture(params=SHELLS)
def cloud(request, tmp_path):
    """A fake cloud in which nothing is set up yet."""
    return Cloud(tmp_path / "cloud", request.param)


def script(case, subjects=("store", "lifecycle"), **changes):
    """Return the script with the permissions and lifecycle rules of a case."""
    request = replace(CASES[case], **changes)
    return to_script(tuple(SUBJECTS[subject](request) for subject in subjects))


def state(cloud):
    """Return the cloud's effective configuration, regardless of the names of the roles."""
    return cloud.grants(), list(cloud.identities.values()), dict(cloud.documents), deepcopy(cloud.inline)


def deleting(cloud):
    """Return the grants that allow deleting."""
    return {grant for grant in cloud.grants() if grant[1].endswith("delete")}


@pytest.mark.parametrize(
    "case", ["aws-role", "aws-pod-identity", "aws-keys", "minio-keys", "minio-role", "gcs", "azure"]
)
def test_running_the_scripts_of_all_purposes_a_second_time_changes_nothing(cloud, case):
    """The store permission scripts for backups, restores and other purposes share roles and identities."""
    states = []
    for _ in range(2):
        for purpose in Purpose:
            assert cloud.run(script(case, purpose=purpose).replace("<USER>", purpose)) == QUIET
        states.append(state(cloud))
    assert states[0] == states[1]


@pytest.mark.parametrize(
    ("case", "upgraded"),
    [
        *((case, False) for case in ("gcs", "azure", "aws-pod-identity", "minio-keys")),
        *((case, True) for case in OLD if case != "aws-keys"),  # aws-keys keeps its old policy name
    ],
)
def test_a_script_that_fails_at_any_call_revokes_nothing_and_a_rerun_completes_it(tmp_path, case, upgraded):
    """Each cloud call of the store permission script fails in turn, in a first setup or in an upgrade.

    An upgrade runs without `set -e`. The rerun reaches the same state as an undisturbed first run.
    """
    cloud, printed = Cloud(tmp_path / "cloud"), script(case)
    assert cloud.run(printed) == QUIET
    for call in range(1, cloud.calls + 2):
        other = Cloud(tmp_path / str(call))
        assert other.run(OLD[case] if upgraded else "") == QUIET
        before = other.grants()
        other.run(printed, failing_call=call, options="+e" if upgraded else "")
        assert before <= other.grants()
        assert other.run(printed) == QUIET
        assert state(other) == state(cloud)
        assert {key for key, bound in other.bindings.items() if bound} == cloud.bindings.keys()


@pytest.mark.parametrize("case", ["gcs", "azure"])
@pytest.mark.parametrize("upgraded", [False, True])
def test_adding_a_prune_secret_revokes_the_backups_permission_to_delete(tmp_path, case, upgraded):
    """The permission script for Google Cloud or Azure is run again, now with a Secret for pruning.

    If one of its first nine calls fails, it either exits with an error or still revokes the permission.
    """
    for call in range(10):
        cloud = Cloud(tmp_path / str(call))
        cloud.run(OLD[case] if upgraded else script(case))
        assert deleting(cloud)
        needed = cloud.grants() - deleting(cloud)
        code, _ = cloud.run(script(case, has_prune_secret=True), failing_call=call)
        assert (call and code) or (code, cloud.grants()) == (0, needed)


@pytest.mark.parametrize("has_prune_secret", [False, True])
def test_on_azure_a_changed_delete_condition_warns_until_the_assignment_is_removed(cloud, has_prune_secret):
    """Azure keeps the condition of an existing role assignment, so the permission script cannot update it."""
    before, after = (
        script("azure", ["store"], purpose=Purpose.COPY, has_prune_secret=has_secret)
        for has_secret in (not has_prune_secret, has_prune_secret)
    )
    assert cloud.run(before) == QUIET
    code, warning = cloud.run(after)
    assert (code, bool(warning)) == (0, True)
    cloud.bindings.clear()
    assert cloud.run(after) == QUIET
    assert [bool(condition) for *_, condition in deleting(cloud)] == [has_prune_secret]


@pytest.mark.parametrize("case", ["gcs", "azure"])
@pytest.mark.parametrize("name", ["prod", "x" * 63])
def test_a_cluster_of_the_same_name_in_another_bucket_or_prefix_revokes_no_grant(cloud, case, name):
    """The second cluster's permission script for Google Cloud or Azure keeps all grants of the first.

    This is possible because a role's name depends on the bucket and prefix.
    """
    cloud.run(script(case, name=name))
    before = cloud.grants()
    elsewhere = {"target": replace(CASES[case].target, bucket="other"), "target_name": "far"}
    for changes in (elsewhere, {"prefix": "other/openbao/prod"}):
        assert cloud.run(script(case, ["store"], name=name, has_prune_secret=True, **changes)) == QUIET
        assert before <= cloud.grants()


@pytest.mark.parametrize(
    ("case", "account"), [("gcs-prune", "<SERVICE-ACCOUNT>"), ("azure-prune", "<PRINCIPAL>")]
)
def test_a_script_for_another_account_or_prefix_keeps_an_earlier_releases_grants(cloud, case, account):
    """An earlier release's permission script for Google Cloud or Azure has run before the current one."""
    cloud.run(OLD[case])
    before = cloud.grants()
    assert cloud.run(script(case).replace(account, "another")) == QUIET
    assert cloud.run(script(case, ["store"], prefix='it\'s `a` "$b"/openbao/prod')) == QUIET
    assert before < cloud.grants()


def reach(cloud):
    """Return the locations in the inline policies of the only user or role."""
    (policies,) = cloud.inline.values()
    return sorted(policy["Statement"][0]["Resource"].split(":")[-1] for policy in policies.values())


@pytest.mark.parametrize("case", ["aws-role", "aws-copy"])
def test_the_aws_script_for_a_second_prefix_keeps_the_first_prefixs_policy(cloud, case):
    """Both prefixes use the same AWS identity, and the first one's policy was written by version 0.6.0.

    The script prints that policy's name. With a role, running both current scripts leaves one policy per
    prefix.
    """
    cloud.run(OLD[case])
    (first,) = reach(cloud)
    second = script(case, ["store"], prefix="second/openbao/prod")
    both = sorted((first, f"{CASES[case].target.bucket}/second/openbao/prod/*"))
    code, err = cloud.run(second)
    assert (code, f"--policy-name {CASES[case].label}\n" in err, reach(cloud)) == (0, True, both)
    if case == "aws-role":  # a user's size limit does not allow three policies
        assert (cloud.run(script(case)), cloud.run(second), reach(cloud)) == (QUIET, QUIET, both)


def test_after_a_change_of_prefix_the_printed_command_deletes_the_old_aws_policy(cloud):
    """The permission script for a new prefix prints the command. Afterwards only the new policy is left."""
    cloud.run(OLD["aws-copy"])
    _, err = cloud.run(script("aws-copy", prefix="moved"))
    assert cloud.run(err.partition("run: ")[2].replace("<USER>", "'<USER>'")) == QUIET
    assert reach(cloud) == ["elsewhere/moved/*"]


def test_an_aws_user_at_the_policy_size_limit_gets_its_policy_updated_under_the_old_name(cloud):
    """The permission to delete is still revoked.

    The script warns not to delete the policy, because another site's script may advise that.
    """
    prefix = "x" * 100
    cloud.run(OLD["aws-keys"].replace(CASES["aws-keys"].prefix, prefix))
    for _ in range(2):
        code, err = cloud.run(script("aws-keys", prefix=prefix, has_prune_secret=True))
        assert (code, "Do not delete" in err, CASES["aws-keys"].label in err) == (0, True, True)
    assert list(cloud.inline["<USER>"]) == [CASES["aws-keys"].label]
    assert "DeleteObject" not in str(cloud.inline)


@pytest.mark.parametrize("case", ["aws-role", "minio-role", "gcs", "azure"])
def test_a_script_replaces_its_own_lifecycle_rules_but_only_warns_of_another_clusters(cloud, case):
    """A store replaces all rules at once, and a cluster of the same name may share the bucket.

    If its first cloud call fails, the script that `policy` prints fails too, and changes no rule.
    """

    def rules(**changes):
        tagged = replace(CASES[case].target, tags={EXPIRY_TAG: EXPIRY_TAG_EXPIRES})
        return script(case, ["lifecycle"], target=tagged, **changes)

    longer = replace(CASES[case].retention, max_age=timedelta(days=99))
    assert (cloud.run(rules()), cloud.run(rules(retention=longer))) == (QUIET, QUIET)
    before = dict(cloud.documents)
    assert "99" in str(before)
    code, err = cloud.run(rules(prefix="bao-backup-2/openbao/prod"))
    assert (code, "lifecycle.json" in err, cloud.documents) == (0, True, before)
    assert cloud.run(rules(), failing_call=1)[0]
    assert cloud.documents == before


@pytest.mark.parametrize("case", ["aws-role", "minio-role", "azure"])
def test_a_foreign_lifecycle_rule_with_a_similar_name_is_kept_with_a_warning(cloud, case):
    """The script that `policy` prints finds a rule that another team may have added for the same folder."""
    printed = script(case, ["lifecycle"])
    cloud.run(printed)
    ((owner, rules),) = cloud.documents.items()
    theirs = cloud.documents[owner] = rules.replace('-openbao-prod"', '-openbao-prod-old-versions"')
    code, err = cloud.run(printed)
    assert (code, "lifecycle.json" in err, cloud.documents) == (0, True, {owner: theirs})


@pytest.mark.parametrize(
    ("case", "ours", "theirs"),
    [
        *((case, '/20"]', '/20", "logs/"]') for case in ("gcs", "azure")),
        ("gcs", 'Prefix": [', 'Prefix": ["logs/", '),
        ("azure", 'prefixMatch": [', 'prefixMatch": ["logs/", '),
        ("gcs", '/20"]', '/nested/prod/20"]'),
        ("gcs", '/20"]', '/20"], "numNewerVersions": 1'),
        ("gcs", '"matchesPrefix', '"daysSinceNoncurrentTime": 7, "matchesPrefix'),
    ],
)
def test_a_lifecycle_rule_with_an_extra_prefix_or_condition_is_kept_with_a_warning(cloud, case, ours, theirs):
    """The script that `policy` prints finds its own rule changed, so someone else may rely on that rule."""
    printed = script(case, ["lifecycle"], prefix="a[1] *.$^\\/prod")
    assert (cloud.run(printed), cloud.run(printed)) == (QUIET, QUIET)
    ((owner, rules),) = cloud.documents.items()
    changed = cloud.documents[owner] = json.dumps(json.loads(rules)).replace(ours, theirs)
    code, err = cloud.run(printed)
    assert (code, "lifecycle.json" in err, cloud.documents) == (0, True, {owner: changed})


@pytest.mark.parametrize("case", ["aws-role", "aws-pod-identity", "minio-keys", "minio-role", "gcs", "azure"])
def test_each_failed_call_of_a_rerun_shows_its_error_and_changes_nothing(cloud, case):
    """The store permission script has already succeeded. Each of its cloud calls then fails in turn."""
    printed = script(case)
    assert (cloud.run(printed), cloud.run(printed)) == (QUIET, QUIET)
    before = state(cloud)
    for call in range(1, cloud.calls + 1):
        _, err = cloud.run(printed, failing_call=call)
        assert ("503" in err, state(cloud)) == (True, before)


def test_the_script_exits_1_if_an_old_google_role_can_be_neither_unbound_nor_read(cloud):
    """The permission script must not assume that the role is gone, since its binding may allow deleting."""
    cloud.run(OLD["gcs"])
    (legacy,) = cloud.roles.keys() - {"baoBackupList"}
    assert cloud.run(script("gcs"), failing=("remove-iam-policy-binding", legacy))[0] == 1


def test_the_script_warns_of_an_azure_assignment_with_a_different_condition(cloud):
    """Azure's CLI treats such a role assignment as the one that the permission script requested."""
    cloud.run(script("azure-prune"))
    (key,) = cloud.bindings
    cloud.bindings[key] = {None}
    code, err = cloud.run(script("azure-prune"))
    assert (code, "another condition" in err) == (0, True)


def test_rerunning_aws_scripts_keeps_the_accounts_in_the_roles_trust_policy(cloud):
    """The backup script keeps the restore's service account. Another cluster's scripts only warn."""
    for case in ("aws-role", "aws-role-restore") * 2:
        assert cloud.run(script(case)) == QUIET
    trust = cloud.roles["bao"]
    assert "prod-restore-serviceaccount" in str(trust)
    for printed in (script("aws-role", account="other"), script("aws-role-restore", backup_subject="other")):
        code, err = cloud.run(printed)
        assert (code, "store-trust.json" in err, cloud.roles["bao"]) == (0, True, trust)


def test_a_pod_identity_association_with_another_role_is_kept_with_a_warning(cloud):
    """If the AWS permission script replaced the association, the pods would lose that role."""
    cloud.run(script("aws-pod-identity"))
    before = dict(cloud.identities)
    code, err = cloud.run(script("aws-pod-identity").replace("<ROLE>", "other"))
    assert (code, "another role" in err, cloud.identities) == (0, True, before)
