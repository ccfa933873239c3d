"""The wheel's metadata and content."""

import os
import re
import subprocess
import sys
from email import message_from_bytes
from email.message import Message
from pathlib import Path
from zipfile import ZipFile

import pytest
from tests.deploy.rendering import ROOT

HOME = "https://git.example/team/bao-backup"


@pytest.fixture(params=["", HOME], ids=["at home", "released"])
def wheel(request: pytest.FixtureRequest, tmp_path: Path) -> ZipFile:
    """The wheel, built once as on a developer's machine and once as for a release."""
    subprocess.run(
        [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", tmp_path],
        cwd=ROOT,
        env=os.environ | {"PROJECT_URL": request.param},
        check=True,
        capture_output=True,
    )
    (file,) = tmp_path.glob("*.whl")
    return ZipFile(file)


def metadata_of(wheel: ZipFile) -> Message:
    """Return the wheel's metadata, whose payload is the README."""
    (name,) = (name for name in wheel.namelist() if name.endswith(".dist-info/METADATA"))
    return message_from_bytes(wheel.read(name))


def test_the_wheel_has_no_test_code_and_a_release_has_versioned_readme_links(
    wheel: ZipFile, request: pytest.FixtureRequest
) -> None:
    """A development build keeps the README's relative links."""
    metadata = metadata_of(wheel)
    text = str(metadata.get_payload())
    links = re.findall(r"\]\(([^)\s]+)\)", text)
    urls = metadata.get_all("Project-URL") or []
    if request.node.callspec.params["wheel"] == HOME:
        assert f"Homepage, {HOME}" in urls
        assert [link for link in links if not re.match(r"https?://|#", link)] == []
        assert f"{HOME}/blob/v{metadata['Version']}/docs/how-to/disaster-recovery.md" in links
    else:
        assert urls == []
        assert "docs/how-to/disaster-recovery.md" in links
    assert [name for name in wheel.namelist() if re.search("^tests/|/(testing|fakes)/", name)] == []
    assert "bao_backup/api/__init__.py" in wheel.namelist()
