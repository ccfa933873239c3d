"""Which settings without effect ask for encryption so clearly that a plain backup is refused."""

import pytest
from tests.core.documents.samples import document

from bao_backup.core.documents.cluster import find_encryption_problems, parse_cluster
from bao_backup.core.documents.encryption_requests import find_variable_request, unmet_requests

RECIPIENT = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
ENCRYPTION = {"recipients": [RECIPIENT]}


def unmet_paths(changes):
    cluster = parse_cluster(document(changes), strict=False)
    return [problem.path for problem in unmet_requests(cluster.spec.backup.target, cluster.warnings)]


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("encryption", ENCRYPTION),
        ("metadata.encryption", ENCRYPTION),
        ("spec.encryption", ENCRYPTION),
        ("spec.Encryption", ENCRYPTION),
        ("spec.encryption", {"recipients": RECIPIENT}),
        ("spec.encryption", {"recipients": ["${RECIPIENT}"]}),
        ("spec.recipients", [RECIPIENT]),
        ("spec.encryption", {"recipient": RECIPIENT}),
        ("spec.encryption", {"publicKeys": [RECIPIENT]}),
        ("spec.encryption", RECIPIENT),
        ("spec.encrytion", ENCRYPTION),
        ("spec.target", {"encryption": RECIPIENT}),
        ("spec.restore.encryption", ENCRYPTION),
        ("spec.backup.encryption", ENCRYPTION),
        ("spec.backup.retention.encryption", ENCRYPTION),
        ("spec.backup.target.Encryption", ENCRYPTION),
        ("spec.backup.target.encrytion", ENCRYPTION),
        ("spec.backup.target.recipients", [RECIPIENT]),
        ("spec.backup.encryption", {"recipient": RECIPIENT}),
        ("spec.target", {"encryption": ENCRYPTION}),
        ("spec.secondaryTargets", [{"target": {"encryption": ENCRYPTION}}]),
    ],
)
def test_a_misplaced_encryption_with_recipients_is_unmet_unless_the_target_encrypts(path, value):
    assert unmet_paths({path: value}) == [path]
    assert unmet_paths({path: value, "spec.backup.target.encryption": ENCRYPTION}) == []


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("spec.encryption", {"provider": "luks"}),
        ("spec.encryption", {"recipients": []}),
        ("spec.encryption", True),
        ("spec.backup.encryption", {"provider": "luks"}),
        ("spec.backup.encryption", {"recipients": None}),
        ("spec.backup.alertRecipients", ["ops@example.org"]),
        ("spec.encryptionAtRest", ENCRYPTION),
        ("spec.alertRecipients", ["ops@example.org"]),
        ("spec.mail", {"encryption": {"recipients": ["ops@example.org"]}}),
        ("spec.selfInit.requests", [{"data": {"encryption": ENCRYPTION}}]),
        ("sops", {"age": [{"recipient": RECIPIENT}]}),
    ],
)
def test_an_empty_field_or_one_of_another_tool_requests_nothing(path, value):
    assert unmet_paths({path: value}) == []


def test_an_encryption_beside_a_secondary_target_suggests_that_target():
    secondary = {"name": "far", "target": {"bucket": "far"}, "encryption": ENCRYPTION}
    [problem] = find_encryption_problems(document({"spec.backup.secondaryTargets": [secondary]}))
    assert "spec.backup.secondaryTargets[0].target.encryption" in problem.expected


@pytest.mark.parametrize(
    ("value", "requests"),
    [
        (RECIPIENT, 1),
        (f"# anna\n{RECIPIENT}\n", 1),
        (RECIPIENT[:-3], 1),
        ("recipients.txt", 1),
        ("/etc/age/recipients", 1),
        ("", 0),
        ("none", 0),
    ],
)
def test_the_variable_requests_encryption_if_it_has_a_path_or_even_a_truncated_key(value, requests):
    assert len(find_variable_request({"BAO_BACKUP_ENCRYPT_TO": value})) == requests


@pytest.mark.parametrize(
    ("name", "value", "requests"),
    [
        ("BAO_BACKUP_RECIPIENTS", RECIPIENT, 1),
        ("BAO_BACKUP_ENCYRPT_TO", RECIPIENT, 1),
        ("bao_backup_encrypt_to", RECIPIENT, 1),
        ("OPENBAO_BACKUP_AGE_KEY", RECIPIENT, 1),
        ("BAO_ENCRYPT_TO", RECIPIENT, 1),
        ("BAO_BACKUP_RECIPIENTS", "ops@example.org", 0),
        ("BAO_BACKUP_COPY_ENCRYPT_TO", RECIPIENT, 0),
        ("SOPS_AGE_RECIPIENTS", RECIPIENT, 0),
    ],
)
def test_a_key_under_a_misspelling_of_the_variable_requests_encryption(name, value, requests):
    assert len(find_variable_request({name: value})) == requests
