"""A start as one of the OpenBao operator's Jobs is refused, while a user still gets the usage."""

import pytest

JOB = {"CLUSTER_NAMESPACE": "bao", "CLUSTER_NAME": "prod", "BACKUP_BUCKET": "backups"}


@pytest.mark.parametrize(
    ("variables", "arguments", "refused"),
    [
        (JOB | {"BACKUP_KEY": "bao/prod/2026-11-22T02-00-00Z-1a2b3c4d.snap"}, (), True),
        (JOB | {"BACKUP_FILENAME_PREFIX": "pre-upgrade"}, (), True),
        ({"EXECUTOR_MODE": "restore"}, (), True),
        ({"EXECUTOR_MODE": "retention"}, (), True),
        (JOB, ("secrets",), False),
        ({"CLUSTER_NAME": "prod"}, (), False),
        ({}, (), False),
    ],
)
def test_a_start_without_a_command_exits_1_and_refuses_an_openbao_operator_job(
    command, monkeypatch, variables, arguments, refused
):
    """The OpenBao operator would report exit code 0 as a successful backup or restore.

    Its Jobs are recognised by their variables and by having no arguments. Any other start without a complete
    command prints the usage.
    """
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    answer = command(*arguments, config=None)
    assert (answer.code, "spec.backup.image" in answer.err, "Usage:" in answer.err) == (
        1,
        refused,
        not refused,
    )
