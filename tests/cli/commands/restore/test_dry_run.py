"""`restore --dry-run` does every check of the restore, and changes nothing."""

import pytest
import yaml
from pyrage import x25519
from tests.cli.commands.restore.world import NEW

from bao_backup import api
from bao_backup.adapters.devserver import DevelopmentCluster


def everything(site):
    """Return the world's files, the server's data and tokens, and the number of snapshots it received."""
    files = {path: path.read_bytes() for path in site.world.folder.rglob("*") if path.is_file()}
    return files, site.data, set(site.cluster.tokens), site.cluster.submissions


def become_another_cluster(site):
    """Give the server other keys and another cluster id."""
    site.cluster.barrier, site.cluster.id = DevelopmentCluster().barrier, DevelopmentCluster().id


def damage(site):
    """Flip one bit of the backup."""
    body = bytearray((site.world.target / site.key).read_bytes())
    body[len(body) // 2] ^= 1
    (site.world.target / site.key).write_bytes(body)


@pytest.mark.parametrize("words", [(), ("--yes",), ("--force",), ("--no-safety-backup",)])
def test_a_dry_run_prints_the_same_proposal_as_the_restore_and_changes_nothing(site, words):
    """Apart from the backup's age, the real restore prints each line of the dry run's stderr, too.

    A dry run needs neither a terminal nor --yes.
    """
    before = everything(site)
    dry = site.command("restore", "latest", "--dry-run", *words)
    assert (dry.code, everything(site)) == (0, before), dry.err
    assert (
        dry.out == f"{site.key} would be restored to default/prod; this is a dry run: nothing was changed\n"
    )
    real = site.command("restore", "latest", "--yes", *words).err.splitlines()
    assert [line for line in dry.err.splitlines() if line not in real and " taken " not in line] == []


@pytest.mark.parametrize(
    ("prepare", "words", "reason"),
    [
        (lambda site: site.login("backup"), (), "RestoreDenied"),
        (become_another_cluster, (), "RestoreRefused"),
        (damage, (), None),
        (None, ("--expect-version", "1.0.0"), "BackupUnexpected"),
        (None, ("--init",), "AlreadyInitialized"),
    ],
)
def test_a_dry_run_fails_with_the_same_exit_code_and_reason_as_the_real_restore(site, prepare, words, reason):
    """The dry run changes nothing. It does not even record the damage that it finds."""
    if prepare:
        prepare(site)
    before = everything(site)
    dry = site.command("restore", "latest", "--dry-run", "--json", *words)
    assert everything(site) == before
    assert (dry.json["dryRun"], dry.json["plan"], dry.json["outcome"]) == (True, None, "Failed")
    real = site.command("restore", "latest", "--yes", "--json", *words)
    assert (dry.code, dry.json["reason"]) == (real.code, real.json["reason"])
    assert reason in {None, dry.json["reason"]}
    assert dry.code != 0


def test_the_json_of_a_forced_dry_run_has_the_plan_and_the_printed_warnings(site):
    """`restore --dry-run --force` targets a server with another cluster id and other keys."""
    become_another_cluster(site)
    dry = site.command("restore", "latest", "--dry-run", "--force", "--json")
    assert (dry.code, dry.json["reason"], dry.json["key"]) == (0, "RestorePlanned", site.key)
    plan = dry.json["plan"]
    assert (plan["server"], plan["force"], plan["initialize"]) == (site.server.address, True, False)
    assert plan["safetyBackup"] == f"file://{site.world.target}/default/prod"
    shown = [line.removeprefix("warning: ") for line in dry.err.splitlines() if line.startswith("warning: ")]
    assert dry.json["warnings"] == shown != []


@pytest.mark.parametrize("words", [("--find-out",), ("--result", "result.json")])
def test_a_restore_dry_run_with_find_out_or_result_exits_1(site, words):
    refused = site.command("restore", "latest", "--dry-run", *words)
    assert (refused.code, words[0] in refused.error_line) == (1, True)


def test_dry_run_in_a_jobs_environment_exits_1_instead_of_being_ignored(site, monkeypatch):
    """If the option were ignored, the Job would really restore."""
    monkeypatch.setenv("RESTORE_CONFIG", "{}")
    refused = site.command("restore", "--dry-run", config=None)
    assert (refused.code, "--dry-run would be ignored" in refused.error_line) == (1, True)


def test_plan_restore_in_the_python_api_returns_the_proposal_and_changes_nothing(site):
    server = api.Server([site.server.address], token_file=site.token())
    before = everything(site)
    proposal = api.open_catalogue(site.world.target.as_uri(), "default/prod").plan_restore("latest", server)
    assert (proposal.stored.key, everything(site)) == (site.key, before)
    assert site.data == {"x": NEW, "y": NEW}


def test_a_dry_run_uses_the_encrypted_copy_of_a_damaged_backup_given_an_identity(site):
    """`restore --dry-run` fails without the identity. Neither target is changed."""
    identity, key_file = x25519.Identity.generate(), site.world.folder / "identity"
    key_file.write_text(str(identity))
    (far := site.world.folder / "far").mkdir()
    target = {"provider": "file", "path": str(far), "encryption": {"recipients": [str(identity.to_public())]}}
    document = next(yaml.safe_load_all(site.world.config.read_text()))
    document["spec"]["backup"]["secondaryTargets"] = [{"name": "far", "target": target}]
    site.world.configure(document)
    assert site.command("copy", "--into", "far").code == 0
    damage(site)
    before = everything(site)
    assert site.command("restore", "latest", "--dry-run").code != 0
    dry = site.command("restore", "latest", "--dry-run", "--json", "--identity", str(key_file))
    assert (dry.code, dry.json["sourceTarget"], everything(site)) == (0, "far", before), dry.err
