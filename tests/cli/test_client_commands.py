"""The `bao` and `vault` commands that we show work whatever format and namespace the reader's shell sets."""

import re

import pytest
from tests.core.policies.cases import CASES, cluster, policy_request, secret
from tests.project.tree import PACKAGE, ROOT, pages

from bao_backup.core.policies.bundle import to_script
from bao_backup.core.policies.openbao import server_bundle
from bao_backup.core.policies.request import Purpose

#: A command up to its end, and the filter that it is piped into. After `--`, a command runs in a pod or in
#: the shell of `browse`, which do not have the reader's variables.
COMMAND = re.compile(
    r"(?<![\w/.-])(?<!-- )(?:bao|vault|@client) [a-z][^\n|;`)]*(?:\|\s*(?:grep|sed|cut|awk|jq)\b)?"
)
#: Commands whose output is parsed or saved.
NEEDS_FORMAT = re.compile(r" -field=|\|| > (?!/dev/null|server\.log)")
#: Commands that fail or do nothing outside the root namespace.
NEEDS_NAMESPACE = re.compile(r"revoke-orphan|list-peers|token revoke")


def manual():
    """The manual's reference includes the help of each command."""
    return "\n".join(text for page, text in pages() if page.name != "CHANGELOG.md")


def safes_page():
    return (PACKAGE / "core/setup/safe_page.py").read_text(encoding="utf-8")


def scripts():
    with_approle = cluster({"bucket": "backups"}, auth=secret("approle"))
    requests = (*CASES.values(), policy_request(with_approle, Purpose.RESTORE))
    return "\n".join(to_script((server_bundle(request),)) for request in requests)


def commands_in(text):
    return COMMAND.findall(text.replace("\\\n", " "))


@pytest.mark.parametrize("source", [manual, safes_page, scripts])
def test_commands_name_the_format_and_the_namespace_that_they_depend_on(source):
    commands = commands_in(source())
    parsed = list(filter(NEEDS_FORMAT.search, commands))
    for_the_root = list(filter(NEEDS_NAMESPACE.search, commands))
    assert parsed or for_the_root
    # `print token` has no formats.
    assert [each for each in parsed if " -format=" not in each and "print token" not in each] == []
    assert [each for each in for_the_root if " -namespace=/ " not in f"{each} "] == []


def test_every_command_that_rotates_or_revokes_our_logins_names_the_root_namespace():
    """If only some did, the blocks would succeed and revoke nothing."""
    commands = commands_in((ROOT / "docs/how-to/keep-it-working.md").read_text(encoding="utf-8"))
    assert commands
    assert [each for each in commands if " -namespace=/ " not in each] == []
