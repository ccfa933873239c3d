"""A small cluster's empty successor has no `shrunk` mark. `latest` warns of it, or refuses if unattended."""

import json
import shutil

import pytest
from msgspec.structs import replace
from tests.cli.commands.restore.test_command import job
from tests.cli.commands.restore.test_replaced_cluster import back_up, fill, lose_all
from tests.cli.commands.test_encryption import place
from tests.cli.commands.test_lookup import add_target, printed

from bao_backup import api
from bao_backup.core.restore.settings import BackupChoice, to_environment


@pytest.fixture
def small(site):
    """The last backup of a lost cluster that was too small for a mark."""
    key = fill(site, 1)
    lose_all(site, "new")
    return key


def naming(key, warnings):
    return [warning for warning in warnings if key in warning]


def warning_lines(answer):
    return [line for line in answer.err.splitlines() if line.startswith("warning")]


def test_an_attended_restore_only_warns(site, small):
    answer = site.command("restore", "--latest", "--dry-run")
    assert (answer.code, len(naming(small, (answer.out + answer.err).splitlines()))) == (0, 1)


@pytest.mark.parametrize(
    "choice", [("--latest",), ("--key", "latest"), ("--before", "2099-01-01"), ("--latest", "--dry-run")]
)
def test_an_unattended_restore_is_refused_before_any_change(site, small, choice):
    refused = site.command("restore", *choice, "--yes")
    assert (refused.code, "BackupUnexpected" in refused.error_line, site.cluster.submissions) == (6, True, 0)
    assert (small in printed(refused.error_line), list(site.world.target.rglob("pre-restore*"))) == (True, [])


@pytest.mark.parametrize(("position", "has_data"), [(-2, False), (-1, True)])
@pytest.mark.usefixtures("small")
def test_the_refusal_has_a_command_for_either_choice(site, position, has_data):
    clause = site.command("restore", "--latest", "--yes").error_line.split("; ")[position]
    assert (site.command(*printed(clause), config=None).code, "s0" in site.data) == (0, has_data)


def test_after_accept_the_warnings_command_restores_the_earlier_cluster(site):
    full = fill(site)
    assert site.command("accept", lose_all(site, "new")).code == 0
    answer = site.command("restore", "--latest", "--yes")
    (warning,) = naming(full, warning_lines(answer))
    again = site.command(*printed(warning), config=None)
    assert (answer.code, again.code, "s7" in site.data) == (0, 0, True)


def test_an_acceptance_still_counts_once_retention_has_deleted_the_marked_backup(site):
    fill(site)
    marked = lose_all(site, "new")
    site.command("accept", marked)
    for _ in range(2):
        back_up(site)
        site.command("prune", "--max-count", "1")
    assert not (site.world.target / marked).exists()
    assert site.command("restore", "--latest", "--yes").code == 0


def test_the_warnings_command_omits_the_digest_of_the_selected_backup(site, small):
    digest = site.command("show", "latest", "-o", "json").json["sha256"]
    answer = site.command("restore", "--latest", "--yes", "--expect-sha256", digest)
    (warning,) = naming(small, warning_lines(answer))
    assert (site.command(*printed(warning), config=None).code, "s0" in site.data) == (0, True)


def test_latest_is_refused_for_an_earlier_cluster_that_only_a_secondary_target_has(site):
    add_target(site.world, place(site.world, "far"))
    site.command("copy")
    small = fill(site, 1)
    shutil.rmtree(site.world.target / "default")
    lose_all(site, "new")
    refused = site.command("restore", "--latest", "--yes")
    again = printed(refused.error_line)
    assert (refused.code, small in again) == (6, True)
    assert (site.command(*again, config=None).code, "s0" in site.data) == (0, True)


def test_a_restore_that_names_its_backup_or_cluster_gets_no_warning(site, small):
    for choice in (("--latest", "--expect-cluster-id", "new"), ("--key", lose_all(site, "new"))):
        answer = site.command("restore", *choice, "--dry-run", "--yes")
        assert (answer.code, small in answer.out + answer.err) == (0, False)


def test_a_job_is_refused_and_names_the_documents_field(site, small, monkeypatch, tmp_path):
    for name, value in to_environment(replace(job(site), choice=BackupChoice(latest=True))).items():
        monkeypatch.setenv(name, value)
    file = tmp_path / "termination-log"
    assert site.command("restore", "--result", str(file), config=None).code == 6
    result = json.loads(file.read_text())
    assert (result["reason"], site.cluster.submissions) == ("BackupUnexpected", 0)
    assert f"set spec.source.key to {small}" in result["message"]


@pytest.mark.parametrize("has_secondary", [False, True])
def test_the_python_api_refuses_latest_and_restores_the_key_that_it_names(site, small, has_secondary):
    place(site.world, "far")
    far = api.open_catalogue((site.world.folder / "far").as_uri(), "default/prod")
    others = {"far": far} if has_secondary else {}
    catalogue = api.open_catalogue(site.world.target.as_uri(), "default/prod", secondary_targets=others)
    server = api.Server(addresses=(site.server.address,), token_file=site.token())
    with pytest.raises(api.BaoBackupError) as refused:
        catalogue.restore("latest", server, confirm=lambda _: True)
    assert (refused.value.reason, site.cluster.submissions) == ("BackupUnexpected", 0)
    catalogue.restore(refused.value.hint.split()[-1], server, confirm=lambda _: True)
    assert (small in refused.value.hint, "s0" in site.data) == (True, True)
