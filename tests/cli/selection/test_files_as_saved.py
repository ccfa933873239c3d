"""Document files with the encodings and mistakes that occur in practice, as a command reads them."""

import subprocess
import textwrap

import pytest

from bao_backup.cli.main import main
from bao_backup.managers.watched_files import WatchedFiles

CLEAN = """\
apiVersion: openbao.org/v1alpha1
kind: OpenBaoCluster
metadata:
  name: prod
spec:
  connection:
    addresses: [https://127.0.0.1:9]
  backup:
    schedule: "*/5 * * * *"
    tokenSecretRef: {name: token}
    target: {bucket: backups}
    retention:
      maxCount: 10
"""
LIST = "kind: List\nitems:\n- {kind: Secret}\n-\n" + textwrap.indent(CLEAN, "  ")


@pytest.fixture
def policy(tmp_path, capfd):
    """A function that runs `policy store` on a file's content, and returns exit code, stdout and stderr."""

    def run(content):
        file = tmp_path / "c.yaml"
        file.write_bytes(content.encode() if isinstance(content, str) else content)
        return main(["policy", "store", "--config", str(file)]), *capfd.readouterr()

    return run


@pytest.mark.system
def test_utf16_a_list_wrapper_or_a_plus_before_a_number_does_not_change_a_document(policy):
    """`policy store` prints the same for each form. PowerShell saves files as UTF-16 with CRLF."""
    expected = policy(CLEAN)
    assert (expected[0], "backups" in expected[1]) == (0, True)
    windows = subprocess.check_output(["iconv", "-t", "UTF-16"], input=CLEAN.replace("\n", "\r\n").encode())
    assert policy(windows) == policy(LIST) == policy(CLEAN.replace("10", "+10")) == expected


@pytest.mark.parametrize(
    ("old", "new", "part"),
    [
        ('"*/5 * * * *"', "*/5 * * * *", 'quote a value that begins with * or @, as in schedule: "*/5'),
        ('"*/5 * * * *"', "@daily", "quote a value"),
        ("    target", "\u00a0\u00a0\u00a0\u00a0target", "line 11 contains a no-break space"),
        ("kind: ", "kind:\u00a0", "line 2 contains a no-break space"),
        ("maxCount: ", "maxCount:\u00a0", "a no-break space"),
        ("*/5 *", "*/5\u00a0*", "a no-break space"),
        ("  name", "\tname", "indent line 4 with spaces"),
        ("apiVersion", "```yaml\napiVersion", "remove the Markdown code fence"),
        ("10", "0x_", "invalid for its YAML type"),
        ("10", "!!bool many", "invalid for its YAML type"),
        ("OpenBaoCluster", "OpenbaoCluster", "c.yaml:2: kind: this document is ignored"),
    ],
)
def test_a_common_yaml_mistake_exits_1_and_names_the_cause_or_the_fix(policy, old, new, part):
    code, _, messages = policy(CLEAN.replace(old, new))
    assert code == 1
    assert part in messages


@pytest.mark.parametrize(
    ("text", "part"),
    [
        (CLEAN.replace("10", "010"), "c.yaml:13: spec.backup.retention.maxCount: YAML reads 010 as 8"),
        (
            CLEAN + "---\nkind: OpenBaoRestore\n",
            "c.yaml:15: kind: this document is ignored: only the manager on",
        ),
        (LIST.replace("10", "010"), "c.yaml:17: spec.backup.retention.maxCount: YAML reads 010 as 8"),
        (
            CLEAN + "  pause: true\n",
            'c.yaml:14: spec.pause: unknown field, ignored. Did you mean "spec.paused"?',
        ),
        (CLEAN + "\u00a0\u00a0paused: true\n", "its name contains a no-break space"),
        (
            CLEAN + "  upgrade: {preUpgradeSnapshot: true}\n",
            "c.yaml:14: spec.upgrade.preUpgradeSnapshot: this field has no effect here",
        ),
        (CLEAN + "      maxAge: 1m\n", "c.yaml:14: spec.backup.retention.maxAge: 1m is shorter"),
    ],
)
def test_a_suspicious_field_causes_one_specific_warning_and_the_command_succeeds(policy, text, part):
    code, _, messages = policy(text)
    assert (code, messages.count(part), messages.count("warning: ")) == (0, 1, 1)


def test_the_manager_logs_a_warning_about_an_octal_number_only_once(tmp_path):
    """The log is needed because the status condition cannot know how a number was written."""
    (tmp_path / "c.yaml").write_text(CLEAN.replace("10", "010"))
    logged = []
    files = WatchedFiles(tmp_path, logged.append)
    changes = files.poll_changes()
    files.mark_applied(changes)
    files.mark_applied(changes)
    assert ["YAML reads 010 as 8" in line for line in logged] == [True]
