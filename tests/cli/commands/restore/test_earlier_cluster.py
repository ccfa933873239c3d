"""Without a `shrunk` mark, a restore of `latest` goes on, but warns of an earlier cluster with more data."""

import json
import shutil

import pytest
from msgspec.structs import replace
from tests.cli.commands.restore.test_command import job
from tests.cli.commands.restore.test_replaced_cluster import fill, lose_all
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


@pytest.mark.parametrize(("option", "submissions"), [("--yes", 1), ("--dry-run", 0)])
def test_latest_warns_of_a_small_earlier_cluster_and_goes_on(site, small, option, submissions):
    answer = site.command("restore", "--latest", option)
    assert (answer.code, site.cluster.submissions) == (0, submissions)
    assert len(naming(small, (answer.out + answer.err).splitlines())) == 1


def test_after_accept_the_warnings_command_restores_the_earlier_cluster(site):
    full = fill(site)
    assert site.command("accept", lose_all(site, "new")).code == 0
    answer = site.command("restore", "--latest", "--yes")
    (warning,) = naming(full, warning_lines(answer))
    again = site.command(*printed(warning), config=None)
    assert (answer.code, again.code, "s7" in site.data) == (0, 0, True)


def test_the_warnings_command_omits_the_digest_of_the_selected_backup(site, small):
    digest = site.command("show", "latest", "-o", "json").json["sha256"]
    answer = site.command("restore", "--latest", "--yes", "--expect-sha256", digest)
    (warning,) = naming(small, warning_lines(answer))
    assert (site.command(*printed(warning), config=None).code, "s0" in site.data) == (0, True)


def test_latest_warns_of_an_earlier_cluster_that_only_a_secondary_target_has(site):
    add_target(site.world, place(site.world, "far"))
    site.command("copy")
    small = fill(site, 1)
    shutil.rmtree(site.world.target / "default")
    lose_all(site, "new")
    (warning,) = naming(small, warning_lines(site.command("restore", "--latest", "--yes")))
    assert (site.command(*printed(warning), config=None).code, "s0" in site.data) == (0, True)


def test_a_restore_that_names_its_backup_or_cluster_gets_no_warning(site, small):
    for choice in (("--latest", "--expect-cluster-id", "new"), ("--key", lose_all(site, "new"))):
        answer = site.command("restore", *choice, "--dry-run")
        assert (answer.code, small in answer.out + answer.err) == (0, False)


def test_the_result_of_a_job_has_the_warning(site, small, monkeypatch, tmp_path):
    for name, value in to_environment(replace(job(site), choice=BackupChoice(latest=True))).items():
        monkeypatch.setenv(name, value)
    file = tmp_path / "termination-log"
    assert site.command("restore", "--result", str(file), config=None).code == 0
    assert naming(f"spec.source.key to {small}", json.loads(file.read_text())["warnings"])


@pytest.mark.parametrize("has_secondary", [False, True])
def test_the_python_api_warns_before_the_confirmation_and_in_its_result(site, small, has_secondary):
    place(site.world, "far")
    far = api.open_catalogue((site.world.folder / "far").as_uri(), "default/prod")
    others = {"far": far} if has_secondary else {}
    catalogue = api.open_catalogue(site.world.target.as_uri(), "default/prod", secondary_targets=others)
    server = api.Server(addresses=(site.server.address,), token_file=site.token())
    restored = catalogue.restore("latest", server, confirm=lambda plan: bool(naming(small, plan.warnings)))
    assert naming(small, restored.warnings)
