"""The stores' permission scripts, when run twice, or after a failure."""

import json
from copy import deepcopy
from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.core.policies.cases import CASES
from tests.fakes.cloud_tools import SHELLS, Cloud

from bao_backup.core.policies.bundle import to_script
from bao_backup.core.policies.registry import SUBJECTS
from bao_backup.core.policies.request import Purpose
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES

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


@pytest.mark.parametrize("case", ["gcs", "azure", "aws-pod-identity", "aws-keys", "minio-keys", "minio-role"])
@pytest.mark.parametrize("options", ["", "+e"])
def test_a_script_that_fails_at_any_call_is_completed_by_a_rerun(tmp_path, case, options):
    """Each cloud call of the store permission script fails in turn, with and without `set -e`.

    The rerun reaches the same state as an undisturbed first run.
    """
    cloud, printed = Cloud(tmp_path / "cloud"), script(case)
    assert cloud.run(printed) == QUIET
    for call in range(1, cloud.calls + 2):
        other = Cloud(tmp_path / str(call))
        other.run(printed, failing_call=call, options=options)
        assert other.run(printed) == QUIET
        assert state(other) == state(cloud)
        assert {key for key, bound in other.bindings.items() if bound} == cloud.bindings.keys()


@pytest.mark.parametrize("case", ["gcs", "azure"])
def test_adding_a_prune_secret_revokes_the_backups_permission_to_delete(tmp_path, case):
    """The permission script for Google Cloud or Azure is run again, now with a Secret for pruning.

    If one of its first nine calls fails, it either exits with an error or still revokes the permission.
    """
    for call in range(10):
        cloud = Cloud(tmp_path / str(call))
        cloud.run(script(case))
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


def reach(cloud):
    """Return the locations in the inline policies of the only user or role."""
    (policies,) = cloud.inline.values()
    return sorted(policy["Statement"][0]["Resource"].split(":")[-1] for policy in policies.values())


@pytest.mark.parametrize("case", ["aws-role", "aws-copy"])
def test_the_aws_script_for_a_second_prefix_keeps_the_first_prefixs_policy(cloud, case):
    assert cloud.run(script(case)) == QUIET
    (first,) = reach(cloud)
    assert cloud.run(script(case, ["store"], prefix="second/openbao/prod")) == QUIET
    assert reach(cloud) == sorted((first, f"{CASES[case].target.bucket}/second/openbao/prod/*"))


def test_the_script_fails_if_an_aws_user_has_no_room_for_its_policy(cloud):
    assert cloud.run(script("aws-keys", prefix="x" * 100)) == QUIET
    before = state(cloud)
    code, err = cloud.run(script("aws-keys", prefix="y" * 100))
    assert (code, "LimitExceeded" in err, state(cloud)) == (1, True, before)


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
