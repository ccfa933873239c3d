"""Runs docs/start/first-backup.md block by block, as a new user would paste it."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.page import Terminal, blocks_of, not_printed, with_values
from tests.harness.ports import free_ports
from tests.project.tree import ROOT

pytestmark = pytest.mark.servers

PAGE = (ROOT / "docs/start/first-backup.md").read_text(encoding="utf-8")
#: The section that is skipped, because the tests run bao-backup from its sources.
INSTALL = "1. Install bao-backup"
CONFIRMATION_PROMPT = "anything else cancels):"


def port_with_a_free_neighbour() -> int:
    """Return a free port whose successor is free too, since the server uses both."""
    ports = free_ports(20)
    return next(port for port in ports if port + 1 in ports)


@pytest.mark.parametrize(("server", "client"), [(OPENBAO, "bao"), (VAULT, "vault")])
def test_commands_in_the_first_backup_guide_succeed_and_print_the_documented_output(
    tmp_path: Path, server: str, client: str
) -> None:
    """The installation is skipped. At the end, the page's trial folder has been removed."""
    programs = tmp_path / "bin"
    programs.mkdir()
    (programs / client).symlink_to(program(server).binary)
    environment = {
        "PATH": f"{programs}:{Path(sys.executable).parent}:{os.environ['PATH']}",
        "HOME": str(tmp_path),
        "LANG": "C.UTF-8",
        "TERM": "dumb",
        "COLUMNS": "120",
        "BAO_NAMESPACE": "team",
    }
    with Terminal(tmp_path / "work", environment) as terminal:
        for block in blocks_of(PAGE):
            if block.heading == INSTALL:
                continue
            text = re.sub(r"\bbao(?= )", client, block.text)
            if "PORT=" in text:
                text = with_values(text, {"PORT": str(port_with_a_free_neighbour())})
            answers = [(CONFIRMATION_PROMPT, "default/openbao")] if "bao-backup restore" in text else []
            done = terminal.paste(text, answers)
            assert done.failed == "", done.printed
            assert not_printed(block.prints, done.printed) == [], done.printed
    assert not (tmp_path / "work" / "trial").exists()


def test_without_bao_the_blocks_that_start_the_server_end_and_name_the_missing_program(tmp_path):
    blocks = [block.text for block in blocks_of(PAGE) if block.heading.startswith("2.")]
    script = "\n".join(blocks).replace("bao ", "missing-bao ")
    done = subprocess.run(
        ["bash"], input=script, cwd=tmp_path, capture_output=True, text=True, timeout=40, check=False
    )
    assert (done.returncode, "missing-bao: command not found" in done.stderr) == (1, True)
