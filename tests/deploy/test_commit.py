"""`--version` names the commit in every form in which the program is shipped, and never a wrong one."""

import os
import shutil
import subprocess
import sys

import pytest
from tests.deploy.rendering import ROOT

pytestmark = pytest.mark.thorough

FILES = (
    *(".gitattributes", "LICENSE", "README.md", "hatch_build.py", "pyproject.toml"),
    *("src/bao_backup/COMMIT", "src/bao_backup/cli/commit.py"),
)
ALONE = {"PATH": os.environ["PATH"], "GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1"}


def run(folder, *command, **variables):
    """Run a command in a folder, without the user's Git configuration, and return its output."""
    done = subprocess.run(command, cwd=folder, env=ALONE | variables, capture_output=True, check=True)
    return done.stdout.decode().strip()


def commit_of(package):
    """Return the commit that the package under this folder reports."""
    (file,) = package.rglob("commit.py")
    return run(package, sys.executable, "-c", f"import runpy; print(runpy.run_path('{file}')['commit']())")


def built(tree, kind, **variables):
    """Build a wheel or a source distribution, and unpack it into the tree."""
    run(tree, sys.executable, "-m", "hatchling", "build", "-t", kind, "-d", kind, **variables)
    (file,) = (tree / kind).iterdir()
    if kind == "wheel":
        shutil.unpack_archive(file, tree / kind, "zip")
    else:
        run(tree / kind, "tar", "-xf", file)
    return tree / kind


@pytest.fixture
def tree(tmp_path):
    """The files that a build needs, without a repository."""
    for name in FILES:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    (tmp_path / "src/bao_backup/COMMIT").write_text("$Format:%H$\n")
    return tmp_path


def test_a_checkout_and_its_sdist_wheel_and_archive_report_the_same_commit(tree):
    """An edit after the builds marks the checkout as dirty, but not the packages."""
    run(tree, "git", "init")
    run(tree, "git", "add", ".")
    run(tree, "git", "-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "-m", "First")
    commit = run(tree, "git", "rev-parse", "HEAD")[:8]
    made = [built(tree, "sdist"), built(tree, "wheel"), tree / "archive"]
    run(tree, "sh", "-c", "git archive --prefix=archive/ HEAD | tar -x")
    assert commit_of(tree / "src") == commit
    (tree / "README.md").write_text("changed")
    assert commit_of(tree / "src") == f"{commit}-dirty"
    assert [commit_of(each) for each in made] == [commit] * 3

    # A copy without a recorded commit must not report that of a repository that happens to surround it.
    installed = shutil.copytree(tree / "src", tree / "site-packages")
    assert commit_of(installed) == ""


def test_sources_without_git_report_no_commit_unless_built_with_revision(tree):
    """The image build passes the commit in the variable `REVISION`."""
    assert commit_of(tree / "src") == ""
    assert commit_of(built(tree, "wheel", REVISION="0123456789abcdef" * 2)) == "01234567"
