"""Files with extreme modification times."""

import os
from pathlib import Path

import pytest

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target import Target
from bao_backup.core.storage.providers import Provider


@pytest.mark.parametrize(("seconds", "year"), [(10**12, 2200), (-(10**10), 1970)])
def test_listing_clamps_an_extreme_modification_time_to_1970_or_2200(
    tmp_path: Path, seconds: int, year: int
) -> None:
    """File systems allow years, such as 33658, that `datetime` cannot represent."""
    (tmp_path / "file").write_bytes(b"x")
    os.utime(tmp_path / "file", (seconds, seconds))
    (found,) = open_store(Target(provider=Provider.FILE, path=str(tmp_path)), {}).list("")
    assert found.modified.year == year
