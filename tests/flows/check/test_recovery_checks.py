"""The line on the drills' keys blames their Secret only if other keys could help."""

import pytest
from tests.core.snapshot.archives import GENUINE, records_of

from bao_backup.adapters.system import SystemClock
from bao_backup.core.barrier.sealed import BarrierCollector
from bao_backup.core.errors.keys import (
    ExtraMissingError,
    KeyServiceError,
    KeysRefusedError,
    KeysUnusableError,
)
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.check.lines import CheckLines
from bao_backup.flows.check.recovery_checks import check_drill_keys


@pytest.mark.parametrize(
    ("kind", "blames_the_secret"),
    [
        (KeysRefusedError, True),
        (KeysUnusableError, True),
        (KeyServiceError, False),
        (ExtraMissingError, False),
    ],
)
def test_failing_drill_keys_warn_with_the_errors_own_hint_unless_the_keys_are_wrong(kind, blames_the_secret):
    def try_keys(_barrier):
        raise kind("open the seal", "it failed", hint="the error's own hint")

    collector, lines = BarrierCollector(), CheckLines(Cancellation(SystemClock()))
    for path, value in records_of(GENUINE.read_bytes()).items():
        collector.add(path, value)
    check_drill_keys(lines, try_keys, collector.root)
    (line,) = lines.all
    assert line.state == "Warning"
    assert ("restoreTest.unseal" in line.remedy) is blames_the_secret
    assert ("the error's own hint" in line.remedy) is not blames_the_secret
