"""The survey counts or names the parts of a backup that a drill does not check."""

import json

import pytest

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.core.barrier.keyring import Keyring, Keyrings
from bao_backup.core.drill.survey import Survey
from bao_backup.core.errors.drill import MountsNotServedError

UUID = "792486b6-a704-6e93-3e8b-f90cbc3edc8a"


def survey_of(records: dict[str, object]) -> Survey:
    """Return the survey of these records, each stored as encrypted JSON."""
    keyring = Keyring({1: bytes(32)}, load_aes_gcm())
    survey = Survey(Keyrings([keyring]))
    for path, value in records.items():
        survey.add(path.encode(), keyring.encrypt(path.encode(), bytes(12), json.dumps(value).encode()))
    return survey


def mount(name: str, **more: str) -> dict[str, str]:
    """Return a mount table entry whose path and type are both `name`."""
    return {"path": f"{name}/", "type": name, "uuid": name, **more}


def test_a_drill_survey_omits_audit_devices_and_quotas_and_lists_the_unchecked_parts() -> None:
    """The survey picks the records of a backup that a drill leaves out. An empty audit table is kept.

    A locked namespace is recorded as locked, and is not listed as unchecked.
    """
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


def test_an_unserved_mount_fails_the_drill_unless_it_is_a_plugin_or_vault_only() -> None:
    """Drills run no external plugins, and OpenBao lacks Vault's own engines, so such mounts get a note."""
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
