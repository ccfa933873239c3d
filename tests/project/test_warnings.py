"""The warning filters in `pyproject.toml`."""

import warnings

import pytest


@pytest.mark.parametrize("category", [DeprecationWarning, PendingDeprecationWarning])
def test_a_deprecation_warning_is_an_error_in_our_source_but_not_in_libraries(category):
    """`importlib._bootstrap` counts as a library, since it is blamed for warnings of compiled modules."""

    def warn_in(module):
        warnings.warn_explicit("deprecated", category, "module.py", 1, module=module)

    warn_in("aiosmtpd.smtp")
    warn_in("importlib._bootstrap")
    with pytest.raises(category):
        warn_in("bao_backup.core.values")
