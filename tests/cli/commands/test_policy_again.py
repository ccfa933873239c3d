"""The stores' scripts, run twice, after a failure, and after the scripts that earlier releases printed."""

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
    """Nothing is set up yet."""
    return Cloud(tmp_path / "cloud", request.param)


def script(case, subjects=("store", "lifecycle"), **changes):
    """The permissions and lifecycle rules of a case."""
    request = replace(CASES[case], **changes)
    return to_script(tuple(SUBJECTS[subject](request) for subject in subjects))


def state(cloud):
    """What takes effect, whatever the roles are called."""
    return cloud.grants(), list(cloud.identities.values()), dict(cloud.documents), deepcopy(cloud.inline)


def deleting(cloud):
    """The grants that allow deleting."""
    return {grant for grant in cloud.grants() if grant[1].endswith("delete")}


@pytest.mark.parametrize(
    "case", ["aws-role", "aws-pod-identity", "aws-keys", "minio-keys", "minio-role", "gcs", "azure"]
)
def test_all_purposes_twice(cloud, case):
    """They share roles and identities, and the second round changes nothing."""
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
        *((case, True) for case in OLD if case != "aws-keys"),  # that one keeps its former name
    ],
)
def test_a_failure_at_each_call(tmp_path, case, upgraded):
    """Nobody loses a permission meanwhile, also without -e. The next run ends as a first one does."""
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
def test_a_prune_secret_ends_the_permission_to_delete(tmp_path, case, upgraded):
    """Whichever call fails, the script does not succeed while the backups can still delete."""
    for call in range(10):
        cloud = Cloud(tmp_path / str(call))
        cloud.run(OLD[case] if upgraded else script(case))
        assert deleting(cloud)
        needed = cloud.grants() - deleting(cloud)
        code, _ = cloud.run(script(case, has_prune_secret=True), failing_call=call)
        assert (call and code) or (code, cloud.grants()) == (0, needed)


@pytest.mark.parametrize("has_prune_secret", [False, True])
def test_a_secondary_target_on_azure_gains_or_loses_its_retention(cloud, has_prune_secret):
    """Azure keeps an assignment's condition, so the script warns until the assignment is deleted."""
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
def test_namesakes_keep_their_roles(cloud, case, name):
    """Another bucket or prefix gets another role."""
    cloud.run(script(case, name=name))
    before = cloud.grants()
    elsewhere = {"target": replace(CASES[case].target, bucket="other"), "target_name": "far"}
    for changes in (elsewhere, {"prefix": "other/openbao/prod"}):
        assert cloud.run(script(case, ["store"], name=name, has_prune_secret=True, **changes)) == QUIET
        assert before <= cloud.grants()


@pytest.mark.parametrize(
    ("case", "account"), [("gcs-prune", "<SERVICE-ACCOUNT>"), ("azure-prune", "<PRINCIPAL>")]
)
def test_other_accounts_and_prefixes_keep_the_old_role(cloud, case, account):
    """Until their own script runs."""
    cloud.run(OLD[case])
    before = cloud.grants()
    assert cloud.run(script(case).replace(account, "another")) == QUIET
    assert cloud.run(script(case, ["store"], prefix='it\'s `a` "$b"/openbao/prod')) == QUIET
    assert before < cloud.grants()


def reach(cloud):
    """The locations in the inline policies of the one user or role."""
    (policies,) = cloud.inline.values()
    return sorted(policy["Statement"][0]["Resource"].split(":")[-1] for policy in policies.values())


@pytest.mark.parametrize("case", ["aws-role", "aws-copy"])
def test_one_aws_identity_serves_two_sites(cloud, case):
    """The first site keeps the policy of 0.6.0, until its own script replaces that."""
    cloud.run(OLD[case])
    (first,) = reach(cloud)
    second = script(case, ["store"], prefix="second/openbao/prod")
    both = sorted((first, f"{CASES[case].target.bucket}/second/openbao/prod/*"))
    code, err = cloud.run(second)
    assert (code, f"--policy-name {CASES[case].label}\n" in err, reach(cloud)) == (0, True, both)
    if case == "aws-role":  # a user has no room for three
        assert (cloud.run(script(case)), cloud.run(second), reach(cloud)) == (QUIET, QUIET, both)


