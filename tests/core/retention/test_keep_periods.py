"""A keep rule is a row of one table, and a field of two structs."""

import pytest

from bao_backup.core.documents.retention import ClassRetention
from bao_backup.core.retention.policy import KEEP_FIELDS, ClassPolicy


@pytest.mark.parametrize("struct", [ClassPolicy, ClassRetention])
def test_the_fields_match_the_table(struct):
    """A field without a row would be accepted, and keep nothing."""
    assert [name for name in struct.__struct_fields__ if name.startswith("keep_")] == list(KEEP_FIELDS)
