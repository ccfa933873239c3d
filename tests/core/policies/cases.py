"""Example clusters whose policies are stored in `tests/data/policies` for review.

To regenerate the files, run: python -m tests.core.policies.cases
"""

import shutil
from collections.abc import Sequence
from difflib import unified_diff
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.policies.bundle import to_script
from bao_backup.core.policies.from_document import policy_request_for_document
from bao_backup.core.policies.gcs import GKE_ACCOUNT_ANNOTATION
from bao_backup.core.policies.registry import SUBJECTS
from bao_backup.core.policies.request import Accounts, PolicyRequest, Purpose
from bao_backup.core.policies.s3_policy import IRSA_ANNOTATION

FOLDER = Path(__file__).parents[2] / "data" / "policies"
ISSUER = "https://oidc.eks.eu-central-1.amazonaws.com/id/ABC"
ROLE = "arn:aws:iam::123456789012:role/backups/bao"
MINIO = {"endpoint": "https://minio.example:9000", "bucket": "backups", "pathPrefix": "bao"}
KEYS = {"credentialsSecretRef": {"name": "keys"}}


def cluster(target: dict[str, Any], **backup: Any) -> dict[str, Any]:
    """Return the document of the cluster openbao/prod with this target."""
    login = {} if {"auth", "tokenSecretRef"} & backup.keys() else {"jwtAuthRole": "bao-backup"}
    return {
        "apiVersion": "openbao.org/v1alpha1",
        "kind": "OpenBaoCluster",
        "metadata": {"name": "prod", "namespace": "openbao"},
        "spec": {"backup": {"schedule": "@daily", "target": target, **login, **backup}},
    }


def policy_request(document: dict[str, Any], purpose: Purpose = Purpose.BACKUP, **more: Any) -> PolicyRequest:
    """Return the policy request for the document. For copies, its target becomes the second target."""
    if purpose is Purpose.COPY:
        document = _as_second(document)
    accounts = Accounts("prod-backup-serviceaccount", "prod-restore-serviceaccount")
    found = policy_request_for_document(parse_cluster(document, strict=True), purpose, accounts)
    return replace(found, **more)


def _as_second(document: dict[str, Any]) -> dict[str, Any]:
    backup = document["spec"]["backup"]
    first = {"bucket": "first", "pathPrefix": backup["target"].get("pathPrefix", "")}
    copy = {"schedule": "@daily", "target": backup["target"]}
    return document | {"spec": {"backup": {**backup, "target": first, "copy": copy}}}


def secret(method: str) -> dict[str, Any]:
    """Return the `auth` section of a login whose credentials are in a Secret."""
    return {"method": method, "secretRef": {"name": "login"}}


