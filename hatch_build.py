"""What a build adds to the sources: the project's addresses, absolute links in its README, and the commit.

The release sets PROJECT_URL. Without it the README stays as it is, and there are no addresses.
REVISION names the commit where the sources do not tell it.
"""

import os
import re
import runpy
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface

#: A link or picture to a file of the repository: not a URL, and not a place on the same page.
_RELATIVE = re.compile(r"(!?)(\[(?:[^\[\]]|\[[^\]]*\])*\])\((?![a-z]+:|#)([^)\s]+)\)")


class ProjectLinks(MetadataHookInterface):
    """Adds the readme and the URLs."""

    def update(self, metadata: dict[str, Any]) -> None:
        """Fill in what pyproject.toml calls dynamic."""
        text = Path(self.root, "README.md").read_text(encoding="utf-8")
        home = os.environ.get("PROJECT_URL", "").rstrip("/")
        if home:
            text = with_absolute_links(text, home, f"v{metadata['version']}")
            metadata["urls"] = {
                "Homepage": home,
                "Documentation": f"{home}/blob/v{metadata['version']}/docs/start/first-backup.md",
                "Changelog": f"{home}/blob/v{metadata['version']}/CHANGELOG.md",
                "Issues": f"{home}/issues",
            }
        metadata["readme"] = {"content-type": "text/markdown", "text": text}


class Commit(BuildHookInterface):
    """Writes the commit into the package, for --version."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Put a file with the commit in place of the placeholder."""
        self._folder = tempfile.TemporaryDirectory()
        known = runpy.run_path(f"{self.root}/src/bao_backup/cli/commit.py")["commit"]()
        commit = known or os.environ.get("REVISION")
        if commit and version != "editable":
            record = Path(self._folder.name, "COMMIT")
            record.write_text(f"{commit}\n", encoding="utf-8")
            package = "bao_backup" if self.target_name == "wheel" else "src/bao_backup"
            build_data["force_include"][str(record)] = f"{package}/COMMIT"

    def finalize(self, *_: object) -> None:
        """Remove the file."""
        self._folder.cleanup()


def with_absolute_links(text: str, home: str, version: str) -> str:
    """The text with links that work on other pages, too: package indexes show it without the repository."""

    def absolute(match: re.Match[str]) -> str:
        picture, words, path = match.groups()
        return f"{picture}{words}({home}/{'raw' if picture else 'blob'}/{version}/{path})"

    return _RELATIVE.sub(absolute, text)
