"""Keeps `make test` from needing a program that only `make test-all` provides.

Without this check, a test that lacks its marker would pass on every machine that happens to have the program.
"""

import os

from tests.harness.errors import HarnessError

#: This variable is set while the quick tests (`make test`) run.
VARIABLE = "TESTS_QUICK_PART"


def demands_minio() -> bool:
    """Whether a missing MinIO is an error: in a full run, and in CI, where a notice would go unread."""
    return bool(os.environ.get("TESTS_DEMAND_MINIO") or os.environ.get("CI"))


def refuse(program: str) -> None:
    """Raise HarnessError if the quick tests are running, since they must not need `program`."""
    if VARIABLE in os.environ:
        raise HarnessError(f'"make test" must run without {program}: mark this test "system"')
