"""Remedies that depend on the cluster's targets."""

import pytest
from pyrage import x25519
from tests.core.reconcile.backup.world import World

from bao_backup.core.health.remedies import damage_remedy

NAME = "2026-11-22T02-00-00Z-5c7ad90e.snap"
ENCRYPTION = {"encryption": {"recipients": [str(x25519.Identity.generate().to_public())]}}


@pytest.mark.parametrize(
    ("name", "others", "expected"),
    [
        (NAME, ["far"], "02:00:00Z --identity FILE; if"),
        (NAME, ["near"], "02:00:00Z; if"),
        (NAME, ["near", "far"], "02:00:00Z, or the same from far (with --identity FILE); if"),
        (f"{NAME}.age", ["far"], "02:00:00Z; if"),
    ],
)
def test_a_damage_remedy_includes_identity_only_if_the_repair_must_decrypt(name, others, expected):
    """The advice has --identity if an unencrypted backup is to be repaired from an encrypting target.

    Only the target "far" encrypts. Repairing an encrypted backup from it needs no decryption.
    """
    targets = [
        {"name": "near", "target": {"bucket": "near"}},
        {"name": "far", "target": {"bucket": "far", **ENCRYPTION}},
    ]
    spec = World(secondaryTargets=targets).document.spec.backup
    assert expected in damage_remedy(f"{name} is damaged", "", others, spec)
