"""The lines that `check --kubernetes` reports for a document."""

import pytest
from tests.core.documents.samples import document
from tests.core.reconcile.backup.world import MIDNIGHT
from tests.harness.age import key_pair

from bao_backup.core.admission.allowlist import Allowlist
from bao_backup.core.check.installation import evaluate_document
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.status import BackupStatus, Condition
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.reconcile.backup.observed import Observed

B = "spec.backup"
READY = {f"{B}.jwtAuthRole": "backup", "status.phase": "Running"}
IMAGE = {f"{B}.image": "registry.example/other:1"}
REFUSED = Condition(
    type="DocumentValid",
    status="False",
    reason="InvalidDocument",
    message="image: no",
    last_transition_time=MIDNIGHT,
)
UNSEEN, SEEN = BackupStatus(), BackupStatus(observed_generation=2)


def lines(cluster, status=UNSEEN, groups=("openbao.org",), problems=()):
    """Evaluate the document, and return each check line as "NAME STATE TEXT"."""
    observed = Observed(
        namespace="default",
        name="prod",
        uid="u",
        generation=2,
        document=cluster,
        status=status,
        problems=problems,
    )
    return [
        f"{line.name} {line.state} {line.words}" for line in evaluate_document(observed, groups, Allowlist())
    ]


@pytest.mark.parametrize(
    ("changes", "status", "expected"),
    [
        ({}, UNSEEN, ["cluster Passed default/prod in openbao.org is valid; no manager has seen it yet"]),
        (
            {"spec.encryption": {"recipients": ["age1"]}},
            UNSEEN,
            ["cluster Failed ", "mistake Warning "],
        ),
        ({B: None}, UNSEEN, ["cluster Skipped default/prod in openbao.org has no spec.backup"]),
        (
            {"status.phase": "Failed"},
            SEEN,
            ["cluster Warning default/prod in openbao.org is not being backed up: status"],
        ),
        (
            {f"{B}.jwtAuthRole": ""},
            SEEN,
            ["cluster Warning default/prod in openbao.org is not being backed up: no Open"],
        ),
        (IMAGE, UNSEEN, ["cluster Passed", "allowed Warning default/prod: spec.backup.image"]),
        # Once the manager has seen the document, its verdict counts: it knows the real allowlist.
        (IMAGE, SEEN, ["cluster Passed"]),
        (
            IMAGE,
            BackupStatus(observed_generation=2, conditions=(REFUSED,)),
            ["cluster Failed cannot back up default/prod"],
        ),
        # The manager's refusal is about an earlier generation of the document.
        ({}, BackupStatus(observed_generation=1, conditions=(REFUSED,)), ["cluster Passed"]),
        ({f"{B}.suspnd": True}, SEEN, ["cluster Passed", "mistake Warning default/prod: spec.backup.suspnd"]),
        (
            {"spec.upgrade.preUpgradeSnapshot": True},
            SEEN,
            [
                "cluster Passed",
                (
                    "ignored Warning default/prod: these fields have no effect in bao-backup: "
                    "spec.upgrade.preUpgradeSnapshot"
                ),
            ],
        ),
    ],
)
def test_check_fails_a_refused_document_and_warns_about_a_doubtful_one(changes, status, expected) -> None:
    """`check --kubernetes` skips a document without spec.backup, and fails one that the manager refused.

    A cluster that is not being backed up, a misspelt field and an ignored field each give a warning. So does
    an image outside the default allowlist, until the manager has seen the document.
    """
    found = lines(parse_cluster(document(READY | changes), strict=False), status)
    assert [line[: len(start)] for line, start in zip(found, expected, strict=True)] == expected


def test_drills_of_encrypted_backups_fail_the_check_without_an_identity_secret(tmp_path) -> None:
    """The manager reads no Secrets, so the check can only verify that the document names one."""
    encrypted = READY | {f"{B}.target.encryption": {"recipients": [key_pair(tmp_path / "key").recipient]}}
    drills = {"schedule": "@daily", "server": {"image": "openbao/openbao:2.7.2"}}
    for more, failures in (({}, 1), ({"identitySecretRef": {"name": "identity"}}, 0)):
        cluster = parse_cluster(document(encrypted | {f"{B}.restoreTest": drills | more}), strict=False)
        assert sum(line.startswith("drill identity Failed") for line in lines(cluster, SEEN)) == failures


def test_an_unreadable_document_fails_the_check_with_all_its_problems_in_one_line() -> None:
    assert lines(None, problems=(Problem("spec.a", "expected b"), Problem("spec.c", "expected d"))) == [
        "cluster Failed cannot read the document default/prod: spec.a: expected b; spec.c: expected d"
    ]


def test_for_a_cluster_in_both_api_groups_the_check_names_the_ignored_document() -> None:
    (line,) = lines(parse_cluster(document(READY), strict=False), SEEN, ("kubebao.org", "openbao.org"))
    assert line == "cluster Passed default/prod in kubebao.org (the one in openbao.org is ignored) is valid"
