"""Secondary targets in a document, and the backup settings that apply to each target."""

import pytest

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError

OFFSITE = {"name": "offsite", "target": {"bucket": "elsewhere"}}
PRUNE = {"schedule": "@daily", "credentialsSecretRef": {"name": "deletes"}}
COPY = {"schedule": "@hourly", "target": {"bucket": "copies"}}


def parse(*secondaries, **fields):
    """Return the parsed `spec.backup` of a document with these secondary targets."""
    backup = {
        "schedule": "@daily",
        "target": {"bucket": "first", "pathPrefix": "raft"},
        "secondaryTargets": list(secondaries),
        **fields,
    }
    head = {"apiVersion": "openbao.org/v1alpha1", "kind": "OpenBaoCluster", "metadata": {"name": "prod"}}
    return parse_cluster({**head, "spec": {"backup": backup}}, strict=True).spec.backup


def test_for_target_returns_each_targets_own_bucket_retention_and_prune_credentials():
    """A copy target without retention does not inherit the primary's. An unknown target name is refused."""
    own = OFFSITE | {"fallback": True, "retention": {"keepDaily": 30}, "prune": PRUNE}
    backup = parse(own, copy=COPY, retentionPolicy={"keepDaily": 7}, timeZone="Asia/Tokyo")
    assert (backup.target_names, backup.fallback_names) == (("primary", "offsite", "copy"), ("offsite",))
    primary, offsite, copy = map(backup.for_target, backup.target_names)
    assert (primary.run_policy.keep_daily, primary.target_names) == (7, ("primary",))
    assert (offsite.target.bucket, offsite.target.path_prefix) == ("elsewhere", "raft")
    assert (offsite.policy.keep_daily, offsite.policy.time_zone, offsite.run_policy) == (
        30,
        "Asia/Tokyo",
        None,
    )
    assert offsite.with_prune_credentials().target.credentials_secret == "deletes"
    assert (copy.target.bucket, copy.policy) == ("copies", None)
    with pytest.raises(ConfigurationError) as caught:
        backup.for_target("ofsite")
    assert "primary, offsite, copy" in caught.value.hint


@pytest.mark.parametrize(
    ("second", "field"),
    [
        ({"name": "offsite"}, "name"),
        ({"name": "primary"}, "name"),
        ({"name": "copy"}, "name"),
        ({"name": "Off site"}, "name"),
        ({"target": {"bucket": "first"}}, "target"),
        ({"target": {"bucket": "copies"}}, "target"),
        ({"target": {"bucket": "elsewhere"}}, "target"),
        ({"target": "s3://third"}, "target"),
        ({"target": {"bucket": "third", "pathPrefix": "other"}}, "target.pathPrefix"),
        ({"prune": PRUNE}, "prune"),
    ],
)
def test_an_invalid_or_conflicting_secondary_target_is_refused_naming_the_field(second, field):
    with pytest.raises(DocumentError) as caught:
        parse(OFFSITE, {"name": "third", "target": {"bucket": "third"}} | second, copy=COPY)
    assert [each.path for each in caught.value.problems] == [f"spec.backup.secondaryTargets[1].{field}"]
