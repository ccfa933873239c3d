"""Each keep rule needs an entry in `KEEP_FIELDS`, and a field in the policy and the document structs."""

import pytest

from bao_backup.core.documents.retention import ClassRetention
from bao_backup.core.retention.policy import KEEP_FIELDS, ClassPolicy


@pytest.mark.parametrize("struct", [ClassPolicy, ClassRetention])
def test_the_keep_fields_of_both_retention_structs_match_the_table_of_rules(struct):
    """The table is `KEEP_FIELDS`. A field missing from it would be accepted, but would keep no backup."""
    assert [name for name in struct.__struct_fields__ if name.startswith("keep_")] == list(KEEP_FIELDS)
