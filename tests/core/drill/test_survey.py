"""What a drill leaves out of a backup is counted or named."""

from __future__ import annotations

import json

import pytest

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.core.barrier.keyring import Keyring, Keyrings
from bao_backup.core.drill.survey import Survey
from bao_backup.core.errors.drill import MountsNotServedError

UUID = "792486b6-a704-6e93-3e8b-f90cbc3edc8a"


def survey_of(records: dict[str, object]) -> Survey:
    """The survey of these records, which are encrypted as JSON."""
    keyring = Keyring({1: bytes(32)}, load_aes_gcm())
    survey = Survey(Keyrings([keyring]))
    for path, value in records.items():
        survey.add(path.encode(), keyring.encrypt(path.encode(), bytes(12), json.dumps(value).encode()))
    return survey


def mount(name: str, **more: str) -> dict[str, str]:
    """An entry of a mount table, at the path of its type."""
    return {"path": f"{name}/", "type": name, "uuid": name, **more}


def test_what_is_left_out() -> None:
    """An empty audit table stays. A locked namespace is opened, and so not left out."""
    survey = survey_of(
        {
            "core/audit": {"entries": [mount("file"), mount("syslog")]},
            "core/local-audit": {"entries": None},
            "core/mounts/future": [],
            f"core/namespaces/{UUID}": {"path": "tenant/"},
            "core/namespaces/other": {"path": "locked/", "unlock_key": "x"},
            f"namespaces/{UUID}/core/keyring": {},
            "sys/quotas/config": {},
            "sys/quotas/rate-limit/global": {},
        }
    )
    assert (survey.omitted_paths, survey.locked_namespaces) == (
        [b"core/audit", b"sys/quotas/rate-limit/global"],
        ["locked/"],
    )
    assert [note.partition(":")[0] for note in survey.not_checked()] == [
        "the sealed namespace tenant/",
        "1 mount record of unknown format",
        "2 audit devices",
        "1 quota",
    ]


def test_mounts_that_do_not_answer() -> None:
    """No drill runs an external plugin, and only Vault has its own engine. Any other mount must answer."""
    entries = [mount("acme", running_sha256="00"), mount("agent_registry"), mount("aws"), mount("old")]
    survey = survey_of({"core/mounts": {"entries": entries}, "core/plugin-catalog/secret/old/v1.0.0": {}})
    refusals = dict.fromkeys(survey.mounts, "404")
    with pytest.raises(
        MountsNotServedError,
        match="does not serve 1 of 4 mounts: aws/ \\(aws\\); external plugins, not checked",
    ):
        survey.classify_mount_errors(refusals, "OpenBao")
    del refusals[survey.mounts[2]]
    assert survey.classify_mount_errors(refusals, "OpenBao") == [
        "acme/ (acme), old/ (old): drills do not run external plugins",
        "agent_registry/ (agent_registry): built into Vault 2, but not into OpenBao",
    ]
