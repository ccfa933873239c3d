"""`source_files` fails for a missing package, so that a guard cannot pass by scanning nothing."""

import pytest
from tests.project.tree import PACKAGE, source_files


def test_source_files_of_a_package_include_subpackages_but_not_the_whole_source():
    files = source_files("core")
    assert PACKAGE / "core/errors/base.py" in files
    assert set(files) < set(source_files())


@pytest.mark.parametrize("gone", ["adapters/nothing", "pages/templates"])
def test_source_files_raises_if_one_of_the_packages_has_no_modules(gone):
    """The error is raised even if the package's folder exists, and the other packages have modules."""
    with pytest.raises(FileNotFoundError, match=gone):
        source_files("core", gone)
