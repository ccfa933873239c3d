"""Predicting whether a restore's Job will lack the identity to decrypt its backup."""

import msgspec
import pytest
from pyrage import x25519

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.restore import RestoreSpec
from bao_backup.core.restore.missing_identity import lacks_identity

KEY = "vault/prod/2026-11-22T02-00-00Z-1a2b3c4d.snap"
ENCRYPTION = {"encryption": {"recipients": [str(x25519.Identity.generate().to_public())]}}


@pytest.mark.parametrize(
    ("encrypting", "source", "last_key", "expected"),
    [
        (None, {"key": f"{KEY}.age"}, None, True),
        ("primary", {"key": KEY}, None, False),
        ("primary", {"key": "vault/prod/1a2b3c4d"}, None, True),
        ("primary", {"before": "2026-11-23T00:00:00Z"}, None, True),
        ("primary", {"latest": True}, None, True),
        ("primary", {"latest": True}, KEY, False),
        (None, {"latest": True}, f"{KEY}.age", True),
        (None, {"latest": True}, None, False),
        ("far", {"latest": True}, None, False),
        ("far", {"latest": True, "targetName": "far"}, KEY, True),
        ("primary", {"latest": True, "targetName": "far"}, None, True),
    ],
)
def test_a_restore_without_an_identity_is_flagged_if_its_backup_seems_encrypted(
    encrypting, source, last_key, expected
):
    """The suffix of the backup's key decides if the key is known, and otherwise the target's recipients.

    A secondary target can inherit the primary's recipients. A restore that names an identity Secret is not
    flagged.
    """
    primary, far = (
        {"bucket": name} | (ENCRYPTION if name == encrypting else {}) for name in ("primary", "far")
    )
    spec = {
        "schedule": "0 2 * * *",
        "jwtAuthRole": "backup",
        "target": primary,
        "secondaryTargets": [{"name": "far", "target": far}],
    }
    cluster = {
        "apiVersion": "openbao.org/v1alpha1",
        "kind": "OpenBaoCluster",
        "metadata": {"name": "prod", "namespace": "vault"},
        "spec": {"backup": spec},
    }
    backup = parse_cluster(cluster, strict=True).spec.backup
    restore = {"cluster": "prod", "source": source}
    assert lacks_identity(msgspec.convert(restore, RestoreSpec), backup, last_key) is expected
    restore["identitySecretRef"] = {"name": "identity"}
    assert not lacks_identity(msgspec.convert(restore, RestoreSpec), backup, last_key)