def test_the_printed_command_ends_a_crossed_policy_on_aws(cloud):
    """The site had moved, so nobody needs its former policy."""
    cloud.run(OLD["aws-copy"])
    _, err = cloud.run(script("aws-copy", prefix="moved"))
    assert cloud.run(err.partition("run: ")[2].replace("<USER>", "'<USER>'")) == QUIET
    assert reach(cloud) == ["elsewhere/moved/*"]


def test_a_user_without_room_for_both_policies_keeps_the_former_name(cloud):
    """The permission to delete still ends. Another site's script may advise deleting that policy."""
    prefix = "x" * 100
    cloud.run(OLD["aws-keys"].replace(CASES["aws-keys"].prefix, prefix))
    for _ in range(2):
        code, err = cloud.run(script("aws-keys", prefix=prefix, has_prune_secret=True))
        assert (code, "Do not delete" in err, CASES["aws-keys"].label in err) == (0, True, True)
    assert list(cloud.inline["<USER>"]) == [CASES["aws-keys"].label]
    assert "DeleteObject" not in str(cloud.inline)


@pytest.mark.parametrize("case", ["aws-role", "minio-role", "gcs", "azure"])
def test_only_a_clusters_own_lifecycle_rules_are_replaced(cloud, case):
    """The stores replace all rules at once, so a namesake in the same bucket gets a warning."""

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
def test_a_rule_that_is_named_like_ours_stays(cloud, case):
    """A team has added it to the same folder."""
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
def test_a_rule_with_a_further_prefix_or_condition_stays(cloud, case, ours, theirs):
    """Somebody else wrote it, or relies on it."""
    printed = script(case, ["lifecycle"], prefix="a[1] *.$^\\/prod")
    assert (cloud.run(printed), cloud.run(printed)) == (QUIET, QUIET)
    ((owner, rules),) = cloud.documents.items()
    changed = cloud.documents[owner] = json.dumps(json.loads(rules)).replace(ours, theirs)
    code, err = cloud.run(printed)
    assert (code, "lifecycle.json" in err, cloud.documents) == (0, True, {owner: changed})


@pytest.mark.parametrize("case", ["aws-role", "aws-pod-identity", "minio-keys", "minio-role", "gcs", "azure"])
def test_no_failed_call_is_hidden(cloud, case):
    """Its error is shown, and nothing changes."""
    printed = script(case)
    assert (cloud.run(printed), cloud.run(printed)) == (QUIET, QUIET)
    before = state(cloud)
    for call in range(1, cloud.calls + 1):
        _, err = cloud.run(printed, failing_call=call)
        assert ("503" in err, state(cloud)) == (True, before)


def test_an_unreadable_google_role_does_not_count_as_gone(cloud):
    """Its binding may still allow deleting."""
    cloud.run(OLD["gcs"])
    (legacy,) = cloud.roles.keys() - {"baoBackupList"}
    assert cloud.run(script("gcs"), failing=("remove-iam-policy-binding", legacy))[0] == 1


def test_an_assignment_with_another_condition_is_reported(cloud):
    """Azure's CLI takes it for the wanted one."""
    cloud.run(script("azure-prune"))
    (key,) = cloud.bindings
    cloud.bindings[key] = {None}
    code, err = cloud.run(script("azure-prune"))
    assert (code, "another condition" in err) == (0, True)


def test_a_trust_policy_loses_nobody(cloud):
    """The backups' script keeps the restores, and another cluster's scripts only warn."""
    for case in ("aws-role", "aws-role-restore") * 2:
        assert cloud.run(script(case)) == QUIET
    trust = cloud.roles["bao"]
    assert "prod-restore-serviceaccount" in str(trust)
    for printed in (script("aws-role", account="other"), script("aws-role-restore", backup_subject="other")):
        code, err = cloud.run(printed)
        assert (code, "store-trust.json" in err, cloud.roles["bao"]) == (0, True, trust)


def test_an_association_with_another_role_is_reported(cloud):
    """The pods would lose that role."""
    cloud.run(script("aws-pod-identity"))
    before = dict(cloud.identities)
    code, err = cloud.run(script("aws-pod-identity").replace("<ROLE>", "other"))
    assert (code, "another role" in err, cloud.identities) == (0, True, before)