AWS = cluster({"bucket": "backups", "roleArn": ROLE}, retention={"maxAge": "720h"})
GKE_IDENTITY = {"serviceAccountAnnotations": {GKE_ACCOUNT_ANNOTATION: "bao@acme.iam.gserviceaccount.com"}}
GKE = cluster(
    {"provider": "gcs", "bucket": "backups", "workloadIdentity": GKE_IDENTITY}, retention={"maxAge": "720h"}
)
PRUNE = {
    "retention": {"maxAge": "720h"},
    "prune": {"schedule": "@daily", "credentialsSecretRef": {"name": "may-delete"}},
}
CASES: dict[str, PolicyRequest] = {
    "aws-role": policy_request(AWS, issuer=ISSUER),
    "aws-role-restore": policy_request(AWS, Purpose.RESTORE, issuer=ISSUER),
    "aws-role-verify": policy_request(AWS, Purpose.VERIFY),
    "aws-pod-identity": policy_request(
        cluster({"bucket": "backups", "region": "cn-north-1"}, auth={"method": "kubernetes", "role": "r"})
    ),
    "aws-keys": policy_request(
        cluster(
            {
                "bucket": "backups",
                "pathPrefix": "it's all",
                "s3": {"sse": "aws:kms", "kmsKeyId": "1234-abcd", "tags": {"team": "a"}},
                **KEYS,
            },
            auth=secret("approle"),
            retention={"maxAge": "25h", "maxCount": 7, "minKeep": 3},
        )
    ),
    "minio-keys": policy_request(cluster(MINIO | KEYS, auth=secret("userpass"), retention={"keepDaily": 7})),
    "minio-role": policy_request(
        cluster(
            MINIO | {"roleArn": "arn:minio:iam:::role/abc"},
            retention={"maxAge": "720h", "preUpgrade": {"maxAge": "2160h"}},
        )
    ),
    "gcs": policy_request(GKE),
    "azure": policy_request(
        cluster(
            {"provider": "azure", "bucket": "backups", "azure": {"storageAccount": "acme"}},
            retention={"maxAge": "720h"},
        ),
        issuer=ISSUER,
    ),
    "aws-prune": policy_request(AWS, Purpose.PRUNE),
    "gcs-prune": policy_request(cluster({"provider": "gcs", "bucket": "backups"}, **PRUNE), Purpose.PRUNE),
    "azure-prune": policy_request(
        cluster(
            {"provider": "azure", "bucket": "backups", "azure": {"storageAccount": "acme"}},
            **PRUNE,
        ),
        Purpose.PRUNE,
    ),
    "gcs-verify": policy_request(cluster({"provider": "gcs", "bucket": "backups"}), Purpose.VERIFY),
    "azure-verify": policy_request(
        cluster({"provider": "azure", "bucket": "backups", "azure": {"storageAccount": "acme"}}),
        Purpose.VERIFY,
    ),
    "aws-irsa": policy_request(
        cluster(
            {"bucket": "backups", "workloadIdentity": {"serviceAccountAnnotations": {IRSA_ANNOTATION: ROLE}}}
        ),
        issuer=ISSUER,
    ),
    "aws-locked-prune": policy_request(
        cluster({"bucket": "backups", "s3": {"objectLock": True}}), Purpose.PRUNE
    ),
    "aws-copy": policy_request(cluster({"bucket": "elsewhere", "pathPrefix": "raft", **KEYS}), Purpose.COPY),
    "gcs-copy": policy_request(cluster({"provider": "gcs", "bucket": "elsewhere"}), Purpose.COPY),
    "folder": policy_request(
        cluster({"provider": "file", "path": "/srv/backups"}, tokenSecretRef={"name": "token"})
    ),
    "aws-read": policy_request(AWS, Purpose.READ),
    "minio-read": policy_request(cluster(MINIO | {"roleArn": "arn:minio:iam:::role/abc"}), Purpose.READ),
    "gcs-read": policy_request(GKE, Purpose.READ),
    "azure-read": policy_request(
        cluster({"provider": "azure", "bucket": "backups", "azure": {"storageAccount": "acme"}}), Purpose.READ
    ),
    "folder-read": policy_request(cluster({"provider": "file", "path": "/srv/backups"}), Purpose.READ),
}


def script(case: PolicyRequest) -> str:
    """Return one script with the policies of all subjects for this case."""
    return to_script(tuple(make(case) for make in SUBJECTS.values())) + "\n"


def sheets() -> dict[str, str]:
    """Return the expected files by name: each is a full script, or a diff against a similar one.

    A script that is identical to an earlier one has no file.
    """
    files: dict[str, str] = {}
    for subject, make in SUBJECTS.items():
        in_full: dict[str, Sequence[str]] = {}
        for case, request in CASES.items():
            name, lines = f"{subject}/{case}", to_script((make(request),)).splitlines()
            shortest = min(
                (_differences(each, in_full[each], name, lines) for each in in_full), key=len, default=lines
            )
            if len(shortest) > len(lines) * 2 / 3:
                in_full[name] = lines
                files[f"{name}.sh"] = "\n".join([*lines, ""])
            elif shortest:
                files[f"{name}.diff"] = "\n".join([*shortest, ""])
    return files


def _differences(old_name: str, old: Sequence[str], name: str, new: Sequence[str]) -> list[str]:
    return list(unified_diff(old, new, old_name, name, n=1, lineterm=""))


if __name__ == "__main__":
    shutil.rmtree(FOLDER)
    for name, text in sheets().items():
        (FOLDER / name).parent.mkdir(parents=True, exist_ok=True)
        (FOLDER / name).write_text(text, encoding="utf-8")
