"""References to decision records name files that exist."""

import re

from tests.project.tree import ROOT, text_files

FILE = re.compile(r"(?<![\w-])(\d{4}-[a-z][a-z0-9-]*\.md)\b")


def test_each_decision_file_named_in_code_or_pages_exists() -> None:
    named = {name for _, text in text_files() for name in FILE.findall(text)}
    assert named
    assert named <= {path.name for path in (ROOT / "docs/decisions").iterdir()}
