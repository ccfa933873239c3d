"""The examples in docs/how-to/python.md run unchanged, with a local server and folder."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from bao_backup.adapters.devserver import DevelopmentServer

PAGE = Path(__file__).parents[2] / "docs/how-to/python.md"


def test_every_example_of_the_page_runs(
    running: DevelopmentServer, target: str, owner, capsys: pytest.CaptureFixture[str]
) -> None:
    """The examples print the expected results."""
    page = PAGE.read_text(encoding="utf-8")
    Path("second").mkdir()
    here = {
        "s3://elsewhere/team-a": Path("second").absolute().as_uri(),
        "s3://backups/team-a": target,
        "https://vault-0.example:8200": running.address,
        "age1...": owner.recipient,
        "identity.txt": str(owner.identity),
    }
    for example, real in here.items():
        assert example in page
        page = page.replace(example, real)
    names: dict[str, object] = {}
    examples = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    for example in examples:
        exec(compile(example, str(PAGE), "exec"), names)
    printed = capsys.readouterr().out
    assert "Proven" in printed
    assert "ObjectNotFound 5" in printed
    assert "1 copied" in printed
    assert "100%" in printed
    assert ".snap.age" in printed
    assert Path("vault.snap").is_file()
    assert Path("decrypted.snap").read_bytes().startswith(b"\x1f\x8b")
