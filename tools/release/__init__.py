"""The steps of a release before anything is published: notes, SBOMs, the package's Python, image checks."""

import tomllib

from tools import ROOT


class ReleaseError(Exception):
    """A reason to stop the release."""


def project_version() -> str:
    """Return the version in pyproject.toml."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    return str(project["version"])
