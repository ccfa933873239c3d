"""The threat model refers to code that exists."""

import re

from tests.project.tree import PACKAGE, ROOT


def test_the_source_paths_that_the_threat_model_lists_for_secrets_exist():
    """A security reviewer starts from these files and folders."""
    page = (ROOT / "docs/explanation/threat-model.md").read_text(encoding="utf-8")
    section = page.partition("## Where secrets go in the code")[2].partition("\n## ")[0]
    paths = set(re.findall(r"`([^`]+)`", section)) - {"src/bao_backup", "secrets", "bao-backup serve"}
    assert len(paths) > 20
    assert [path for path in sorted(paths) if not (PACKAGE / path).exists()] == []
