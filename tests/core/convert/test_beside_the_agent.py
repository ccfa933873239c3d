"""A converted document leaves the agent's role alone, and warns of the agent's cleanup."""

import pytest
from tests.core.convert.test_charts import agent, openbao
from tests.core.convert.test_formats import SERVER, backup_of, converted

from bao_backup.core.convert.formats import convert

FROM_A_SECRET = {"valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}
BUCKET = {"gcp": {"bucket": "vaults"}}


def agent_with_login(auth, *variables):
    values = agent(BUCKET, *variables)
    values["config"]["vault"]["auth"] = auth
    return values


@pytest.mark.parametrize(
    ("values", "role"),
    [
        (openbao({}), "bao-backup"),
        (openbao({"baoRole": "bao-backup"}), "bao-backup-runs"),
        (openbao({"baoRole": "Bao-Backup"}), "bao-backup-runs"),
        (openbao({"baoRole": "openbao-backup"}), "bao-backup"),
        (openbao({"baoRole": "{{ role }}"}), "bao-backup"),
        (openbao({"baoRole": "other"}, extraEnvironmentVars={"BAO_ROLE": "bao-backup"}), "bao-backup-runs"),
        (agent(BUCKET), "bao-backup"),
        (agent_with_login({"kubernetes": {"role": "bao-backup"}}), "bao-backup-runs"),
        (
            agent(BUCKET, {"name": "VRSA_VAULT_AUTH_KUBERNETES_ROLE", "value": "bao-backup"}),
            "bao-backup-runs",
        ),
        (agent(BUCKET, {"name": "VRSA_VAULT_AUTH_KUBERNETES_ROLE", **FROM_A_SECRET}), "bao-backup"),
    ],
)
def test_a_charts_kubernetes_role_is_replaced_by_one_that_policy_server_creates(values, role):
    conversion = converted(values)
    assert (backup_of(conversion)["auth"]["role"], conversion.incomplete) == (role, False)
    (note,) = (note for note in conversion.notes if "role" in note.lower())
    assert "their own role: `bao-backup policy server` creates it" in note
    assert any("overwrites the policy" in note for note in conversion.notes) is (role == "bao-backup-runs")


@pytest.mark.parametrize(("mount", "is_noted"), [("kubernetes", False), ("jwt", True)])
def test_the_method_of_another_mount_is_noted_as_an_assumption(mount, is_noted):
    fields = [note.field for note in converted(openbao({"baoAuthPath": mount})).field_notes]
    assert ("spec.backup.auth.method" in fields) is is_noted


def test_a_charts_cloud_role_is_kept():
    conversion = converted(agent_with_login({"kubernetes": None, "gcp": {"role": "agent"}}))
    assert backup_of(conversion)["auth"] == {"method": "gcp", "role": "agent"}
    assert not [note for note in conversion.notes if "kubernetes" in note or "their own role" in note]


@pytest.mark.parametrize(
    ("uri", "advice"),
    [
        ("s3://vaults", "another bucket"),
        ("s3://vaults/", "another bucket"),
        ("s3://vaults/eu/daily/", "does not begin with eu/daily"),
    ],
)
def test_the_openbao_charts_cleanup_is_avoided_by_another_bucket_or_a_prefix_outside_its_own(uri, advice):
    (note,) = (note for note in converted(openbao({"s3Uri": uri})).notes if "still runs" in note)
    assert note.endswith(advice)


def aws(**settings):
    return {"aws": {"bucket": "vaults", **settings}}


@pytest.mark.parametrize(
    ("defaults", "storages", "warned"),
    [
        ({}, aws(keyPrefix="vault-backups"), {}),
        ({"namePrefix": "vault-"}, aws(keyPrefix="vault-backups"), {"aws": "vault-backups"}),
        ({}, aws(keyPrefix="vault-backups", namePrefix="vault-"), {"aws": "vault-backups"}),
        ({"namePrefix": "vault-"}, aws(keyPrefix="vault-backups", namePrefix="nightly-"), {}),
        ({"namePrefix": "vault-", "nameSuffix": ".gz"}, aws(keyPrefix="vault-backups"), {}),
        ({}, aws(keyPrefix="vault-raft-snapshot-agent"), {"aws": "vault-raft-snapshot-agent"}),
        ({"namePrefix": "vault"}, aws(), {"aws": "another bucket"}),
        ({"namePrefix": "snap"}, aws(keyPrefix="eu"), {"aws": "eu"}),
        ({"namePrefix": "vault"}, BUCKET, {}),
        ({"namePrefix": "default", "nameSuffix": ".gz"}, BUCKET, {"gcp": "another bucket"}),
        ({"namePrefix": "vault"}, {"s3": {"bucket": "vaults", "endpoint": "store.example"}}, {}),
        # Copies have the primary target's prefix.
        ({"namePrefix": "vault"}, aws(keyPrefix="eu", frequency="9h") | BUCKET, {}),
        (
            {"namePrefix": "vault-"},
            aws(keyPrefix="vault-eu") | {"azure": {"container": "vaults", "accountName": "company"}},
            {"aws": "vault-eu", "azure": "another bucket"},
        ),
    ],
)
def test_a_note_warns_only_where_the_agent_would_delete_backups(defaults, storages, warned):
    """`warned` has the end of the advice for each storage."""
    conversion = convert({"snapshots": defaults | {"storages": storages}}, "vault", (SERVER,))
    notes = [note for note in conversion.notes if "delete the oldest" in note]
    assert len(notes) == len(warned)
    for note, (kind, advice) in zip(notes, warned.items(), strict=True):
        assert (note.startswith(f"snapshots.storages.{kind}: "), note.endswith(advice)) == (True, True)


def test_a_charts_namespace_that_matches_the_agents_name_prefix_is_warned_of():
    values = agent({"gcp": {"bucket": "vaults", "namePrefix": "vault-"}}) | {
        "global": {"namespace": "vault-eu"}
    }
    assert any("delete the oldest" in note for note in converted(values).notes)
