"""The generated systemd unit and crontab. A real systemd runs the unit in tests/deploy/test_deb.py."""

import re
import subprocess
from pathlib import Path

import pytest

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.setup.scheduler import JobEnvironment, crontab, is_hidden_from_service, systemd_unit

DOCS = Path(__file__).parents[3] / "docs"
DAILY = {"backup": "0 2 * * *"}


def test_the_example_systemd_unit_matches_the_generated_one():
    """The Debian package ships the example."""
    example = (DOCS / "examples/bao-backup.service").read_text()
    unit = systemd_unit(["/opt/bao-backup/bin/bao-backup"], "/etc/bao-backup/clusters.yaml")
    assert example[example.index("[Unit]") :] == unit


def test_special_characters_are_escaped_by_the_rules_of_each_systemd_setting():
    """A dollar sign is special only in the command's arguments."""
    odd = "/a $b%"
    environment = JobEnvironment([odd], [f"CA={odd}"])
    program = [f"{odd}/python", "-m", "bao_backup"]
    unit = systemd_unit(program, f'{odd}/"\\', writable=[odd], environment=environment)
    assert {
        r'ExecStart="/a $b%%/python" -m bao_backup serve --config "/a $$b%%/\"\\" --grace 300',
        'ReadWritePaths=-/var/backups/bao "-/a $b%%"',
        'Environment="PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/a $b%%"',
        'Environment="CA=/a $b%%"',
        "EnvironmentFile=-/a $b%%/proxy.env",
    } <= set(unit.splitlines())


@pytest.mark.parametrize("folder", ["/plain", "/a b", "/100%", "/it's $HOME; `id` #", r"/a\%b\\c"])
def test_a_cron_job_gets_its_arguments_and_variables_unchanged(folder, tmp_path):
    """The values pass through cron, then through sh. The job also runs before its proxy.env exists."""
    file = tmp_path / folder[1:] / "proxy.env"
    file.parent.mkdir()
    config = str(file.with_name("clusters.yaml"))
    program = ["/bin/sh", "-c", r'printf "%s\n" "${PATH##*:}" "$CA" "$proxy" "$@"', "sh"]
    environment = JobEnvironment([folder], [f"CA={folder}"], needs_proxy=True)
    (line,) = crontab(program, config, DAILY, notify_folder=folder, environment=environment).splitlines()
    # crontab(5): the command ends at the first unescaped %.
    command = re.match(r"(\\.|[^%])*", line.removeprefix("0 2 * * * "))[0].replace("\\%", "%")
    arguments = ["backup", "--config", config, "--notify-file", folder, "--silent"]
    for proxy in ("", "a b"):
        printed = subprocess.check_output(["/bin/sh", "-c", command], env={}, text=True)
        assert printed.splitlines() == [folder, folder, proxy, *arguments]
        file.write_text("proxy='a b'\n")


def test_each_crontab_line_in_the_manual_sets_path_inline():
    """Cron's own PATH lacks pipx's programs, and a separate PATH line would apply to other jobs too."""
    manual = "".join(page.read_text() for page in DOCS.rglob("*.md"))
    lines = "".join(re.findall(r"```crontab\n([^`]*)", manual)).splitlines()
    assert lines
    assert [line for line in lines if not re.match(r"([\d*]+ ){5}PATH=/usr/local/bin", line)] == []


def test_a_system_crontab_has_the_user_in_each_line_and_ends_with_a_newline():
    """Cron requires the newline after the last line."""
    text = crontab(["/bin/bb"], "/c", DAILY | {"drill": "0 6 * * 0"}, notify_folder=None, user="root")
    assert re.sub(r"PATH=\S+ ", "", text) == (
        "0 2 * * * root /bin/bb backup --config /c --silent\n"
        "0 6 * * 0 root /bin/bb drill --config /c --silent\n"
    )


@pytest.mark.parametrize(("config", "folder"), [("/a\nb", "/c"), ("/c", "/a\nb")])
def test_a_path_with_a_newline_is_refused_for_the_unit_and_the_crontab(config, folder):
    """Neither format can quote a newline everywhere."""
    with pytest.raises(ConfigurationError):
        systemd_unit(["/bin/bb"], config, environment=JobEnvironment([folder]))
    with pytest.raises(ConfigurationError):
        crontab(["/bin/bb"], config, DAILY, notify_folder=None, environment=JobEnvironment([folder]))


@pytest.mark.parametrize(
    "path", ["/root", "/home/a/bin", "/run/user/0", "/tmp/a", "/var/tmp/a", "/opt/../root"]
)
def test_home_and_temporary_paths_count_as_hidden_from_the_service(path):
    """The generated systemd unit hides them with ProtectHome and PrivateTmp."""
    assert is_hidden_from_service(path)


@pytest.mark.parametrize("path", ["/", "/opt/home", "/homes", "/var/backups", "/root/../opt"])
def test_paths_outside_home_and_temporary_folders_are_not_hidden_from_the_service(path):
    """The systemd unit hides those folders. Only whole components at the start of a normalised path count."""
    assert not is_hidden_from_service(path)
