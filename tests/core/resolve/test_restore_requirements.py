"""A restore needs only parts of its cluster's document, and errors in other parts do not block it."""

from typing import Any

import pytest
from tests.core.documents.samples import document, restore_document

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.restore import OpenBaoRestore, parse_restore
from bao_backup.core.errors.configuration import DocumentError
from bao_backup.core.resolve.restore_job import (
    needs_backup_settings,
    parse_cluster_for_restore,
    restore_settings_from_documents,
)

Json = dict[str, Any]
ELSEWHERE = {"target": {"provider": "s3", "bucket": "elsewhere"}, "latest": True}
LOGIN: Json = {"spec.jwtAuthRole": "restore"}
#: Restores that use none (ALONE), all (OWN) or some (SAFE, UNSAFE) of the cluster's backup settings.
ALONE = LOGIN | {"spec.source": ELSEWHERE, "spec.safetyBackup": False, "spec.jobTemplate": {}}
OWN = LOGIN | {"spec.source": {"latest": True}}
SAFE = LOGIN | {"spec.source": ELSEWHERE}
UNSAFE = LOGIN | {"spec.source": ELSEWHERE, "spec.safetyBackup": False}
FILE = {"provider": "file", "path": "/backups"}
MOUNTED = {
    "volumes": [{"name": "backups", "emptyDir": {}}],
    "volumeMounts": [{"name": "backups", "mountPath": "/backups"}],
}


def parsed_restore(changes: Json) -> OpenBaoRestore:
    """Return the parsed restore document with these changes."""
    return parse_restore(restore_document(changes), strict=True)


# For each error in the cluster: the restores that ignore it, and by reported field those that it blocks.
MISTAKES: dict[str, tuple[Json, list[Json], dict[str, Json]]] = {
    "a schedule": ({"spec.backup.schedule": "0 0 30 2 *"}, [ALONE, OWN, SAFE, UNSAFE], {}),
    "no schedule": ({"spec.backup.schedule": None}, [ALONE, OWN, SAFE, UNSAFE], {}),
    "a retention": ({"spec.backup.retention": {"maxCount": -1}}, [ALONE, OWN, SAFE, UNSAFE], {}),
    "a time zone": ({"spec.backup.timeZone": "Mars/Olympus"}, [ALONE, OWN, SAFE, UNSAFE], {}),
    "two logins": (
        {"spec.backup.auth": {"method": "jwt", "role": "x"}, "spec.backup.jwtAuthRole": "y"},
        [ALONE, OWN, SAFE, UNSAFE],
        {},
    ),
    "a login by file": (
        {"spec.backup.auth": {"method": "token", "file": "/token"}},
        [ALONE, OWN, SAFE, UNSAFE],
        {},
    ),
    "a bucket": (
        {"spec.backup.target": {"provider": "s3"}},
        [ALONE],
        {"spec.backup.target.bucket": OWN},
    ),
    "a folder without a mount": (
        {"spec.backup.target": FILE},
        [ALONE, UNSAFE],
        {"spec.jobTemplate.volumeMounts": SAFE},
    ),
    "a template": (
        {"spec.backup.jobTemplate": {"env": [{"value": "x"}]}},
        [ALONE],
        {"spec.backup.jobTemplate.env[0].name": UNSAFE},
    ),
    "no backups that are an object": (
        {"spec.backup": "daily"},
        [ALONE],
        {"spec.backup.target": SAFE},
    ),
    "the servers": (
        {"spec.connection": {"addresses": ["https://bao:8200"], "caFile": "/ca.crt"}},
        [],
        {"spec.connection.caFile": ALONE},
    ),
    "a number of servers": ({"spec.replicas": -1}, [], {"spec.replicas": ALONE}),
}


@pytest.mark.parametrize("case", MISTAKES)
def test_an_invalid_cluster_field_blocks_only_the_restores_that_need_it(case: str) -> None:
    changes, without, needing = MISTAKES[case]
    wrong = document(changes)
    for restore in without:
        cluster = parse_cluster_for_restore(wrong, parsed_restore(restore))
        assert cluster.metadata.name == "prod"
    for field, restore in needing.items():
        with pytest.raises(DocumentError) as caught:
            parse_cluster_for_restore(wrong, parsed_restore(restore))
        assert field in {problem.path for problem in caught.value.problems}


@pytest.mark.parametrize("restore", [OWN, SAFE, UNSAFE])
def test_a_restore_gets_the_backup_target_and_template_despite_a_bad_schedule(restore: Json) -> None:
    changes = {"spec.backup.target": FILE, "spec.backup.jobTemplate": MOUNTED}
    whole = parse_cluster(document(changes), strict=True).spec.backup
    read = parse_cluster_for_restore(
        document(changes | {"spec.backup.schedule": "never"}), parsed_restore(restore)
    ).spec.backup
    assert whole is not None
    assert read is not None
    assert (read.target, read.job_template) == (whole.target, whole.job_template)


def test_only_a_self_contained_restore_needs_no_backup_settings() -> None:
    """Such a restore has its own source and Job template, and takes no safety backup."""
    assert [needs_backup_settings(parsed_restore(each)) for each in (ALONE, OWN, SAFE, UNSAFE)] == [
        False,
        True,
        True,
        True,
    ]


@pytest.mark.parametrize("restore", [ALONE, OWN, SAFE, UNSAFE])
def test_the_clusters_trusted_keys_apply_to_restores_from_its_own_or_another_target(restore: Json) -> None:
    """This includes a restore that uses no other backup setting.

    An invalid key is an error for each of them.
    """
    trusted = {"spec.backup.signing": {"secretRef": {"name": "signing"}}}
    key = {"publicKey": "MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE="}
    cluster = parse_cluster_for_restore(
        document(trusted | {"spec.backup.trustedKeys": [key]}), parsed_restore(restore)
    )
    settings = restore_settings_from_documents(parsed_restore(restore), cluster, audience="a")
    assert [each.public_key for each in settings.trusted_keys] == [key["publicKey"]]
    assert bool(settings.signing_key) is (settings.safety is not None)
    with pytest.raises(DocumentError, match="trustedKeys"):
        parse_cluster_for_restore(
            document(trusted | {"spec.backup.trustedKeys": [{"publicKey": "x"}]}), parsed_restore(restore)
        )


def test_a_restore_can_name_a_secondary_target_and_latest_includes_fallbacks() -> None:
    offsite = {"name": "offsite", "fallback": True, "target": {"bucket": "elsewhere"}}
    cluster = document({"spec.backup.secondaryTargets": [offsite]})
    named, latest = (
        parsed_restore(LOGIN | {"spec.source": {"latest": True, "targetName": "offsite"}}),
        parsed_restore(OWN),
    )
    one, every = (
        restore_settings_from_documents(each, parse_cluster_for_restore(cluster, each), audience="a")
        for each in (named, latest)
    )
    assert one.source.target.bucket == "elsewhere"
    assert [each.name for each in every.other_sources] == ["offsite"]
