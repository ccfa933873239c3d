"""Guards that scan the source fail when a package that they name is gone."""

import pytest
from tests.project.tree import PACKAGE, source_files


def test_a_package_includes_its_subpackages():
    """And no other package."""
    files = source_files("core")
    assert PACKAGE / "core/errors/base.py" in files
    assert set(files) < set(source_files())


@pytest.mark.parametrize("gone", ["adapters/nothing", "pages/templates"])
def test_one_package_without_modules_is_an_error(gone):
    """Even if its folder is still there, and the other packages have modules."""
    with pytest.raises(FileNotFoundError, match=gone):
        source_files("core", gone)
